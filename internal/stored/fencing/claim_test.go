package fencing

import (
	"math"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// previousIntent returns the intent written by the previous term.
func previousIntent(edits ...func(*Intent)) Intent {
	i := Intent{UID: template, Epoch: 6, Claim: "claim-z", PlanID: "p1", Checksum: "s1", Holder: "pod-2_z"}
	for _, edit := range edits {
		edit(&i)
	}
	return i
}

func withInputs(i *Intent) {
	i.Inputs = InputRefs{
		Template: "t", HTTPResources: map[string]string{"url": "body"}, Index: "i", Proven: &InputRefs{Index: "p"},
	}
}

func withPosition(i *Intent) { i.Recorded = Position{Epoch: 5, Sequence: 12} }

func orphaned(r *RetainedLease) {
	r.Owner = TemplateRef{}
	r.Orphaned = true
}

func TestClaimRetained(t *testing.T) {
	const (
		legacyWithPlan  = `{"uid":"t-uid","epoch":6,"claim":"old","planID":"p0","checksum":"s0"}`
		legacyClaimOnly = `{"uid":"t-uid","epoch":6,"claim":"old"}`
	)
	adopted := currentIntent(func(i *Intent) {
		i.PlanID = "p0"
		i.Checksum = "s0"
	})
	claimOnly := currentIntent(func(i *Intent) {
		i.PlanID = ""
		i.Checksum = ""
	})
	tests := []struct {
		name     string
		retained RetainedLease
		election ElectionLease
		want     ClaimStep
	}{
		{
			name: "the position of the output is kept", retained: retainedLease(previousIntent(withPosition)), election: electionLease(),
			want: ClaimStep{Step: StepWrite, Intent: currentIntent(withPosition)},
		},
		{
			name: "an adopted output has no position", retained: retainedLease(previousIntent(withPosition)), election: electionLease(withLegacyIntent(legacyWithPlan)),
			want: ClaimStep{Step: StepWrite, Intent: adopted, Adopted: legacyWithPlan},
		},
		{
			name: "the proven inputs are kept", retained: retainedLease(previousIntent(withInputs)), election: electionLease(),
			want: ClaimStep{Step: StepWrite, Intent: currentIntent(withInputs)},
		},
		{
			name: "the recorded output is kept", retained: retainedLease(previousIntent()), election: electionLease(),
			want: ClaimStep{Step: StepWrite, Intent: currentIntent()},
		},
		{
			name: "a missing lease is created", election: electionLease(),
			want: ClaimStep{Step: StepCreate, Intent: claimOnly},
		},
		{
			name: "a lease without an intent gets one", election: electionLease(),
			retained: retainedLease(Intent{}, func(r *RetainedLease) { r.Intent = ReadIntent("") }),
			want:     ClaimStep{Step: StepWrite, Intent: claimOnly},
		},
		{
			name: "a claim whose response was lost is already done", retained: retainedLease(currentIntent()), election: electionLease(),
			want: ClaimStep{Step: StepDone, Intent: currentIntent()},
		},
		{
			name: "the same epoch with another claim raises the epoch first", election: electionLease(),
			retained: retainedLease(previousIntent(func(i *Intent) { i.Epoch = 7 })),
			want:     ClaimStep{Step: StepRaiseEpoch, Floor: 7},
		},
		{
			name: "an intent without a UID belongs to the template", election: electionLease(),
			retained: retainedLease(previousIntent(func(i *Intent) { i.UID = "" })),
			want:     ClaimStep{Step: StepWrite, Intent: currentIntent()},
		},
		{
			name: "the intent of a deleted template is reset", election: electionLease(),
			retained: retainedLease(previousIntent(func(i *Intent) { i.UID = "gone" })),
			want:     ClaimStep{Step: StepWrite, Intent: claimOnly},
		},
		{
			name: "the previous term's recovery is cleared", election: electionLease(),
			retained: retainedLease(previousIntent(func(i *Intent) { i.Active = &ActiveRecovery{Checksum: "s1"} })),
			want:     ClaimStep{Step: StepWrite, Intent: currentIntent()},
		},
		{
			name: "a higher stored epoch raises the epoch first", election: electionLease(),
			retained: retainedLease(previousIntent(func(i *Intent) { i.Epoch = 9 })),
			want:     ClaimStep{Step: StepRaiseEpoch, Floor: 9},
		},
		{
			name:     "a legacy intent with a plan supersedes the retained intent",
			retained: retainedLease(previousIntent()), election: electionLease(withLegacyIntent(legacyWithPlan)),
			want: ClaimStep{Step: StepWrite, Intent: adopted, Adopted: legacyWithPlan},
		},
		{
			name: "a legacy intent is adopted when the lease is missing", election: electionLease(withLegacyIntent(legacyWithPlan)),
			want: ClaimStep{Step: StepCreate, Intent: adopted, Adopted: legacyWithPlan},
		},
		{
			name:     "an adopted legacy intent is removed",
			retained: retainedLease(adopted), election: electionLease(withLegacyIntent(legacyWithPlan)),
			want: ClaimStep{Step: StepRemoveLegacyIntent, Intent: adopted, Adopted: legacyWithPlan},
		},
		{
			name:     "a legacy intent without a plan keeps the recorded output",
			retained: retainedLease(previousIntent()), election: electionLease(withLegacyIntent(legacyClaimOnly)),
			want: ClaimStep{Step: StepWrite, Intent: currentIntent(), Adopted: legacyClaimOnly},
		},
		{
			name:     "an unreadable legacy intent clears the recorded output",
			retained: retainedLease(previousIntent()), election: electionLease(withLegacyIntent("broken")),
			want: ClaimStep{Step: StepWrite, Intent: currentIntent(func(i *Intent) {
				i.PlanID = ""
				i.Checksum = ""
			}), Adopted: "broken"},
		},
		{
			name:     "the legacy intent of a deleted template is ignored",
			retained: retainedLease(previousIntent()),
			election: electionLease(withLegacyIntent(`{"uid":"gone","epoch":1,"claim":"x","planID":"p0","checksum":"s0"}`)),
			want: ClaimStep{Step: StepWrite, Intent: currentIntent(),
				Adopted: `{"uid":"gone","epoch":1,"claim":"x","planID":"p0","checksum":"s0"}`},
		},
		{
			name:     "a legacy intent with a higher epoch raises the epoch first",
			retained: retainedLease(previousIntent()), election: electionLease(withLegacyIntent(`{"uid":"t-uid","epoch":12,"claim":"x"}`)),
			want: ClaimStep{Step: StepRaiseEpoch, Floor: 12},
		},
		{
			name: "an orphaned lease is claimed", election: electionLease(),
			retained: retainedLease(previousIntent(), orphaned), want: ClaimStep{Step: StepWrite, Intent: currentIntent()},
		},
		{
			name: "an orphaned lease that is already claimed gets its owner back", election: electionLease(),
			retained: retainedLease(currentIntent(), orphaned), want: ClaimStep{Step: StepWrite, Intent: currentIntent()},
		},
		{
			name: "the lease of an earlier template is replaced", election: electionLease(),
			retained: retainedLease(previousIntent(), func(r *RetainedLease) { r.Owner.UID = "earlier" }),
			want:     ClaimStep{Step: StepReplace},
		},
		{
			name: "the lease of an earlier template is replaced even if its intent is unreadable", election: electionLease(),
			retained: retainedLease(previousIntent(), func(r *RetainedLease) {
				r.Owner.UID = "earlier"
				r.Intent = ReadIntent("broken")
			}),
			want: ClaimStep{Step: StepReplace},
		},
		{
			name: "the epoch is raised before the lease of an earlier template is replaced", election: electionLease(),
			retained: retainedLease(previousIntent(func(i *Intent) { i.Epoch = 30 }), func(r *RetainedLease) {
				r.Owner.UID = "earlier"
			}),
			want: ClaimStep{Step: StepRaiseEpoch, Floor: 30},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, err := ClaimRetained(tc.retained, tc.election, term(), nil)
			wantError(t, "ClaimRetained()", err, nil)
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("ClaimRetained() (-want +got):\n%s", diff)
			}
		})
	}
}

