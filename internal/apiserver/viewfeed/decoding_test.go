package viewfeed

import (
	"runtime/debug"
	"runtime/metrics"
	"strings"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// A few KiB of compressed data can expand to many MiB. If all streams decoded such objects
// concurrently, the process could run out of memory.
func TestIngest_BoundsMemoryOfConcurrentDecoding(t *testing.T) {
	effort.SkipIfShort(t)
	const streams, most = 6, 4 * checkpoint.MaxValueBytes
	text, compressed := checkpoint.EncodeContent([]byte(strings.Repeat("a", checkpoint.MaxValueBytes)), 1)
	if !compressed || len(text) > 64<<10 {
		t.Fatalf("the compressed test data is too large: %d bytes", len(text))
	}
	defer debug.SetGCPercent(debug.SetGCPercent(20))
	peak := peakHeap(func() {
		var reading sync.WaitGroup
		for range streams {
			reading.Go(func() {
				_, err := ingest(&v1alpha1.HAProxyGeneralFile{
					ObjectMeta: metav1.ObjectMeta{Namespace: "edge", Name: "a"},
					Spec:       v1alpha1.HAProxyGeneralFileSpec{Path: "files/a", Content: text, Compressed: true},
				}, inventory.Previous{})
				if err != nil {
					t.Error(err)
				}
			})
		}
		reading.Wait()
	})
	if peak > most {
		t.Errorf("peak heap size is %d MiB, want at most %d", peak>>20, most>>20)
	}
}

// peakHeap returns the peak size of heap objects, in bytes, while do runs.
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
