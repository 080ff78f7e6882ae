//go:build integration

package aggregation

import (
	"context"
	"errors"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/generated/informers/externalversions"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// resyncLimit is how soon after a server restart an informer's cache must be up to date.
const resyncLimit = 30 * time.Second

// TestInformer_CatchesUpAfterServerKill changes an object while no server runs. The next server
// process must deliver the change to an informer that still holds a resourceVersion from the
// previous process.
//
// See kyverno/kyverno#11574 and kyverno/reports-server#156.
func TestInformer_CatchesUpAfterServerKill(t *testing.T) {
	s := serve(t, "")
	name, file := storeCheckpoint(t, "killed")
	factory := externalversions.NewSharedInformerFactoryWithOptions(versioned.NewForConfigOrDie(owncluster.Config(t)), 0, externalversions.WithNamespace(edge))
	lister := factory.Retained().V1alpha1().RetainedCheckpoints().Lister()
	ctx, cancel := context.WithCancel(t.Context())
	factory.StartWithContext(ctx)
	defer factory.Shutdown()
	defer cancel()
	if !cache.WaitForCacheSync(ctx.Done(), factory.Retained().V1alpha1().RetainedCheckpoints().Informer().HasSynced) {
		t.Fatal("the informer never synced")
	}
	hasVerified := func(verified metav1.ConditionStatus) func(context.Context) error {
		return func(context.Context) error {
			v, err := lister.RetainedCheckpoints(edge).Get(checkpoint.ViewName(name))
			if err == nil && !meta.IsStatusConditionPresentAndEqual(v.Status.Conditions, views.ConditionVerified, verified) {
				err = errors.New("the Verified condition has a different status")
			}
			return err
		}
	}
	eventually(t, "the informer sees a verified checkpoint", settleTimeout, hasVerified(metav1.ConditionTrue))
	killed := time.Now()
	s.kill()
	tamper(t, file, "tampered")
	s.start()
	s.awaitServing()
	// Add the downtime to the limit, because the informer's backoff grows for as long as its
	// requests fail.
	limit := resyncLimit + time.Since(killed)
	if took := eventually(t, "the informer sees a damaged checkpoint", settleTimeout, hasVerified(metav1.ConditionFalse)); took > limit {
		t.Errorf("the informer caught up %s after the restart, want at most %s", took, limit)
	}
}
