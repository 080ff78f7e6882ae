package plan

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/randfill"
)

// The plans are filled by reflection, so this test fails if Marshal lacks a new field.
func TestMarshal_FollowsTheJSONTags(t *testing.T) {
	texts := []string{"", "a", "b", "a longer text|with/signs", `<"quoted">&\`, "\n\x7f\xff\u00e9\u2028", "{", "["}
	for seed := range int64(300) {
		var p Plan
		randfill.NewWithSeed(seed).NilChance(0.2).NumElements(0, 3).Funcs(
			func(s *string, c randfill.Continue) { *s = texts[c.Intn(len(texts))] },
			func(n *int64, c randfill.Continue) { *n = c.Int63n(3) - 1 },
		).Fill(&p)

		want, err := json.Marshal(&p)
		if err != nil {
			t.Fatal(err)
		}

		got, err := p.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(want), string(got)); diff != "" {
			t.Fatalf("seed %d (-encoding/json +Marshal):\n%s", seed, diff)
		}
	}
}
