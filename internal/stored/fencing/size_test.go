package fencing

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// largestOutput fills every list. Names that Kubernetes does not restrict have a character that takes six bytes in JSON.
func largestOutput(n int) IntentUpdate {
	hash := fmt.Sprintf("%064d", n)
	name := strings.Repeat("n", 253)
	escaped := strings.Repeat("<", 253)
	inputs := InputRefs{Template: hash, Index: hash, Override: hash, Release: hash, PlanID: hash, HTTPResources: map[string]string{}}
	inputs.FormerTemplates = slices.Repeat([]string{hash}, maxFormerTemplates)
	for i := range 64 {
		inputs.HTTPResources[fmt.Sprintf("%032d", i)] = hash
	}
	inputs.Proven = new(inputs)
	names := slices.Repeat([]string{escaped}, MaxChangeNames)
	causes := slices.Repeat([]ChangeCause{{Kind: hash, Namespace: hash, Name: name, FieldManager: escaped[:128]}}, MaxChangeNames)
	weakened := slices.Repeat([]WeakenedObject{{Name: name, FieldManager: escaped[:128]}}, MaxChangeNames)
	return IntentUpdate{
		PlanID: hash, Checksum: hash, Previous: fmt.Sprintf("%064d", n-1), Inputs: inputs,
		Change:        &Change{Hosts: names, HasMoreHosts: true, Certificates: names, Causes: causes},
		Weakenings:    []Weakening{{Namespace: hash, Objects: weakened}},
		AccessChanged: map[string][]string{hash: {hash}},
		Canary:        &CanaryRecord{Template: hash, PlanID: hash, PodName: name, PodUID: hash, Reason: CanaryProbeFailed, Probe: name, Refusal: hash},
	}
}

func TestAmend_LargestIntentStaysReadable(t *testing.T) {
	signer := Signer{Key: []byte("key")}
	lease := retainedLease(currentIntent())
	for n := 1; n <= 60; n++ {
		output := largestOutput(n)
		intent, _, err := Amend(electionLease(), lease, term(), func(i *Intent) { signer.Record(i, output) })
		lease = retainedLease(intent)
		if err != nil || lease.Intent.Err != nil {
			t.Fatalf("output %d: writing: %v; reading: %v", n, err, lease.Intent.Err)
		}
		got, err := lease.Intent.Value.Authenticate(Keys{Current: signer.Key})
		if diff := cmp.Diff(output.Inputs, got.Inputs); diff != "" {
			t.Fatalf("output %d: error %v, inputs (-want +got):\n%s", n, err, diff)
		}
		if got.History[0].Change.Number != uint64(n) || got.Weakenings[len(got.Weakenings)-1].Number != uint64(n) {
			t.Fatalf("output %d lacks its change or its weakening", n)
		}
	}
}

func TestAmend_RefusesUnreadableIntent(t *testing.T) {
	for name, change := range map[string]func(*Intent){
		"too large":   func(i *Intent) { i.Inputs.Override = strings.Repeat("x", maxIntentBytes) },
		"no checksum": func(i *Intent) { i.Checksum = "" },
	} {
		if _, write, err := Amend(electionLease(), retainedLease(currentIntent()), term(), change); write || err == nil {
			t.Errorf("%s: Amend() = %t, %v; want an error", name, write, err)
		}
	}
}

func TestClaimRetained_FullIntentStaysReadable(t *testing.T) {
	full := Intent{UID: template, Epoch: 1, Claim: "c", AccessTrail: ";"}
	full.AccessTrail += AccessTrail(strings.Repeat(";", maxIntentBytes-len(full.Encode())))
	step, err := ClaimRetained(retainedLease(full), electionLease(), term(), nil)
	wantError(t, "ClaimRetained()", err, nil)
	wantError(t, "ReadIntent()", ReadIntent(step.Intent.Encode()).Err, nil)
}

// A rollback keeps its first cause, which must not count as a detail that can still be dropped.
func TestIntent_ShorteningEndsAfterRollback(t *testing.T) {
	causes := []ChangeCause{{Kind: KindPinned, Name: "edge-1"}, {Kind: "Template", Name: "edge"}}
	i := &Intent{History: []HistoryEntry{{Change: &Change{Number: 1, Causes: causes}}}}
	if !i.shorten() {
		t.Error("the second cause was not dropped")
	}
	if i.shorten() {
		t.Error("shorten reports progress although nothing is left to drop")
	}
	if diff := cmp.Diff(causes[:1], i.History[0].Change.Causes); diff != "" {
		t.Errorf("causes (-want +got):\n%s", diff)
	}
}
