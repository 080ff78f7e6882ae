package controller_test

import (
	"bytes"
	"compress/gzip"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/delta"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/inputstore"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// changeWithoutCheckpoint deploys a change while no HAProxyCfg can be created, and returns its intent.
func changeWithoutCheckpoint(s *Scenario, value string) fencing.Intent {
	s.T.Helper()
	s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Resource == "haproxycfgs" && c.Verb == "create" })
	s.SetSite("a/a", value)
	Pass(time.Second)
	if s.Intent().Origin.Delta == "" {
		s.T.Fatal("the intent has no delta")
	}
	return s.Intent()
}

// expectRecoverable checks that the view's "STATUS/REASON" starts with want.
func expectRecoverable(s *Scenario, want string) {
	s.T.Helper()
	c := inventory.FindCondition(s.Verify().Intents[0].Status.Conditions, views.ConditionRecoverable)
	if !strings.HasPrefix(string(c.Status)+"/"+c.Reason, want) {
		s.T.Errorf("Recoverable = %+v, want %s", c, want)
	}
}

func TestDelta_NewPodStartsAfterCrashAtEveryRequest(t *testing.T) {
	stride := effort.Choose(1, 11)
	for _, updated := range effort.Choose([]int{0, 1, 2}, []int{1}) {
		t.Run(fmt.Sprint(updated, " pods updated"), func(t *testing.T) {
			requests := 0
			for crashed := true; crashed && !t.Failed(); requests += stride {
				runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) { crashed = crashDuringChange(t, s, updated, requests) })
			}
			t.Logf("crashed at %d requests", requests/stride)
		})
	}
}

// crashDuringChange lets a change reach at most updated of two pods, and the leader make the given number of requests.
// It returns false if the change needed no more than those.
func crashDuringChange(t *testing.T, s *recoveryScenario, updated, requests int) (crashed bool) {
	pods := []*ProxyPod{s.Pod, s.AddPod()}
	Pass(time.Second)
	for _, pod := range pods[updated:] {
		pod.SetDelay(time.Hour)
	}
	before := s.Intent()
	leader := s.Leader.Name
	var sent atomic.Int64
	s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool {
		if c.Client == RecoveryName { // as in its Role
			return c.Resource == "secrets" && c.Verb != "list" && c.Name != inputstore.KeySecretName
		}
		return c.Client == leader && sent.Add(1) > int64(requests)
	})
	s.SetSite("a/a", "two")
	Pass(5500 * time.Millisecond) // includes dropping the delta
	crashed = sent.Swap(int64(requests)) > int64(requests)
	s.Leader.End()

	intent := s.Intent()
	tag := "two"
	if intent.PlanID == before.PlanID {
		tag = "one"
	}
	want := [][]string{{"recovered " + intent.PlanID}, {tag}, pods[0].Loaded(), pods[1].Loaded()}
	added := s.AddPod()
	Pass(21 * time.Second)
	if diff := cmp.Diff(want, [][]string{added.Loaded(), added.History(), pods[0].Loaded(), pods[1].Loaded()}); diff != "" {
		t.Errorf("after %d requests, the outputs of the new and the old pods (-want +got):\n%s", requests, diff)
	}
	expectRecoverable(s.Scenario, "True")
	if !crashed && (tag != "two" || (intent.Origin.Delta == "") != (updated > 0)) {
		t.Errorf("the change is incomplete: %+v", intent)
	}
	return crashed
}

