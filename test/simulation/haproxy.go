package simulation

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/haproxycheck"
)

const (
	// The simulated HAProxy rejects a configuration that contains one of these.
	invalidLine      = "  refuse"
	misspelledOption = "timeout sever 5s"

	// maxChecksAtRest limits the configuration checks after the last input change. The search for
	// invalid inputs must end, whichever inputs are invalid.
	maxChecksAtRest = 60
)

// rejectedLine returns the number of the first line that the simulated HAProxy rejects, or 0.
func rejectedLine(configuration string, upgraded bool) int {
	number, seen := 0, map[string]bool{}
	for line := range strings.Lines(configuration) {
		number++
		if route, ok := strings.CutPrefix(strings.TrimSpace(line), "description "); ok {
			seen[route] = true
		}
		if strings.HasPrefix(line, invalidLine) || strings.Contains(line, misspelledOption) ||
			seen[routeBad] || seen[routeLeft] && seen[routeRight] || seen[routeLegacy] && upgraded {
			return number
		}
	}
	return 0
}

// fakeHAProxy simulates the configuration check of one controller process.
type fakeHAProxy struct {
	world    *world
	upgraded bool
	checks   atomic.Int64
}

func (h *fakeHAProxy) Check(ctx context.Context, output *checkpoint.Output, _ haproxycheck.Priority) (haproxycheck.Verdict, error) {
	w := h.world
	w.mu.Lock()
	duration := w.checkDuration
	w.lastActivity = time.Now().Add(duration)
	w.mu.Unlock()
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
		return haproxycheck.Verdict{}, ctx.Err()
	}
	w.recordConfiguration(output.Plan.ID, output.Configuration)
	w.mu.Lock()
	w.checks++
	w.mu.Unlock()
	// Limit the number of checks. An endless search for invalid inputs takes almost no virtual
	// time, so a timeout would not catch it.
	if h.checks.Add(1) > maxPerInstant {
		w.violate(invariantSearch, "one process requested more than %d configuration checks", maxPerInstant)
		<-ctx.Done()
	}
	line := rejectedLine(string(output.Configuration), h.upgraded)
	if w.verbose {
		w.note("   check of %v: rejected line %d", w.output(output.Plan.ID), line)
	}
	if line == 0 {
		return haproxycheck.Verdict{Outcome: haproxycheck.Valid, Version: "3.0"}, nil
	}
	verdict := haproxycheck.Verdict{Outcome: haproxycheck.Refused, Message: "simulated refusal", Version: "3.0"}
	if w.profile.errorPositions {
		verdict.File, verdict.Line = output.ConfigurationPath, line
	}
	return verdict, nil
}

// upgradeHAProxy replaces all controllers with ones whose HAProxy rejects routeLegacy.
func (s *schedule) upgradeHAProxy(string) error {
	s.restartControllers(func() { s.upgraded = s.inputsChanged() })
	return nil
}

func (s *schedule) ifNotUpgraded() []string {
	if s.upgraded > 0 {
		return nil
	}
	return []string{""}
}

// output describes a rendered configuration by the inputs that it was rendered from.
type output struct {
	template inputs
	routes   map[string]revision
	// endpoint is 0 if the configuration has none.
	endpoint int
	text     string
}

func (o *output) String() string {
	return fmt.Sprintf("{template %v, routes %v, endpoint %d}", o.template, o.routes, o.endpoint)
}

func parseOutput(configuration string) *output {
	o := &output{routes: map[string]revision{}, text: configuration}
	number := func(text string) int {
		n, _ := strconv.Atoi(text) // The simulation's own template printed it.
		return n
	}
	for line := range strings.Lines(configuration) {
		switch f := strings.Fields(line); {
		case len(f) == 3 && f[0] == "log-tag":
			o.template = inputs{number(f[1]), f[2]}
		case len(f) == 5 && f[1] == "route":
			o.routes[f[2]] = revision{number(f[3]), f[4]}
		case len(f) >= 3 && f[0] == "server":
			_, port, _ := strings.Cut(f[2], ":")
			o.endpoint = number(port)
		}
	}
	return o
}

// recordConfiguration records the configuration of a plan that was checked or sent to a pod.
func (w *world) recordConfiguration(plan string, configuration []byte) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.outputs[plan] == nil {
		w.outputs[plan] = parseOutput(string(configuration))
	}
}

// output returns the output of a plan, or nil if it was neither checked nor sent to a pod.
func (w *world) output(plan string) *output {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.outputs[plan]
}

// isRefused reports whether the HAProxy of a process rejects a plan.
func (w *world) isRefused(process, plan string) bool {
	o, p := w.output(plan), w.process(process)
	return o != nil && rejectedLine(o.text, p != nil && p.upgraded) > 0
}
