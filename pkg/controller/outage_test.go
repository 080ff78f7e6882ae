package controller_test

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// fetching returns a template with a critical HTTP resource that is not retained.
func fetching() v1alpha1.HAProxyTemplateConfigSpec {
	spec := Version(1)
	spec.HAProxyConfig.Template = "global\n  default-path config\n# {{ http \"list\" }}\n"
	spec.HTTPResources = map[string]v1alpha1.HTTPResource{"list": {
		URL: "https://lists.example.org/list?token=secret", Critical: true, Retain: new(false), Interval: &metav1.Duration{Duration: 10 * time.Second},
	}}
	return spec
}

// ADR-0033, "Verification": a critical HTTP resource is unreachable, and its content is lost when
// the controller exits.
func TestRecovery_StartsPodsWhileCriticalHTTPResourceIsDown(t *testing.T) {
	Install(t, func(t *testing.T, in *Installation) {
		source := &WebServer{Bodies: map[string]string{"/list": "one"}}
		in.Documents = source
		old := in.AddPod()
		in.Set(fetching())
		first := in.Start("c1")
		Pass(30 * time.Second)
		intent := in.Intent()
		loaded := []string{"rendered " + intent.PlanID}
		expect := func(what string, p *ProxyPod, want []string) {
			t.Helper()
			if diff := cmp.Diff(want, p.Loaded()); diff != "" {
				t.Errorf("%s (-want +got):\n%s", what, diff)
			}
		}
		expect("the first output", old, loaded)

		// A standby that has fetched the document keeps using it.
		second := in.Start("c2")
		Pass(5 * time.Second)
		source.Serve("/list", "")
		Pass(RefetchTime)
		first.End()
		Pass(time.Minute)
		fresh := in.AddPod()
		Pass(30 * time.Second)
		expect("the old pod under the standby", old, loaded)
		expect("a new pod under the standby", fresh, loaded)
		wantCondition := []string{"False", status.ReasonNotCurrent, `httpResource "list" (https://lists.example.org): fetch failed: connection refused; using the previously fetched content`}
		if diff := cmp.Diff(wantCondition, in.Condition(v1alpha1.ConditionHTTPResources)); diff != "" {
			t.Errorf("condition under the standby (-want +got):\n%s", diff)
		}

		// A new process has no content, so new pods start from the checkpoint.
		in.Start("c3")
		second.End()
		Pass(time.Minute)
		cause := `critical httpResource "list" (https://lists.example.org): never fetched: connection refused`
		if diff := cmp.Diff([]string{"False", "InputUnavailable", cause}, in.Condition(v1alpha1.ConditionValidated)); diff != "" {
			t.Errorf("condition under a new process (-want +got):\n%s", diff)
		}
		replacement := in.AddPod()
		Pass(30 * time.Second)
		expect("the old pod during the outage", old, loaded)
		expect("a new pod during the outage", replacement, []string{"recovered " + intent.PlanID})

		source.Serve("/list", "two")
		Pass(RefetchTime)
		now := in.Intent()
		if now.PlanID == intent.PlanID {
			t.Fatal("the new content is not the intent")
		}
		expect("the old pod after the repair", old, append(loaded, "rendered "+now.PlanID))
		if got := in.Condition(v1alpha1.ConditionHTTPResources); len(got) == 0 || got[0] != "True" {
			t.Errorf("condition after the repair: %v", got)
		}
		for _, r := range in.Server.Objects("events") {
			if note, _ := r["message"].(string); strings.Contains(note, "secret") {
				t.Errorf("an event contains a credential: %s", note)
			}
		}
	})
}

// After an etcd restore the controllers exit, so that they restart with empty caches.
func TestController_ExitsAfterEtcdRestore(t *testing.T) {
	effort.SkipIfShort(t)
	Install(t, func(t *testing.T, in *Installation) {
		pod := in.AddPod()
		in.Set(Version(1))
		processes := []*Process{in.Start("c1"), in.Start("c2")}
		Pass(time.Minute)
		restored := in.Intent().PlanID
		backup := in.Server.Snapshot()
		in.Set(Version(2))
		Pass(time.Minute)
		in.Server.Restore(backup)
		Pass(time.Minute)
		for _, p := range processes {
			select {
			case <-p.Done:
			default:
				t.Errorf("process %s still runs", p.Name)
			}
		}
		if got := in.Intent().PlanID; got != restored {
			t.Errorf("the intent is plan %s, want the restored %s", got, restored)
		}
		in.Start("c1")
		Pass(time.Minute)
		in.Set(Version(3))
		Pass(time.Minute)
		loaded := pod.Loaded()
		if got := in.Intent().PlanID; len(loaded) != 4 || loaded[2] != "rendered "+restored || loaded[3] != "rendered "+got {
			t.Errorf("the pod loaded %q, want at last the restored %s and the newest %s", loaded, restored, got)
		}
	})
}
