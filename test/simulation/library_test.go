package simulation

import (
	"fmt"
	"testing"
)

func TestUpgrade_SurvivesLeaderCrash(t *testing.T) {
	for _, next := range []release{secondRelease, harmfulRelease} {
		for deliveries := 0; deliveries <= maxChangeDeliveries; deliveries += 30 {
			t.Run(fmt.Sprint(next, " ", deliveries), func(t *testing.T) {
				runSeed(t, 0, false, func(s *schedule) bool {
					s.rollOut(firstRelease)
					s.setInputs(s.inputs) // replaces the custom template
					return s.runUpgrade(next, deliveries)
				})
			})
		}
	}
}

// In this schedule, a fleet without pods gets a new library and an edit that no pod can load. Then a pod starts.
func TestUpgrade_RejectedCandidateDoesNotWaitForReadyPod(t *testing.T) {
	if result := runOne(t, Options{Seed: 91422417}); len(result.Trace.Violations) > 0 {
		report(t, result)
	}
}
