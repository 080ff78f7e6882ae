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

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/inventory"
)

// TestP46NoPodStartsWithoutALeader: by the silence of its Lease, whatever the clocks of
// leader and server say.
func TestP46NoPodStartsWithoutALeader(t *testing.T) {
	running(t, nil, func(p *pipeline) {
		renew := func(clock time.Duration) {
			renewed := p.fixture.election.DeepCopy()
			renewed.Spec.RenewTime, renewed.Spec.LeaseDurationSeconds = &metav1.MicroTime{Time: time.Now().Add(clock)}, ptr.To[int32](20)
			p.put(renewed)
		}
		for range 10 {
			renew(-time.Hour)
			time.Sleep(10 * time.Second)
		}
		synctest.Wait()
		p.expect(sound)
		time.Sleep(11 * time.Second)
		synctest.Wait()
		p.expect(judged{"True", "Verified", "False", "NoLeader"})
		if c := meta.FindStatusCondition(p.intent().Status.Conditions, views.ConditionRecoverable); c.Reason != "NoLeader" {
			t.Errorf("the intent is recoverable without a leader: %+v", c)
		}
		p.cluster.breakWatches() // the same Lease is listed again
		time.Sleep(time.Minute)
		synctest.Wait()
		p.expect(judged{"True", "Verified", "False", "NoLeader"})
		renew(time.Hour)
		p.expect(sound)
	})
}

// TestP46eViewsSayNoWhereNoTermCanBegin: a follower's trouble is no answer beside a
// leader, nor where the Leases cannot be read.
func TestP46eViewsSayNoWhereNoTermCanBegin(t *testing.T) {
	running(t, nil, func(p *pipeline) {
		refused := p.fixture.template.DeepCopy()
		refused.Object["status"] = map[string]any{"conditions": []any{map[string]any{
			"type": v1alpha1.ConditionLeaderElected, "status": "False", "reason": "TermRefused", "lastTransitionTime": "2026-03-01T12:00:00Z",
		}}}
		p.put(refused)
		p.expect(sound)
		p.expectIntent("True")

		foreign := p.fixture.election.DeepCopy()
		foreign.Spec.HolderIdentity = new("operator-1")
		p.put(foreign)
		p.expect(judged{"True", "Verified", "False", "NoLeader"})
		p.expectIntent("False")

		p.cluster.setRefusal(inventory.KindLease, apierrors.NewForbidden(schema.GroupResource{Resource: "leases"}, "", nil))
		time.Sleep(time.Minute)
		synctest.Wait()
		p.expectIntent("Unknown")
	})
}
