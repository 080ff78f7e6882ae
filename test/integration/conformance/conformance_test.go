//go:build integration

package conformance

import (
	"fmt"
	"sync"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// difference is an accepted difference between our response and the built-in resource's.
type difference struct {
	builtin, ours string
	why           string
}

func TestConformance_MatchesBuiltInResource(t *testing.T) {
	config := owncluster.Config(t)
	checkpoints := holdfastSubject(t, config)
	subjects := []*subject{builtinSubject(t, config), checkpoints, ingressSubject(t, config, checkpoints)}
	results := make([]map[string]string, len(subjects))
	var running sync.WaitGroup
	for i, subject := range subjects {
		running.Go(func() { results[i] = run(t, subject) })
	}
	running.Wait()
	for i := 1; i < len(subjects); i++ {
		t.Run(subjects[i].resource, func(t *testing.T) { compare(t, results[0], results[i]) })
	}
}

// compare checks that the results differ exactly as listed.
func compare(t *testing.T, want, got map[string]string) {
	listed := differences()
	for _, step := range script() {
		d, isListed := listed[step.name]
		w := want[step.name]
		g := got[step.name]
		switch {
		case isListed && (d.builtin != w || d.ours != g):
			t.Errorf("%s: the responses do not match the listed difference\nbuilt-in: %s\n  listed: %s\nours:     %s\n  listed: %s", step.name, w, d.builtin, g, d.ours)
		case isListed:
			t.Logf("%s differs as expected: %s", step.name, d.why)
		case w != g:
			t.Errorf("%s: unlisted difference\nbuilt-in: %s\nours:     %s", step.name, w, g)
		}
		delete(listed, step.name)
	}
	for name := range listed {
		t.Errorf("the listed difference %q matches no step", name)
	}
	fmt.Printf("conformance: %d steps, %d differences listed, failed: %v\n", len(script()), len(differences()), t.Failed())
}

// run executes the script against a subject and returns each step's result, keyed by step name.
func run(t *testing.T, subject *subject) map[string]string {
	s := &session{T: t, subject: subject, ctx: t.Context()}
	s.initialVersion = s.version()
	results := map[string]string{}
	var (
		running sync.WaitGroup
		lock    sync.Mutex
	)
	runStep := func(step step) {
		result := step.run(s)
		lock.Lock()
		defer lock.Unlock()
		if _, twice := results[step.name]; twice {
			t.Errorf("duplicate step name %q", step.name)
		}
		results[step.name] = result
	}
	for _, step := range script() {
		if !step.writes {
			running.Go(func() { runStep(step) })
			continue
		}
		running.Wait()
		runStep(step)
	}
	running.Wait()
	return results
}
