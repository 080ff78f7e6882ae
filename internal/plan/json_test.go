package plan

import (
	"encoding/json"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/randfill"
)

// This test fails if a field is added to Plan but not to the hand-written encoder.
func TestMarshal_MatchesEncodingJSON(t *testing.T) {
	for seed := range int64(1000) {
		p := &Plan{}
		randfill.NewWithSeed(seed).NilChance(0.4).NumElements(0, 3).Fill(p)
		want, err := json.Marshal(p)
		if err != nil {
			t.Fatal(err)
		}
		got, err := p.Marshal()
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(string(want), string(got)); diff != "" {
			t.Fatalf("seed %d: Marshal differs from encoding/json (-want +got):\n%s", seed, diff)
		}
	}
}
