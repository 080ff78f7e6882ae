package viewcache

import (
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"

	"k8s.io/apimachinery/pkg/watch"
)

// This test runs outside of synctest, so that the race detector sees real concurrency.
func TestCache_ListAndWatchDuringConcurrentWrites(t *testing.T) {
	c := newTestCache(Options[testView]{})
	done := make(chan struct{})
	var writing sync.WaitGroup
	writing.Go(func() {
		for i := 0; ; i++ {
			select {
			case <-done:
				c.Set(newTestView("a", "last", "0"))
				return
			default:
				c.Set(newTestView("a", fmt.Sprintf("x%d", i%5), strconv.Itoa(i)))
				if i%7 == 0 {
					c.Delete("a", fmt.Sprintf("x%d", (i+2)%5))
				}
			}
		}
	})
	const readers, rounds = 8, 125
	var followed atomic.Int64
	var reading sync.WaitGroup
	for range readers {
		reading.Go(func() { listAndWatch(t, c, rounds, &followed) })
	}
	reading.Wait()
	if whole := followed.Load(); whole < readers*rounds/2 {
		t.Errorf("only %d of %d watches completed without expiring", whole, readers*rounds)
	}
	close(done)
	writing.Wait()
	c.Close()
}

// listAndWatch repeatedly lists and then watches for a few events. Every change increments the
// version by one, so consecutive versions prove that no event was lost or duplicated.
func listAndWatch(t *testing.T, c *testCache, rounds int, followed *atomic.Int64) {
	for range rounds {
		items, list, err := c.List("", nil)
		if err != nil {
			t.Error(err)
			return
		}
		known := map[string]string{}
		for i := range items {
			known[items[i].Name] = items[i].Labels["value"]
		}
		w, err := c.Watch(t.Context(), "", versioned(list.ResourceVersion), nil)
		if err != nil {
			t.Error(err)
			return
		}
		last, err := parseVersion(list.ResourceVersion)
		if err != nil {
			t.Error(err)
			return
		}
		events := 0
		for ; events < 20; events++ {
			e := <-w.ResultChan()
			if e.Type == watch.Error {
				break
			}
			obj := objectOf(e).(*testView)
			if last++; obj.ResourceVersion != formatVersion(last) {
				t.Errorf("%s event for %s has version %s, want %d", e.Type, obj.Name, obj.ResourceVersion, last)
				return
			}
			if _, had := known[obj.Name]; had != (e.Type != watch.Added) {
				t.Errorf("unexpected %s event for %s (already known: %v)", e.Type, obj.Name, had)
			}
			known[obj.Name] = obj.Labels["value"]
			if e.Type == watch.Deleted {
				delete(known, obj.Name)
			}
		}
		w.Stop()
		if events == 20 {
			followed.Add(1)
		}
	}
}
