package controller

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
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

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
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// changeWithoutCheckpoint deploys a change while no HAProxyCfg can be created, and returns its intent.
func (s *scenario) changeWithoutCheckpoint(value string) fencing.Intent {
	s.t.Helper()
	s.failRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Resource == "haproxycfgs" && c.Verb == "create" })
	s.setSite("a/a", value)
	pass(time.Second)
	if s.intent().Origin.Delta == "" {
		s.t.Fatal("the intent has no delta")
	}
	return s.intent()
}

// deltaSecret returns the Secret of an intent's delta without its identity, or nil.
func (s *scenario) deltaSecret(intent fencing.Intent) *corev1.Secret {
	s.t.Helper()
	secret, err := s.core.CoreV1().Secrets(namespace).Get(s.t.Context(), convert.InputSecretName(intent.UID, intent.Origin.Delta), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return nil
	}
	s.must(err)
	secret.UID = ""
	secret.ResourceVersion = ""
	return secret
}

// deleteDelta deletes and returns the Secret of the current delta.
func (s *scenario) deleteDelta() *corev1.Secret {
	s.t.Helper()
	secret := s.deltaSecret(s.intent())
	s.must(s.core.CoreV1().Secrets(namespace).Delete(s.t.Context(), secret.Name, metav1.DeleteOptions{}))
	return secret
}

func (s *scenario) writeIntent(intent fencing.Intent) {
	s.update(convert.WithIntent(s.lease(retainedName), intent))
}

// removeDeltaReference leaves the intent as if its delta could not be stored.
func (s *scenario) removeDeltaReference() {
	intent := s.intent()
	signer := fencing.Signer{Key: s.signingKey()}
	signer.DropDelta(&intent, intent.Output())
	s.writeIntent(intent)
}

func (s *scenario) damageNewestCheckpoint() {
	s.t.Helper()
	client := s.haptic.HapticV1alpha1().HAProxyCfgs(namespace)
	newest, err := s.verify().Find(s.firstCheckpoint())
	s.must(err)
	cfg, err := client.Get(s.t.Context(), newest.View.Status.StoredName, metav1.GetOptions{})
	s.must(err)
	cfg.Spec.Content += "# modified\n"
	_, err = client.Update(s.t.Context(), cfg, metav1.UpdateOptions{})
	s.must(err)
}

