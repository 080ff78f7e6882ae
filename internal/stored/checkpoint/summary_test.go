package checkpoint

import (
	"runtime"
	"slices"
	"strings"
	"testing"
)

// The API server caches a summary for as long as the object exists, so summaries must stay within
// a few KiB. The test uses a 64 KiB configuration and five artifacts of 80 KiB each.
func TestSummary_SizeIsIndependentOfContent(t *testing.T) {
	const number, limit, childrenLimit = 200, 3200, 2500
	files := slices.Delete(refFiles()[:6], 1, 2)
	for i := range files {
		files[i].content += strings.Repeat("# content\n", 8000)
	}
	f := newFixture(t, fixtureOptions{configuration: refConfiguration + strings.Repeat("# comment\n", 6500), files: files})
	if v, _ := f.verify(); v.State != Verified || len(v.Findings) > 0 {
		t.Fatalf("the fixture does not verify: %+v", v.Findings)
	}
	checkpoints := make([]*CheckpointSummary, number)
	perCheckpoint := heapPerCall(number, func(i int) { checkpoints[i] = summaryOf(f.checkpoint) })
	children := make([][5]*ChildSummary, number)
	perChildren := heapPerCall(number, func(i int) {
		for c := range f.children {
			children[i][c] = SummarizeChild(f.children[c])
		}
	})
	t.Logf("%d bytes for each checkpoint, %d for its five children", perCheckpoint, perChildren)
	if perCheckpoint > limit || perChildren > childrenLimit {
		t.Errorf("want at most %d and %d bytes", limit, childrenLimit)
	}
	runtime.KeepAlive(checkpoints)
	runtime.KeepAlive(children)
	runtime.KeepAlive(f)
}

// heapPerCall returns the average number of heap bytes that each call of alloc retains.
func heapPerCall(number int, alloc func(i int)) uint64 {
	alloc(0) // warm up the pools
	before := heapAlloc()
	for i := range number {
		alloc(i)
	}
	return (heapAlloc() - before) / uint64(number)
}

func heapAlloc() uint64 {
	for range 4 { // sync.Pool needs two GC cycles to release items, and finalizers run after that
		runtime.GC()
	}
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc
}
