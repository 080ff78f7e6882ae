package fencing

import (
	"os"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestIntent_EncodingMatchesDocumentedExample(t *testing.T) {
	document, err := os.ReadFile("../checkpoint/testdata/worked-example.md")
	if err != nil {
		t.Fatal(err)
	}
	_, after, _ := strings.Cut(string(document), "```json intent\n")
	got, _, found := strings.Cut(after, "\n```")
	if !found {
		t.Fatal("worked-example.md has no example intent")
	}
	want := Intent{
		UID: "4d1a5b0c-6f0e-4c55-9d5b-0c8d7c1f2a11", Epoch: 7, Claim: "QX3HRD2ZVQ5T4N6M7WJ3A2YKPL",
		PlanID: "dab11d4e1e25f968", Checksum: "818464325855b5b6", Holder: "holdfast-controller-0_5f1c2f7e",
		Active: &ActiveRecovery{Checksum: "818464325855b5b6", Since: time.Date(2026, 5, 4, 3, 2, 1, 0, time.UTC)},
		History: History{{
			PlanID: "dab11d4e1e25f968", Checksum: "818464325855b5b6", Epoch: 6, Change: &Change{Number: 9, Checksum: "818464325855b5b6", Routes: ChangeCounts{Changed: 1}}, Outcome: OutcomeRetained,
			First: time.Date(2026, 5, 4, 1, 10, 0, 0, time.UTC), Last: time.Date(2026, 5, 4, 2, 59, 30, 0, time.UTC),
		}},
		Recorded: Position{Epoch: 6, Sequence: 412},
	}
	if diff := cmp.Diff(want.Encode(), got); diff != "" {
		t.Errorf("intent (-code +document):\n%s", diff)
	}
	read, present, err := ParseIntent(got)
	if err != nil || !present {
		t.Fatalf("parsing the documented intent: present %t, error %v", present, err)
	}
	if diff := cmp.Diff(want, read); diff != "" {
		t.Errorf("parsed intent (-want +got):\n%s", diff)
	}
}
