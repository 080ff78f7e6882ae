package controller

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/store"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// churnScenario has a fleet whose endpoint changes every two seconds, and a critical HTTP resource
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
		s.spec.HAProxyConfig.Template += `{{ $_ := required "no Service" (resource "services" "platform" "auth") }}`
		s.put("Service", "platform/auth", map[string]any{})
		s.web.serve("/list", "one")
		s.setEndpoint(s.address())
		s.restart()
		test(t, s)
	})
}

func (s *churnScenario) address() string {
	return fmt.Sprintf("10.1.%d.%d", s.changes/250, 1+s.changes%250)
}

// churn changes the endpoint count times, and calls each function after every change.
func (s *churnScenario) churn(count int, each ...func()) {
	for range count {
		s.changes++
		s.setEndpoint(s.address())
		pass(2 * time.Second)
		for _, do := range each {
			do()
		}
	}
}

// crash ends the leader without letting it store anything else.
func (s *churnScenario) crash() {
	name := s.leader.name
	s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
		if c.Client == name {
			return errors.New("the process is dead")
		}
		return nil
	}})
	s.leader.end()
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
func (in *installation) verify() *cli.Report {
	in.t.Helper()
	var items []map[string]any
	for _, resource := range []string{"haproxytemplateconfigs", "haproxycfgs", "haproxymapfiles", "haproxygeneralfiles", "leases", "secrets"} {
		items = append(items, in.server.Objects(resource)...)
	}
	raw, err := json.Marshal(map[string]any{"apiVersion": "v1", "kind": "List", "items": items})
	in.must(err)
	input, err := (&cli.Files{Paths: []string{"-"}, Stdin: bytes.NewReader(raw)}).Read()
	in.must(err)
	report, err := cli.Verify(input)
	in.must(err)
	return report
}

func (s *scenario) keySecret() *corev1.Secret {
	s.t.Helper()
	secret, err := s.core.CoreV1().Secrets(namespace).Get(s.t.Context(), store.KeySecretName, metav1.GetOptions{})
	s.must(err)
	return secret
}

func (s *scenario) deleteKey() {
	s.must(s.core.CoreV1().Secrets(namespace).Delete(s.t.Context(), s.keySecret().Name, metav1.DeleteOptions{}))
}

func TestServerDelta_RecoversAfterCrashUnderChurn(t *testing.T) {
	for _, withOldPod := range []bool{true, false} {
		runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
			s.churn(8)
			s.crash()
			if s.newest().Checksum == s.intent().Checksum {
				t.Fatal("the intent has its own checkpoint, so the delta is not tested")
			}
			if !withOldPod {
				s.must(s.core.CoreV1().Pods(namespace).Delete(t.Context(), "p1", metav1.DeleteOptions{GracePeriodSeconds: new(int64)}))
			}
			s.expectRecovered(s.recoverPod())
		})
	}
}

func TestServerDelta_StaysRecoverableWithFewCheckpoints(t *testing.T) {
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		var checkpoints []string
		s.churn(170, func() {
			newest := s.newest()
			delta := s.intent().Delta
			if newest.Checksum != s.intent().Checksum && (delta == nil || delta.Base.Checksum != newest.Checksum) {
				t.Fatalf("change %d: the newest checkpoint is %s, but the intent is %+v", s.changes, newest.Checksum, s.intent())
			}
			checkpoints = append(checkpoints, newest.Checksum)
		})
		if got := len(slices.Compact(checkpoints)); got != 2 {
			t.Errorf("%d checkpoints were the newest during 340 s of churn, want 2: the base moves after five minutes", got)
		}

		report := s.verify()
		status := report.Intents[0].Status
		want := &views.ServerDelta{BasePlanID: s.intent().Delta.Base.PlanID, BaseChecksum: s.newest().Checksum, ChangedServers: 1}
		if diff := cmp.Diff(want, status.Intent.ServerDelta); diff != "" || status.State != views.IntentRecoverable {
			t.Errorf("the view's state is %s (%s); serverDelta (-want +got):\n%s", status.State, status.Reason, diff)
		}
		if c := inventory.FindCondition(status.Conditions, views.ConditionRehearsed); c.Status != metav1.ConditionTrue {
			t.Errorf("Rehearsed = %+v, want True", c)
		}
		if notices := fmt.Sprint(report.Notices); report.Result() != cli.ResultVerified || !strings.Contains(notices, "exactly the intended output") {
			t.Errorf("verify: result %d, notices %s", report.Result(), notices)
		}
		if raw, _ := json.Marshal(report.Intents); bytes.Contains(raw, []byte("10.1.")) {
			t.Errorf("the view shows an address: %s", raw)
		}

		pass(10 * time.Second)
		if intent := s.intent(); intent.Delta != nil || s.newest().Checksum != intent.Checksum {
			t.Errorf("after a pause, the newest checkpoint is %s and the intent is %+v", s.newest().Checksum, intent)
		}
	})
}

