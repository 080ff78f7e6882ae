package simulation

import (
	"fmt"
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"sigs.k8s.io/yaml"
)

// Scenario is a handwritten sequence of steps that runs under the simulation's checkers.
type Scenario struct {
	Name string `json:"name"`
	// About explains what the scenario tests.
	About string `json:"about"`
	Pods  int    `json:"pods"`
	// Strict sets spec.recovery.strict.
	Strict bool   `json:"strict,omitempty"`
	Steps  []Step `json:"steps"`
}

// Step is one step of a scenario. Exactly one of Fault, When, Hold, Until and For must be set.
type Step struct {
	// Fault is the name of a fault to inject. Subject is its target: "leader", "follower",
	// "paused", or a subject of that fault. The "lose file" fault picks an unpromoted file itself.
	Fault   string `json:"fault,omitempty"`
	Subject string `json:"subject,omitempty"`
	// When delivers items until an item whose key contains this text is waiting. If Fate is set,
	// that item is then released with it.
	When string `json:"when,omitempty"`
	Fate string `json:"fate,omitempty"`
	// Hold holds back the items whose key contains this text, until the next Hold step. "nothing"
	// holds back no items.
	Hold string `json:"hold,omitempty"`
	// Until delivers items until a condition is met: "rest" (the system has converged), "new
	// leader", "new intent", or "ended" (the subject of the last fault has exited). For delivers
	// items for a fixed time.
	Until string          `json:"until,omitempty"`
	For   metav1.Duration `json:"for,omitempty"`
}

// ReadScenario reads a scenario from a YAML file. Unknown fields are errors.
func ReadScenario(path string) (*Scenario, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var s Scenario
	if err := yaml.UnmarshalStrict(raw, &s); err != nil {
		return nil, fmt.Errorf("scenario %s: %w", path, err)
	}
	return &s, nil
}

// Play runs a scenario. It must be called inside a testing/synctest bubble.
func Play(t testing.TB, o *Scenario) *Result {
	w := newWorld(t, true)
	w.profile = profile{versions: 6, publishInterval: 2 * time.Second}
	w.strict = o.Strict
	s := &schedule{world: w}
	defer s.tearDown()
	w.setInputs(inputs{state: inputsGood})
	for range o.Pods {
		w.addPod()
	}
	w.start("a")
	w.start("b")
	p := player{schedule: s}
	for n, step := range o.Steps {
		w.note("--- step %d: %+v", n+1, step)
		if err := p.play(step); err != nil {
			w.violate("scenario", "step %d: %v", n+1, err)
		}
		if len(w.currentViolations()) > 0 {
			break
		}
	}
	return &Result{Trace: Trace{Violations: w.currentViolations()}, History: w.history.lines}
}

// player executes the steps of a scenario.
type player struct {
	*schedule
	subject string
	// leader and plan are the Lease holder and the intended plan at the time of the last fault.
	leader, plan string
}

func (p *player) play(step Step) error {
	switch {
	case step.Fault != "":
		return p.fault(step)
	case step.When != "":
		return p.when(step)
	case step.Hold != "":
		p.held = func(i *item) bool { return step.Hold != "nothing" && strings.Contains(i.key, step.Hold) }
		return nil
	case step.For.Duration > 0:
		p.deliver(step.For.Duration, never)
		return nil
	}
	return p.until(step.Until)
}

func (p *player) fault(step Step) error {
	synctest.Wait()
	p.plan = p.leases.intent().PlanID
	p.leader = p.leases.election.Holder
	p.subject = step.Subject
	for _, process := range p.running() {
		if step.Subject == "paused" && process.paused {
			p.subject = process.name
		}
		leads := strings.HasPrefix(p.leader, process.pod+"_")
		if step.Subject == "leader" && leads || step.Subject == "follower" && !leads {
			p.subject = process.name
		}
	}
	if files := p.losableFiles(); step.Fault == loseFile && len(files) > 0 {
		p.subject = files[0]
	}
	return p.inject(Decision{Do: step.Fault, What: p.subject})
}

func (p *player) when(step Step) error {
	find := func() *item {
		for _, i := range p.network.snapshot() {
			if strings.Contains(i.key, step.When) {
				return i
			}
		}
		return nil
	}
	p.deliver(livenessLimit, func(bool) bool { return find() != nil })
	found := find()
	if found == nil {
		return fmt.Errorf("timed out waiting for a network item that matches %q", step.When)
	}
	if step.Fate != "" {
		p.network.release(found.key, step.Fate)
	}
	return nil
}

func (p *player) until(condition string) error {
	conditions := map[string]func(quiet bool) bool{
		"rest": func(quiet bool) bool { return quiet && p.convergenceProblem() == "" },
		"new leader": func(bool) bool {
			holder := p.leases.election.Holder
			return holder != "" && holder != p.leader && p.leases.intent().Holder == holder
		},
		"new intent": func(bool) bool { return p.leases.intent().PlanID != p.plan },
		"ended":      func(bool) bool { return p.process(p.subject).ended() },
	}
	done, known := conditions[condition]
	if !known {
		return fmt.Errorf("unknown condition %q", condition)
	}
	if !p.deliver(livenessLimit, done) {
		return fmt.Errorf("timed out waiting for condition %q; %s", condition, p.convergenceProblem())
	}
	return nil
}
