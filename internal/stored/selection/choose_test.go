package selection

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

type stored = fleettest.StoredCheckpoint

// publish returns an intact checkpoint. Different versions have different outputs.
func publish(t *testing.T, version string) *stored {
	return fleettest.Publish(t, fleettest.SiteOutput(t, version))
}

// snapshotOf returns a snapshot whose pointers did not change while it was read. promoted is sorted newest first.
func snapshotOf(promoted ...*stored) Snapshot {
	s := Snapshot{
		Before:      fleettest.Ordinary(promoted...),
		After:       fleettest.Ordinary(promoted...),
		Checkpoints: map[string]*v1alpha1.HAProxyCfg{},
	}
	for _, p := range promoted {
		s.Checkpoints[p.Checkpoint.Name] = p.Checkpoint
		for _, child := range p.Children {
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

func checkChoice(t *testing.T, choice *Choice, refusal *Refusal, want *stored) {
	t.Helper()
	if refusal != nil {
		t.Fatalf("refused: %v", refusal)
	}
	if choice.Name != want.Checkpoint.Name || choice.Output.ID() != want.Output.ID() {
		t.Errorf("chose %s with %v, want %s with %v", choice.Name, choice.Output.ID(), want.Checkpoint.Name, want.Output.ID())
	}
	if diff := cmp.Diff(fleettest.FileStates(want.Output), fleettest.FileStates(choice.Output)); diff != "" {
		t.Errorf("files (-want +got):\n%s", diff)
	}
}

func checkRefusal(t *testing.T, choice *Choice, refusal *Refusal, cause Cause, text string) {
	t.Helper()
	if choice != nil || refusal == nil || refusal.Cause != cause || !strings.Contains(refusal.Error(), text) {
		t.Fatalf("got %+v and the refusal %v, want only %s with %q", choice, refusal, cause, text)
	}
}

func TestChoose_SelectsOnlyIntendedCheckpoint(t *testing.T) {
	older := publish(t, "one")
	newer := publish(t, "two")
	modified := publish(t, "one")
	modified.Checkpoint.Spec.Content += "# more"
	renamed := publish(t, "one")
	renamed.Checkpoint.Name += "0"

	tests := []struct {
		name        string
		promoted    []*stored
		intended    *stored
		wantDamaged []string
	}{
		{name: "the newest", promoted: []*stored{newer, older}, intended: newer},
		{name: "an older one", promoted: []*stored{newer, older}, intended: older},
		{name: "the valid one of two with the same output", promoted: []*stored{renamed, older}, intended: older},
		{
			name:        "despite a damaged predecessor",
			promoted:    []*stored{newer, modified},
			intended:    newer,
			wantDamaged: []string{checkpoint.ViewName(modified.Checkpoint.Name) + " (ContentModified)"},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			choice, refusal := Choose(fleettest.Template, snapshotOf(tc.promoted...), tc.intended.Output.ID())
			checkChoice(t, choice, refusal, tc.intended)
			if diff := cmp.Diff(tc.wantDamaged, choice.Damaged); diff != "" {
				t.Errorf("damaged checkpoints (-want +got):\n%s", diff)
			}
		})
	}
}

func TestChoose_IgnoresUnreadCheckpoint(t *testing.T) {
	older := publish(t, "one")
	newer := publish(t, "two")
	s := snapshotOf(newer, older)
	delete(s.Checkpoints, older.Checkpoint.Name)

	choice, refusal := Choose(fleettest.Template, s, newer.Output.ID())
	checkChoice(t, choice, refusal, newer)
	if len(choice.Damaged) > 0 {
		t.Errorf("damaged checkpoints = %q, want none", choice.Damaged)
	}
}

func TestChoose_NeverFallsBackToAnotherOutput(t *testing.T) {
	only := publish(t, "one")
	tests := []struct {
		name     string
		intended checkpoint.OutputID
		text     string
	}{
		{name: "other content", intended: fleettest.SiteOutput(t, "two").ID(), text: "there is no override"},
		{name: "other plan", intended: checkpoint.OutputID{PlanID: "another", Checksum: only.Output.Checksum()}, text: `plan "another"`},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			choice, refusal := Choose(fleettest.Template, snapshotOf(only), tc.intended)
			checkRefusal(t, choice, refusal, CauseIntentOutranCheckpoint, tc.text)
			if refusal.Checksum != tc.intended.Checksum {
				t.Errorf("checksum = %q, want the intended %q", refusal.Checksum, tc.intended.Checksum)
			}
		})
	}
}