func TestServerDelta_RecordingCostsOneWrite(t *testing.T) {
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		s.churn(2)
		s.server.ResetRequests()
		s.setEndpoint("10.9.9.9")
		pass(100 * time.Millisecond)
		var got []string
		for _, r := range s.server.Requests() {
			got = append(got, text(r))
		}
		want := []string{"get leases web-leader", "get leases " + retainedName, "update leases " + retainedName, "get leases web-leader"}
		if diff := cmp.Diff(want, got[:min(len(got), len(want))]); diff != "" || s.intent().Delta == nil {
			t.Errorf("delta: %+v; requests (-want +got):\n%s", s.intent().Delta, diff)
		}
	})
}

func TestServerDelta_FollowsNewCheckpoint(t *testing.T) {
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		// The endpoint changes while the checkpoint with the new route is being written.
		s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Resource == "haproxycfgs" && c.Verb == "create" {
				time.Sleep(3 * time.Second)
			}
			return nil
		}})
		s.setSite("shop/shop", "new")
		pass(time.Second)
		s.churn(1)
		pass(time.Second)
		if delta := s.intent().Delta; delta == nil || delta.Base.Checksum != s.newest().Checksum {
			t.Errorf("the delta is %+v, want one against %s", delta, s.newest().Checksum)
		}
	})
}

func TestServerDelta_NewLeaderUsesStoredBase(t *testing.T) {
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		s.churn(3)
		s.crash()
		base := s.newest()
		s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Resource == "haproxycfgs" && c.Verb == "create" {
				return errors.New("no checkpoint can be stored")
			}
			return nil
		}})
		s.churn(1)
		s.launch()
		pass(time.Minute)
		s.expectServed(s.address())
		if delta := s.intent().Delta; delta == nil || delta.Base.Checksum != base.Checksum {
			t.Errorf("the delta is %+v, want one against %s", delta, base.Checksum)
		}
	})
}

func TestServerDelta_NewLeaderKeepsInheritedDeltaAfterReadErrors(t *testing.T) {
	for name, fails := range map[string]func(c fakeapi.Call) bool{
		"the key":  func(c fakeapi.Call) bool { return c.Name == store.KeySecretName },
		"the base": func(c fakeapi.Call) bool { return c.Resource == "haproxymapfiles" && c.Verb == "list" },
	} {
		t.Run(name, func(t *testing.T) {
			runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
				s.churn(3)
				s.crash()
				want := s.intent().Delta
				s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
					if fails(c) || c.Resource == "haproxycfgs" && c.Verb == "create" {
						return errors.New("unavailable")
					}
					return nil
				}})
				s.launch()
				pass(time.Minute)
				s.put("Service", "app/unused", map[string]any{}) // renders the same output again
				pass(time.Minute)
				if diff := cmp.Diff(want, s.intent().Delta); diff != "" || s.intent().Epoch < 2 {
					t.Errorf("the delta in epoch %d (-want +got):\n%s", s.intent().Epoch, diff)
				}
			})
		})
	}
}

func TestRecovery_ExactCheckpointNeedsNoKey(t *testing.T) {
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		s.churn(3)
		s.leader.end() // the drain stores the checkpoint, and the intent keeps its delta
		s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
			if c.Name == store.KeySecretName {
				return errors.New("unavailable")
			}
			return nil
		}})
		s.expectRecovered(s.recoverPod())
	})
}

func TestServerDelta_LeaderRepairsBaseAndKey(t *testing.T) {
	runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
		s.churn(20)
		key := s.keySecret().Data["hmac.key"]
		s.deleteKey()
		s.must(s.haptic.HapticV1alpha1().HAProxyCfgs(namespace).Delete(t.Context(), s.newest().Name, metav1.DeleteOptions{}))
		s.churn(31)
		if bytes.Equal(key, s.keySecret().Data["hmac.key"]) {
			t.Error("the deleted key came back")
		}
		s.crash()
		s.expectRecovered(s.recoverPod())
	})
}

