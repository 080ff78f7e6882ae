package canary

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/fencing"
)

func TestMachine(t *testing.T) {
	now := time.Unix(1000, 0)
	running := fencing.Canary{Template: "b", PodName: "p1"}
	rejected := fencing.Canary{Template: "b", PodName: "p1", Reason: fencing.CanaryProbeFailed, Probe: "ready"}
	type step func(*Machine)
	revision := func(r Revision) step { return func(m *Machine) { m.SetRevision(r) } }
	observe := func(outcome fencing.CanaryOutcome) step {
		return func(m *Machine) {
			m.Observe(fencing.CanaryResult{Outcome: outcome, Reason: rejected.Reason, Probe: rejected.Probe}, now)
		}
	}
	settle := func(s Status) step { return func(m *Machine) { m.Settle(s) } }
	start := func(m *Machine) { m.Start(running) }
	type state struct {
		Phase                          Phase
		MayRender, MayDeploy, HoldsPod bool
		Record                         *fencing.Canary
	}
	tests := []struct {
		name   string
		stored *fencing.Canary
		steps  []step
		want   state
	}{
		{name: "a new revision needs a canary", want: state{MayRender: true}},
		{name: "strict mode needs none", steps: []step{revision(Revision{Hash: "b", Strict: true})}, want: state{MayRender: true, MayDeploy: true}},
		{name: "running", steps: []step{start, settle(Status{HasOutput: true})}, want: state{Phase: Running, HoldsPod: true, Record: &running}},
		{
			name: "passed", steps: []step{start, observe(fencing.CanaryPassed), settle(Status{HasOutput: true})},
			want: state{Phase: Passed, MayRender: true, MayDeploy: true, HoldsPod: true, Record: &running},
		},
		{name: "accepted", steps: []step{start, observe(fencing.CanaryPassed), settle(Status{Accepted: true, HasOutput: true})}, want: state{MayRender: true}},
		{name: "invalid after passing", steps: []step{start, observe(fencing.CanaryPassed), settle(Status{Invalid: true, HasOutput: true})}, want: state{MayRender: true}},
		{name: "not started", steps: []step{start, observe(fencing.CanaryNotStarted)}, want: state{Phase: Waiting, Record: &running}},
		{name: "rejected", steps: []step{start, observe(fencing.CanaryRejected), settle(Status{Invalid: true, HasOutput: true})}, want: state{Phase: Rejected, Record: &rejected}},
		{name: "an unknown outcome rejects", steps: []step{start, observe("")}, want: state{Phase: Rejected, Record: &rejected}},
		{
			name: "a result does not apply to another revision", steps: []step{start, revision(Revision{Hash: "c"}), observe(fencing.CanaryPassed)},
			want: state{MayRender: true, Record: &running},
		},
		{name: "a successor keeps a rejection", stored: &rejected, want: state{Phase: Rejected, Record: &rejected}},
		{name: "a successor repeats a canary", stored: &running, steps: []step{settle(Status{HasOutput: true})}, want: state{MayRender: true, Record: &running}},
		{
			name: "the record stays until the pod can be reset", stored: &running, steps: []step{revision(Revision{Hash: "c"}), settle(Status{Invalid: true})},
			want: state{MayRender: true, Record: &running},
		},
		{name: "strict mode keeps a rejection", stored: &rejected, steps: []step{revision(Revision{Hash: "b", Strict: true})}, want: state{Phase: Rejected, Record: &rejected}},
		{
			name: "the override lifts a rejection", stored: &rejected, steps: []step{revision(Revision{Hash: "b", Override: true})},
			want: state{MayRender: true, MayDeploy: true, Record: &rejected},
		},
		{name: "a change lifts a rejection", stored: &rejected, steps: []step{revision(Revision{Hash: "c"}), settle(Status{HasOutput: true})}, want: state{MayRender: true}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			m := New(tc.stored)
			m.SetRevision(Revision{Hash: "b"})
			for _, step := range tc.steps {
				step(m)
			}
			if diff := cmp.Diff(tc.want, state{m.Phase(), m.MayRender(now), m.MayDeploy(), m.HoldsPod(), m.Record()}); diff != "" {
				t.Errorf("state (-want +got):\n%s", diff)
			}
		})
	}
}

func TestMachine_WaitingEnds(t *testing.T) {
	m, now := New(nil), time.Unix(1000, 0)
	for range 20 {
		m.Wait(now)
	}
	if now = now.Add(startBackoff.Max); !m.MayRender(now) || m.MayDeploy() {
		t.Errorf("after the longest backoff, MayRender = %t and MayDeploy = %t, want true and false", m.MayRender(now), m.MayDeploy())
	}
}
