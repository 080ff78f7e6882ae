package simulation

import (
	"fmt"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestUpgrade_SurvivesLeaderCrash(t *testing.T) {
	for _, next := range []release{secondRelease, harmfulRelease} {
		for deliveries := 0; deliveries <= maxChangeDeliveries; deliveries += effort.Choose(30, 150) {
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
