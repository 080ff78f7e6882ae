package simulation

import (
	"context"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

const (
	// The simulated HAProxy rejects a configuration that contains one of these.
	invalidLine      = "  refuse"
	misspelledOption = "timeout sever 5s"

	// checkTimeout is the time after which the real checker gives up.
	checkTimeout = 30 * time.Second

	// maxChecksAtRest limits the configuration checks after the last input change or restart. The search for
	// invalid inputs must end, whichever inputs are invalid.
	maxChecksAtRest = 60
)

// rejectedLine returns the number of the first line that the simulated HAProxy rejects, or 0.
func rejectedLine(configuration string, upgraded bool) int {
	number := 0
	seen := map[string]bool{}
	for line := range strings.Lines(configuration) {
		number++
		if route, ok := strings.CutPrefix(strings.TrimSpace(line), "description "); ok {
			seen[route] = true
		}
		if strings.HasPrefix(line, invalidLine) || strings.Contains(line, misspelledOption) ||
			seen[routeBad] || seen[routeDormant] || seen[routeLeft] && seen[routeRight] || seen[routeLegacy] && upgraded {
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

func (h *fakeHAProxy) Check(ctx context.Context, output *checkpoint.Output, _ check.Priority) (check.Validation, error) {
	w := h.world
	o := w.recordOutput(output.PlanID(), filesOf(output))
	w.mu.Lock()
	duration := w.checkDuration
	hangs := w.hangingChecks > 0 || o.contains(routeSlow)
	if hangs {
		w.hangingChecks = max(w.hangingChecks-1, 0)
		duration = checkTimeout
	}
	if !hangs {
		w.lastActivity = time.Now().Add(duration)
	}
	w.mu.Unlock()
	timer := time.NewTimer(duration)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-ctx.Done():
		return check.Validation{}, ctx.Err()
	}
	if hangs {
		w.note("   check of %v timed out", o)
		return check.Validation{Outcome: check.Unknown, Message: "simulated timeout", Version: "3.0"}, nil
	}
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
		w.note("   check of %v: rejected line %d", o, line)
	}
	if line == 0 {
		return check.Validation{Outcome: check.Valid, Version: "3.0"}, nil
	}
	verdict := check.Validation{Outcome: check.Refused, Message: "simulated refusal", Version: "3.0"}
	if w.profile.errorPositions {
		verdict.File = output.ConfigurationPath
		verdict.Line = line
	}
	return verdict, nil
}

// hangChecks makes the given number of upcoming checks time out, whatever they contain.
func (s *schedule) hangChecks(count string) error {
	n, err := strconv.Atoi(count)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.hangingChecks = n
	return err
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
