package viewcache

import (
	"net/http"
	"runtime"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func liveHeapMiB() int {
	runtime.GC()
	var stats runtime.MemStats
	runtime.ReadMemStats(&stats)
	return int(stats.HeapAlloc >> 20)
}

func newLargeView(name string, revision, mebibytes int) *testView {
	v := newTestView("a", name, strconv.Itoa(revision))
	v.Annotations["content"] = strings.Repeat("x", mebibytes<<20)
	return v
}

func TestCache_MemoryDoesNotGrowWithChanges(t *testing.T) {
	for name, change := range map[string]func(*testCache, int){
		"updates": func(c *testCache, i int) { c.Set(newLargeView("x", i, 1)) },
		"replacements": func(c *testCache, i int) {
			c.Set(newLargeView(strconv.Itoa(i), i, 1))
			c.Delete("a", strconv.Itoa(i-1))
		},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newTestCache(Options[testView]{})
				defer c.Close()
				stalled := mustWatch(t, c, "", nil)
				before := liveHeapMiB()
				for i := range 100 {
					change(c, i)
					synctest.Wait()
				}
				if grown := liveHeapMiB() - before; grown > 24 {
					t.Errorf("the heap grew by %d MiB, want at most 24", grown)
				}
				events, open := drain(stalled)
				if last := events[len(events)-1]; open || last.Code != http.StatusGone {
					t.Errorf("the last event of the stalled watch is %+v, open: %t; want 410 and its end", last, open)
				}
			})
		})
	}
}

func TestWatch_FollowsViewLargerThanHistory(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		w := mustWatch(t, c, "", nil)
		for i := range 3 {
			c.Set(newLargeView("x", i, 17))
			if events, open := drain(w); len(events) != 1 || !open {
				t.Fatalf("change %d: got %+v, open: %t; want one event", i, events, open)
			}
		}
	})
}

func TestHistory_KeepsRecentChangesAndFewOldOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCache(Options[testView]{})
		_, beforeBurst := mustList(t, c)
		for i := range 1000 {
			c.Set(newTestView("a", "x", strconv.Itoa(i)))
		}
		time.Sleep(bookmarkInterval)
		c.Set(newTestView("a", "x", "after one bookmark"))
		if len(c.history) != 1001 {
			t.Errorf("%d recent changes are kept, want all 1001", len(c.history))
		}
		time.Sleep(time.Hour)
		c.Set(newTestView("a", "x", "much later"))
		if len(c.history) != minHistoryLength {
			t.Errorf("%d changes are kept, want %d", len(c.history), minHistoryLength)
		}
		expectGone(t, mustWatch(t, c, "", versioned(beforeBurst)))
	})
}
