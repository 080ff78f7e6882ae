package plan

import (
	"bytes"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func canonicalSamples(t testing.TB) (samples [][]byte) {
	t.Helper()
	for _, p := range []*Plan{
		fullPlan(),
		{SchemaVersion: SchemaVersion},
		{SchemaVersion: SchemaVersion, Sections: []Section{}, Maps: map[string]Map{}, Files: []File{{Path: "\"<é\\\n", Size: -1, Seal: "s"}}},
	} {
		text, err := p.AssignID()
		if err != nil {
			t.Fatal(err)
		}
		samples = append(samples, text)
	}
	return samples
}

func TestDecodeCanonical_ReadsOutputOfMarshal(t *testing.T) {
	for _, text := range canonicalSamples(t) {
		if decodeCanonical(text) == nil {
			t.Errorf("decodeCanonical(%s) = nil", text)
		}
	}
}

func TestDecodeCanonical_LeavesOtherPlansToReadJSON(t *testing.T) {
	for name, p := range map[string]*Plan{
		"other schema":      {SchemaVersion: SchemaVersion + 1},
		"too many files":    {SchemaVersion: SchemaVersion, Files: make([]File, MaxFiles+1)},
		"too many sections": {SchemaVersion: SchemaVersion, Sections: make([]Section, MaxSections+1)},
		"seal and digest":   {SchemaVersion: SchemaVersion, Files: []File{{Seal: "s", Digest: "d"}}},
	} {
		t.Run(name, func(t *testing.T) {
			text, err := p.AssignID()
			if err != nil {
				t.Fatal(err)
			}
			if decodeCanonical(text) != nil {
				t.Error("the plan was decoded")
			}
		})
	}
}

// FuzzDecodeCanonical checks that decodeCanonical never changes the result of Decode.
func FuzzDecodeCanonical(f *testing.F) {
	const idAt = len(`{"schemaVersion":1,"id":"`)
	for _, text := range canonicalSamples(f) {
		f.Add(text)
		f.Add(bytes.Replace(text, []byte("}]"), []byte("},]"), 1))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		compareDecoders(t, text)
		// The fuzzer cannot guess the ID of a mutated plan.
		if len(text) > idAt+len(placeholderID) {
			text = bytes.Clone(text)
			copy(text[idAt:], placeholderID)
			fillInID(text)
			compareDecoders(t, text)
		}
	})
}

func compareDecoders(t *testing.T, text []byte) {
	t.Helper()
	got := decodeCanonical(text)
	if got == nil {
		return
	}
	want, err := decodeAnyLayout(text)
	if err != nil || want.ComputedID != got.ID || want.UnknownField != "" {
		t.Fatalf("decodeCanonical accepts %q, but decodeAnyLayout returns %+v, %v", text, want, err)
	}
	if diff := cmp.Diff(want.Plan, got); diff != "" {
		t.Fatalf("plan (-want +got):\n%s", diff)
	}
}
