package viewcache

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	"k8s.io/apimachinery/pkg/labels"
)

func TestList_PagesIgnoreLaterChanges(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 0))
		c := newTestCache(Options[testView]{})
		change := func(times int) {
			for range times {
				view := newTestView(fmt.Sprint("n", rng.IntN(3)), fmt.Sprint("v", rng.IntN(8)), fmt.Sprint(rng.IntN(2)))
				if rng.IntN(3) == 0 {
					c.Delete(view.Namespace, view.Name)
				} else {
					c.Set(view)
				}
			}
		}
		change(40)
		namespace := []string{"", "n1"}[rng.IntN(2)]
		opts := &metainternalversion.ListOptions{}
		if rng.IntN(2) == 0 {
			opts.LabelSelector = labels.SelectorFromSet(labels.Set{"value": "1"})
		}
		want, whole, _ := c.List(namespace, opts)

		got := []testView{}
		opts.Limit = 1 + rng.Int64N(4)
		for first := true; first || opts.Continue != ""; first = false {
			items, page, err := c.List(namespace, opts)
			if err != nil || int64(len(items)) > opts.Limit || page.ResourceVersion != whole.ResourceVersion {
				t.Fatalf("seed %d: List(%+v) = %d items, %+v, %v; want version %s", seed, opts, len(items), page, err, whole.ResourceVersion)
			}
			got = append(got, items...)
			counted := page.Continue != "" && opts.LabelSelector == nil
			if count := page.RemainingItemCount; (count != nil) != counted || counted && int(*count) != len(want)-len(got) {
				t.Fatalf("seed %d: page %+v after %d of %d items has a wrong remainingItemCount", seed, page, len(got), len(want))
			}
			opts.Continue = page.Continue
			change(5)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Fatalf("seed %d: pages (-want +got):\n%s", seed, diff)
		}
	}
}

func TestList_RejectsUnusableContinueToken(t *testing.T) {
	tests := []struct {
		name   string
		change func(c *testCache, opts *metainternalversion.ListOptions)
		want   int32
	}{
		{"malformed", func(_ *testCache, opts *metainternalversion.ListOptions) { opts.Continue = "x" }, http.StatusBadRequest},
		{"too long", func(_ *testCache, opts *metainternalversion.ListOptions) {
			opts.Continue = position{Name: strings.Repeat("x", maxTokenBytes)}.token()
		}, http.StatusBadRequest},
		{"with a resource version", func(_ *testCache, opts *metainternalversion.ListOptions) { opts.ResourceVersion = "5" }, http.StatusBadRequest},
		{"older than the history", func(c *testCache, _ *metainternalversion.ListOptions) {
			for i := range 8 {
				c.Set(newTestView("a", "a", fmt.Sprint("changed", i)))
			}
		}, http.StatusGone},
		{"from an earlier process", func(c *testCache, _ *metainternalversion.ListOptions) {
			c.Restart(NewVersions(start2026.Add(time.Hour)))
		}, http.StatusGone},
		{"from a later process", func(c *testCache, _ *metainternalversion.ListOptions) {
			c.Restart(NewVersions(start2026.Add(-time.Hour)))
		}, http.StatusGone},
		{"on a standby replica", func(c *testCache, _ *metainternalversion.ListOptions) { c.Restart(NewStandbyVersions()) }, http.StatusGone},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			c := newTestCache(Options[testView]{HistoryLimit: 4})
			c.Set(newTestView("a", "a", "1"))
			c.Set(newTestView("a", "b", "1"))
			opts := &metainternalversion.ListOptions{Limit: 1}
			_, page, _ := c.List("", opts)
			opts.Continue = page.Continue
			tc.change(c, opts)
			if _, _, err := c.List("", opts); codeOf(err) != tc.want {
				t.Errorf("List = %v, want code %d", err, tc.want)
			}
		})
	}
}

func TestList_StandbyReturnsOnePage(t *testing.T) {
	c := newTestCache(Options[testView]{Versions: NewStandbyVersions()})
	c.Set(newTestView("a", "a", "1"))
	c.Set(newTestView("a", "b", "1"))
	items, page, err := c.List("", &metainternalversion.ListOptions{Limit: 1})
	if err != nil || len(items) != 2 || page.Continue != "" {
		t.Errorf("List = %d items, %+v, %v; want both items and no continue token", len(items), page, err)
	}
}

func FuzzParseToken(f *testing.F) {
	f.Add(position{Version: 1, Namespace: "a", Name: "b"}.token())
	f.Fuzz(func(t *testing.T, token string) {
		if p, err := parseToken(token); err == nil && p.Name == "" {
			t.Errorf("parseToken(%q) = %+v, which names no view", token, p)
		}
	})
}
