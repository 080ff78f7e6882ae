package controller_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/status"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// blockRendering deletes an object that the template requires.
func (s *churnScenario) blockRendering() {
	s.Remove("Secret", "platform/auth")
	Pass(time.Second)
	s.ExpectCondition(v1alpha1.ConditionValidated, "False RenderFailed")
}

// deployWithoutCheckpoint deploys an output whose checkpoint waits for the publish interval.
func (s *churnScenario) deployWithoutCheckpoint() {
	for _, value := range []string{"one", "two"} {
		s.SetSite("shop/shop", value)
		Pass(time.Second)
	}
	if s.Newest().Checksum == s.Intent().Checksum {
		s.T.Fatal("the intended output already has a checkpoint")
	}
}

func TestRetained_EndpointChangeWhileBlockedLeavesIntentRecoverable(t *testing.T) {
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			runChurnScenario(t, strict, func(t *testing.T, s *churnScenario) {
				s.blockRendering()
				s.churn(3)
				if s.Pod.Serves(s.address() + ":80") {
					t.Error("a listed server has changed although rendering is blocked")
				}
				Pass(10 * time.Minute)
				if newest, intent := s.Newest().Checksum, s.Intent().Checksum; newest != intent {
					t.Errorf("the newest checkpoint is %s, want the intent's, %s", newest, intent)
				}
				s.ExpectCondition(v1alpha1.ConditionRetained, "True")
				s.CrashLeader()
				if loaded := s.recoverPod().Loaded(); len(loaded) != 1 || loaded[0] != "recovered "+s.Intent().PlanID {
					t.Errorf("the new pod loaded %q, want the intended plan from its checkpoint", loaded)
				}
			})
		})
	}
}

// ADR-0033 keeps a receipt unsaved while rendering is blocked. The condition must say so.
func TestRetained_IsFalseWhileStrictModeHoldsReceipt(t *testing.T) {
	runChurnScenario(t, true, func(t *testing.T, s *churnScenario) {
		s.deployWithoutCheckpoint()
		s.blockRendering()
		Pass(2 * time.Minute)
		s.ExpectCondition(v1alpha1.ConditionRetained, "False "+status.ReasonNotRetained, string(fleetstatus.ReasonNoCheckpoint))

		// The next render releases the latch, although its output is unchanged.
		held := s.Intent().Checksum
		s.Put("Secret", "platform/auth", map[string]any{})
		Pass(time.Minute)
		s.ExpectCondition(v1alpha1.ConditionRetained, "True")
		if got := s.Newest().Checksum; got != held {
			t.Errorf("the newest checkpoint is %s, want that of the held receipt, %s", got, held)
		}
	})
}

func TestRetained_BlockedLeaderCorrectsConditionOfPredecessor(t *testing.T) {
	effort.SkipIfShort(t)
	for _, strict := range []bool{false, true} {
		t.Run(fmt.Sprint("strict=", strict), func(t *testing.T) {
			runChurnScenario(t, strict, func(_ *testing.T, s *churnScenario) {
				s.deployWithoutCheckpoint()
				s.CrashLeader()
				s.ExpectCondition(v1alpha1.ConditionRetained, "True")
				s.recoverPod()
				s.ExpectCondition(v1alpha1.ConditionRetained, "False "+status.ReasonNotRetained, string(fleetstatus.ReasonNoCheckpoint))
			})
		})
	}
}

func TestReconciler_LeaderWithOutputDoesNotRecover(t *testing.T) {
	runChurnScenario(t, true, func(t *testing.T, s *churnScenario) {
		s.blockRendering()
		pod := s.AddPod()
		Pass(time.Minute)
		if loaded := pod.Loaded(); len(loaded) != 1 || loaded[0] != "rendered "+s.Intent().PlanID {
			t.Errorf("the new pod loaded %q, want the leader's own output", loaded)
		}
		if events := append(s.Warnings(selection.EventActive), s.Warnings(selection.EventUnavailable)...); len(events) > 0 {
			t.Errorf("recovery events %q, want none", events)
		}
	})
}