func TestDelta_StartsNoPod(t *testing.T) {
	// replay restores an intent and its delta after the pod has loaded a later output.
	replay := func(forge func(*fencing.Intent)) func(*Scenario) {
		return func(s *Scenario) {
			earlier := s.Intent()
			secret := s.DeltaSecret(earlier)
			changeWithoutCheckpoint(s, "three")
			s.CrashLeader()
			s.CreateSecret(secret)
			forge(&earlier)
			s.WriteIntent(earlier)
		}
	}
	// replayUndone restores the intent of a change that was undone before it reached the pod.
	replayUndone := func(undo func(*Scenario)) func(*Scenario) {
		return func(s *Scenario) {
			s.FailRequests(nil, func(fakeapi.Call) bool { return false })
			Pass(20 * time.Second)
			s.Pod.SetDelay(time.Hour)
			undone := changeWithoutCheckpoint(s, "three")
			secret := s.DeltaSecret(undone)
			undo(s)
			Pass(time.Second)
			s.Pod.SetDelay(0)
			Pass(2 * time.Minute)
			s.CrashLeader()
			s.SetPin("")
			if s.DeltaSecret(undone) == nil {
				s.CreateSecret(secret)
			}
			s.WriteIntent(undone)
		}
	}
	tests := map[string]struct {
		fault       func(*Scenario)
		want        checkpoint.Reason
		failsVerify bool
	}{
		"missing delta": {want: fleetstatus.ReasonCheckpointDamaged, failsVerify: true, fault: func(s *Scenario) {
			s.CrashLeader()
			s.DeleteDelta()
		}},
		"modified delta": {want: fleetstatus.ReasonCheckpointDamaged, failsVerify: true, fault: func(s *Scenario) {
			s.CrashLeader()
			secret := s.DeleteDelta()
			content, err := convert.InputContent(secret, s.Intent().Origin.Delta, delta.MaxBytes)
			s.Must(err)
			content[len(content)-1]++ // only the hash covers the salt
			var compressed bytes.Buffer
			w := gzip.NewWriter(&compressed)
			_, err = w.Write(content)
			s.Must(errors.Join(err, w.Close()))
			secret.Data[convert.InputSecretKey] = compressed.Bytes()
			s.CreateSecret(secret)
		}},
		"delta of another intent": {want: fleetstatus.ReasonNoCheckpoint, failsVerify: true, fault: func(s *Scenario) {
			replay(func(i *fencing.Intent) {
				origin := i.Origin
				*i = s.Intent()
				i.Origin = origin
			})(s)
		}},
		"damaged parent": {want: fleetstatus.ReasonCheckpointDamaged, failsVerify: true, fault: func(s *Scenario) {
			s.CrashLeader()
			s.DamageNewestCheckpoint()
		}},
		"damaged checkpoint": {want: fleetstatus.ReasonCheckpointDamaged, failsVerify: true, fault: func(s *Scenario) {
			s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Name == RetainedName && c.Writes() })
			Pass(20 * time.Second)
			s.CrashLeader()
			s.DamageNewestCheckpoint()
		}},
		"parent alone": {want: fleetstatus.ReasonNoCheckpoint, fault: func(s *Scenario) {
			s.CrashLeader()
			s.RemoveDeltaReference()
		}},
		"replayed intent":          {want: fleetstatus.ReasonPodDiffers, fault: replay(func(*fencing.Intent) {})},
		"replay after a revert":    {want: fleetstatus.ReasonPodDiffers, fault: replayUndone(func(s *Scenario) { s.SetSite("a/a", "two") })},
		"replay after a rollback":  {want: fleetstatus.ReasonPodDiffers, fault: replayUndone(func(s *Scenario) { s.SetPin(s.FirstCheckpoint()) })},
		"forged position":          {want: fleetstatus.ReasonNoCheckpoint, fault: replay(func(i *fencing.Intent) { i.Origin.Position.Epoch++ })},
		"forged unsigned position": {want: fleetstatus.ReasonPodDiffers, fault: replay(func(i *fencing.Intent) { i.Recorded.Epoch++ })},
		"forged position of a checkpoint": {want: fleetstatus.ReasonPodDiffers, fault: replay(func(i *fencing.Intent) {
			i.PlanID = i.Origin.Parent.PlanID
			i.Checksum = i.Origin.Parent.Checksum
			i.Origin.Position.Epoch++
		})},
		"unverified pod that is behind": {want: fleetstatus.ReasonPodUnverified, fault: func(s *Scenario) {
			s.Pod.SetDelay(time.Hour)
			changeWithoutCheckpoint(s, "three")
			s.CrashLeader()
			s.Pod.With(func() { s.Pod.State.InvariantViolation = "files" })
		}},
		"other files with the same plan": {want: fleetstatus.ReasonPodDiffers, fault: func(s *Scenario) {
			s.CrashLeader()
			s.Pod.With(func() {
				s.Pod.State.AppliedToken.RenderSeq--
				s.Pod.State.Files = nil
			})
		}},
		"rejected by HAProxy": {want: fleetstatus.ReasonCheckFailed, fault: func(s *Scenario) {
			s.CrashLeader()
			s.Haproxy.Verdict.Store(&check.Validation{Outcome: check.Refused})
		}},
	}
	for name, tc := range effort.Cases(tests) {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				changeWithoutCheckpoint(s.Scenario, "two")
				tc.fault(s.Scenario)
				if tc.failsVerify {
					expectRecoverable(s.Scenario, "False/NotVerified") // before any rehearsal
					if report := s.Verify(); report.Result() != source.ResultDamaged {
						t.Errorf("verify found no damage: %v", report.Notices)
					}
				}
				pod := s.AddPod()
				Pass(40 * time.Second)
				if len(pod.Loaded()) > 0 {
					t.Errorf("the pod loaded %q, want nothing", pod.Loaded())
				}
				s.expectRehearsal(tc.want)
				expectRecoverable(s.Scenario, "False")
			})
		})
	}
}

