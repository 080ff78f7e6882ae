package viewcache

import (
	"testing"
	"testing/synctest"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	"k8s.io/apimachinery/pkg/watch"
)

func TestOmit_MakesOnlyClientsOfAllNamespacesListAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newTestCache(Options[testView]{})
		defer c.Close()
		c.Set(newTestView("good", "a", "1"))
		c.Set(newTestView("stale", "b", "1"))
		_, page, _ := c.List("", &metainternalversion.ListOptions{Limit: 1})
		all := mustWatch(t, c, "", versioned(page.ResourceVersion))
		one := mustWatch(t, c, "good", versioned(page.ResourceVersion))

		c.Omit([]string{"empty"})
		expect(t, all)

		c.Omit([]string{"stale"})
		expectGone(t, all)
		expectGone(t, mustWatch(t, c, "", versioned(page.ResourceVersion)))
		if _, _, err := c.List("", &metainternalversion.ListOptions{Continue: page.Continue}); !apierrors.IsResourceExpired(err) {
			t.Errorf("next page: %v, want 410", err)
		}
		items, version := mustList(t, c)
		if len(items) != 1 || items[0].Name != "a" {
			t.Errorf("got %v, want only a", items)
		}

		all = mustWatch(t, c, "", versioned(version))
		c.Set(newTestView("stale", "b", "2"))
		c.Set(newTestView("good", "a", "2"))
		expect(t, all, event{Type: watch.Modified, Name: "a", Value: "2"})
		expect(t, one, event{Type: watch.Modified, Name: "a", Value: "2"})

		c.Omit(nil)
		expectGone(t, all)
		if items, _ := mustList(t, c); len(items) != 2 {
			t.Errorf("got %v, want both views", items)
		}
	})
}
