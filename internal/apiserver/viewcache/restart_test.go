package viewcache

import (
	"net/http"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	"k8s.io/apimachinery/pkg/watch"
)

func versioned(version string) *metainternalversion.ListOptions {
	return &metainternalversion.ListOptions{ResourceVersion: version}
}

func mustList(t *testing.T, c *testCache) ([]testView, string) {
	t.Helper()
	items, list, err := c.List("", nil)
	if err != nil {
		t.Fatal(err)
	}
	return items, list.ResourceVersion
}

// expectGone checks that a watch sends a single 410 error and then closes.
func expectGone(t *testing.T, w watch.Interface) {
	t.Helper()
	want := []event{{Type: watch.Error, Code: http.StatusGone}}
	if got, open := drain(w); open || !cmp.Equal(want, got) {
		t.Errorf("got %v (open: %t), want a 410 error and a closed watch", got, open)
	}
}

func TestRestart_EndsWatchesAndAssignsNewVersions(t *testing.T) {
	for name, next := range map[string]*Versions{
		"later start time":   NewVersions(start2026.Add(time.Hour)),
		"standby counter":    NewStandbyVersions(),
		"earlier start time": NewVersions(start2026.Add(-time.Hour)),
	} {
		t.Run(name, func(t *testing.T) {
			withCache(t, func(t *testing.T, c *testCache) {
				c.Set(newTestView("a", "x", "1"))
				c.Set(newTestView("a", "y", "1"))
				before, listed := mustList(t, c)
				resumed := mustWatch(t, c, "", versioned(listed))
				streamed := mustWatch(t, c, "", streamingList(""))
				expect(t, streamed,
					event{Type: watch.Added, Name: "x", Value: "1"}, event{Type: watch.Added, Name: "y", Value: "1"},
					event{Type: watch.Bookmark, InitialEventsEnd: true})

				c.Restart(next)

				expectGone(t, resumed)
				expectGone(t, streamed)
				after, version := mustList(t, c)
				for i := range after {
					if after[i].ResourceVersion == before[i].ResourceVersion {
						t.Errorf("%s has kept version %s", after[i].Name, before[i].ResourceVersion)
					}
					after[i].ResourceVersion = before[i].ResourceVersion
				}
				if diff := cmp.Diff(before, after); diff != "" {
					t.Errorf("views (-before +after):\n%s", diff)
				}
				if _, _, err := c.List("", versioned(listed)); err == nil {
					t.Errorf("List at old version %s succeeded after the restart; current version is %s", listed, version)
				}
				expectGone(t, mustWatch(t, c, "", versioned(listed)))
			})
		})
	}
}

func TestStandby_ServesWatchesButResumesNone(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		c.Set(newTestView("a", "x", "1"))
		c.Restart(NewStandbyVersions())
		items, version := mustList(t, c)
		if len(items) != 1 || len(version) > 3 {
			t.Errorf("%d items at version %s", len(items), version)
		}
		w := mustWatch(t, c, "", streamingList(""))
		expect(t, w, event{Type: watch.Added, Name: "x", Value: "1"}, event{Type: watch.Bookmark, InitialEventsEnd: true})
		c.Set(newTestView("a", "x", "2"))
		expect(t, w, event{Type: watch.Modified, Name: "x", Value: "2"})
		w.Stop()

		_, version = mustList(t, c)
		// Another standby may have issued the same version for different content.
		expectGone(t, mustWatch(t, c, "", versioned(version)))
		expectGone(t, mustWatch(t, c, "", streamingList(version)))
		if _, _, err := c.List("", versioned(version)); codeOf(err) != http.StatusGone {
			t.Errorf("a list of version %s: %v, want 410", version, err)
		}
	})
}

// Restart discards the history, including the deletion. A watch that resumed from a version of the
// reused counter would miss it.
func TestRestart_ReusedCounterExpiresEarlierVersions(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		before := NewVersions(start2026.Add(time.Hour))
		c.Restart(before)
		c.Set(newTestView("a", "x", "1"))
		_, listed := mustList(t, c)
		c.Delete("a", "x")
		c.Restart(NewStandbyVersions())
		c.Restart(before)
		c.Set(newTestView("a", "y", "1"))
		expectGone(t, mustWatch(t, c, "", versioned(listed)))
	})
}

func TestVersions_LatestCoversIssuedVersions(t *testing.T) {
	v := NewVersions(start2026)
	if !v.Latest().Equal(start2026) {
		t.Errorf("before the first version: %s", v.Latest())
	}
	v.last.Store(v.base + 3*versionsPerMillisecond + 7)
	next := NewVersions(v.Latest().Add(time.Millisecond))
	if next.next() <= v.last.Load() {
		t.Errorf("a counter started after %s reissues earlier versions", v.Latest())
	}
}
