package controller

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// churnScenario has a fleet whose listed server changes every two seconds, and a critical HTTP resource
// that a new leader cannot render without.
type churnScenario struct {
	*scenario
	changes int
}

func runChurnScenario(t *testing.T, strict bool, test func(t *testing.T, s *churnScenario)) {
	t.Helper()
	runScenario(t, func(t *testing.T, base *scenario) {
		s := &churnScenario{scenario: base}
		s.spec.Recovery.Strict = strict
		s.spec.Maps = version(1).Maps
		s.spec.Files = version(1).Files
		s.spec.HAProxyConfig.Template += "# {{ http \"list\" }}\n"
		s.spec.HTTPResources = map[string]v1alpha1.HTTPResource{"list": {URL: "https://lists.example.org/list", Critical: true, Retain: new(false)}}
		s.spec.WatchedResources["shared"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: "secrets", Namespaces: []string{"platform"}}
		s.spec.HAProxyConfig.Template += `{{ $_ := required "no Secret" (resource "shared" "platform" "auth") }}`
		s.put("Secret", "platform/auth", map[string]any{})
		s.web.serve("/list", "one")
		s.setEndpoint(s.address())
		s.restart()
		test(t, s)
	})
}

func (s *churnScenario) address() string {
	return fmt.Sprintf("10.1.%d.%d", s.changes/250, 1+s.changes%250)
}

// churn changes the endpoint count times.
func (s *churnScenario) churn(count int) {
	for range count {
		s.changes++
		s.setEndpoint(s.address())
		pass(2 * time.Second)
	}
}

// recoverPod starts a controller that cannot render, and returns a new pod.
func (s *churnScenario) recoverPod() *proxyPod {
	s.web.serve("/list", "")
	s.launch()
	pass(time.Minute)
	pod := s.addPod()
	pass(10 * time.Second)
	return pod
}

func (s *churnScenario) expectRecovered(pod *proxyPod) {
	s.t.Helper()
	if diff := cmp.Diff([]string{"recovered " + s.intent().PlanID}, pod.loaded()); diff != "" || !pod.serves(s.address()+":80") {
		s.t.Errorf("the new pod must serve %s; loaded outputs (-want +got):\n%s\nrehearsal: %+v", s.address(), diff, s.report().Rehearsal)
	}
}

func (s *churnScenario) expectRefused(pod *proxyPod, reason checkpoint.Reason) {
	s.t.Helper()
	if r := s.report().Rehearsal; len(pod.loaded()) > 0 || r == nil || r.Reason != string(reason) {
		s.t.Errorf("the new pod loaded %q and the rehearsal says %+v; want no output and the reason %s", pod.loaded(), r, reason)
	}
}

// verify runs the plugin's verification on the stored objects. Its views are those of the API server.
func (in *installation) verify() *source.Report {
	in.t.Helper()
	var items []map[string]any
	for _, resource := range []string{"haproxytemplateconfigs", "haproxycfgs", "haproxymapfiles", "haproxygeneralfiles", "leases", "secrets"} {
		items = append(items, in.server.Objects(resource)...)
	}
	raw, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": items})
	in.must(err)
	input, err := (&source.Files{Paths: []string{"-"}, Stdin: bytes.NewReader(raw)}).Read()
	in.must(err)
	report, err := source.Verify(input)
	in.must(err)
	return report
}

func (s *scenario) keySecret() *corev1.Secret {
	s.t.Helper()
	secret, err := s.core.CoreV1().Secrets(namespace).Get(s.t.Context(), inputstore.KeySecretName, metav1.GetOptions{})
	s.must(err)
	return secret
}

func (s *scenario) deleteKey() {
	s.must(s.core.CoreV1().Secrets(namespace).Delete(s.t.Context(), s.keySecret().Name, metav1.DeleteOptions{}))
}

func TestIntent_RecordingCostsOneLeaseWrite(t *testing.T) {
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		s.churn(2)
		s.server.ResetRequests()
		s.setEndpoint("10.9.9.9")
		pass(100 * time.Millisecond)
		var got []string
		for _, r := range s.server.Requests() {
			request, _, _ := strings.Cut(text(r), " holdfast-inputs-")
			got = append(got, request)
		}
		want := []string{
			"get leases " + retainedName, "get leases web-leader", "create secrets", "create secrets", "create secrets", // one piece, the index and the delta
			"get leases web-leader", "get leases " + retainedName, "update leases " + retainedName, "get leases web-leader",
		}
		if diff := cmp.Diff(want, got[:min(len(got), len(want))]); diff != "" {
			t.Errorf("requests (-want +got):\n%s", diff)
		}
	})
}

func TestRecovery_NeedsNoKey(t *testing.T) {
	effort.SkipIfShort(t)
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		s.churn(3)
		s.leader.end() // the drain stores the checkpoint
		s.failRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Name == inputstore.KeySecretName })
		s.expectRecovered(s.recoverPod())
	})
}

// ADR-0033 refuses to recover if the newest output has no checkpoint. The default mode refuses if it also has no delta.
func TestRecovery_ListedServersNeedCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	for _, strict := range []bool{true, false} {
		runChurnScenario(t, strict, func(t *testing.T, s *churnScenario) {
			s.churn(3)
			s.crashLeader()
			if !strict {
				s.expectRecovered(s.recoverPod())
				s.crashLeader()
				s.removeDeltaReference()
			} else if origin := s.intent().Origin; origin != (fencing.Origin{}) {
				t.Errorf("strict mode recorded the origin %+v", origin)
			}
			if status := s.verify().Intents[0].Status; !meta.IsStatusConditionFalse(status.Conditions, views.ConditionRecoverable) {
				t.Errorf("the view's recovery is %s, want Recoverable to be False", status.Recovery)
			}
			s.expectRefused(s.recoverPod(), fleetstatus.ReasonNoCheckpoint)
		})
	}
}

func TestDrain_PublishesReceiptWhileRenderingIsBlocked(t *testing.T) {
	for _, strict := range []bool{false, true} {
		runChurnScenario(t, strict, func(t *testing.T, s *churnScenario) {
			s.setSite("shop/shop", "one")
			pass(time.Second)
			s.setSite("shop/shop", "two") // its checkpoint waits for the publish interval
			pass(time.Second)
			s.blockRendering()
			s.leader.end()
			if stored := s.newest().Checksum == s.intent().Checksum; stored == strict {
				t.Errorf("strict = %t, but the intended output has a checkpoint = %t", strict, stored)
			}
		})
	}
}
