package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"slices"
	"strconv"
	"sync"
	"time"
)

// report collects the results so that they can be printed together at the end.
type report struct {
	// mu guards targets while benchmarks run.
	mu          sync.Mutex
	targets     []target
	comparisons []*comparison
}

// target is a measured value and the bound that it must meet.
type target struct {
	name string
	// value and bound are both measured in unit.
	value, bound float64
	unit         string
	relation     relation
}

// relation is the comparison that the value must satisfy against the bound.
type relation string

const (
	floor   relation = ">="
	ceiling relation = "<="
	equal   relation = "="
)

func (r *report) add(t target) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.targets = append(r.targets, t)
}

func (r *report) addComparison(c *comparison) { r.comparisons = append(r.comparisons, c) }

// met reports whether the value satisfies the bound. It is false for NaN.
func (t target) met() bool {
	switch t.relation {
	case floor:
		return t.value >= t.bound
	case ceiling:
		return t.value <= t.bound
	default:
		return t.value == t.bound
	}
}

func (t target) String() string {
	verdict := "MISS"
	if t.met() {
		verdict = "ok"
	}
	return fmt.Sprintf("target %s value %s%s bound %s%s%s %s", t.name, formatValue(t.value), t.unit, t.relation, formatValue(t.bound), t.unit, verdict)
}

// formatValue rounds to two decimal places and omits trailing zeros.
func formatValue(v float64) string {
	return strconv.FormatFloat(math.Round(v*100)/100, 'f', -1, 64)
}

// check returns an error that names each missed target.
func (r *report) check() error {
	var missed []error
	for _, t := range r.targets {
		if !t.met() {
			missed = append(missed, errors.New(t.String()))
		}
	}
	return errors.Join(missed...)
}

func (r *report) print(w io.Writer) {
	for _, t := range r.targets {
		fmt.Fprintln(w, t)
	}
	for _, c := range r.comparisons {
		c.print(w)
	}
}

// logf prints a line of progress or detail.
func logf(format string, args ...any) {
	fmt.Printf("bench: %s %s\n", time.Now().Format(time.TimeOnly), fmt.Sprintf(format, args...))
}

// progress logs the progress of a long operation, at most once per progressInterval.
type progress struct {
	what  string
	total int
	last  time.Time
}

const progressInterval = 15 * time.Second

func (p *progress) update(done int) {
	if now := time.Now(); now.Sub(p.last) >= progressInterval || done == p.total {
		p.last = now
		logf("  %s: %d of %d", p.what, done, p.total)
	}
}

// percentile returns the nearest-rank percentile of values, which must not be empty. share is
// between 0 and 1.
func percentile[T cmp.Ordered](values []T, share float64) T {
	sorted := slices.Sorted(slices.Values(values))
	rank := int(math.Ceil(share * float64(len(sorted))))
	return sorted[min(max(rank, 1), len(sorted))-1]
}

func median[T cmp.Ordered](values []T) T { return percentile(values, 0.5) }
