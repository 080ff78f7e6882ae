package simulation

import (
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestVerdict_ServingStaysDuringHealthyChurn(t *testing.T) {
	for _, strict := range []bool{false, true} {
		runSeed(t, 0, strict, func(s *schedule) bool { return s.testHealthyChurn(effort.Choose(5*time.Minute, 30*time.Second)) })
	}
}

func TestVerdict_FleetThatKeepsAChangeIsNotReady(t *testing.T) {
	for name, fault := range map[string]func(*schedule){
		"a pod is unreachable":       func(s *schedule) { s.must(s.cutOff(s.proxies()[0].name)) },
		"the template is broken":     func(s *schedule) { s.must(s.setInputState(inputsBroken)) },
		"the leader's requests hang": func(s *schedule) { s.held = func(*item) bool { return true } },
		"intent writes hang": func(s *schedule) {
			s.held = func(i *item) bool { return strings.HasPrefix(i.target, "update leases "+retainedName) }
		},
	} {
		t.Run(name, func(t *testing.T) {
			runSeed(t, 0, false, func(s *schedule) bool {
				s.converge(s.verdicts.readinessProblem)
				fault(s)
				s.must(s.changeEndpoint(""))
				s.deliver(2*verdictLimit, never)
				if s.counter.Outages == 0 {
					s.violate(invariantVerdict, "the fault kept no change from the pods")
				}
				s.held = nil
				s.heal()
				return s.repair() && s.converge(s.verdicts.readinessProblem)
			})
		})
	}
}
