//go:build integration

package aggregation

import (
	"context"
	"errors"
	"sync"
	"testing"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/typedinformer"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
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
	effort.Require(t, effort.PullRequest)
	s := serve(t, "")
	name, file := storeCheckpoint(t, "killed")
	informer := typedinformer.New(versioned.NewForConfigOrDie(owncluster.Config(t)).RetainedV1alpha1().RetainedCheckpoints(edge), &views.RetainedCheckpoint{}, "")
	ctx, cancel := context.WithCancel(t.Context())
	var informing sync.WaitGroup
	informing.Go(func() { informer.RunWithContext(ctx) })
	defer informing.Wait()
	defer cancel()
	if !cache.WaitForCacheSync(ctx.Done(), informer.HasSynced) {
		t.Fatal("the informer never synced")
	}
	hasVerified := func(verified metav1.ConditionStatus) func(context.Context) error {
		return func(context.Context) error {
			stored, exists, err := informer.GetStore().GetByKey(edge + "/" + checkpoint.ViewName(name))
			if !exists {
				return errors.New("the informer does not have the checkpoint")
			}
			v := stored.(*views.RetainedCheckpoint)
			return errors.Join(err, owncluster.CheckCondition(v.Status.Conditions, views.ConditionVerified, verified))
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