func TestDelta_IsDroppedAfterPromotion(t *testing.T) {
	effort.SkipIfShort(t)
	for name, finish := range map[string]func(*Scenario){
		"leading":  func(*Scenario) { Pass(6 * time.Second) },
		"draining": func(s *Scenario) { s.Leader.End() },
		"pinned successor": func(s *Scenario) {
			s.CrashLeader()
			s.SetPin(v1alpha1.PinCurrent)
			s.Restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				s.SetSite("a/a", "two")
				Pass(4 * time.Second)
				before := s.Intent()
				if s.DeltaSecret(before) == nil {
					t.Fatal("the delta was dropped early")
				}
				finish(s.Scenario)
				got := s.Intent().AuthenticOrigin(fencing.Keys{Current: s.SigningKey()})
				if got != (fencing.Origin{Position: before.Origin.Position, HMAC: got.HMAC}) || s.DeltaSecret(before) != nil {
					t.Errorf("origin = %+v, want only the position, and no Secret", got)
				}
			})
		})
	}
}

func TestDelta_OutlastsLeadersAndKeysWithoutReceipt(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		s.Pod.SetDelay(time.Hour)
		changeWithoutCheckpoint(s.Scenario, "two")
		s.Restart()
		s.RotateKey()
		Pass(3 * time.Minute)
		expectRecoverable(s.Scenario, "True/DeltaStored")
		intent := changeWithoutCheckpoint(s.Scenario, "three")
		s.stopLeader()
		s.ExpectNewPodRuns(intent.PlanID)
		s.ExpectWarning(selection.EventActive, "p1 (behind the intent)")
		for _, entry := range s.Intent().History {
			if entry.PlanID == intent.PlanID && entry.Outcome == fencing.OutcomeRetained {
				t.Error("the history shows the rebuilt output as retained")
			}
		}
	})
}

func TestDelta_RejectedOutputFailsRehearsalAndIsReverted(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		proven := s.Intent()
		s.Pod.RejectContent("'two'", "cannot bind socket")
		s.Pod.SetDelay(2 * time.Second)
		changeWithoutCheckpoint(s.Scenario, "two")
		s.CrashLeader()
		Pass(20 * time.Second)
		s.expectRehearsal(fleetstatus.ReasonLoadFailed)
		s.Restart()
		if got := s.Intent().PlanID; got != proven.PlanID {
			t.Errorf("the successor intends plan %s, want the proven plan %s", got, proven.PlanID)
		}
	})
}

func TestDelta_IsIgnoredInStrictMode(t *testing.T) {
	runChurnScenario(t, false, func(_ *testing.T, s *churnScenario) {
		changeWithoutCheckpoint(s.Scenario, "two")
		s.CrashLeader()
		s.Spec.Recovery.Strict = true
		s.Apply()
		expectRecoverable(s.Scenario, "False/NoCheckpoint")
		s.expectRefused(s.recoverPod(), fleetstatus.ReasonNoCheckpoint)
	})
}

func TestDelta_NeverHoldsChange(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
		s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Verb == "create" })
		s.SetSite("a/a", "two")
		Pass(time.Second)
		s.ExpectTags("two")
		expectRecoverable(s.Scenario, "False/NoCheckpoint")

		changeWithoutCheckpoint(s.Scenario, "two") // Secrets can be created again
		expectRecoverable(s.Scenario, "True/DeltaStored")
	})
}

func TestDelta_KeepsBusyLibraryFleetRecoverable(t *testing.T) {
	effort.SkipIfShort(t)
	RunTenants(t, func(t *testing.T, s *Tenants) {
		s.Spec.Controller.ConfigPublishing.EarlierCheckpoints = new(int32)
		s.Restart()
		for i := range 14 {
			site := fmt.Sprint("t", i)
			s.AddSites(site)
			s.EnableTLS(site)
			Pass(time.Second)
			expectRecoverable(s.Scenario, "True")
		}
		expectRecoverable(s.Scenario, "True/DeltaStored")
		if report := s.Verify(); !report.AwaitsCheckpoint[report.Intents[0]] {
			t.Error("a pause would be refused, although the leader is storing the checkpoint")
		}
		s.CrashLeader()
		s.Start(RecoveryName, recoveryOnly)
		s.ExpectNewPodRuns(s.Intent().PlanID)
	})
}
