package controller_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// churnScenario has a fleet whose listed server changes every two seconds, and a critical HTTP resource
// that a new leader cannot render without.
type churnScenario struct {
	*Scenario
	changes int
}

func runChurnScenario(t *testing.T, strict bool, test func(t *testing.T, s *churnScenario)) {
	t.Helper()
	RunScenario(t, func(t *testing.T, base *Scenario) {
		s := &churnScenario{Scenario: base}
		s.Spec.Recovery.Strict = strict
		s.Spec.Maps = Version(1).Maps
		s.Spec.Files = Version(1).Files
		s.Spec.HAProxyConfig.Template += "# {{ http \"list\" }}\n"
		s.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{"list": {URL: "https://lists.example.org/list", Critical: true, Retain: new(false)}}
		s.Spec.WatchedResources["shared"] = v1alpha1.WatchedResource{APIVersion: "v1", Resources: "secrets", Namespaces: []string{"platform"}}
		s.Spec.HAProxyConfig.Template += `{{ $_ := required "no Secret" (resource "shared" "platform" "auth") }}`
		s.Put("Secret", "platform/auth", map[string]any{})
		s.Web.Serve("/list", "one")
		s.SetEndpoint(s.address())
		s.Restart()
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
		s.SetEndpoint(s.address())
		Pass(2 * time.Second)
	}
}

// recoverPod starts a controller that cannot render, and returns a new pod.
func (s *churnScenario) recoverPod() *ProxyPod {
	s.Web.Serve("/list", "")
	s.Launch()
	Pass(time.Minute)
	pod := s.AddPod()
	Pass(10 * time.Second)
	return pod
}

func (s *churnScenario) expectRecovered(pod *ProxyPod) {
	s.T.Helper()
	if diff := cmp.Diff([]string{"recovered " + s.Intent().PlanID}, pod.Loaded()); diff != "" || !pod.Serves(s.address()+":80") {
		s.T.Errorf("the new pod must serve %s; loaded outputs (-want +got):\n%s\nrehearsal: %+v", s.address(), diff, s.Report().Rehearsal)
	}
}

func (s *churnScenario) expectRefused(pod *ProxyPod, reason checkpoint.Reason) {
	s.T.Helper()
	if r := s.Report().Rehearsal; len(pod.Loaded()) > 0 || r == nil || r.Reason != string(reason) {
		s.T.Errorf("the new pod loaded %q and the rehearsal says %+v; want no output and the reason %s", pod.Loaded(), r, reason)
	}
}

func deleteKey(s *Scenario) {
	s.Must(s.Core.CoreV1().Secrets(Namespace).Delete(s.T.Context(), s.KeySecret().Name, metav1.DeleteOptions{}))
}

func TestIntent_RecordingCostsOneLeaseWrite(t *testing.T) {
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		s.churn(2)
		s.Server.ResetRequests()
		s.SetEndpoint("10.9.9.9")
		Pass(100 * time.Millisecond)
		var got []string
		for _, r := range s.Server.Requests() {
			request, _, _ := strings.Cut(DescribeRequest(r), " holdfast-inputs-")
			got = append(got, request)
		}
		want := []string{
			"get leases " + RetainedName, "get leases web-leader", "create secrets", "create secrets", "create secrets", // one piece, the index and the delta
			"get leases web-leader", "get leases " + RetainedName, "update leases " + RetainedName, "get leases web-leader",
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
		s.Leader.End() // the drain stores the checkpoint
		s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Name == inputstore.KeySecretName })
		s.expectRecovered(s.recoverPod())
	})
}

// ADR-0033 refuses to recover if the newest output has no checkpoint. The default mode refuses if it also has no delta.
func TestRecovery_ListedServersNeedCheckpoint(t *testing.T) {
	effort.SkipIfShort(t)
	for _, strict := range []bool{true, false} {
		runChurnScenario(t, strict, func(t *testing.T, s *churnScenario) {
			s.churn(3)
			s.CrashLeader()
			if !strict {
				s.expectRecovered(s.recoverPod())
				s.CrashLeader()
				s.RemoveDeltaReference()
			} else if origin := s.Intent().Origin; origin != (fencing.Origin{}) {
				t.Errorf("strict mode recorded the origin %+v", origin)
			}
			if status := s.Verify().Intents[0].Status; !meta.IsStatusConditionFalse(status.Conditions, views.ConditionRecoverable) {
				t.Errorf("the view's recovery is %s, want Recoverable to be False", status.Recovery)
			}
			s.expectRefused(s.recoverPod(), fleetstatus.ReasonNoCheckpoint)
		})
	}
}

func TestDrain_PublishesReceiptWhileRenderingIsBlocked(t *testing.T) {
	for _, strict := range []bool{false, true} {
		runChurnScenario(t, strict, func(t *testing.T, s *churnScenario) {
			s.SetSite("shop/shop", "one")
			Pass(time.Second)
			s.SetSite("shop/shop", "two") // its checkpoint waits for the publish interval
			Pass(time.Second)
			s.blockRendering()
			s.Leader.End()
			if stored := s.Newest().Checksum == s.Intent().Checksum; stored == strict {
				t.Errorf("strict = %t, but the intended output has a checkpoint = %t", strict, stored)
			}
		})
	}
}
