package selection

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func packedSite(t *testing.T) *checkpoint.Output {
	t.Helper()
	o, err := pack.Pack(fleettest.SiteOutput(t, "one"), 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func TestChoose_TellsPackedFormsOfOneOutputApart(t *testing.T) {
	current := packedSite(t)
	earlier := fleettest.AsVersion1(t, current)
	for _, want := range []*checkpoint.Output{earlier, current} {
		s := snapshotOf(fleettest.Publish(t, current.Packed), fleettest.Publish(t, earlier.Packed))
		recovered, refusal := Choose(fleettest.Template, s, want.ID())
		if refusal != nil {
			t.Fatal(refusal)
		}
		pinned, refusal := ChoosePinned(fleettest.Template, s, fleettest.Publish(t, want.Packed).Checkpoint.Name, current.ID())
		if refusal != nil {
			t.Fatal(refusal)
		}
		for _, got := range []*checkpoint.Output{recovered.Output, pinned.Output} {
			if diff := cmp.Diff([]any{want.ID(), want.Plan}, []any{got.ID(), got.Plan}); diff != "" {
				t.Errorf("output (-want +got):\n%s", diff)
			}
		}
	}
}

func withChangedByte(text string, i int) string {
	changed := []byte(text)
	changed[i] ^= 1
	return string(changed)
}

// withPlan returns a payload whose plan is replaced. It keeps the evidence.
func withPlan(t *testing.T, payload, from, to string) string {
	t.Helper()
	decode := func(text string) []byte {
		raw, err := checkpoint.DecodeContent(text, true, nil)
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	encode := func(raw []byte) string {
		padded := append(raw, strings.Repeat(" ", len(raw))...) // only text that shrinks is compressed
		text, _ := checkpoint.EncodeContent(padded, 1)
		return text
	}

	outer := decode(payload)
	var fields struct{ Plan string }
	if err := json.Unmarshal(outer, &fields); err != nil {
		t.Fatal(err)
	}
	inner := bytes.Replace(decode(fields.Plan), []byte(from), []byte(to), 1)
	return encode(bytes.Replace(outer, []byte(fields.Plan), []byte(encode(inner)), 1))
}

func TestChoose_RefusesPackedCheckpointWithAnyChangedByte(t *testing.T) {
	o := packedSite(t)
	wantDamaged := func(s Snapshot, part string, i int) {
		t.Helper()
		if _, refusal := Choose(fleettest.Template, s, o.ID()); refusal == nil || refusal.Cause != CauseCheckpointDamaged {
			t.Errorf("byte %d of %s: refusal = %v, want damage", i, part, refusal)
		}
	}

	for file, a := range o.Packed.Artifacts {
		for i := range a.Content {
			s := snapshotOf(fleettest.Publish(t, o.Packed))
			s.Children[file].Text = withChangedByte(s.Children[file].Text, i)
			wantDamaged(s, a.Path, i)

			s.Children[file].Checksum = checkpoint.FileChecksum([]byte(s.Children[file].Text))
			wantDamaged(s, a.Path+" with a matching checksum", i)
		}
	}

	for i := range o.Configuration {
		published := fleettest.Publish(t, o.Packed)
		published.Checkpoint.Spec.Content = withChangedByte(published.Checkpoint.Spec.Content, i)
		wantDamaged(snapshotOf(published), "the configuration", i)
	}

	original := string(o.Packed.PlanJSON)
	// In renamed, the checkpoint and its pointer also have the name that belongs to the new payload.
	forge := func(plan string) (edited, renamed Snapshot) {
		published := fleettest.Publish(t, o.Packed)
		published.Checkpoint.Spec.RetainedPlan = withPlan(t, published.Checkpoint.Spec.RetainedPlan, original, plan)
		edited = snapshotOf(published)
		published.Checkpoint = published.Checkpoint.DeepCopy()
		published.Checkpoint.Name = checkpoint.CheckpointName(fleettest.Template.Name, o.Checksum(), published.Checkpoint.Spec.RetainedPlan)
		return edited, snapshotOf(published)
	}
	_, unchanged := forge(original)
	if _, refusal := Choose(fleettest.Template, unchanged, o.ID()); refusal != nil {
		t.Fatalf("the unchanged plan is refused: %v", refusal)
	}
	for i := range len(original) {
		edited, renamed := forge(withChangedByte(original, i))
		if verdict := verdictOf(edited); verdict.State != checkpoint.Damaged {
			t.Errorf("byte %d of the plan: the checkpoint is %s", i, verdict.State)
		}
		for _, s := range []Snapshot{edited, renamed} {
			if _, refusal := Choose(fleettest.Template, s, o.ID()); refusal == nil {
				t.Errorf("byte %d of the plan: the checkpoint was chosen", i)
			}
		}
	}
}

// verdictOf verifies the newest checkpoint of a snapshot.
func verdictOf(s Snapshot) checkpoint.Verification {
	cfg := s.Checkpoints[s.Before.Status.RetainedConfigs[0].Name]
	return checkpoint.Bundle{Template: fleettest.Template, Checkpoint: convert.Checkpoint(cfg), Children: s.Children}.VerifyOnly()
}
