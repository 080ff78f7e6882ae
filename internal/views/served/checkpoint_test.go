package served

import (
	"fmt"
	"strings"
	"testing"
	"unicode"

	"github.com/holdfast-project/holdfast/internal/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/plan"
)

func FuzzLoad(f *testing.F) {
	f.Add("{}\na b u d 1\n../x y u d 1\n"+`a c u d 1 {"Problems":[{"Reason":"\u001b","Message":"\u001b"}],"Unserved":[{"Host":"h","Value":"\n"}]}`, "h x|a|b|\x1b|i|,auth,|\n(?s)^h\\|/( x|a|b|s")
	f.Fuzz(func(t *testing.T, outcomes, rows string) {
		files := map[string][]byte{plan.OutcomesPath: []byte(outcomes), crtListPath: []byte(rows)}
		for _, name := range strings.Fields("hosts exact prefix regex-0 settings sources") {
			files["maps/"+name+".map"] = []byte(rows)
		}
		c, err := Load("sum", files, nil)
		if err != nil {
			return
		}
		for _, e := range c.Entries(Live{}) {
			if text := fmt.Sprint(e); strings.ContainsFunc(text, unicode.IsControl) || strings.Contains(e.Namespace, "/") || len(e.Status.Routes) > maxRoutes {
				t.Errorf("unsafe entry %q", text)
			}
		}
	})
}

func TestWhyPending_QuotesNoError(t *testing.T) {
	live := Live{Report: &fleetstatus.Report{Rendering: fleetstatus.False("RenderFailed", "secret"), Held: []fleetstatus.HeldChange{
		{Input: "ingresses a/held", Reason: "RenderFailed"}, {Input: "ingresses a/large", Reason: "CapacityExceeded"}, {Input: "services a/web"},
	}}}
	for name, want := range map[string]string{"held": "ChangeHeld", "large": "CapacityExceeded", "web": "FleetBlocked"} {
		if got := live.WhyPending("a", name); got.Reason != want || strings.Contains(got.Message, "secret") {
			t.Errorf("%s: got %v, want %s", name, got, want)
		}
	}
}
