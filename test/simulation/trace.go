package simulation

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// Decision is one step of a schedule.
type Decision struct {
	// Do is "release", "wait", "feed" or the name of a fault.
	Do string `json:"do"`
	// What is the key of the item to release, the process to feed, or the fault's subject.
	What string `json:"what,omitempty"`
	Fate string `json:"fate,omitempty"`
	// For is the maximum time to wait. A new item on the network ends the wait early.
	For time.Duration `json:"for,omitempty"`
}

func (d Decision) String() string {
	text := d.Do
	if d.What != "" {
		text += " " + d.What
	}
	if d.Fate != "" && d.Fate != fateDeliver {
		text += " (" + d.Fate + ")"
	}
	if d.For > 0 {
		text += " " + d.For.String()
	}
	return text
}

// Trace holds the seed and the decisions that replay a run.
type Trace struct {
	Seed       uint64     `json:"seed"`
	Violations []string   `json:"violations,omitempty"`
	Decisions  []Decision `json:"decisions"`
}

// errDiverged means that a replay cannot perform a recorded decision.
var errDiverged = errors.New("replay diverged")

// Write writes the trace as seed-N.json and the history as seed-N.txt, creating dir if necessary.
// It returns the path of the trace.
func (r *Result) Write(dir string) (path string, err error) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	raw, err := json.MarshalIndent(r.Trace, "", " ")
	if err != nil {
		return "", err
	}
	path = filepath.Join(dir, fmt.Sprintf("seed-%d.json", r.Trace.Seed))
	if err := os.WriteFile(path, raw, 0o644); err != nil {
		return "", err
	}
	history := strings.TrimSuffix(path, ".json") + ".txt"
	return path, os.WriteFile(history, []byte(strings.Join(r.History, "\n")+"\n"), 0o644)
}

// ReadTrace reads a trace that Result.Write has written.
func ReadTrace(path string) (*Trace, error) {
	raw, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	var t Trace
	if err := json.Unmarshal(raw, &t); err != nil {
		return nil, fmt.Errorf("trace %s: %w", path, err)
	}
	return &t, nil
}

// history is the human-readable log of a run.
type history struct {
	start time.Time
	lines []string
}

func (h *history) add(format string, args ...any) {
	h.lines = append(h.lines, fmt.Sprintf("%9.3fs  ", time.Since(h.start).Seconds())+fmt.Sprintf(format, args...))
}
