package simulation

import (
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

const (
	// promptly is the limit for acting on a reported exit.
	promptly = 5 * time.Second
	// beforeExpiry is the lease duration, less one renewal interval and the precision of deliver.
	beforeExpiry = 11 * time.Second
)

// runWithPods runs a test in a converged fleet whose two controllers and recovery controller have pods.
func runWithPods(t *testing.T, strict bool, test func(s *schedule, leader, standby *process)) {
	t.Helper()
	p := directedProfile(strict)
	p.controllerPods = true
	runProfile(t, 0, p, func(s *schedule) bool {
		s.start(recoveryPod)
		s.deliver(promptly, never)
		leader := s.process(s.leases.claimant)
		test(s, leader, s.process(map[string]string{"a": "b.1", "b": "a.1"}[leader.pod]))
		s.crashRecoveryControllers()
		s.resumeAll()
		return s.converge(s.convergenceProblem)
	})
}

func (s *schedule) expectPromptly(what string, done func() bool) {
	began := time.Now()
	s.settleUntil(done)
	if took := time.Since(began); took > promptly {
		s.violate(invariantLiveness, "waited %s for %s", took, what)
	}
}

func (s *schedule) expectPromptClaim(p *process) {
	s.expectPromptly("the claim of "+p.name, func() bool { return s.leases.claimant == p.name })
}

func TestExit_StandbyTakesOver(t *testing.T) {
	for name, end := range map[string]func(*schedule, *process){
		"crash": (*schedule).crash,
		"the container restarts at once": func(s *schedule, p *process) {
			s.crash(p)
			s.start(p.pod)
		},
		"the pod is deleted after the crash": func(s *schedule, p *process) {
			s.crash(p)
			s.removePod(p.pod)
		},
		"late report": func(s *schedule, p *process) {
			s.kill(p)
			s.deliver(3*time.Second, never)
			s.must(s.reportExitLate(p.name))
		},
		"false report during a change": func(s *schedule, p *process) {
			before := s.leases.intent().PlanID
			s.editTemplate(inputsGood)
			s.settleUntil(func() bool { return s.leases.intent().PlanID != before })
			s.must(s.reportExitFalsely(p.name))
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, strict := range []bool{false, true} {
				runWithPods(t, strict, func(s *schedule, leader, standby *process) {
					epoch := s.leases.election.Epoch
					end(s, leader)
					s.addPod() // the recovery controller must leave it to the standby
					s.expectPromptClaim(standby)
					if terms := s.leases.election.Epoch - epoch; terms != 1 {
						s.violate(invariantTerms, "%d terms began, want 1", terms)
					}
				})
			}
		})
	}
}

func TestExit_LeaseIsKeptWithoutProof(t *testing.T) {
	for name, prepare := range map[string]func(s *schedule, leader, standby *process){
		"paused leader": func(_ *schedule, leader, _ *process) { leader.paused = true },
		"force-deleted pod": func(s *schedule, leader, _ *process) {
			s.kill(leader)
			s.must(s.core.CoreV1().Pods(namespace).Delete(s.t.Context(), leader.pod, *metav1.NewDeleteOptions(0)))
		},
		"restarted container that leads again": func(s *schedule, leader, standby *process) {
			s.crash(standby)
			s.crash(leader)
			restarted := s.start(leader.pod)
			s.expectPromptClaim(restarted)
			restarted.paused = true
			s.start(standby.pod)
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithPods(t, false, func(s *schedule, leader, standby *process) {
				prepare(s, leader, standby)
				s.addPod()
				holder := s.leases.election.Holder
				isTaken := func(bool) bool { return s.leases.election.Holder != holder }
				if s.deliver(beforeExpiry, isTaken) {
					s.violate(invariantTerms, "%s lost its Lease before it expired", holder)
				}
				if !s.deliver(takeoverLimit, isTaken) {
					s.violate(invariantLiveness, "the Lease of %s did not expire", holder)
				}
			})
		})
	}
}

func TestExit_RecoveryControllerSkipsDelay(t *testing.T) {
	for name, end := range map[string]func(*schedule, *process){
		"crash": (*schedule).crash,
		"scaled to zero after the crash": func(s *schedule, p *process) {
			s.crash(p)
			s.removePod(p.pod)
		},
		"graceful stop": func(s *schedule, p *process) {
			p.stop()
			s.settleUntil(p.ended)
			s.reportExit(p, time.Now())
		},
	} {
		t.Run(name, func(t *testing.T) {
			runWithPods(t, false, func(s *schedule, leader, standby *process) {
				s.checkDuration = 2 * time.Second // the term must survive the next read of the Lease
				end(s, standby)
				end(s, leader)
				pod := s.addPod()
				s.expectPromptly("the new pod", func() bool { return pod.runningPlan() == s.leases.intent().PlanID })
			})
		})
	}
}
