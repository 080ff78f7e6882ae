package sender

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"

	discoveryv1 "k8s.io/api/discovery/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/tools/cache"
)

func TestObjectStore_UpdatedIndexEqualsFreshOne(t *testing.T) {
	var updated, fresh objectStore
	want := map[cache.ObjectName]metav1.Object{}
	updated.replace(maps.Clone(want))
	r := rand.New(rand.NewPCG(1, 2))
	for step := range 500 {
		name := cache.NewObjectName("shop", fmt.Sprint("slice-", r.IntN(6)))
		wantPrevious := want[name]
		delete(want, name)
		if r.IntN(3) > 0 {
			labels := map[string]string{discoveryv1.LabelServiceName: fmt.Sprint("web-", r.IntN(3))}
			want[name] = &discoveryv1.EndpointSlice{ObjectMeta: metav1.ObjectMeta{Namespace: name.Namespace, Name: name.Name, Labels: labels}}
		}

		if previous := updated.set(name, want[name]); previous != wantPrevious {
			t.Fatalf("step %d replaces %v, want %v", step, previous, wantPrevious)
		}

		fresh.replace(want)
		sameObjects := func(a, b []metav1.Object) bool { return len(a) == len(b) && sets.New(a...).HasAll(b...) }
		if !maps.Equal(want, updated.all()) || !maps.EqualFunc(fresh.byService, updated.byService, sameObjects) {
			t.Fatalf("step %d has the index %v, want %v", step, updated.byService, fresh.byService)
		}
	}
}
