package inventory

import (
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// A HAPTIC upgrade that changes the set ID format silently disables HAPTIC's recovery. The
// Loadable condition must report this before a recovery is needed.
func TestLoadable_ReportsIncompatibleHAPTICUpgrade(t *testing.T) {
	ids := map[string]checkpoint.SetIDForm{"five": checkpoint.FiveLists, "six": checkpoint.SixLists}
	of := func(form checkpoint.SetIDForm) verdictSummary {
		return verdictSummary{checkpoint.Verified, form, ids, true}
	}
	old := of(checkpoint.FiveLists)
	current := of(checkpoint.SixLists)
	tests := []struct {
		name string
		in   loadInput
		want string
	}{
		{"written by the running release", loadInput{pointers: []verdictSummary{current, current}, setID: "six", setIDFromLeader: true}, "True AsExpected: the running HAPTIC uses"},
		{"the running release wrote the same files in a newer format", loadInput{pointers: []verdictSummary{old}, setID: "six", setIDFromLeader: true}, "False NotLoadable: the checkpoint was written by"},
		{"only the newest checkpoint was written by the running release", loadInput{pointers: []verdictSummary{current, old}, setID: "six", setIDFromLeader: true}, "False NotLoadable: the promoted checkpoints were written by"},
		{"written by early commits of main, one without secret files", loadInput{pointers: []verdictSummary{
			{checkpoint.Verified, checkpoint.SevenListsEarly, map[string]checkpoint.SetIDForm{"early": checkpoint.SevenListsEarly}, true},
			{checkpoint.Verified, checkpoint.SevenLists, map[string]checkpoint.SetIDForm{"seven": checkpoint.SevenLists}, true},
		}, setID: "early", setIDFromLeader: true}, "True AsExpected: the running HAPTIC uses"},
		{"the new release has not rendered yet", loadInput{pointers: []verdictSummary{old, old}, setID: "five"}, "Unknown NotReported:"},
		{"the new release wrote different files", loadInput{pointers: []verdictSummary{old}, setID: "other", setIDFromLeader: true}, "Unknown NotReported:"},
		{"a predecessor is damaged", loadInput{pointers: []verdictSummary{current, {state: checkpoint.Damaged}}, setID: "six", setIDFromLeader: true}, "False NotLoadable: HAPTIC rejects all"},
		{"a predecessor has no receipt", loadInput{pointers: []verdictSummary{current, {checkpoint.Verified, checkpoint.SixLists, ids, false}}, setID: "six", setIDFromLeader: true}, "False NotLoadable: HAPTIC rejects all"},
		{"a predecessor's set ID has an unknown format", loadInput{pointers: []verdictSummary{current, {checkpoint.Unknown, 0, ids, true}}, setID: "six", setIDFromLeader: true}, "False NotLoadable: the promoted checkpoints were written by"},
		{"the only set ID has an unknown format", loadInput{pointers: []verdictSummary{{checkpoint.Unknown, 0, ids, true}}, setID: "six", setIDFromLeader: true}, "Unknown NotReported:"},
		{"a predecessor cannot be verified", loadInput{pointers: []verdictSummary{current, {state: checkpoint.Unknown}}, setID: "six", setIDFromLeader: true}, "Unknown NotReported:"},
		{"written by Holdfast, with a damaged predecessor", loadInput{writtenByHoldfast: true, pointers: []verdictSummary{{state: checkpoint.Damaged}}}, "True AsExpected: Holdfast wrote"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if got := tc.in.loadable(created); !strings.HasPrefix(fmt.Sprintf("%s %s: %s", got.Status, got.Reason, got.Message), tc.want) {
				t.Errorf("%s %s: %s, want %s", got.Status, got.Reason, got.Message, tc.want)
			}
		})
	}
	in := validInput()
	in.Load = loadInput{pointers: []verdictSummary{old}, setID: "six"}
	if got := conditionsOf(in.view().Status.Conditions)["Recoverable"]; got != "False NotLoadable" {
		t.Errorf("Recoverable = %s, want False NotLoadable", got)
	}
	if got := conditionsOf(in.view().Status.Conditions)["Loadable"]; got != "False NotLoadable" {
		t.Errorf("Loadable = %s, want False NotLoadable", got)
	}
}
