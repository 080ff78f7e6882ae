package watches

import (
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	clienttesting "k8s.io/client-go/testing"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// The fake client has no streaming lists, like Kubernetes 1.30, 1.31 and 1.33.
func TestWatch_FirstListBypassesLaggingCache(t *testing.T) {
	f := newInputs(t, object(t, "{apiVersion: x.io/v1, kind: Route, metadata: {namespace: edge, name: current}}"))
	stale := object(t, "{apiVersion: x.io/v1, kind: Route, metadata: {namespace: edge, name: deleted}}")
	f.client.PrependReactor("list", "routes", func(action clienttesting.Action) (bool, runtime.Object, error) {
		acceptsAnyAge := action.(clienttesting.ListActionImpl).ListOptions.ResourceVersion == "0"
		return acceptsAnyAge, &unstructured.UnstructuredList{Items: []unstructured.Unstructured{*stale}}, nil
	})

	if err := f.update(map[string]v1alpha1.WatchedResource{"routes": {APIVersion: "x.io/v1", Resources: "routes"}}); err != nil {
		t.Fatal(err)
	}

	f.await(t, func(s render.Snapshot, err error) bool {
		if got := namesOf(s, "routes"); err == nil && got != "edge/current" {
			t.Errorf("the first snapshot has %q, want edge/current", got)
		}
		return err == nil
	})
}
