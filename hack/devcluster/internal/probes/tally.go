package probes

import corev1 "k8s.io/api/core/v1"

// Tally counts consecutive probe results against the success and failure thresholds.
type Tally struct {
	success, failure int
	last             bool
	streak           int
	verdict          bool
}

// NewTally returns a Tally. initial is the verdict before the first probe: true for liveness,
// false for readiness and startup.
func NewTally(probe *corev1.Probe, initial bool) *Tally {
	return &Tally{
		success: max(1, int(probe.SuccessThreshold)),
		failure: max(1, int(probe.FailureThreshold)),
		verdict: initial,
	}
}

// Add records one result and returns the current verdict. decided is true only for the result with
// which a streak of equal results reaches its threshold.
func (t *Tally) Add(ok bool) (verdict, decided bool) {
	if t.streak > 0 && t.last == ok {
		t.streak++
	} else {
		t.last = ok
		t.streak = 1
	}
	threshold := t.failure
	if ok {
		threshold = t.success
	}
	if t.streak < threshold {
		return t.verdict, false
	}
	t.verdict = ok
	return ok, t.streak == threshold
}
