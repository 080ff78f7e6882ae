package served

import (
	"fmt"
	"strings"
	"testing"
	"unicode"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func FuzzLoad(f *testing.F) {
	f.Add("{}\na b u d 1\n../x y u d 1\n"+`a c u d 1 {"Problems":[{"Reason":"\u001b","Message":"\u001b"}],"Unserved":[{"Host":"h","Value":"\n"}]}`, "h x|a|b|\x1b|i|,auth,|\n(?s)^h\\|/( x|a|b|s")
	f.Fuzz(func(t *testing.T, outcomes, rows string) {
		files := map[string][]byte{plan.OutcomesPath: []byte(outcomes), crtListPath: []byte(rows)}
		for _, name := range strings.Fields("hosts exact prefix regex-0 settings sources") {
			files["maps/"+name+".map"] = []byte(rows)
		}
		c, err := Standard.Load("sum", files, nil)
		if err != nil {
			return
		}
		for _, e := range c.Entries(Live{}) {
			if text := fmt.Sprint(e); strings.ContainsFunc(text, unicode.IsControl) || strings.Contains(e.Object.Namespace, "/") || len(e.Status.Routes) > maxRoutes {
				t.Errorf("unsafe entry %q", text)
			}
		}
	})
}

func TestWhyPending_QuotesNoError(t *testing.T) {
	live := Live{Report: &fleetstatus.LeaderReport{Rendering: fleetstatus.False("RenderFailed", "secret"), Held: []fleetstatus.HeldChange{
		{Input: "ingresses a/held", Reason: "RenderFailed"}, {Input: "ingresses a/large", Reason: "CapacityExceeded"}, {Input: "services a/web"},
	}}}
	for name, want := range map[string]string{"held": "ChangeHeld", "large": "CapacityExceeded", "web": "FleetBlocked"} {
		if got := live.WhyPending(model.ParseRowName("a", name), nil); got.Reason != want || strings.Contains(got.Message, "secret") {
			t.Errorf("%s: got %v, want %s", name, got, want)
		}
	}
}

func TestWhyPending_NamesTheStoredMistakeWhileItIsHeld(t *testing.T) {
	mistake := views.RouteProblem{Reason: "WouldBreakPath", Message: "a typo"}
	heldFor := func(reason string) *fleetstatus.LeaderReport {
		return &fleetstatus.LeaderReport{Held: []fleetstatus.HeldChange{{Input: "ingresses a/web", Reason: reason}}}
	}
	for name, tc := range map[string]struct {
		report *fleetstatus.LeaderReport
		want   bool
	}{
		"held":            {heldFor(mistake.Reason), true},
		"not listed":      {&fleetstatus.LeaderReport{OmittedHeld: 1}, true},
		"no leader":       {nil, true},
		"corrected":       {&fleetstatus.LeaderReport{}, false},
		"another failure": {heldFor("CheckFailed"), false},
	} {
		if got := (Live{Report: tc.report}).WhyPending(model.ParseRowName("a", "web"), []views.RouteProblem{mistake}); (got == mistake) != tc.want {
			t.Errorf("%s: got %v", name, got)
		}
	}
}

func TestLoad_LimitsCountItemsButNotTheTextOfTenants(t *testing.T) {
	const count = 1<<20 + 1
	text := strings.Repeat(", ", count)
	for name, tc := range map[string]struct {
		unserved, settings string
		ok                 bool
	}{
		"text in a path":    {`{"Value":"\"` + text + `"}`, "", true},
		"text in a setting": {"", "id|header " + text, true},
		"many paths":        {`{"Value":"\\"}` + strings.Repeat(",{}", count), "", false},
		"many rows":         {"", strings.Repeat("a\n", count), false},
	} {
		files := map[string][]byte{plan.OutcomesPath: []byte("{}\n" + `a b u d 1 {"Unserved":[` + tc.unserved + "]}"), "maps/settings.map": []byte(tc.settings)}
		if _, err := Standard.Load("sum", files, nil); (err == nil) != tc.ok {
			t.Errorf("%s: got error %v, want success: %t", name, err, tc.ok)
		}
	}
}

func TestEntries_ReportsUnverifiedProtectionOfPublicIngress(t *testing.T) {
	for _, route := range []views.RoutePath{{Access: views.AccessRestricted}, {Access: views.AccessPublic, Protections: []views.Protection{"DenyList"}}} {
		e := Entry{Object: model.ParseRowName("a", "b")}
		e.Status.Access = views.AccessPublic
		e.Status.Routes = []views.RoutePath{{Access: views.AccessPublic}, route}
		c := Checkpoint{checksum: "1", entries: []loadedEntry{{Entry: e}}}
		got := c.Entries(Live{Intent: fencing.Intent{Checksum: "2", AccessTrail: "1 a/b;"}, Report: &fleetstatus.LeaderReport{}})[0].Status
		if got.Reason != accessChanging.Reason {
			t.Errorf("with %v: got reason %q, want %s", route, got.Reason, accessChanging.Reason)
		}
	}
}

func TestSameEntries_IgnoresOnlyIrrelevantChanges(t *testing.T) {
	c := &Checkpoint{checksum: "a"}
	for name, tc := range map[string]struct {
		change func(*Live)
		want   bool
	}{
		"held change":   {func(l *Live) { l.Report.Held = []fleetstatus.HeldChange{{}} }, true},
		"empty backend": {func(l *Live) { l.Report.EmptyBackends = []string{"shop"} }, false},
		"drift":         {func(l *Live) { l.Report.Drift = []fleetstatus.Drift{{}} }, false},
		"no report":     {func(l *Live) { l.Report = nil }, false},
		"unverified":    {func(l *Live) { l.UnverifiedReason = "NotVerified" }, false},
	} {
		before := Live{Report: &fleetstatus.LeaderReport{}}
		before.Intent.Checksum = c.checksum
		after := Live{Intent: before.Intent, Report: &fleetstatus.LeaderReport{}}
		tc.change(&after)
		if got := c.SameEntries(before, after); got != tc.want {
			t.Errorf("%s: SameEntries = %t, want %t", name, got, tc.want)
		}
	}
}
