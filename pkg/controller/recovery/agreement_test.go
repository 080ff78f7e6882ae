package recovery

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func TestCheckAgreement_SinglePod(t *testing.T) {
	one := fleettest.SiteOutput(t, "one")
	two := fleettest.SiteOutput(t, "two")
	target := prepared(t, one, 0)
	configured := fleettest.ConfiguredState(t, one)
	soon := time.Now()
	tests := []struct {
		name  string
		state *api.State
		err   error
		age   time.Duration
		// starting is true if the checkpoint is being applied to the pod.
		starting bool
		// want is the refusal reason, or empty if the pod agrees. mentions is a substring of the
		// message.
		want     selection.Cause
		mentions string
		quiet    bool
	}{
		{name: "a pod that runs exactly the checkpoint agrees", state: configured},
		{name: "a pod updated by runtime operations agrees", state: modifiedState(configured, func(s *api.State) {
			s.WorkerOpsPlanID = s.RunningPlanID
			s.WorkerOpsPlanProof = s.RunningPlanProof
			s.RunningPlanID = two.Plan.ID
			s.RunningPlanProof = "sha256:00"
		})},
		{name: "a bootstrap pod does not block recovery", state: fleettest.BootstrapState()},
		{name: "another plan", state: fleettest.ConfiguredState(t, two), want: selection.CausePodOnAnotherPlan, mentions: two.Plan.ID},
		{name: "another plan under the same ID", state: modifiedState(configured, func(s *api.State) {
			s.AppliedPlanProof = "sha256:00"
		}), want: selection.CausePodOnAnotherPlan, mentions: "proof"},
		{name: "a worker that still runs another plan", state: modifiedState(configured, func(s *api.State) {
			s.RunningPlanID = two.Plan.ID
			s.RunningPlanProof = "sha256:00"
		}), want: selection.CausePodOnAnotherPlan, mentions: "running plan"},
		{name: "a worker whose plan has another proof", state: modifiedState(configured, func(s *api.State) {
			s.RunningPlanProof = "sha256:00"
		}), want: selection.CausePodOnAnotherPlan, mentions: "running plan"},
		{name: "a file with different content", state: modifiedState(configured, func(s *api.State) {
			s.Files["ssl/site.pem"] = api.FileState{Digest: "0000000000000000", Size: 4}
		}), want: selection.CausePodFilesDiffer, mentions: `"ssl/site.pem"`},
		{name: "a file with the same digest and another proof", state: modifiedState(configured, func(s *api.State) {
			f := s.Files["ssl/site.pem"]
			f.Proof = "sha256:00"
			s.Files["ssl/site.pem"] = f
		}), want: selection.CausePodFilesDiffer, mentions: `"ssl/site.pem"`},
		{name: "a missing file", state: modifiedState(configured, func(s *api.State) {
			delete(s.Files, "maps/hosts.map")
		}), want: selection.CausePodFilesDiffer, mentions: `"maps/hosts.map"`},
		{name: "an extra file", state: modifiedState(configured, func(s *api.State) {
			s.Files["maps/old.map"] = api.FileState{Size: 7}
		}), want: selection.CausePodFilesDiffer, mentions: "unexpected file \"maps/old.map\" (7 bytes)"},
		{name: "a pending reload", state: modifiedState(configured, func(s *api.State) {
			s.ReloadPendingAt = &soon
		}), want: selection.CausePodPending},
		{name: "an invariant violation", state: modifiedState(configured, func(s *api.State) {
			s.InvariantViolation = "disk_is_the_desired_set"
		}), want: selection.CausePodViolating, mentions: "disk_is_the_desired_set"},
		{name: "a bootstrap pod with an invariant violation", state: modifiedState(fleettest.BootstrapState(), func(s *api.State) {
			s.InvariantViolation = "x"
		}), want: selection.CausePodViolating},
		{name: "a disowned pod", state: modifiedState(configured, func(s *api.State) {
			s.Phase = api.PhaseDisowned
			s.Plans = api.Plans{}
		}), want: selection.CausePodDisowned},
		{name: "a foreign worker", state: modifiedState(configured, func(s *api.State) {
			s.WorkerStatus = api.WorkerForeign
		}), age: time.Minute, want: selection.CausePodWorkerUnknown, mentions: `"foreign"`},
		{name: "a bootstrap pod without a worker", state: modifiedState(fleettest.BootstrapState(), func(s *api.State) {
			s.WorkerStatus = api.WorkerAbsent
		}), age: time.Minute, want: selection.CausePodWorkerUnknown},
		{name: "a bootstrap pod whose worker is still starting", state: modifiedState(fleettest.BootstrapState(), func(s *api.State) {
			s.WorkerStatus = api.WorkerAbsent
		}), age: time.Second, want: selection.CausePodWorkerUnknown, quiet: true},
		{name: "a state that was not verified", state: modifiedState(configured, func(s *api.State) {
			s.Verified = false
		}), want: selection.CausePodUnverified},
		{name: "a bootstrap state that was not verified", state: modifiedState(fleettest.BootstrapState(), func(s *api.State) {
			s.Verified = false
		}), want: selection.CausePodUnverified},
		{name: "another template's pod", state: modifiedState(configured, func(s *api.State) {
			s.TemplateUID = "other-uid"
		}), want: selection.CausePodForeign, mentions: "other-uid"},
		{name: "another template's pod that rejects the state request", err: fmt.Errorf("reading: %w", &client.ConflictError{
			Pod: "a", Conflict: api.Conflict{Reason: api.ReasonWrongTemplate, TemplateUID: "other-uid"},
		}), age: time.Second, want: selection.CausePodForeign, mentions: "other-uid"},
		{name: "another template's bootstrap pod", state: modifiedState(fleettest.BootstrapState(), func(s *api.State) {
			s.TemplateUID = "other-uid"
		}), want: selection.CausePodForeign},
		{name: "a bootstrap phase with a token", state: modifiedState(fleettest.BootstrapState(), func(s *api.State) {
			s.AppliedToken = api.Token{LeaderEpoch: 1}
		}), want: selection.CausePodContradictory},
		{name: "a bootstrap phase with a last good plan", state: modifiedState(fleettest.BootstrapState(), func(s *api.State) {
			s.LKGPlanID = "x"
		}), want: selection.CausePodContradictory},
		{name: "a configured phase without a plan", state: modifiedState(configured, func(s *api.State) {
			s.Plans = api.Plans{}
		}), want: selection.CausePodContradictory},
		{name: "an unknown phase", state: modifiedState(configured, func(s *api.State) {
			s.Phase = "draining"
		}), want: selection.CausePodContradictory, mentions: "draining"},
		{name: "an unreachable pod", err: errors.New("no route to host"), age: time.Minute,
			want: selection.CausePodUnreachable, mentions: "kubectl delete pod -n ns a --force"},
		{name: "a pod that is unreachable while it loads the checkpoint", err: context.DeadlineExceeded, age: time.Minute, starting: true,
			want: selection.CausePodStarting, mentions: "Wait for the pod to load", quiet: true},
		{name: "a pod that scheduled a reload for the checkpoint", state: modifiedState(configured, func(s *api.State) {
			s.ReloadPendingAt = &soon
		}), age: time.Minute, starting: true, want: selection.CausePodPending, quiet: true},
		{name: "an unreachable pod that was just discovered", err: errors.New("connection refused"), age: time.Second,
			want: selection.CausePodStarting, quiet: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			observed := []observation{{pod: fleet.Pod{Namespace: "ns", Name: "a", UID: "a-uid"}, state: tc.state, err: tc.err, age: tc.age, starting: tc.starting}}
			_, refusals := checkAgreement(observed, web.UID, target)
			got := mergeRefusals(refusals)
			if tc.want == "" {
				if got != nil {
					t.Fatalf("got refusal %v, want none", got)
				}
				return
			}
			if got == nil {
				t.Fatalf("got no refusal, want %s", tc.want)
			}
			if got.Cause != tc.want || got.Transient != tc.quiet || got.Checksum != target.Checksum() || got.Remedy == "" {
				t.Errorf("refusal = %+v, want %s, quiet %v, with checksum and advice", got, tc.want, tc.quiet)
			}
			if text := got.Error(); !strings.Contains(text, "pod a") || !strings.Contains(text, tc.mentions) {
				t.Errorf("refusal %q does not mention pod a and %q", text, tc.mentions)
			}
		})
	}
}

