package controller

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
)

// leaveAsEarlierRelease stores the intent as HAPTIC 0.6 did: on the leader election Lease and
// without a holder. The retained-state Lease gets stale, or is deleted if stale is nil.
func (in *installation) leaveAsEarlierRelease(intent fencing.Intent, stale *fencing.Intent) {
	in.t.Helper()
	lease := in.lease("web-leader")
	l := convert.ElectionLease(lease)
	intent.Epoch = l.Epoch + 1
	intent.Claim = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	intent.Holder = ""
	intent.Active = nil
	// That release writes the epoch without the template's name.
	older := convert.WithEpoch(convert.WithIntent(lease, intent), intent.Epoch, l.Template)
	delete(older.Annotations, convert.AnnotationLeaderTemplate)
	in.update(older)
	if stale == nil {
		in.must(in.core.CoordinationV1().Leases(namespace).Delete(in.t.Context(), retainedName, metav1.DeleteOptions{}))
		return
	}
	in.update(convert.WithIntent(in.lease(retainedName), *stale))
}

// ADR-0033, "Upgrade": the intent is left where 0.6 kept it.
func TestUpgradedLeaderKeepsTheDeploymentIntentOfAnEarlierRelease(t *testing.T) {
	tests := []struct {
		name string
		// rolledBack leaves the record that a 0.7 leader wrote before the rollback.
		rolledBack bool
	}{
		{name: "from a release without a retained-state Lease"},
		{name: "after a rollback that left a stale retained-state Lease", rolledBack: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			install(t, func(t *testing.T, in *installation) {
				leader, old, earlier, intent := throttled(in)
				leader.end()
				in.must(leader.err)
				var stale *fencing.Intent
				if tc.rolledBack {
					stale = &earlier
				}
				in.leaveAsEarlierRelease(intent, stale)
				before := old.loaded()
				in.set(broken())
				fresh := in.addPod()

				in.start("c2")
				pass(30 * time.Second)
				if diff := cmp.Diff([]string{"recovered " + intent.PlanID}, fresh.loaded()); diff != "" {
					t.Errorf("what the new pod loaded (-want +got):\n%s", diff)
				}
				if diff := cmp.Diff(before, old.loaded()); diff != "" {
					t.Errorf("what the configured pod loaded (-want +got):\n%s", diff)
				}
				if l := convert.ElectionLease(in.lease("web-leader")); l.LegacyIntent.Present {
					t.Errorf("the leader-election lease still holds the copy %s", l.LegacyIntent.Text)
				}
				if now := in.intent(); !now.Matches(intent.PlanID, intent.Checksum) || now.Holder == "" {
					t.Errorf("the retained-state lease holds %+v, want plan %s and a holder", now, intent.PlanID)
				}
			})
		})
	}
}
