package viewfeed

import (
	"testing"
	"testing/synctest"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A Lease expires when the server observes no renewal for the lease duration. Clock skew between
// the leader and the server must not matter.
func TestFeed_ExpiredLeaseIsNotRecoverable(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		renew := func(clock time.Duration) {
			renewed := p.fixture.election.DeepCopy()
			renewed.Spec.RenewTime = &metav1.MicroTime{Time: time.Now().Add(clock)}
			renewed.Spec.LeaseDurationSeconds = ptr.To[int32](20)
			p.put(renewed)
		}
		for range 10 {
			renew(-time.Hour)
			time.Sleep(10 * time.Second)
		}
		synctest.Wait()
		p.expect(recoverableStatus)
		advance(11 * time.Second)
		p.expect(viewStatus{"True", "Verified", "False", "NoLeader"})
		if c := meta.FindStatusCondition(p.intent().Status.Conditions, views.ConditionRecoverable); c.Reason != "NoLeader" {
			t.Errorf("the intent is recoverable without a leader: %+v", c)
		}
		p.cluster.breakWatches() // listing the unchanged Lease again is not a renewal
		advance(time.Minute)
		p.expect(viewStatus{"True", "Verified", "False", "NoLeader"})
		renew(time.Hour)
		p.expect(recoverableStatus)
	})
}

// LeaderElected=False on the template counts only if the Leases confirm that there is no working
// leader. A follower may have written the condition.
func TestFeed_RefusedTermIsNotRecoverable(t *testing.T) {
	withFeed(t, nil, func(p *pipeline) {
		refused := p.fixture.template.DeepCopy()
		refused.Object["status"] = map[string]any{"conditions": []any{map[string]any{
			"type": v1alpha1.ConditionLeaderElected, "status": "False", "reason": "NoLeader", "lastTransitionTime": "2026-03-01T12:00:00Z",
		}}}
		p.put(refused)
		p.expect(recoverableStatus)
		p.expectIntent("True")

		foreign := p.fixture.election.DeepCopy()
		foreign.Spec.HolderIdentity = new("operator-1")
		p.put(foreign)
		p.expect(viewStatus{"True", "Verified", "False", "NoLeader"})
		p.expectIntent("False")

		p.cluster.setError(inventory.KindLease, apierrors.NewForbidden(schema.GroupResource{Resource: "leases"}, "", nil))
		advance(time.Minute)
		p.expectIntent("Unknown")
	})
}