func TestCheckAgreement_MultiplePods(t *testing.T) {
	one := fleettest.SiteOutput(t, "one")
	two := fleettest.SiteOutput(t, "two")
	target := prepared(t, one, 0)
	at := func(name string, s *api.State) observation {
		return observation{pod: fleet.Pod{Name: name, UID: name}, state: s, age: time.Minute}
	}
	tests := []struct {
		name      string
		observed  []observation
		bootstrap []string
		refusals  []selection.Cause
	}{
		{name: "no pod", bootstrap: []string{}, refusals: []selection.Cause{}},
		{name: "only bootstrap pods",
			observed:  []observation{at("b", fleettest.BootstrapState()), at("a", fleettest.BootstrapState())},
			bootstrap: []string{"a", "b"}, refusals: []selection.Cause{}},
		{name: "agreeing pods beside a bootstrap pod",
			observed:  []observation{at("a", fleettest.ConfiguredState(t, one)), at("b", fleettest.BootstrapState())},
			bootstrap: []string{"b"}, refusals: []selection.Cause{}},
		{name: "mixed plans",
			observed:  []observation{at("a", fleettest.ConfiguredState(t, one)), at("b", fleettest.BootstrapState()), at("c", fleettest.ConfiguredState(t, two))},
			bootstrap: []string{"b"}, refusals: []selection.Cause{selection.CausePodOnAnotherPlan}},
		{name: "unreachable pods are reported before mismatches",
			observed: []observation{
				at("a", fleettest.ConfiguredState(t, two)), at("b", fleettest.BootstrapState()), {pod: fleet.Pod{Name: "c", UID: "c"}, age: time.Minute},
				{pod: fleet.Pod{Name: "d", UID: "d"}, age: time.Second},
			},
			bootstrap: []string{"b"}, refusals: []selection.Cause{selection.CausePodUnreachable, selection.CausePodOnAnotherPlan, selection.CausePodStarting}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			bootstrap, refusals := checkAgreement(tc.observed, web.UID, target)
			if diff := cmp.Diff(tc.bootstrap, names(bootstrap)); diff != "" {
				t.Errorf("bootstrap pods (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(tc.refusals, reasons(refusals)); diff != "" {
				t.Errorf("refusals (-want +got):\n%s", diff)
			}
		})
	}
}

func TestMergeRefusals_ListsOtherPods(t *testing.T) {
	var observed []observation
	for i := range maxDetailedPods + 3 {
		observed = append(observed, observation{pod: fleet.Pod{Name: fmt.Sprintf("pod-%02d", i), UID: fmt.Sprint(i)}, age: time.Minute})
	}
	_, refusals := checkAgreement(observed, web.UID, nil)
	f := mergeRefusals(refusals)
	if len(f.OtherPods) != maxDetailedPods+1 || !strings.Contains(f.OtherPods[0], "pod-01") || f.OtherPods[maxDetailedPods] != "and 2 more" {
		t.Errorf("also = %q, want %d pods from pod-01 on, and 2 more", f.OtherPods, maxDetailedPods)
	}
}
