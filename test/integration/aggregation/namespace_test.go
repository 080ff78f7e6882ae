//go:build integration

package aggregation

import (
	"fmt"
	"testing"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// doomed is a namespace that a test deletes together with its contents.
const doomed = "doomed"

// TestNamespaceDeletion_CompletesWithCheckpoints checks that the server handles the requests that
// the namespace controller and the garbage collector send while they delete a namespace.
//
// See kubernetes/kubernetes#86666.
func TestNamespaceDeletion_CompletesWithCheckpoints(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	s := serve(t, "")
	namespaces := core(t).CoreV1().Namespaces()
	if _, err := namespaces.Create(t.Context(), &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: doomed}}, metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	if _, err := hapticClient(t).HAProxyCfgs(doomed).Create(t.Context(), orphan("kept"), metav1.CreateOptions{}); err != nil {
		t.Fatal(err)
	}
	eventually(t, "the checkpoint is served", settleTimeout, s.servesCheckpoint(doomed, "kept"))
	if err := namespaces.Delete(t.Context(), doomed, metav1.DeleteOptions{}); err != nil {
		t.Fatal(err)
	}
	took := eventually(t, "the namespace is gone", settleTimeout, namespaceGone(t, doomed))
	fmt.Printf("namespace deletion: finished after %.1f s\n", took.Seconds())
}
