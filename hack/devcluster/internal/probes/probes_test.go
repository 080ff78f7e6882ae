package probes

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
)

func TestTally(t *testing.T) {
	type verdict struct{ OK, Decided bool }
	tests := []struct {
		name             string
		success, failure int32
		initial          bool
		results          []bool
		want             []verdict
	}{
		{name: "one success makes ready", success: 1, failure: 3, results: []bool{true}, want: []verdict{{true, true}}},
		{name: "repeated results are reported once", success: 1, failure: 3, results: []bool{true, true}, want: []verdict{{true, true}, {true, false}}},
		{
			name: "only consecutive failures count", success: 1, failure: 2, initial: true, results: []bool{false, true, false, false},
			want: []verdict{{true, false}, {true, true}, {true, false}, {false, true}},
		},
		{name: "a success threshold of two needs two successes", success: 2, failure: 1, results: []bool{true, true}, want: []verdict{{false, false}, {true, true}}},
		{name: "thresholds of zero count as one", results: []bool{true, false}, want: []verdict{{true, true}, {false, true}}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			tally := NewTally(&corev1.Probe{SuccessThreshold: tc.success, FailureThreshold: tc.failure}, tc.initial)
			var got []verdict
			for _, result := range tc.results {
				ok, decided := tally.Add(result)
				got = append(got, verdict{ok, decided})
			}
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("verdicts (-want +got):\n%s", diff)
			}
		})
	}
}

func TestWorker_ProbesOnSchedule(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin := time.Now()
		var probed, decided []string
		at := func() string { return time.Since(begin).String() }
		ctx, cancel := context.WithTimeout(t.Context(), 9*time.Second)
		defer cancel()
		results := []error{errors.New("not yet"), nil, nil, errors.New("gone")}
		Worker{
			Spec:       &corev1.Probe{InitialDelaySeconds: 1, PeriodSeconds: 2},
			FirstDelay: time.Second,
			Probe: func(context.Context) error {
				probed = append(probed, at())
				return results[len(probed)-1]
			},
			OnFailure: func(error) {},
			OnThreshold: func(ok bool) {
				decided = append(decided, at()+map[bool]string{true: " healthy", false: " unhealthy"}[ok])
			},
		}.Run(ctx, false)
		if diff := cmp.Diff([]string{"2s", "4s", "6s", "8s"}, probed); diff != "" {
			t.Errorf("probe times (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff([]string{"2s unhealthy", "4s healthy", "8s unhealthy"}, decided); diff != "" {
			t.Errorf("results (-want +got):\n%s", diff)
		}
	})
}

func TestWorker_StartupProbeStopsAfterSuccess(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		probed := 0
		Worker{
			Spec:        &corev1.Probe{PeriodSeconds: 1},
			Probe:       func(context.Context) error { probed++; return nil },
			OnFailure:   func(error) {},
			OnThreshold: func(bool) {},
		}.Run(t.Context(), true)
		if probed != 1 {
			t.Errorf("probed %d times, want 1", probed)
		}
	})
}