// expectRecoverable checks that the view's "STATUS/REASON" starts with want.
func (s *scenario) expectRecoverable(want string) {
	s.t.Helper()
	c := inventory.FindCondition(s.verify().Intents[0].Status.Conditions, views.ConditionRecoverable)
	if !strings.HasPrefix(string(c.Status)+"/"+c.Reason, want) {
		s.t.Errorf("Recoverable = %+v, want %s", c, want)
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
	pods := []*proxyPod{s.pod, s.addPod()}
	pass(time.Second)
	for _, pod := range pods[updated:] {
		pod.setDelay(time.Hour)
	}
	before := s.intent()
	leader := s.leader.name
	var sent atomic.Int64
	s.failRequests(errors.New("unavailable"), func(c fakeapi.Call) bool {
		if c.Client == recoveryName { // as in its Role
			return c.Resource == "secrets" && c.Verb != "list" && c.Name != inputstore.KeySecretName
		}
		return c.Client == leader && sent.Add(1) > int64(requests)
	})
	s.setSite("a/a", "two")
	pass(5500 * time.Millisecond) // includes dropping the delta
	crashed = sent.Swap(int64(requests)) > int64(requests)
	s.leader.end()

	intent := s.intent()
	tag := "two"
	if intent.PlanID == before.PlanID {
		tag = "one"
	}
	want := [][]string{{"recovered " + intent.PlanID}, {tag}, pods[0].loaded(), pods[1].loaded()}
	added := s.addPod()
	pass(21 * time.Second)
	if diff := cmp.Diff(want, [][]string{added.loaded(), added.history(), pods[0].loaded(), pods[1].loaded()}); diff != "" {
		t.Errorf("after %d requests, the outputs of the new and the old pods (-want +got):\n%s", requests, diff)
	}
	s.expectRecoverable("True")
	if !crashed && (tag != "two" || (intent.Origin.Delta == "") != (updated > 0)) {
		t.Errorf("the change is incomplete: %+v", intent)
	}
	return crashed
}

func TestDelta_StartsNoPod(t *testing.T) {
	// replay restores an intent and its delta after the pod has loaded a later output.
	replay := func(forge func(*fencing.Intent)) func(*scenario) {
		return func(s *scenario) {
			earlier := s.intent()
			secret := s.deltaSecret(earlier)
			s.changeWithoutCheckpoint("three")
			s.crashLeader()
			s.createSecret(secret)
			forge(&earlier)
			s.writeIntent(earlier)
		}
	}
	// replayUndone restores the intent of a change that was undone before it reached the pod.
	replayUndone := func(undo func(*scenario)) func(*scenario) {
		return func(s *scenario) {
			s.failRequests(nil, func(fakeapi.Call) bool { return false })
			pass(20 * time.Second)
			s.pod.setDelay(time.Hour)
			undone := s.changeWithoutCheckpoint("three")
			secret := s.deltaSecret(undone)
			undo(s)
			pass(time.Second)
			s.pod.setDelay(0)
			pass(2 * time.Minute)
			s.crashLeader()
			s.setPin("")
			if s.deltaSecret(undone) == nil {
				s.createSecret(secret)
			}
			s.writeIntent(undone)
		}
	}
	tests := map[string]struct {
		fault       func(*scenario)
		want        checkpoint.Reason
		failsVerify bool
	}{
		"missing delta": {want: fleetstatus.ReasonCheckpointDamaged, failsVerify: true, fault: func(s *scenario) {
			s.crashLeader()
			s.deleteDelta()
		}},
		"modified delta": {want: fleetstatus.ReasonCheckpointDamaged, failsVerify: true, fault: func(s *scenario) {
			s.crashLeader()
			secret := s.deleteDelta()
			content, err := convert.InputContent(secret, s.intent().Origin.Delta, delta.MaxBytes)
			s.must(err)
			content[len(content)-1]++ // only the hash covers the salt
			var compressed bytes.Buffer
			w := gzip.NewWriter(&compressed)
			_, err = w.Write(content)
			s.must(errors.Join(err, w.Close()))
			secret.Data[convert.InputSecretKey] = compressed.Bytes()
			s.createSecret(secret)
		}},
		"delta of another intent": {want: fleetstatus.ReasonNoCheckpoint, failsVerify: true, fault: func(s *scenario) {
			replay(func(i *fencing.Intent) {
				origin := i.Origin
				*i = s.intent()
				i.Origin = origin
			})(s)
		}},
		"damaged parent": {want: fleetstatus.ReasonCheckpointDamaged, failsVerify: true, fault: func(s *scenario) {
			s.crashLeader()
			s.damageNewestCheckpoint()
		}},
		"damaged checkpoint": {want: fleetstatus.ReasonCheckpointDamaged, failsVerify: true, fault: func(s *scenario) {
			s.failRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Name == retainedName && c.Writes() })
			pass(20 * time.Second)
			s.crashLeader()
			s.damageNewestCheckpoint()
		}},
		"parent alone": {want: fleetstatus.ReasonNoCheckpoint, fault: func(s *scenario) {
			s.crashLeader()
			s.removeDeltaReference()
		}},
		"replayed intent":          {want: fleetstatus.ReasonPodDiffers, fault: replay(func(*fencing.Intent) {})},
		"replay after a revert":    {want: fleetstatus.ReasonPodDiffers, fault: replayUndone(func(s *scenario) { s.setSite("a/a", "two") })},
		"replay after a rollback":  {want: fleetstatus.ReasonPodDiffers, fault: replayUndone(func(s *scenario) { s.setPin(s.firstCheckpoint()) })},
		"forged position":          {want: fleetstatus.ReasonNoCheckpoint, fault: replay(func(i *fencing.Intent) { i.Origin.Position.Epoch++ })},
		"forged unsigned position": {want: fleetstatus.ReasonPodDiffers, fault: replay(func(i *fencing.Intent) { i.Recorded.Epoch++ })},
		"forged position of a checkpoint": {want: fleetstatus.ReasonPodDiffers, fault: replay(func(i *fencing.Intent) {
			i.PlanID = i.Origin.Parent.PlanID
			i.Checksum = i.Origin.Parent.Checksum
			i.Origin.Position.Epoch++
		})},
		"unverified pod that is behind": {want: fleetstatus.ReasonPodUnverified, fault: func(s *scenario) {
			s.pod.setDelay(time.Hour)
			s.changeWithoutCheckpoint("three")
			s.crashLeader()
			s.pod.With(func() { s.pod.State.InvariantViolation = "files" })
		}},
		"other files with the same plan": {want: fleetstatus.ReasonPodDiffers, fault: func(s *scenario) {
			s.crashLeader()
			s.pod.With(func() {
				s.pod.State.AppliedToken.RenderSeq--
				s.pod.State.Files = nil
			})
		}},
		"rejected by HAProxy": {want: fleetstatus.ReasonCheckFailed, fault: func(s *scenario) {
			s.crashLeader()
			s.haproxy.verdict.Store(&check.Validation{Outcome: check.Refused})
		}},
	}
	for name, tc := range effort.Cases(tests) {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				s.changeWithoutCheckpoint("two")
				tc.fault(s.scenario)
				if tc.failsVerify {
					s.expectRecoverable("False/NotVerified") // before any rehearsal
					if report := s.verify(); report.Result() != source.ResultDamaged {
						t.Errorf("verify found no damage: %v", report.Notices)
					}
				}
				pod := s.addPod()
				pass(40 * time.Second)
				if len(pod.loaded()) > 0 {
					t.Errorf("the pod loaded %q, want nothing", pod.loaded())
				}
				s.expectRehearsal(tc.want)
				s.expectRecoverable("False")
			})
		})
	}
}

