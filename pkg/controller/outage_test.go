package controller

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// fetching returns a template with a critical HTTP resource that is not retained.
func fetching() v1alpha1.HAProxyTemplateConfigSpec {
	spec := version(1)
	spec.HAProxyConfig.Template = "global\n  default-path config\n# {{ http \"list\" }}\n"
	spec.HTTPResources = map[string]v1alpha1.HTTPResource{"list": {
		URL: "https://lists.example.org/list?token=secret", Critical: true, Retain: new(false), Interval: &metav1.Duration{Duration: 10 * time.Second},
	}}
	return spec
}

// condition returns the status, reason and message of a template condition, or nil.
func (in *installation) condition(kind string) []string {
	in.t.Helper()
	template, err := in.haptic.HapticV1alpha1().HAProxyTemplateConfigs(namespace).Get(in.t.Context(), tplName, metav1.GetOptions{})
	in.must(err)
	found := meta.FindStatusCondition(template.Status.Conditions, kind)
	if found == nil {
		return nil
	}
	return []string{string(found.Status), found.Reason, found.Message}
}

// ADR-0033, "Verification": a critical HTTP resource is unreachable, and its content is lost when
// the controller exits.
func TestRecovery_StartsPodsWhileCriticalHTTPResourceIsDown(t *testing.T) {
	install(t, func(t *testing.T, in *installation) {
		source := &webServer{bodies: map[string]string{"/list": "one"}}
		in.documents = source
		old := in.addPod()
		in.set(fetching())
		first := in.start("c1")
		pass(30 * time.Second)
		intent := in.intent()
		loaded := []string{"rendered " + intent.PlanID}
		expect := func(what string, p *proxyPod, want []string) {
			t.Helper()
			if diff := cmp.Diff(want, p.loaded()); diff != "" {
				t.Errorf("%s (-want +got):\n%s", what, diff)
			}
		}
		expect("the first output", old, loaded)

		// A standby that has fetched the document keeps using it.
		second := in.start("c2")
		pass(5 * time.Second)
		source.serve("/list", "")
		pass(refetchTime)
		first.end()
		pass(time.Minute)
		fresh := in.addPod()
		pass(30 * time.Second)
		expect("the old pod under the standby", old, loaded)
		expect("a new pod under the standby", fresh, loaded)
		wantCondition := []string{"False", status.ReasonNotCurrent, `httpResource "list" (https://lists.example.org): fetch failed: connection refused; using the previously fetched content`}
		if diff := cmp.Diff(wantCondition, in.condition(v1alpha1.ConditionHTTPResources)); diff != "" {
			t.Errorf("condition under the standby (-want +got):\n%s", diff)
		}

		// A new process has no content, so new pods start from the checkpoint.
		in.start("c3")
		second.end()
		pass(time.Minute)
		cause := `critical httpResource "list" (https://lists.example.org): never fetched: connection refused`
		if diff := cmp.Diff([]string{"False", "InputUnavailable", cause}, in.condition(v1alpha1.ConditionValidated)); diff != "" {
			t.Errorf("condition under a new process (-want +got):\n%s", diff)
		}
		replacement := in.addPod()
		pass(30 * time.Second)
		expect("the old pod during the outage", old, loaded)
		expect("a new pod during the outage", replacement, []string{"recovered " + intent.PlanID})

		source.serve("/list", "two")
		pass(refetchTime)
		now := in.intent()
		if now.PlanID == intent.PlanID {
			t.Fatal("the new content is not the intent")
		}
		expect("the old pod after the repair", old, append(loaded, "rendered "+now.PlanID))
		if got := in.condition(v1alpha1.ConditionHTTPResources); len(got) == 0 || got[0] != "True" {
			t.Errorf("condition after the repair: %v", got)
		}
		for _, r := range in.server.Objects("events") {
			if note, _ := r["message"].(string); strings.Contains(note, "secret") {
				t.Errorf("an event contains a credential: %s", note)
			}
		}
	})
}

// After an etcd restore the controllers exit, so that they restart with empty caches.
func TestController_ExitsAfterEtcdRestore(t *testing.T) {
	effort.SkipIfShort(t)
	install(t, func(t *testing.T, in *installation) {
		pod := in.addPod()
		in.set(version(1))
		processes := []*process{in.start("c1"), in.start("c2")}
		pass(time.Minute)
		restored := in.intent().PlanID
		backup := in.server.Snapshot()
		in.set(version(2))
		pass(time.Minute)
		in.server.Restore(backup)
		pass(time.Minute)
		for _, p := range processes {
			select {
			case <-p.done:
			default:
				t.Errorf("process %s still runs", p.name)
			}
		}
		if got := in.intent().PlanID; got != restored {
			t.Errorf("the intent is plan %s, want the restored %s", got, restored)
		}
		in.start("c1")
		pass(time.Minute)
		in.set(version(3))
		pass(time.Minute)
		loaded := pod.loaded()
		if got := in.intent().PlanID; len(loaded) != 4 || loaded[2] != "rendered "+restored || loaded[3] != "rendered "+got {
			t.Errorf("the pod loaded %q, want at last the restored %s and the newest %s", loaded, restored, got)
		}
	})
}
