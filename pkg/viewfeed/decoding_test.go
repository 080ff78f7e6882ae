package viewfeed

import (
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
)

// TestWhatExpandsIsDecodedInTurn: a few KiB in each of many streams must not add up to
// what ends the process.
func TestWhatExpandsIsDecodedInTurn(t *testing.T) {
	const streams, most = 6, 4 * checkpoint.MaxValue
	text, compressed := checkpoint.Store([]byte(strings.Repeat("a", checkpoint.MaxValue)), 1)
	if !compressed || len(text) > 64<<10 {
		t.Fatalf("it takes %d bytes to store", len(text))
	}
	defer debug.SetGCPercent(debug.SetGCPercent(20))
	peak := peakHeap(func() {
		var reading sync.WaitGroup
		for range streams {
			reading.Go(func() {
				_, err := ingest(&v1alpha1.HAProxyGeneralFile{
					ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: "a"},
					Spec:       v1alpha1.HAProxyGeneralFileSpec{Path: "files/a", Content: text, Compressed: true},
				})
				if err != nil {
					t.Error(err)
				}
			})
		}
		reading.Wait()
	})
	if peak > most {
		t.Errorf("%d MiB were in use, want at most %d", peak>>20, most>>20)
	}
}

// peakHeap is the most that objects on the heap took while something was done.
func peakHeap(do func()) uint64 {
	done := make(chan struct{})
	go func() {
		defer close(done)
		do()
	}()
	ticker := time.NewTicker(time.Millisecond)
	defer ticker.Stop()
	sample := []metrics.Sample{{Name: "/memory/classes/heap/objects:bytes"}}
	peak := uint64(0)
	for {
		metrics.Read(sample)
		peak = max(peak, sample[0].Value.Uint64())
		select {
		case <-done:
			return peak
		case <-ticker.C:
		}
	}
}
