package routefeed

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/internalversion"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func (w *world) listViews() []views.ServedRoute {
	items, _, err := w.cache.List("", &internalversion.ListOptions{})
	w.must(err)
	return items
}

func TestFeed_UpdatedViewsEqualRecomputedOnes(t *testing.T) {
	run(t, "", func(w *world) {
		r := rand.New(rand.NewPCG(1, 2))
		ingresses := map[string]*networkingv1.Ingress{}
		observed := w.store("edge", "first")
		for step := range 200 {
			name := fmt.Sprint("app-", r.IntN(4))
			switch action := r.IntN(6); {
			case action == 0 && ingresses[name] != nil:
				w.deleteIngress(name)
				delete(ingresses, name)
			case action <= 1:
				ingresses[name] = w.apply("web/"+name, "edge", []string{"", "10.0.0.0/8"}[r.IntN(2)])
			case action == 2:
				observed = w.store("edge", fmt.Sprint("output-", step), slices.Collect(maps.Values(ingresses))...)
			case action == 3:
				observed.Pods = append(observed.Pods[:0:0], readyPod("proxy", observed.Intent.Checksum))
			case action == 4:
				observed.Report = &fleetstatus.LeaderReport{Held: []fleetstatus.HeldChange{{Input: "ingresses web/" + name}}}
			default:
				observed.Unconfirmed = !observed.Unconfirmed
			}

			w.observe("edge", observed)
			got := w.listViews()

			w.mu.Lock()
			w.syncAll()
			w.mu.Unlock()
			if diff := cmp.Diff(w.listViews(), got); diff != "" {
				w.Fatalf("views after step %d (-recomputed +updated):\n%s", step, diff)
			}
		}
	})
}

func TestFeed_UnchangedEntrySharesMemoryWithItsView(t *testing.T) {
	run(t, "", func(w *world) {
		shop := w.apply("web/shop", "edge", "")
		w.observe("edge", w.store("edge", "1", shop))
		w.deploy(w.store("edge", "2", shop, w.apply("web/blog", "edge", "")), "1;2 web/blog")

		w.mu.Lock()
		defer w.mu.Unlock()
		key := w.sources["Ingress"].keyOf("web", "shop")
		inView := w.cachedView(viewKey{object: key}).Status.Fleets[0].Routes
		for _, fl := range w.fleets {
			if inEntry := fl.entries[key].Status.Routes; &inEntry[0] != &inView[0] {
				w.Error("the entry and the view each have a copy of the routes")
			}
		}
	})
}
