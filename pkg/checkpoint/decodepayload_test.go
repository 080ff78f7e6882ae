package checkpoint

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/plan"
)

// FuzzCuttingTheInnerLayerChangesNothing: whatever is read by cutting is what the library
// reads of the whole.
func FuzzCuttingTheInnerLayerChangesNothing(f *testing.F) {
	const sound = `{"plan":{"schemaVersion":1,"backends":{"a":{}}},"backends":{"a":{"body":["x"]}}}`
	if !new(payload).readInnerAsWritten([]byte(sound)) {
		f.Fatal("the usual form is not cut")
	}
	for _, change := range [][2]string{
		{"", ""},
		{`"plan":`, `"plan": `},
		{`["x"]}`, `["x"]},"backends":{}`},
		{`["x"]}}`, `["x"]}},"backends":{}`},
		{`["x"]}}`, `["x"]}},"later":{}`},
		{`["x"]`, `["x"],"later":1`},
		{`"x"`, `"},\"backends\":"`},
		{`{}}}`, `{}}},"plan":{}`},
		{`{}}}`, `{}},"later":{}}`},
	} {
		f.Add([]byte(strings.Replace(sound, change[0], change[1], 1)))
	}
	half := strings.Repeat(",", plan.MaxValues/2)
	f.Add([]byte(strings.NewReplacer(`"x"`, `"`+half+`"`, `{}`, `{"name":"`+half+`"}`).Replace(sound)))
	f.Fuzz(func(t *testing.T, raw []byte) {
		var cut, whole payload
		if !cut.readInnerAsWritten(raw) {
			return
		}
		if err := whole.readInner(raw); err != nil {
			t.Fatalf("cutting accepted what is refused as a whole: %v", err)
		}
		if diff := cmp.Diff([]any{whole.inner, whole.unknownMembers}, []any{cut.inner, cut.unknownMembers}); diff != "" {
			t.Errorf("(-whole +cut):\n%s", diff)
		}
	})
}
