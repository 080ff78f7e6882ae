package fencing

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// listOf has one entry for each letter, which is its checksum.
func listOf(checksums string) (list OutputInputsList) {
	for _, checksum := range strings.Split(checksums, "") {
		list = append(list, OutputInputs{Output: checkpoint.OutputID{PlanID: "plan", Checksum: checksum}, Index: "index " + checksum})
	}
	return list
}

func TestOutputInputsList_Pruned(t *testing.T) {
	for name, tc := range map[string]struct{ list, checkpoints, want string }{
		"pruned checkpoint":      {list: "dcba", checkpoints: "dca", want: "dca"},
		"no receipt yet":         {list: "dcba", checkpoints: "a", want: "dcba"},
		"superseded":             {list: "dcba", checkpoints: "ca", want: "dca"},
		"many without a receipt": {list: "lkjihgfedcba", checkpoints: "a", want: "lkjihgfea"},
	} {
		got := listOf(tc.list).Pruned(func(checksum string) bool { return strings.Contains(tc.checkpoints, checksum) })
		if diff := cmp.Diff(listOf(tc.want), got); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}

func TestOutputInputsList_SizeIsBounded(t *testing.T) {
	list := listOf("dcba")
	for i := range list {
		list[i].HTTPResources = map[string]string{}
		for n := range 50 {
			list[i].HTTPResources[fmt.Sprintf("%032d", n)] = strings.Repeat("0", 64)
		}
	}

	if diff := cmp.Diff(list[:2], list.Pruned(func(string) bool { return true })); diff != "" {
		t.Errorf("entries (-want +got):\n%s", diff)
	}
}

func TestCheckpointInputs_HaveTheirOwnSignature(t *testing.T) {
	record := func(s *Signer, checksums string) Intent {
		i := Intent{UID: "uid"}
		s.Record(&i, IntentUpdate{PlanID: "plan", Checksum: "a", Inputs: InputRefs{Index: "index"}, CheckpointInputs: listOf(checksums)})
		return ReadIntent(i.Encode()).Value
	}
	expect := func(what string, i Intent, key []byte, want OutputInputsList) {
		t.Helper()
		got, err := i.Authenticate(Keys{Current: key})
		if diff := cmp.Diff(want, got.CheckpointInputs.Outputs); diff != "" || err != nil {
			t.Errorf("%s: err = %v; entries (-want +got):\n%s", what, err, diff)
		}
	}

	s := &Signer{Key: oldKey}
	own := record(s, "ab")
	expect("signed", own, oldKey, listOf("ab"))

	// An earlier release drops the field, and must still trust the rest.
	var fields map[string]json.RawMessage
	if err := json.Unmarshal([]byte(own.Encode()), &fields); err != nil {
		t.Fatal(err)
	}
	delete(fields, "checkpointInputs")
	raw, _ := json.Marshal(fields)
	expect("dropped", ReadIntent(string(raw)).Value, oldKey, nil)

	modified := own
	modified.CheckpointInputs.Outputs = listOf("ac")
	expect("modified", modified, oldKey, nil)

	forged := record(&Signer{Key: oldKey}, "ac")
	s.Key = newKey
	s.SignAgain(&own)
	s.SignAgain(&forged)
	expect("rotated", own, newKey, listOf("ab"))
	expect("forged with the old key", forged, newKey, nil)
}
