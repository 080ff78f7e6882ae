package viewcache

import (
	"fmt"
	"io"
	goruntime "runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"

	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

// The test calls CacheEncode as the watch handler of k8s.io/apiserver does, with an identifier for
// each combination of format and event type.
func TestWatch_EncodesEachEventOnceForAllWatchers(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		c.Set(newTestView("a", "x", "old"))
		_, version := mustList(t, c)
		variants := []struct{ format, selector, want string }{
			{"json", "", "json MODIFIED new"}, {"table", "", "table MODIFIED new"},
			{"json", "value=new", "json ADDED new"}, {"json", "value=old", "json DELETED old"},
		}
		watches := make([]watch.Interface, 200)
		for i := range watches {
			selector, err := labels.Parse(variants[i%len(variants)].selector)
			if err != nil {
				t.Fatal(err)
			}
			watches[i] = mustWatch(t, c, "", &metainternalversion.ListOptions{ResourceVersion: version, LabelSelector: selector})
		}
		c.Set(newTestView("a", "x", "new"))
		synctest.Wait()

		var encodings atomic.Int64
		var handlers sync.WaitGroup
		for i, w := range watches {
			handlers.Go(func() {
				e := <-w.ResultChan()
				variant := variants[i%len(variants)]
				id := fmt.Sprint(variant.format, " ", e.Type)
				var got strings.Builder
				err := e.Object.(runtime.CacheableObject).CacheEncode(runtime.Identifier(id), func(obj runtime.Object, to io.Writer) error {
					encodings.Add(1)
					view := obj.(*testView)
					view.Kind = "encoders set the kind"
					_, err := fmt.Fprint(to, id, " ", view.Labels["value"])
					return err
				}, &got)
				if err != nil || got.String() != variant.want {
					t.Errorf("watcher %d got %q, error %v, want %q", i, got.String(), err, variant.want)
				}
			})
		}
		handlers.Wait()
		if got := encodings.Load(); got != int64(len(variants)) {
			t.Errorf("%d encodings for %d watchers, want %d", got, len(watches), len(variants))
		}
		if kind := c.Peek("a", "x").Kind; kind != "" {
			t.Errorf("an encoder changed the kind of the cached view to %q", kind)
		}
	})
}

func TestWatch_HistoryKeepsNoEncodings(t *testing.T) {
	withCache(t, func(t *testing.T, c *testCache) {
		w := mustWatch(t, c, "", nil)
		c.Set(newTestView("a", "x", "1"))
		expect(t, w, event{Type: watch.Added, Name: "x", Value: "1"})
		w.Stop()
		synctest.Wait()
		goruntime.GC()
		goruntime.GC() // the first cycle may have been running already
		if c.history[0].shared.after.object.Value() != nil {
			t.Error("the history still holds the shared object")
		}
	})
}
