package controller_test

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
)

// leaveAsEarlierRelease stores the intent as HAPTIC 0.6 did: on the leader election Lease and
// without a holder. The retained-state Lease gets stale, or is deleted if stale is nil.
func leaveAsEarlierRelease(in *Installation, intent fencing.Intent, stale *fencing.Intent) {
	in.T.Helper()
	lease := in.Lease("web-leader")
	l := convert.ElectionLease(lease)
	intent.Epoch = l.Epoch + 1
	intent.Claim = "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
	intent.Holder = ""
	intent.Active = nil
	// That release writes the epoch without the template's name.
	older := convert.WithEpoch(convert.WithIntent(lease, intent), intent.Epoch, l.Template)
	delete(older.Annotations, convert.AnnotationLeaderTemplate)
	in.Update(older)
	if stale == nil {
		in.Must(in.Core.CoordinationV1().Leases(Namespace).Delete(in.T.Context(), RetainedName, metav1.DeleteOptions{}))
		return
	}
	in.Update(convert.WithIntent(in.Lease(RetainedName), *stale))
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
			Install(t, func(t *testing.T, in *Installation) {
				leader, old, earlier, intent := throttled(in)
				leader.End()
				in.Must(leader.Err)
				var stale *fencing.Intent
				if tc.rolledBack {
					stale = &earlier
				}
				leaveAsEarlierRelease(in, intent, stale)
				before := old.Loaded()
				in.Set(Broken())
				fresh := in.AddPod()

				in.Start("c2")
				Pass(30 * time.Second)
				if diff := cmp.Diff([]string{"recovered " + intent.PlanID}, fresh.Loaded()); diff != "" {
					t.Errorf("what the new pod loaded (-want +got):\n%s", diff)
				}
				if diff := cmp.Diff(before, old.Loaded()); diff != "" {
					t.Errorf("what the configured pod loaded (-want +got):\n%s", diff)
				}
				if l := convert.ElectionLease(in.Lease("web-leader")); l.LegacyIntent.Present {
					t.Errorf("the leader-election lease still holds the copy %s", l.LegacyIntent.Text)
				}
				if now := in.Intent(); !now.Matches(intent.PlanID, intent.Checksum) || now.Holder == "" {
					t.Errorf("the retained-state lease holds %+v, want plan %s and a holder", now, intent.PlanID)
				}
			})
		})
	}
}