// The intended checkpoint is the only one. Each case changes either its objects, or the snapshot that is made of them.
// A pin must not get around any of these checks.
func TestChoose_RefusesUnusableCheckpoint(t *testing.T) {
	laterFormat := fleettest.SiteOutput(t, "one")
	laterFormat.Plan.SchemaVersion++
	laterFormat.Plan.ID = ""
	laterFormat.Plan.ID, _ = laterFormat.Plan.ComputeID()

	tests := []struct {
		name         string
		editObjects  func(*stored)
		editSnapshot func(*Snapshot)
		want         Cause
		text         string
		// pinnedText replaces text for ChoosePinned, unless it is empty.
		pinnedText string
	}{
		{
			name:        "the plan cannot be read",
			editObjects: func(s *stored) { s.Checkpoint.Spec.RetainedPlan = "no payload" },
			want:        CauseCheckpointDamaged,
			text:        "spec.retainedPlan: ",
		},
		{
			name:        "the configuration was changed",
			editObjects: func(s *stored) { s.Checkpoint.Spec.Content += " " },
			want:        CauseCheckpointDamaged,
			text:        "in the plan: expected",
		},
		{
			name:        "a certificate was changed, and its annotation was not",
			editObjects: func(s *stored) { s.Secret().Data[v1alpha1.SecretKeyCertificate] = []byte("other") },
			want:        CauseCheckpointDamaged,
			text:        "checksum: expected",
		},
		{
			name:        "a file is missing",
			editObjects: func(s *stored) { s.Children = s.Children[1:] },
			want:        CauseCheckpointDamaged,
			text:        "ObjectMissing",
		},
		{
			name:        "a file has another owner",
			editObjects: func(s *stored) { s.Secret().OwnerReferences[0].UID = "other" },
			want:        CauseCheckpointDamaged,
			text:        "MetadataModified",
		},
		{
			name:        "the plan has a later format",
			editObjects: func(s *stored) { *s = *fleettest.Publish(t, laterFormat) },
			want:        CauseCheckpointUnknown,
			text:        "UnsupportedFormat",
		},
		{
			name:        "there is no receipt",
			editObjects: func(s *stored) { s.Checkpoint.Status.DeployedToPods[0].Mode = v1alpha1.ModeScheduled },
			want:        CauseCheckpointUnacknowledged,
			text:        ": HAProxyCfg/web-haproxycfg-retained-",
		},
		{
			name:         "the checkpoint is gone",
			editSnapshot: func(s *Snapshot) { s.Checkpoints[s.Before.Status.RetainedConfigs[0].Name] = nil },
			want:         CauseCheckpointDamaged,
			text:         "found none",
		},
		{
			name: "the pointer has another UID",
			editSnapshot: func(s *Snapshot) {
				s.Before.Status.RetainedConfigs[0].UID = "other"
				s.After.Status.RetainedConfigs[0].UID = "other"
			},
			want: CauseCheckpointDamaged,
			text: "uid in the pointer",
		},
		{
			name:         "there are no pointers",
			editSnapshot: func(s *Snapshot) { *s = snapshotOf() },
			want:         CauseNoCheckpoint,
			text:         "retainedConfigs",
			pinnedText:   "no checkpoint named",
		},
		{
			name:         "the pointers' object does not exist",
			editSnapshot: func(s *Snapshot) { *s = Snapshot{} },
			want:         CauseNoCheckpoint,
			text:         "web-haproxycfg",
		},
		{
			name:         "another template owns the pointers' object",
			editSnapshot: func(s *Snapshot) { s.Before.OwnerReferences[0].UID = "other" },
			want:         CausePointerUntrusted,
			text:         `"other"`,
		},
		{
			name:         "the pointers' object is being deleted",
			editSnapshot: func(s *Snapshot) { s.Before.DeletionTimestamp = new(metav1.Unix(1, 0)) },
			want:         CausePointerUntrusted,
			text:         "being deleted",
		},
		{
			name:         "the pointers changed during the read",
			editSnapshot: func(s *Snapshot) { s.After = fleettest.Ordinary(publish(t, "two"), publish(t, "one")) },
			want:         CauseSnapshotChanged,
			text:         "status.retainedConfigs",
		},
		{
			name:         "their object was recreated during the read",
			editSnapshot: func(s *Snapshot) { s.After.UID = "new" },
			want:         CauseSnapshotChanged,
			text:         "UID",
		},
		{
			name:         "its owner changed during the read",
			editSnapshot: func(s *Snapshot) { s.After.OwnerReferences = nil },
			want:         CauseSnapshotChanged,
			text:         "owner",
		},
		{
			name:         "its deletion started during the read",
			editSnapshot: func(s *Snapshot) { s.After.DeletionTimestamp = new(metav1.Unix(1, 0)) },
			want:         CauseSnapshotChanged,
			text:         "deletionTimestamp",
		},
		{
			name:         "it went away during the read",
			editSnapshot: func(s *Snapshot) { s.After = nil },
			want:         CauseSnapshotChanged,
			text:         "existence",
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			objects := publish(t, "one")
			if tc.editObjects != nil {
				tc.editObjects(objects)
			}
			s := snapshotOf(objects)
			if tc.editSnapshot != nil {
				tc.editSnapshot(&s)
			}
			intended := objects.Output.ID()

			choice, refusal := Choose(fleettest.Template, s, intended)
			checkRefusal(t, choice, refusal, tc.want, tc.text)
			if refusal.Checksum != intended.Checksum {
				t.Errorf("checksum = %q, want the intended %q", refusal.Checksum, intended.Checksum)
			}

			pinnedText := tc.text
			if tc.pinnedText != "" {
				pinnedText = tc.pinnedText
			}
			choice, refusal = ChoosePinned(fleettest.Template, s, objects.Checkpoint.Name, intended)
			checkRefusal(t, choice, refusal, tc.want, pinnedText)
		})
	}
}