func TestDelta_IsDroppedAfterPromotion(t *testing.T) {
	effort.SkipIfShort(t)
	for name, finish := range map[string]func(*scenario){
		"leading":  func(*scenario) { pass(6 * time.Second) },
		"draining": func(s *scenario) { s.leader.end() },
		"pinned successor": func(s *scenario) {
			s.crashLeader()
			s.setPin(v1alpha1.PinCurrent)
			s.restart()
		},
	} {
		t.Run(name, func(t *testing.T) {
			runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
				s.setSite("a/a", "two")
				pass(4 * time.Second)
				before := s.intent()
				if s.deltaSecret(before) == nil {
					t.Fatal("the delta was dropped early")
				}
				finish(s.scenario)
				got := s.intent().AuthenticOrigin(fencing.Keys{Current: s.signingKey()})
				if got != (fencing.Origin{Position: before.Origin.Position, HMAC: got.HMAC}) || s.deltaSecret(before) != nil {
					t.Errorf("origin = %+v, want only the position, and no Secret", got)
				}
			})
		})
	}
}

func TestDelta_OutlastsLeadersAndKeysWithoutReceipt(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		s.pod.setDelay(time.Hour)
		s.changeWithoutCheckpoint("two")
		s.restart()
		s.rotateKey()
		pass(3 * time.Minute)
		s.expectRecoverable("True/DeltaStored")
		intent := s.changeWithoutCheckpoint("three")
		s.stopLeader()
		s.expectNewPodRuns(intent.PlanID)
		s.expectWarning(selection.EventActive, "p1 (behind the intent)")
		for _, entry := range s.intent().History {
			if entry.PlanID == intent.PlanID && entry.Outcome == fencing.OutcomeRetained {
				t.Error("the history shows the rebuilt output as retained")
			}
		}
	})
}

func TestDelta_RejectedOutputFailsRehearsalAndIsReverted(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(t *testing.T, s *recoveryScenario) {
		proven := s.intent()
		s.pod.RejectContent("'two'", "cannot bind socket")
		s.pod.setDelay(2 * time.Second)
		s.changeWithoutCheckpoint("two")
		s.crashLeader()
		pass(20 * time.Second)
		s.expectRehearsal(fleetstatus.ReasonLoadFailed)
		s.restart()
		if got := s.intent().PlanID; got != proven.PlanID {
			t.Errorf("the successor intends plan %s, want the proven plan %s", got, proven.PlanID)
		}
	})
}

func TestDelta_IsIgnoredInStrictMode(t *testing.T) {
	runChurnScenario(t, false, func(_ *testing.T, s *churnScenario) {
		s.changeWithoutCheckpoint("two")
		s.crashLeader()
		s.spec.Recovery.Strict = true
		s.apply()
		s.expectRecoverable("False/NoCheckpoint")
		s.expectRefused(s.recoverPod(), fleetstatus.ReasonNoCheckpoint)
	})
}

func TestDelta_NeverHoldsChange(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
		s.failRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Verb == "create" })
		s.setSite("a/a", "two")
		pass(time.Second)
		s.expectTags("two")
		s.expectRecoverable("False/NoCheckpoint")

		s.changeWithoutCheckpoint("two") // Secrets can be created again
		s.expectRecoverable("True/DeltaStored")
	})
}

func TestDelta_KeepsBusyLibraryFleetRecoverable(t *testing.T) {
	effort.SkipIfShort(t)
	runTenants(t, func(t *testing.T, s *tenants) {
		s.spec.Controller.ConfigPublishing.EarlierCheckpoints = new(int32)
		s.restart()
		for i := range 14 {
			site := fmt.Sprint("t", i)
			s.addSites(site)
			s.enableTLS(site)
			pass(time.Second)
			s.expectRecoverable("True")
		}
		s.expectRecoverable("True/DeltaStored")
		if report := s.verify(); !report.AwaitsCheckpoint[report.Intents[0]] {
			t.Error("a pause would be refused, although the leader is storing the checkpoint")
		}
		s.crashLeader()
		s.start(recoveryName, recoveryOnly)
		s.expectNewPodRuns(s.intent().PlanID)
	})
}
