package viewcache

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/watch"
)

func streamingList(version string) *metainternalversion.ListOptions {
	return &metainternalversion.ListOptions{
		Watch: true, ResourceVersion: version, AllowWatchBookmarks: true,
		SendInitialEvents: new(true), ResourceVersionMatch: metav1.ResourceVersionMatchNotOlderThan,
	}
}

// withCache runs body in a synctest bubble, so that a leaked goroutine fails the test.
func withCache(t *testing.T, body func(t *testing.T, c *testCache)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		c := newTestCache(Options[testView]{HistoryLimit: 8})
		body(t, c)
		c.Close()
	})
}

func mustWatch(t *testing.T, c *testCache, namespace string, opts *metainternalversion.ListOptions) watch.Interface {
	t.Helper()
	w, err := c.Watch(t.Context(), namespace, opts, nil)
	if err != nil {
		t.Fatal(err)
	}
	return w
}

func expect(t *testing.T, w watch.Interface, want ...event) {
	t.Helper()
	got, open := drain(w)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("events (-want +got):\n%s", diff)
	}
	if !open {
		t.Error("the watch was closed")
	}
}

func TestWatch_EndBookmarkHasListVersion(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		_, version := mustList(t, c)
		w := mustWatch(t, c, "", streamingList(version))
		synctest.Wait()
		if got := (<-w.ResultChan()).Object.(*testView).ResourceVersion; got != version {
			t.Errorf("version of the initial-events-end bookmark = %q, want %q", got, version)
		}
	})
}

func TestWatch_LegacyWatchHasNoEndBookmark(t *testing.T) {
	// The API server library converts the first set of options into the second.
	for name, opts := range map[string]*metainternalversion.ListOptions{
		"options sent by the client":          {Watch: true},
		"options defaulted by the API server": {Watch: true, SendInitialEvents: new(true), ResourceVersionMatch: metav1.ResourceVersionMatchNotOlderThan},
		"from any version":                    {Watch: true, ResourceVersion: "0"},
	} {
		t.Run(name, func(t *testing.T) {
			withCache(t, func(t *testing.T, c *testCache) {
				c.Set(newTestView("a", "x", "1"))
				w := mustWatch(t, c, "", opts)
				expect(t, w, event{Type: watch.Added, Name: "x", Value: "1"})
				c.Delete("a", "x")
				expect(t, w, event{Type: watch.Deleted, Name: "x", Value: "1"})
			})
		})
	}
}

func TestWatch_WithoutInitialEvents(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		c.Set(newTestView("a", "x", "1"))
		w := mustWatch(t, c, "", &metainternalversion.ListOptions{SendInitialEvents: new(false)})
		expect(t, w)
		c.Set(newTestView("a", "y", "1"))
		expect(t, w, event{Type: watch.Added, Name: "y", Value: "1"})
	})
}

func TestWatch_SelectorTransitionsBecomeAddedAndDeleted(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		w := mustWatch(t, c, "a", &metainternalversion.ListOptions{LabelSelector: selector(t, "value=1")})
		c.Set(newTestView("a", "x", "2"))
		c.Set(newTestView("b", "x", "1"))
		expect(t, w)
		c.Set(newTestView("a", "x", "1"))
		expect(t, w, event{Type: watch.Added, Name: "x", Value: "1"})

		c.Set(newTestView("a", "x", "3"))
		synctest.Wait()
		gone := <-w.ResultChan()
		if diff := cmp.Diff(event{Type: watch.Deleted, Name: "x", Value: "1"}, eventOf(gone)); diff != "" {
			t.Errorf("an object that stopped matching (-want +got):\n%s", diff)
		}
		now := c.Get("a", "x")
		if got := objectOf(gone).(*testView).ResourceVersion; got != now.ResourceVersion {
			t.Errorf("DELETED event has version %q, want %q", got, now.ResourceVersion)
		}
		c.Delete("a", "x")
		expect(t, w)
	})
}