func TestClaimRetained_Errors(t *testing.T) {
	existing := ExistingTemplates{"shop-uid": "shop"}
	tests := []struct {
		name     string
		retained RetainedLease
		election ElectionLease
		err      error
	}{
		{
			name: "lease owned by another existing template", election: electionLease(), err: ErrForeignTemplate,
			retained: retainedLease(previousIntent(), func(r *RetainedLease) { r.Owner = TemplateRef{Name: "shop", UID: "shop-uid"} }),
		},
		{
			name: "lease owned by another existing template under the same name", election: electionLease(), err: ErrForeignTemplate,
			retained: retainedLease(previousIntent(), func(r *RetainedLease) { r.Owner = TemplateRef{Name: "web", UID: "shop-uid"} }),
		},
		{
			name: "orphaned lease with the intent of another existing template", election: electionLease(), err: ErrForeignTemplate,
			retained: retainedLease(previousIntent(func(i *Intent) { i.UID = "shop-uid" }), orphaned),
		},
		{
			name: "lease whose owner is not a template", election: electionLease(), err: ErrForeignTemplate,
			retained: retainedLease(previousIntent(), func(r *RetainedLease) { r.Owner = TemplateRef{} }),
		},
		{
			name: "lease owned by a deleted template with a different name", election: electionLease(), err: ErrForeignTemplate,
			retained: retainedLease(previousIntent(), func(r *RetainedLease) { r.Owner = TemplateRef{Name: "x", UID: "gone"} }),
		},
		{
			name: "intent of another existing template", election: electionLease(), err: ErrForeignTemplate,
			retained: retainedLease(previousIntent(func(i *Intent) { i.UID = "shop-uid" })),
		},
		{
			name: "legacy intent of another existing template", retained: retainedLease(previousIntent()), err: ErrForeignTemplate,
			election: electionLease(withLegacyIntent(`{"uid":"shop-uid","epoch":1,"claim":"x"}`)),
		},
		{
			name: "unreadable intent", election: electionLease(), err: ErrUnreadable,
			retained: retainedLease(previousIntent(), func(r *RetainedLease) { r.Intent = ReadIntent("broken") }),
		},
		{
			name: "lease is being deleted", election: electionLease(), err: ErrTerminating,
			retained: retainedLease(previousIntent(), func(r *RetainedLease) { r.Terminating = true }),
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			_, err := ClaimRetained(tc.retained, tc.election, term(), existing)
			wantError(t, "ClaimRetained()", err, tc.err)
		})
	}
	for name, lose := range lostEpoch() {
		t.Run("a delayed claim: "+name, func(t *testing.T) {
			_, err := ClaimRetained(retainedLease(previousIntent()), electionLease(lose), term(), nil)
			wantError(t, "ClaimRetained()", err, ErrFenced)
		})
	}
}