func TestServerDelta_InvalidDeltaStartsNoPod(t *testing.T) {
	type testCase struct {
		tamper func(s *churnScenario, intent *fencing.Intent, earlier fencing.Intent)
		// needsKey is true if only the leader can detect the problem.
		needsKey bool
	}
	for reason, tc := range map[checkpoint.Reason]testCase{
		checkpoint.ReasonDeltaUnreadable: {tamper: func(_ *churnScenario, i *fencing.Intent, _ fencing.Intent) {
			i.Delta.Servers = i.Delta.Servers[:len(i.Delta.Servers)/8*4]
		}},
		checkpoint.ReasonDeltaTooLarge: {tamper: func(_ *churnScenario, i *fencing.Intent, _ fencing.Intent) {
			i.Delta.Servers += strings.Repeat("A", checkpoint.MaxDeltaBytes)
		}},
		checkpoint.ReasonDeltaBaseMismatch: {tamper: func(_ *churnScenario, i *fencing.Intent, earlier fencing.Intent) {
			i.Delta.Base = earlier.Delta.Base
			i.Delta.Digest = i.Delta.ComputeDigest(i.DeltaTarget())
		}},
		checkpoint.ReasonDeltaModified: {tamper: func(_ *churnScenario, i *fencing.Intent, _ fencing.Intent) { i.Delta.Changed++ }},
		checkpoint.ReasonDeltaForged: {needsKey: true, tamper: func(_ *churnScenario, i *fencing.Intent, _ fencing.Intent) {
			i.Delta.Changed++
			i.Delta.Digest = i.Delta.ComputeDigest(i.DeltaTarget())
		}},
		checkpoint.ReasonDeltaKeyUnavailable: {needsKey: true, tamper: func(s *churnScenario, _ *fencing.Intent, _ fencing.Intent) {
			s.deleteKey()
			s.server.Hooks(fakeapi.Hooks{Before: func(_ context.Context, c fakeapi.Call) error {
				if c.Verb == "create" && c.Resource == "secrets" {
					return errors.New("no new key can be stored")
				}
				return nil
			}})
		}},
		checkpoint.ReasonDeltaBaseMissing: {needsKey: true, tamper: func(s *churnScenario, _ *fencing.Intent, _ fencing.Intent) {
			outputs := s.haptic.HapticV1alpha1().HAProxyCfgs(namespace)
			ordinary, err := outputs.Get(s.t.Context(), checkpoint.OrdinaryName(tplName), metav1.GetOptions{})
			s.must(err)
			ordinary.Status.RetainedConfigs = ordinary.Status.RetainedConfigs[1:]
			_, err = outputs.UpdateStatus(s.t.Context(), ordinary, metav1.UpdateOptions{})
			s.must(err)
		}},
	} {
		t.Run(string(reason), func(t *testing.T) {
			runChurnScenario(t, false, func(t *testing.T, s *churnScenario) {
				s.churn(1)
				earlier := s.intent()
				pass(15 * time.Second)
				s.churn(1)
				s.crash()
				intent := s.intent()
				tc.tamper(s, &intent, earlier)
				s.update(convert.WithIntent(s.lease(retainedName), intent))
				if report := s.verify(); !tc.needsKey && (report.Intents[0].Status.Reason != string(reason) || report.Result() != cli.ResultDamaged) {
					t.Errorf("the view's reason is %q and the result of verify is %d", report.Intents[0].Status.Reason, report.Result())
				}
				s.expectRefused(s.recoverPod(), reason)
			})
		})
	}
}

// ADR-0033 refuses to recover if the newest output has no checkpoint.
func TestServerDelta_StrictModeUsesNone(t *testing.T) {
	for _, strictFromStart := range []bool{true, false} {
		runChurnScenario(t, strictFromStart, func(t *testing.T, s *churnScenario) {
			s.churn(3)
			s.crash()
			if delta := s.intent().Delta; (delta == nil) != strictFromStart {
				t.Errorf("strict = %t, but the delta is %+v", strictFromStart, delta)
			}
			s.spec.Recovery.Strict = true
			s.apply()
			if status := s.verify().Intents[0].Status; !meta.IsStatusConditionFalse(status.Conditions, views.ConditionRecoverable) {
				t.Errorf("the view's state is %s, want Recoverable to be False", status.State)
			}
			s.expectRefused(s.recoverPod(), checkpoint.ReasonIntentOutranCheckpoint)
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