func TestWatch_SendsBookmarksOnlyIfAllowed(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		with := mustWatch(t, c, "", &metainternalversion.ListOptions{LabelSelector: selector(t, "value=1"), AllowWatchBookmarks: true})
		without := mustWatch(t, c, "", &metainternalversion.ListOptions{ResourceVersion: formatVersion(c.current)})
		c.Set(newTestView("a", "x", "2"))
		time.Sleep(bookmarkInterval + time.Second)
		synctest.Wait()
		mark := <-with.ResultChan()
		if diff := cmp.Diff(event{Type: watch.Bookmark}, eventOf(mark)); diff != "" {
			t.Errorf("bookmark (-want +got):\n%s", diff)
		}
		if got := mark.Object.(*testView).ResourceVersion; got != formatVersion(c.current) {
			t.Errorf("bookmark at %s, want %s although the change did not match", got, formatVersion(c.current))
		}
		expect(t, without, event{Type: watch.Added, Name: "x", Value: "2"})
	})
}

func TestWatch_ClosesSlowWatcherWithoutDelayingOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		slow := 0
		c := newTestCache(Options[testView]{HistoryLimit: 8, OnSlowWatcher: func() { slow++ }})
		lagging := mustWatch(t, c, "", &metainternalversion.ListOptions{})
		quick := mustWatch(t, c, "", &metainternalversion.ListOptions{})
		for i := range 10 * resultBuffer {
			c.Set(newTestView("a", "x", fmt.Sprint(i)))
			if got, _ := drain(quick); len(got) != 1 || got[0].Value != fmt.Sprint(i) {
				t.Fatalf("the fast watcher got %v for change %d", got, i)
			}
		}
		time.Sleep(sendTimeout + time.Second)
		synctest.Wait()
		got, open := drain(lagging)
		if open || slow != 1 {
			t.Errorf("slow watcher: %d events, open: %v, OnSlowWatcher called %d times; want it closed and one call", len(got), open, slow)
		}
		c.Close()
	})
}

func TestWatch_ExpiresWhenHistoryOverflows(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		w := mustWatch(t, c, "", &metainternalversion.ListOptions{})
		// Fill the buffer so that the watcher blocks, then overflow the history.
		for i := range resultBuffer + 100 {
			c.Set(newTestView("a", "x", fmt.Sprint(i)))
			synctest.Wait()
		}
		got, open := drain(w)
		last := got[len(got)-1]
		if diff := cmp.Diff(event{Type: watch.Error, Code: 410}, last); diff != "" || open {
			t.Errorf("last event (-want +got), open %v:\n%s", open, diff)
		}
	})
}

func TestWatch_StopAndCancelLeakNoGoroutines(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		stopped := mustWatch(t, c, "", streamingList(""))
		stopped.Stop()
		stopped.Stop()
		if _, open := drain(stopped); open {
			t.Error("a stopped watch is open")
		}

		ctx, cancel := context.WithCancel(t.Context())
		blocked, err := c.Watch(ctx, "", &metainternalversion.ListOptions{}, nil)
		if err != nil {
			t.Fatal(err)
		}
		for i := range 2 * resultBuffer {
			c.Set(newTestView("a", "x", fmt.Sprint(i)))
			synctest.Wait()
		}
		cancel()
		if _, open := drain(blocked); open {
			t.Error("a blocked watch is still open after its context was canceled")
		}
		mustWatch(t, c, "", versioned("1")).Stop()
	})
}

func TestClose_EndsAllWatches(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		w := mustWatch(t, c, "", &metainternalversion.ListOptions{})
		c.Close()
		if _, open := drain(w); open {
			t.Error("the watch is open after Close")
		}
		if _, err := c.Watch(t.Context(), "", nil, nil); codeOf(err) != 503 {
			t.Errorf("Watch after Close = %v, want 503", err)
		}
	})
}

func TestDropHistory_ExpiresEarlierVersions(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		_, version := mustList(t, c)
		c.Set(newTestView("a", "x", "1"))
		c.DropHistory()
		expectGone(t, mustWatch(t, c, "", versioned(version)))
	})
}

// The HTTP handler accepts any timeout. Without a limit, a client could keep watching long after
// its permission was revoked.
func TestWatch_EndsAfterMaxDuration(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		day := int64(24 * 60 * 60)
		w := mustWatch(t, c, "", &metainternalversion.ListOptions{TimeoutSeconds: &day})
		time.Sleep(maxWatchDuration - time.Second)
		synctest.Wait()
		select {
		case event, open := <-w.ResultChan():
			t.Fatalf("watch ended early: open %t, event %v", open, event)
		default:
		}
		time.Sleep(time.Second)
		if _, open := drain(w); open {
			t.Error("the watch is open after an hour")
		}
	})
}