func TestClaimRetained_Standalone(t *testing.T) {
	standalone := term()
	standalone.Standalone = true
	standalone.LeaseUID = ""
	standalone.Epoch = 0
	tests := []struct {
		name     string
		retained RetainedLease
		want     ClaimStep
		err      error
	}{
		{
			name: "the epoch continues from the retained-state lease", retained: retainedLease(previousIntent()),
			want: ClaimStep{Step: StepWrite, Intent: currentIntent()},
		},
		{
			name: "the first claim is epoch 1",
			want: ClaimStep{Step: StepCreate, Intent: Intent{UID: template, Epoch: 1, Claim: claim, Holder: holder}},
		},
		{
			name: "a claim whose response was lost does not increment the epoch again", retained: retainedLease(currentIntent()),
			want: ClaimStep{Step: StepDone, Intent: currentIntent()},
		},
		{
			name:     "the epoch does not wrap around",
			retained: retainedLease(previousIntent(func(i *Intent) { i.Epoch = math.MaxUint64 })), err: ErrEpochExhausted,
		},
		{
			name:     "the lease of an earlier template is replaced",
			retained: retainedLease(previousIntent(), func(r *RetainedLease) { r.Owner.UID = "earlier" }),
			want:     ClaimStep{Step: StepReplace},
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, err := ClaimRetained(tc.retained, ElectionLease{}, standalone, nil)
			wantError(t, "ClaimRetained()", err, tc.err)
			if diff := cmp.Diff(tc.want, got); diff != "" {
				t.Errorf("ClaimRetained() (-want +got):\n%s", diff)
			}
		})
	}
}

func TestReferencesOtherTemplate(t *testing.T) {
	if ReferencesOtherTemplate(electionLease(), retainedLease(currentIntent()), template) {
		t.Error("ReferencesOtherTemplate() = true for the template's own leases")
	}
	for name, tc := range map[string]struct {
		election ElectionLease
		retained RetainedLease
	}{
		"the template on the leader-election lease": {election: electionLease(func(l *ElectionLease) { l.Template.UID = "a" })},
		"the legacy intent":                         {election: electionLease(withLegacyIntent(`{"uid":"a"}`))},
		"the owner of the retained-state lease":     {retained: retainedLease(currentIntent(), func(r *RetainedLease) { r.Owner.UID = "a" })},
		"the intent":                                {retained: retainedLease(currentIntent(func(i *Intent) { i.UID = "a" }))},
	} {
		if !ReferencesOtherTemplate(tc.election, tc.retained, template) {
			t.Errorf("ReferencesOtherTemplate() ignores %s", name)
		}
	}
}
