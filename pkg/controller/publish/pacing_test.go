package publish

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestWaitAfterCheckpoint(t *testing.T) {
	t.Parallel()
	const s = time.Second
	for name, tc := range map[string]struct {
		written           int64
		took, limit, want time.Duration
	}{
		"verification":         {written: 0, took: s, limit: 10 * s, want: 0},
		"small":                {written: 1000, took: s, limit: 10 * s, want: s},
		"large":                {written: 900_000, took: 2 * s, limit: 10 * s, want: 4 * s},
		"above the limit":      {written: 3_000_000, took: 2 * s, limit: 10 * s, want: 8 * s},
		"slow API server":      {written: 3_000_000, took: 20 * s, limit: 10 * s, want: s},
		"limit below a second": {written: 1000, limit: s / 2, want: s / 2},
	} {
		if got := (Settings{Interval: tc.limit}).waitAfterCheckpoint(tc.written, tc.took); got != tc.want {
			t.Errorf("%s: wait = %s, want %s", name, got, tc.want)
		}
	}
}

func TestOrdinary_LargeOutputWaitsLongerForItsReceipt(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		r := startPublisher(t, newAPI(t), &fakeFence{})
		defer r.stop()
		o := packed(t, outputWithKeys(t, filesPerReceiptWait, "a"))
		r.EnqueueOutput(o, o.ID(), 1)
		for want := range 2 {
			pass(receiptWait)
			if got := r.api.names(v1alpha1.KindCfg); len(got) != want {
				t.Fatalf("HAProxyCfgs = %q, want %d", got, want)
			}
		}
	})
}

func TestOrdinary_ReferencesCarryPendingEntries(t *testing.T) {
	t.Parallel()
	for strict, want := range map[bool]int{false: 1, true: 0} {
		p := newPublisher(newAPI(t), &fakeFence{})
		p.clients.Mode = func() fleetmode.Mode { return fleetmode.Mode(strict) }
		p.EnqueuePodStatus(v1alpha1.PodDeploymentStatus{PodName: "proxy-0"})
		must(t, p.outputNow(t, sampleOutput(t, "a")))
		ordinary, err := p.readOrdinary(t.Context())
		must(t, err)
		if got := len(ordinary.Status.DeployedToPods); got != want {
			t.Errorf("strict mode %t: got %d entries, want %d", strict, got, want)
		}
	}
}
