package recovery

import (
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

// snapshot returns a snapshot of the checkpoints whose pointers did not change while it was read.
func snapshot(t testing.TB, promoted ...*storedCheckpoint) selection.Snapshot {
	t.Helper()
	s := selection.Snapshot{Before: ordinary(promoted...), After: ordinary(promoted...), Checkpoints: map[string]*v1alpha1.HAProxyCfg{}}
	for _, p := range promoted {
		s.Checkpoints[p.checkpoint.Name] = p.checkpoint
		for _, child := range p.children {
			switch o := child.(type) {
			case *v1alpha1.HAProxyMapFile:
				s.Children = append(s.Children, convert.MapFile(o))
			case *v1alpha1.HAProxyGeneralFile:
				s.Children = append(s.Children, convert.GeneralFile(o))
			case *corev1.Secret:
				s.Children = append(s.Children, convert.Secret(o))
			}
		}
	}
	return s
}

func intentFor(o *checkpoint.Output) fencing.Intent {
	return fencing.Intent{UID: web.UID, PlanID: o.Plan.ID, Checksum: o.Checksum()}
}

func secretOf(s *storedCheckpoint) *corev1.Secret {
	for _, child := range s.children {
		if secret, ok := child.(*corev1.Secret); ok {
			return secret
		}
	}
	return nil
}

func TestChoose_SelectsOnlyIntendedCheckpoint(t *testing.T) {
	one := fleettest.SiteOutput(t, "one")
	two := fleettest.SiteOutput(t, "two")
	now := metav1.NewTime(time.Unix(1, 0))
	tests := []struct {
		name   string
		make   func(t *testing.T) (selection.Snapshot, fencing.Intent)
		want   selection.Cause
		text   string
		chosen *checkpoint.Output
	}{
		{name: "selects the newest checkpoint", chosen: two, make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
			return snapshot(t, publish(t, two), publish(t, one)), intentFor(two)
		}},
		{name: "selects the intended checkpoint even if it is not first", chosen: one, make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
			return snapshot(t, publish(t, two), publish(t, one)), intentFor(one)
		}},
		{name: "selects the intended checkpoint despite a damaged predecessor", chosen: two, make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
			old := publish(t, one)
			old.checkpoint.Spec.Content += "# more"
			return snapshot(t, publish(t, two), old), intentFor(two)
		}},
		{name: "refuses when no checkpoint matches the intent", want: selection.CauseIntentOutranCheckpoint, text: "there is no override",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				return snapshot(t, publish(t, one)), intentFor(two)
			}},
		{name: "refuses the same content with a different plan", want: selection.CauseIntentOutranCheckpoint, text: `plan "another"`,
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				intent := intentFor(one)
				intent.PlanID = "another"
				return snapshot(t, publish(t, one)), intent
			}},
		{name: "selects the valid one of two matching checkpoints", chosen: one, make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
			renamed := publish(t, one)
			renamed.checkpoint.Name += "0"
			return snapshot(t, renamed, publish(t, one)), intentFor(one)
		}},
		{name: "refuses when the plan cannot be read", want: selection.CauseCheckpointDamaged, text: "spec.retainedPlan: ",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				s := publish(t, one)
				s.checkpoint.Spec.RetainedPlan = "no payload"
				return snapshot(t, s), intentFor(one)
			}},
		{name: "refuses when the intended checkpoint's bytes were changed", want: selection.CauseCheckpointDamaged, text: "in the plan: expected",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				s := publish(t, one)
				s.checkpoint.Spec.Content += " "
				return snapshot(t, s), intentFor(one)
			}},
		{name: "refuses when a certificate's bytes were changed and its annotation was not", want: selection.CauseCheckpointDamaged, text: "checksum: expected",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				s := publish(t, one)
				secretOf(s).Data[v1alpha1.SecretKeyCertificate] = []byte("other")
				return snapshot(t, s), intentFor(one)
			}},
		{name: "refuses when a file is missing", want: selection.CauseCheckpointDamaged, text: "ObjectMissing",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				s := publish(t, one)
				s.children = s.children[1:]
				return snapshot(t, s), intentFor(one)
			}},
		{name: "refuses when a file has another owner", want: selection.CauseCheckpointDamaged, text: "MetadataModified",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				s := publish(t, one)
				secretOf(s).OwnerReferences[0].UID = "other"
				return snapshot(t, s), intentFor(one)
			}},
		{name: "refuses when the checkpoint is gone", want: selection.CauseCheckpointDamaged, text: "found none",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				s := publish(t, one)
				snap := snapshot(t, s)
				snap.Checkpoints[s.checkpoint.Name] = nil
				return snap, intentFor(one)
			}},
		{name: "refuses when the pointer has another UID", want: selection.CauseCheckpointDamaged, text: "uid in the pointer",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				snap := snapshot(t, publish(t, one))
				snap.Before.Status.RetainedConfigs[0].UID = "x"
				snap.After.Status.RetainedConfigs[0].UID = "x"
				return snap, intentFor(one)
			}},
		{name: "refuses when the plan is of another format", want: selection.CauseCheckpointUnknown, text: "UnsupportedFormat",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				later := fleettest.SiteOutput(t, "one")
				later.Plan.SchemaVersion++
				later.Plan.ID = ""
				later.Plan.ID, _ = later.Plan.ComputeID()
				return snapshot(t, publish(t, later)), intentFor(later)
			}},
		{name: "refuses without a receipt", want: selection.CauseCheckpointUnacknowledged, text: ": HAProxyCfg/web-haproxycfg-retained-",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				s := publish(t, one)
				s.checkpoint.Status.DeployedToPods[0].Mode = v1alpha1.ModeScheduled
				return snapshot(t, s), intentFor(one)
			}},
		{name: "refuses without pointers", want: selection.CauseNoCheckpoint, text: "retainedConfigs",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) { return snapshot(t), intentFor(one) }},
		{name: "refuses without an ordinary output", want: selection.CauseNoCheckpoint, text: "web-haproxycfg",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) { return selection.Snapshot{}, intentFor(one) }},
		{name: "refuses pointers in an object that another template owns", want: selection.CausePointerUntrusted, text: `"other"`,
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				snap := snapshot(t, publish(t, one))
				snap.Before.OwnerReferences[0].UID = "other"
				return snap, intentFor(one)
			}},
		{name: "refuses pointers in an object that is being deleted", want: selection.CausePointerUntrusted, text: "being deleted",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				snap := snapshot(t, publish(t, one))
				snap.Before.DeletionTimestamp = &now
				return snap, intentFor(one)
			}},
		{name: "refuses when the pointers changed during the read", want: selection.CauseSnapshotChanged, text: "status.retainedConfigs",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				snap := snapshot(t, publish(t, one))
				snap.After = ordinary(publish(t, two), publish(t, one))
				return snap, intentFor(one)
			}},
		{name: "refuses when the object was recreated during the read", want: selection.CauseSnapshotChanged, text: "UID",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				snap := snapshot(t, publish(t, one))
				snap.After.UID = "new"
				return snap, intentFor(one)
			}},
		{name: "refuses when the owner changed during the read", want: selection.CauseSnapshotChanged, text: "owner",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				snap := snapshot(t, publish(t, one))
				snap.After.OwnerReferences = nil
				return snap, intentFor(one)
			}},
		{name: "refuses when the object went away during the read", want: selection.CauseSnapshotChanged, text: "existence",
			make: func(t *testing.T) (selection.Snapshot, fencing.Intent) {
				snap := snapshot(t, publish(t, one))
				snap.After = nil
				return snap, intentFor(one)
			}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			snap, intent := tc.make(t)
			choice, refusal := selection.Choose(web, snap, intent.Output())
			if tc.want != "" {
				if refusal == nil || refusal.Cause != tc.want || refusal.Checksum != intent.Checksum || !strings.Contains(refusal.Error(), tc.text) {
					t.Errorf("refusal = %v, want %s that mentions %q and carries the intent's checksum", refusal, tc.want, tc.text)
				}
				return
			}
			if refusal != nil {
				t.Fatalf("refused: %v", refusal)
			}
			// Every file must be identical to the published one.
			if diff := cmp.Diff(fleettest.FileStates(tc.chosen), fleettest.FileStates(choice.Output)); diff != "" {
				t.Errorf("files (-want +got):\n%s", diff)
			}
			if choice.Output.Checksum() != tc.chosen.Checksum() || choice.Output.Plan.ID != tc.chosen.Plan.ID {
				t.Errorf("chose %s, want %s", choice.Output.Plan.ID, tc.chosen.Plan.ID)
			}
		})
	}
}

func TestChoose_IgnoresUnreadCheckpoint(t *testing.T) {
	one := fleettest.SiteOutput(t, "one")
	two := fleettest.SiteOutput(t, "two")
	old := publish(t, one)
	snap := snapshot(t, publish(t, two), old)
	delete(snap.Checkpoints, old.checkpoint.Name)
	choice, refusal := selection.Choose(web, snap, intentFor(two).Output())
	if refusal != nil || len(choice.Damaged) > 0 {
		t.Errorf("selection.Choose() = %+v, %v, want the newest checkpoint and no damaged ones", choice, refusal)
	}
}
