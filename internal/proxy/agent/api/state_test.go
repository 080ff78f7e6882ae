package api

import (
	"testing"
	"time"
)

func TestState_IsBootstrap(t *testing.T) {
	bootstrap := State{Phase: PhaseBootstrap, WorkerStatus: WorkerOwned, HAProxy: HAProxy{WorkerPID: 1, WorkerStartTimeUnixMicros: 1}}
	if !bootstrap.IsBootstrap() {
		t.Fatalf("IsBootstrap() = false for %+v", bootstrap)
	}
	for name, change := range map[string]func(*State){
		"another phase":           func(s *State) { s.Phase = PhaseDisowned },
		"an applied plan":         func(s *State) { s.AppliedPlanID = "p" },
		"a running plan":          func(s *State) { s.RunningPlanID = "p" },
		"a worker operation plan": func(s *State) { s.WorkerOpsPlanID = "p" },
		"a last known good plan":  func(s *State) { s.LKGPlanID = "p" },
		"a stored plan":           func(s *State) { s.AppliedPlanStored = true },
		"an applied token":        func(s *State) { s.AppliedToken.LeaderEpoch = 1 },
		"an invariant violation":  func(s *State) { s.InvariantViolation = "violated" },
		"a foreign worker":        func(s *State) { s.WorkerStatus = WorkerForeign },
		"no worker":               func(s *State) { s.HAProxy = HAProxy{} },
		"a pending reload":        func(s *State) { s.ReloadPendingAt = &time.Time{} },
	} {
		state := bootstrap
		if change(&state); state.IsBootstrap() {
			t.Errorf("IsBootstrap() = true for a pod with %s", name)
		}
	}
}
