package pack

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/randfill"

	"github.com/holdfast-project/holdfast/internal/util/jsonwrite"
)

// The records are filled by reflection, so this test fails if writeLine lacks a new field.
func TestRecord_WriteLineFollowsTheJSONTags(t *testing.T) {
	for seed := range int64(200) {
		var r record
		randfill.NewWithSeed(seed).NilChance(0.3).NumElements(0, 2).Funcs(
			func(n *int64, c randfill.Continue) { *n = c.Int63n(2) },
		).Fill(&r)

		want, err := json.Marshal(&r)
		if err != nil {
			t.Fatal(err)
		}

		w := jsonwrite.New(0)
		r.writeLine(w)
		if diff := cmp.Diff(string(want)+"\n", string(w.Bytes())); diff != "" {
			t.Fatalf("seed %d (-encoding/json +writeLine):\n%s", seed, diff)
		}
	}
}
