package checkpoint

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/plan"
)

// FuzzReadInnerFast checks that the fast path only accepts input that readInner also accepts, and
// that both return the same result.
func FuzzReadInnerFast(f *testing.F) {
	const valid = `{"plan":{"schemaVersion":1,"backends":{"a":{}}},"backends":{"a":{"body":["x"]}}}`
	if !new(payload).readInnerFast([]byte(valid)) {
		f.Fatal("the fast path rejected the standard layout")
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
		f.Add([]byte(strings.Replace(valid, change[0], change[1], 1)))
	}
	half := strings.Repeat(",", plan.MaxValues/2)
	f.Add([]byte(strings.NewReplacer(`"x"`, `"`+half+`"`, `{}`, `{"name":"`+half+`"}`).Replace(valid)))
	f.Fuzz(func(t *testing.T, raw []byte) {
		var cut, whole payload
		if !cut.readInnerFast(raw) {
			return
		}
		if err := whole.readInner(raw); err != nil {
			t.Fatalf("the fast path accepted input that readInner rejects: %v", err)
		}
		if diff := cmp.Diff([]any{whole.inner, whole.unknownFields}, []any{cut.inner, cut.unknownFields}); diff != "" {
			t.Errorf("decoded layer (-readInner +readInnerFast):\n%s", diff)
		}
	})
}
