package watches

import (
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestReferenceWatch_UpdatedSourcesEqualFreshOnes(t *testing.T) {
	var all []*unstructured.Unstructured
	for i := range 4 {
		all = append(all,
			object(t, fmt.Sprintf("{apiVersion: v1, kind: Secret, metadata: {namespace: a, name: tls-%d}}", i/2)),
			referringIngress(t, fmt.Sprint("site-", i/2), fmt.Sprint("tls-", i), "holdfast"))
	}

	parent := &watch{resource: v1alpha1.WatchedResource{APIVersion: "v1", Resources: "secrets", FieldSelector: referencedName}}
	filter := &render.ChangeFilter{}
	updated := newReferenceWatch(t.Context(), nil, parent)
	r := rand.New(rand.NewPCG(1, 2))
	for step := range 300 {
		var sources []*unstructured.Unstructured
		for range r.IntN(8) {
			sources = append(sources, all[r.IntN(len(all))])
		}

		fresh := newReferenceWatch(t.Context(), nil, parent)
		fresh.setSources(sources, filter)
		updated.setSources(sources, filter)
		if !reflect.DeepEqual(fresh.referrers, updated.referrers) || !reflect.DeepEqual(fresh.present, updated.present) {
			t.Fatalf("step %d has %v and %v, want %v and %v", step, updated.referrers, updated.present, fresh.referrers, fresh.present)
		}
	}
}

func TestWatch_UnchangedObjectsKeepTheirOrder(t *testing.T) {
	informer := cache.NewSharedIndexInformer(&cache.ListWatch{}, &unstructured.Unstructured{}, 0, cache.Indexers{})
	w := &watch{informers: []cache.SharedIndexInformer{informer}}
	var want []*unstructured.Unstructured
	r := rand.New(rand.NewPCG(1, 2))
	for step := range 200 {
		name := fmt.Sprint("app-", r.IntN(20))
		cached, _ := w.toEntry(object(t, "{apiVersion: v1, kind: Service, metadata: {name: "+name+"}}"))
		want = slices.DeleteFunc(want, func(o *unstructured.Unstructured) bool { return o.GetName() == name })

		change := informer.GetStore().Delete
		if r.IntN(3) > 0 {
			change = informer.GetStore().Update
			want = append(want, cached.(*entry).object)
		}
		if err := change(cached); err != nil {
			t.Fatal(err)
		}

		w.isRead = false
		if got := w.list(&render.ChangeFilter{}); !slices.Equal(want, got) {
			t.Fatalf("step %d lists %v, want %v", step, got, want)
		}
	}
}
