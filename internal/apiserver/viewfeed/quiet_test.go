package viewfeed

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	coordinationv1 "k8s.io/api/coordination/v1"
	"k8s.io/apimachinery/pkg/watch"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// intentWithDelta returns the Lease that records the fixture's output, with a difference from the checkpoint of parent.
func (f *fixture) intentWithDelta(parent *fixture) *coordinationv1.Lease {
	lease := f.retained.DeepCopy()
	lease.Annotations[v1alpha1.AnnotationDeploymentIntent] = fencing.Intent{
		UID: templateUID, Epoch: 7, Claim: "SECRETCLAIM", PlanID: f.planID, Checksum: f.checksum, Holder: "controller-1",
		Origin: fencing.Origin{
			Parent: checkpoint.OutputID{PlanID: parent.planID, Checksum: parent.checksum},
			Delta:  strings.Repeat("d", 64), HMAC: strings.Repeat("a", 64),
		},
	}.Encode()
	return lease
}

func (p *pipeline) watchCheckpoints() watch.Interface {
	_, version := listed(p.views.Checkpoints, nil)
	w, err := p.views.Checkpoints.Watch(p.Context(), namespace, &listOptions{ResourceVersion: version}, nil)
	if err != nil {
		p.Fatal(err)
	}
	return w
}

// recordIntent writes the Lease with the current time, from which the deadline of its checkpoint counts.
func (p *pipeline) recordIntent(lease *coordinationv1.Lease) {
	p.cluster.mu.Lock()
	p.cluster.now = time.Now()
	p.cluster.mu.Unlock()
	p.put(lease)
}

// takeRows returns the states and reasons in the waiting events, without repetitions.
func (p *pipeline) takeRows(w watch.Interface) (rows []string) {
	for _, v := range takeEvents(w) {
		name := "new"
		if v.Name == p.fixture.viewName() {
			name = "old"
		}

		rows = append(rows, strings.TrimSpace(fmt.Sprint(name, " ", v.Status.State, " ", v.Status.Reason)))
	}
	return slices.Compact(rows)
}

func TestFeed_HealthyChangeAlwaysShowsThatFleetIsRecoverable(t *testing.T) {
	next := nextFixture(t, 1)
	for name, isVerifiedFirst := range map[string]bool{"verified and then promoted": true, "promoted and then verified": false} {
		t.Run(name, func(t *testing.T) {
			withFeed(t, withProxy(0), func(p *pipeline) {
				w := p.watchCheckpoints()
				defer w.Stop()

				p.recordIntent(next.intentWithDelta(p.fixture))
				p.store(next)
				if isVerifiedFirst {
					p.finishReads()
				}
				p.promote([]*fixture{next, p.fixture})
				if !isVerifiedFirst {
					p.finishReads()
				}

				got := p.takeRows(w)
				isSettled := func(row string) bool { return row != "old Superseded FleetRecoverable" && row != "new Pending" }
				at := slices.IndexFunc(got, isSettled)
				if at < 2 || !slices.Equal(got[at:], []string{"new Recoverable", "old Superseded"}) {
					p.Errorf("rows = %q, want the old one to say FleetRecoverable until the new one is Recoverable", got)
				}
			})
		})
	}
}

func TestFeed_RollbackShowsRecoverableCheckpointFirst(t *testing.T) {
	next := nextFixture(t, 1)
	withFeed(t, withProxy(0), func(p *pipeline) {
		p.storeUnpromoted(next)
		p.promote([]*fixture{next, p.fixture})
		w := p.watchCheckpoints()
		defer w.Stop()

		for range 10 { // the order of a map is random
			p.put(p.fixture.retained)
			p.put(next.retained)
			want := []string{"old Recoverable", "new Superseded", "new Recoverable", "old Superseded"}
			if diff := cmp.Diff(want, p.takeRows(w)); diff != "" {
				p.Fatalf("rows (-want +got):\n%s", diff)
			}
		}
	})
}

func TestFeed_SupersededCheckpointClaimsNoMoreThanIntent(t *testing.T) {
	next := nextFixture(t, 1)
	for name, fault := range map[string]func(p *pipeline){
		"the intent has no delta":   func(p *pipeline) { p.put(next.retained) },
		"the checkpoint is overdue": func(*pipeline) { advance(publishTimeout + 5*time.Second) },
		"the parent is damaged":     func(p *pipeline) { p.put(p.fixture.tampered()) },
	} {
		t.Run(name, func(t *testing.T) {
			withFeed(t, withProxy(0), func(p *pipeline) {
				p.recordIntent(next.intentWithDelta(p.fixture))
				if s := p.checkpoint().Status; s.Reason != "FleetRecoverable" || s.Recoverable != "False" {
					p.Errorf("the parent has the reason %q and Recoverable=%s, want FleetRecoverable and False", s.Reason, s.Recoverable)
				}

				fault(p)
				if reason, fleet := p.checkpoint().Status.Reason, p.intent().Status.Recovery; reason == "FleetRecoverable" || fleet == views.IntentRecoverable {
					p.Errorf("the parent has the reason %q, and the fleet is %s", reason, fleet)
				}
			})
		})
	}
}
