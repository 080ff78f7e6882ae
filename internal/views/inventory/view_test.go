package inventory

import (
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

var (
	created  = time.Date(2026, 3, 1, 10, 0, 0, 0, time.UTC)
	modified = created.Add(time.Minute)
	recorded = created.Add(2 * time.Minute)
)

const (
	planID      = "fedcba9876543210"
	checksum    = "0123456789abcdef"
	templateUID = "t1"
)

// validInput returns the input for a recoverable checkpoint.
func validInput() *checkpointInput {
	return &checkpointInput{
		storedCheckpoint: &storedCheckpoint{
			CheckpointSummary: &checkpoint.CheckpointSummary{Meta: checkpoint.Meta{Namespace: "edge", Name: "c1", UID: "u1", Created: created}, References: &checkpoint.References{}},
			labels:            map[string]string{"l": "v"}, templateName: "web", templateUID: templateUID,
		},
		Modified: modified,
		Verdict: checkpoint.Verification{
			State: checkpoint.Verified, Reason: checkpoint.ReasonVerified,
			Checksum: checksum, PlanID: planID, Acknowledged: true,
			Receipt: &checkpoint.PodEntry{PodName: "p1", PodUID: "pu", PodRuntimeID: "r", Mode: "reload"},
		},
		leadership: validLeadership(),
		Output:     &OrdinaryCfg{Pointers: []checkpoint.Pointer{{Name: "c0"}, {Name: "c1", UID: "u1", Checksum: checksum}}},
		Load:       loadInput{writtenByHoldfast: true},
	}
}

func validLeadership() leadership {
	return leadership{
		Template: &Template{Namespace: "edge", Name: "web", UID: templateUID, Created: created},
		Leases:   validLeases(),
		Proxies:  &proxies{pods: validReport().Pods, ready: 1, total: 1},
		Intent:   fencing.EffectiveIntent{Source: fencing.SourceRetained, Value: validIntent()},
	}
}

func validIntent() fencing.Intent {
	return fencing.Intent{UID: templateUID, Epoch: 7, Claim: "CLAIM", PlanID: planID, Checksum: checksum, Holder: "h1"}
}

func validLeases() Leases {
	return Leases{
		ElectionName: "web-leader", RetainedName: "web-retained-state",
		Lease: Lease{
			Recorded: recorded, Acquired: created, Report: validReport(),
			Election: fencing.ElectionLease{Exists: true, Holder: "h1", Epoch: 7, EpochPresent: true, Template: fencing.TemplateRef{UID: templateUID}},
		},
	}
}

// conditionsOf maps each condition type to its status and reason.
func conditionsOf(conditions []metav1.Condition) map[string]string {
	got := map[string]string{}
	for _, c := range conditions {
		got[c.Type] = fmt.Sprintf("%s %s", c.Status, c.Reason)
	}
	return got
}

func withOverrides(base map[string]string, changes map[string]string) map[string]string {
	merged := maps.Clone(base)
	maps.Copy(merged, changes)
	return merged
}

func TestCheckpointView_Conditions(t *testing.T) {
	base := map[string]string{
		"Verified": "True Verified", "Promoted": "True AsExpected", "Acknowledged": "True AsExpected",
		"Intended": "True AsExpected", "Recoverable": "True Recoverable",
	}
	tests := []struct {
		name   string
		change func(in *checkpointInput)
		want   map[string]string
	}{
		{"valid", func(*checkpointInput) {}, nil},
		{"damaged", func(in *checkpointInput) {
			in.Verdict.State = checkpoint.Damaged
			in.Verdict.Reason = checkpoint.ReasonContentModified
		}, map[string]string{"Verified": "False ContentModified", "Recoverable": "False NotVerified"}},
		{"verification in progress", func(in *checkpointInput) {
			in.Verdict.State = checkpoint.Unknown
			in.Verdict.Reason = checkpoint.ReasonVerifying
		}, map[string]string{"Verified": "Unknown Verifying", "Recoverable": "Unknown Verifying"}},
		{"False takes precedence over Unknown", func(in *checkpointInput) {
			in.Verdict.State = checkpoint.Unknown
			in.Verdict.Reason = checkpoint.ReasonVerifying
			in.Verdict.Acknowledged = false
			in.Verdict.Receipt = nil
		}, map[string]string{"Verified": "Unknown Verifying", "Acknowledged": "False ReceiptMissing", "Recoverable": "False ReceiptMissing"}},
		{"not promoted", func(in *checkpointInput) { in.Output.Pointers = nil },
			map[string]string{"Promoted": "False NotPromoted", "Recoverable": "False NotPromoted"}},
		{"no ordinary HAProxyCfg", func(in *checkpointInput) { in.Output = nil },
			map[string]string{"Promoted": "False ObjectMissing", "Recoverable": "False NotPromoted"}},
		{"rehearsal failed", func(in *checkpointInput) {
			in.Leases.Report.Rehearsal = &fencing.Rehearsal{Answer: fencing.RehearsalFalse, Reason: "PodUnverified"}
		}, map[string]string{"Recoverable": "False PodUnverified"}},
		{"no template", func(in *checkpointInput) { in.Template = nil },
			map[string]string{"Recoverable": "False TemplateMissing"}},
		{"terminating", func(in *checkpointInput) { in.Meta.Terminating = true },
			map[string]string{"Recoverable": "False Terminating"}},
		{"ordinary HAProxyCfg terminating", func(in *checkpointInput) { in.Output.Terminating = true },
			map[string]string{"Recoverable": "False Terminating"}},
		{"payload unreadable", func(in *checkpointInput) {
			in.Verdict.State = checkpoint.Damaged
			in.Verdict.Reason = checkpoint.ReasonContentModified
			in.Verdict.PlanID = ""
			in.Verdict.Acknowledged = false
			in.Verdict.Receipt = nil
		}, map[string]string{
			"Verified": "False ContentModified", "Acknowledged": "Unknown NotVerified",
			"Intended": "Unknown NotVerified", "Recoverable": "False NotVerified",
		}},
		{"intent changed", func(in *checkpointInput) { in.Intent.Value.Checksum = "another" },
			map[string]string{"Intended": "False NotIntended", "Recoverable": "False NotIntended"}},
		{"no intent", func(in *checkpointInput) { in.Intent = fencing.EffectiveIntent{} },
			map[string]string{"Intended": "False NoIntent", "Recoverable": "False NotIntended"}},
		{"intent unreadable", func(in *checkpointInput) { in.Intent = fencing.EffectiveIntent{Problem: errors.New("broken")} },
			map[string]string{"Intended": "Unknown LeaseInvalid", "Recoverable": "Unknown LeaseInvalid"}},
		{"no permission to read Leases", func(in *checkpointInput) { in.Leases.Unreadable = unreadable(checkpoint.Forbidden, "Leases") },
			map[string]string{"Intended": "Unknown NotPermitted", "Recoverable": "Unknown NotPermitted"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := validInput()
			tc.change(in)
			if diff := cmp.Diff(withOverrides(base, tc.want), conditionsOf(in.view().Status.Conditions)); diff != "" {
				t.Errorf("conditions (-want +got):\n%s", diff)
			}
		})
	}
}

func TestCheckpointView_Position(t *testing.T) {
	in := validInput()
	for i, want := range []views.Position{views.PositionNewest, views.PositionPredecessor, views.PositionRetained, views.PositionRetained} {
		in.Output.Pointers = make([]checkpoint.Pointer, 4)
		in.Output.Pointers[i].Name = "c1"
		if got := in.view().Status.Position; got != want {
			t.Errorf("position at pointer %d = %s, want %s", i, got, want)
		}
	}
}

func TestCheckpointView_ChangeIsSafeToPrint(t *testing.T) {
	in := validInput()
	in.Output.Pointers[1].Change = "\x1b[2J" + strings.Repeat("x", 200)
	if got, want := in.view().Status.Change, "?[2J"+strings.Repeat("x", 93)+"…"; got != want {
		t.Errorf("change = %q, want %q", got, want)
	}
}

func TestCheckpointView_ChangeNamesRoutesAsOtherTablesDo(t *testing.T) {
	for stored, want := range map[string]string{
		"httproute web/news (deleted) and 2 more": "web/httproute:news (deleted) and 2 more",
		"gateway edge/public":                     "edge/gateway:public",
		"httproute/news":                          "httproute/news",
		"secret web/tls":                          "secret web/tls",
	} {
		in := validInput()
		in.Output.Pointers[1].Change = stored
		if got := in.view().Status.Change; got != want {
			t.Errorf("change = %q, want %q", got, want)
		}
	}
}

func TestCheckpointView_NamesReleasesOnlyForHAPTIC(t *testing.T) {
	for _, writtenByHoldfast := range []bool{true, false} {
		in := validInput()
		in.Verdict.SetIDForm = checkpoint.SevenLists
		in.Load.writtenByHoldfast = writtenByHoldfast
		if got := in.view().Status.LoadedBy; (got == "") != writtenByHoldfast {
			t.Errorf("written by Holdfast: %t, loadedBy = %q", writtenByHoldfast, got)
		}
	}
}

func transitions(conditions []metav1.Condition) map[string]time.Time {
	times := map[string]time.Time{}
	for _, c := range conditions {
		times[c.Type] = c.LastTransitionTime.Time
	}
	return times
}

// Repairing a file or recording the result of a recovery dry run must not reset the transition
// times of unrelated conditions.
func TestViews_UnchangedConditionsKeepTransitionTimes(t *testing.T) {
	in := validInput()
	in.Intent.Value.History = fencing.History{{PlanID: planID, Checksum: checksum, First: created, Last: modified}}
	intents := validIntentInput()
	intents.Intent = in.Intent
	intents.Checkpoints = []*views.RetainedCheckpoint{in.view()}
	wantCheckpoint := transitions(in.view().Status.Conditions)
	wantIntent := transitions(intents.view().Status.Conditions)

	repaired := recorded.Add(time.Hour)
	rehearsed := recorded.Add(2 * time.Hour)
	in.Modified = repaired
	in.Leases.Recorded = rehearsed
	intents.Leases.Recorded = rehearsed
	intents.Checkpoints = []*views.RetainedCheckpoint{in.view()}
	wantCheckpoint["Verified"] = repaired
	wantCheckpoint["Recoverable"] = repaired
	wantIntent["Recoverable"] = repaired
	wantIntent["Rehearsed"] = rehearsed // without a rehearsal, the condition uses the Lease's write time
	if diff := cmp.Diff(wantCheckpoint, transitions(in.view().Status.Conditions)); diff != "" {
		t.Errorf("times of the checkpoint after a repair (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(wantIntent, transitions(intents.view().Status.Conditions)); diff != "" {
		t.Errorf("times of the intent after a repair (-want +got):\n%s", diff)
	}
}

func TestCheckpointView_DerivesUIDAndTimesFromStoredObjects(t *testing.T) {
	in := validInput()
	v := in.view()
	if v.UID == "u1" || v.UID != in.view().UID || len(v.UID) != 36 || v.UID[14] != '5' {
		t.Errorf("UID = %s, want a stable UUIDv5 of the stored one", v.UID)
	}
	if !v.CreationTimestamp.Time.Equal(created) || v.ManagedFields != nil || v.Annotations != nil {
		t.Errorf("metadata = %+v", v.ObjectMeta)
	}
	want := map[string]time.Time{"Verified": modified, "Promoted": created, "Acknowledged": created, "Intended": recorded, "Recoverable": recorded}
	if diff := cmp.Diff(want, transitions(v.Status.Conditions)); diff != "" {
		t.Errorf("transition times (-want +got):\n%s", diff)
	}
}

func TestCheckpointView_PodsAreFilteredAndSorted(t *testing.T) {
	in := validInput()
	in.Output.Pods = []checkpoint.PodEntry{
		{PodName: "b", PodUID: "2", Checksum: checksum, RunningPlanID: planID},
		{PodName: "c", Checksum: "another"},
		{PodName: "a", PodUID: "1", Checksum: checksum},
	}
	want := []views.PodReport{{Name: "a", UID: "1"}, {Name: "b", UID: "2", RunningPlanID: planID}}
	if diff := cmp.Diff(want, in.view().Status.Pods); diff != "" {
		t.Errorf("pods (-want +got):\n%s", diff)
	}
}

func TestCheckpointView_MessageNamesFileAndCountsFindings(t *testing.T) {
	in := validInput()
	finding := checkpoint.Finding{State: checkpoint.Damaged, Reason: checkpoint.ReasonContentModified, Message: "HAProxyMapFile/x: checksum differs"}
	in.Verdict.State = finding.State
	in.Verdict.Reason = finding.Reason
	in.Verdict.Message = finding.Message
	in.Verdict.Findings = []checkpoint.Finding{finding, {State: checkpoint.Note}, finding, finding}
	in.Verdict.Artifacts = []checkpoint.ArtifactVerdict{{
		Descriptor: checkpoint.Descriptor{Family: checkpoint.Map, Path: "maps/hosts.map"},
		State:      finding.State, Reason: finding.Reason, Message: finding.Message,
	}}
	verified := meta.FindStatusCondition(in.view().Status.Conditions, views.ConditionVerified)
	if want := "file maps/hosts.map: HAProxyMapFile/x: checksum differs (and 2 more findings)"; verified.Message != want {
		t.Errorf("message = %q, want %q", verified.Message, want)
	}
}

func validIntentInput() *intentInput {
	return &intentInput{leadership: validLeadership(), Checkpoints: []*views.RetainedCheckpoint{validInput().view()}, Published: conditionTrue("Verified", "", created)}
}

func TestIntentView_Conditions(t *testing.T) {
	base := map[string]string{
		"Ready": "True Ready", "Rendering": "True AsExpected", "Serving": "True AsExpected",
		"Rehearsed": "Unknown NotRehearsed", "Recoverable": "True Recoverable", "Published": "True Verified",
	}
	handover := map[string]string{"Ready": "Unknown Progressing", "Rendering": "Unknown Progressing"}
	tests := []struct {
		name   string
		change func(in *intentInput)
		want   map[string]string
	}{
		{"valid", func(*intentInput) {}, nil},
		{"recovery active", func(in *intentInput) {
			in.Intent.Value.Active = &fencing.ActiveRecovery{Checksum: checksum, Since: recorded}
		}, nil},
		{"managed by another controller", func(in *intentInput) {
			in.Leases.Election.Template = fencing.TemplateRef{}
			in.Leases.Report = nil
		}, map[string]string{"Ready": "Unknown NotReported", "Rendering": "Unknown NotReported"}},
		{"nothing was ever deployed", func(in *intentInput) { in.Intent = fencing.EffectiveIntent{} }, map[string]string{
			"Recoverable": "False NoCheckpoint",
		}},
		{"claimed, but nothing deployed yet", func(in *intentInput) {
			in.Intent.Value.PlanID = ""
			in.Intent.Value.Checksum = ""
		},
			map[string]string{"Recoverable": "False NoCheckpoint"}},
		{"unreadable", func(in *intentInput) { in.Intent = fencing.EffectiveIntent{Problem: errors.New("broken")} }, map[string]string{
			"Recoverable": "Unknown LeaseInvalid",
		}},
		{"the Leases disagree", func(in *intentInput) { in.Intent.Disagreement = "differs" }, map[string]string{"warning": "LeaseInvalid"}},
		{"the other Lease is unreadable", func(in *intentInput) { in.Intent.Problem = errors.New("broken") },
			map[string]string{"warning": "LeaseInvalid"}},
		{"another leader took over", func(in *intentInput) {
			in.Leases.Election.Epoch = 8
			in.Leases.Election.Holder = "h2"
		},
			handover},
		{"no controller leads", func(in *intentInput) { in.Leases.Election.Holder = "" }, handover},
		{"the epoch is unreadable", func(in *intentInput) { in.Leases.Election.EpochErr = errors.New("broken") },
			map[string]string{"warning": "LeaseInvalid"}},
		{"a record without a holder", func(in *intentInput) { in.Intent.Value.Holder = "" }, nil},
		{"standalone", func(in *intentInput) {
			in.Template.Standalone = true
			in.Leases.Election = fencing.ElectionLease{}
		}, nil},
		{"the checkpoint is missing", func(in *intentInput) { in.Checkpoints = nil },
			map[string]string{"Recoverable": "False NoCheckpoint"}},
		{"the checkpoint is damaged", func(in *intentInput) {
			damaged := validInput()
			damaged.Verdict.State = checkpoint.Damaged
			damaged.Verdict.Reason = checkpoint.ReasonContentModified
			in.Checkpoints = []*views.RetainedCheckpoint{damaged.view()}
		}, map[string]string{"Recoverable": "False NotVerified"}},
		{"the checkpoint's plan cannot be read", func(in *intentInput) { in.Checkpoints[0].Status.PlanID = "" },
			map[string]string{"Recoverable": "Unknown NotVerified"}},
		{"rehearsal failed", func(in *intentInput) {
			refused := validInput()
			refused.Leases.Report.Rehearsal = &fencing.Rehearsal{Answer: fencing.RehearsalFalse, Reason: "PodUnverified", Message: "pod p1", Since: recorded}
			in.Leases = refused.Leases
			in.Checkpoints = []*views.RetainedCheckpoint{refused.view()}
		}, map[string]string{"Rehearsed": "False PodUnverified", "Recoverable": "False PodUnverified"}},
		{"rehearsal failed and the plan cannot be read", func(in *intentInput) {
			in.Leases.Report.Rehearsal = &fencing.Rehearsal{Answer: fencing.RehearsalFalse, Reason: "NoCheckpoint", Since: recorded}
			in.Checkpoints[0].Status.PlanID = ""
		}, map[string]string{
			"Rehearsed": "False NoCheckpoint", "Recoverable": "False NoCheckpoint",
		}},
		{"no permission to read Leases", func(in *intentInput) {
			in.Leases = Leases{Unreadable: unreadable(checkpoint.Forbidden, "Leases")}
			in.Intent = fencing.EffectiveIntent{}
		}, map[string]string{
			"Rehearsed": "Unknown NotPermitted",
			"Ready":     "Unknown NotPermitted", "Rendering": "Unknown NotPermitted", "Serving": "Unknown NotPermitted",
			"Recoverable": "Unknown NotPermitted",
		}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			in := validIntentInput()
			tc.change(in)
			status := in.view().Status
			got := conditionsOf(status.Conditions)
			for _, warning := range status.Warnings {
				got["warning"] += warning.Reason
			}
			if diff := cmp.Diff(withOverrides(base, tc.want), got); diff != "" {
				t.Errorf("conditions (-want +got):\n%s", diff)
			}
		})
	}
}

func TestIntentView_PrefersRecoverableCheckpoint(t *testing.T) {
	in := validIntentInput()
	for _, name := range []string{"a-unpromoted", "z-sound", "b-damaged"} {
		other := validInput()
		other.Meta.Name = name
		other.Output.Pointers = []checkpoint.Pointer{{Name: name}}
		switch name {
		case "a-unpromoted":
			other.Output.Pointers = nil
		case "b-damaged":
			other.Verdict.State = checkpoint.Damaged
		}
		in.Checkpoints = append(in.Checkpoints, other.view())
	}
	in.Checkpoints = in.Checkpoints[1:]
	if got := in.view().Status.Checkpoint; got != checkpoint.ViewName("z-sound") {
		t.Errorf("the intent names %s, want the recoverable one", got)
	}
}

func TestIntentView_IsUnknownWhileAnAlternativeToADamagedCheckpointIsVerifying(t *testing.T) {
	in := validIntentInput()
	damaged := validInput()
	unfinished := validInput()
	damaged.Meta.Name = "c0"
	damaged.Verdict.State = checkpoint.Damaged
	unfinished.Verdict.State = checkpoint.Unknown
	unfinished.Verdict.Reason = checkpoint.ReasonVerifying
	in.Checkpoints = []*views.RetainedCheckpoint{damaged.view(), unfinished.view()}
	if got := conditionsOf(in.view().Status.Conditions)["Recoverable"]; got != "Unknown Verifying" {
		t.Errorf("Recoverable = %s, want Unknown Verifying", got)
	}
}

func TestIntentView_ShowsSourceAndHidesClaim(t *testing.T) {
	v := validIntentInput().view()
	if got := v.Status.Intent.ClaimFingerprint; len(got) != 12 || strings.Contains(fmt.Sprintf("%+v", v), "CLAIM") {
		t.Errorf("fingerprint %q in %+v", got, v.Status)
	}
	if v.Status.Source.Name != "web-retained-state" || v.Status.Source.Role != views.LeaseRetainedState {
		t.Errorf("source = %+v", v.Status.Source)
	}
	in := validIntentInput()
	in.Intent.Source = fencing.SourceElection
	if got := in.view().Status.Source; got.Name != "web-leader" || got.Role != views.LeaseLeaderElection {
		t.Errorf("source = %+v", got)
	}
}

func TestCondition_TruncatesLongMessage(t *testing.T) {
	in := validInput()
	in.Verdict.State = checkpoint.Damaged
	in.Verdict.Message = strings.Repeat("x", 2*maxMessageBytes)
	for _, c := range in.view().Status.Conditions {
		if len(c.Message) > maxMessageBytes {
			t.Errorf("%s has a message of %d bytes", c.Type, len(c.Message))
		}
	}
}

func TestSelectableFields(t *testing.T) {
	got := CheckpointFields(validInput().view())
	want := map[string]string{
		"status.state": "Recoverable", "status.storedName": "c1",
		"status.template.name": "web", "status.checksum": checksum, "status.verified": "True", "status.recoverable": "True",
	}
	if diff := cmp.Diff(want, map[string]string(got)); diff != "" {
		t.Errorf("checkpoint (-want +got):\n%s", diff)
	}
	in := validIntentInput()
	in.Intent = fencing.EffectiveIntent{}
	want = map[string]string{"status.recovery": "Unrecoverable", "status.template.name": "web", "status.intent.checksum": "", "status.ready": "True", "status.recoverable": "False"}
	if diff := cmp.Diff(want, map[string]string(IntentFields(in.view()))); diff != "" {
		t.Errorf("intent (-want +got):\n%s", diff)
	}
}
