package delta

import (
	"errors"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

func packed(t testing.TB, configuration string, files map[string]string) *checkpoint.Output {
	t.Helper()
	o := &checkpoint.Output{ConfigurationPath: plan.ConfigPath, Configuration: []byte(configuration)}
	for path, content := range files {
		family := checkpoint.General
		if strings.HasSuffix(path, ".pem") {
			family = checkpoint.Certificate
		}
		o.Artifacts = append(o.Artifacts, checkpoint.NewArtifact(family, path, []byte(content)))
	}
	o.SortArtifacts()
	o.Plan = &plan.Plan{
		SchemaVersion: plan.SchemaVersion, Files: o.PlanFiles(), Backends: map[string]plan.Backend{}, Profiles: map[string]plan.Profile{},
		Sections: []plan.Section{{Kind: plan.SectionCore, TextDigest: plan.DigestString(configuration), Length: int64(len(configuration))}},
	}
	_, err := o.Plan.AssignID()
	if err == nil {
		o, err = pack.Pack(o, 0, nil)
	}
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func mustEncode(t testing.TB, parent, output *checkpoint.Output) []byte {
	t.Helper()
	encoded, err := Encode(parent, output)
	if err != nil {
		t.Fatal(err)
	}
	return encoded
}

func sample(t testing.TB) (parent, output *checkpoint.Output) {
	t.Helper()
	large := strings.Repeat("unchanged\n", 2000)
	parent = packed(t, "global\n", map[string]string{"files/large": large, "files/removed": "x", "ssl/a.pem": "PRIVATE KEY----- old"})
	output = packed(t, "global\n# new\n", map[string]string{"files/large": large, "files/added": "", "ssl/a.pem": "PRIVATE KEY----- new"})
	return parent, output
}

func TestRebuild_RestoresOutputFromSmallDelta(t *testing.T) {
	parent, output := sample(t)
	encoded := mustEncode(t, parent, output)
	got, err := Rebuild(parent, encoded, output.ID())
	if err != nil || len(encoded) > 2000 {
		t.Fatalf("a delta of %d bytes: %v", len(encoded), err)
	}
	if diff := cmp.Diff([]any{output.Configuration, output.Artifacts, output.Plan}, []any{got.Configuration, got.Artifacts, got.Plan}); diff != "" {
		t.Errorf("output (-want +got):\n%s", diff)
	}
}

func TestRebuild_KeepsTheVersionOfThePackedForm(t *testing.T) {
	forms := func(version string) []*checkpoint.Output {
		o, err := pack.Pack(fleettest.SiteOutput(t, version), 1, nil)
		if err != nil {
			t.Fatal(err)
		}
		return []*checkpoint.Output{fleettest.AsVersion1(t, o), o}
	}
	for _, parent := range forms("one") {
		for _, output := range forms("two") {
			got, err := Rebuild(parent, mustEncode(t, parent, output), output.ID())
			if err != nil {
				t.Fatalf("from version %d to %d: %v", parent.Packed.Plan.SchemaVersion, output.Packed.Plan.SchemaVersion, err)
			}
			if diff := cmp.Diff([]any{output.ID(), output.Plan}, []any{got.ID(), got.Plan}); diff != "" {
				t.Errorf("output (-want +got):\n%s", diff)
			}
		}
	}
}

func TestRebuild_YieldsOnlyIntendedOutput(t *testing.T) {
	parent, output := sample(t)
	encoded := mustEncode(t, parent, output)
	for _, other := range []checkpoint.OutputID{{PlanID: output.PlanID(), Checksum: parent.Checksum()}, {PlanID: parent.PlanID(), Checksum: output.Checksum()}} {
		if _, err := Rebuild(parent, encoded, other); err == nil {
			t.Errorf("the delta was accepted for %v", other)
		}
	}
	if _, err := Rebuild(output, encoded, output.ID()); err == nil {
		t.Error("the delta was accepted with another parent")
	}
	for size := range len(encoded) {
		if _, err := Rebuild(parent, encoded[:size], output.ID()); err == nil {
			t.Errorf("the first %d bytes were accepted", size)
		}
	}
}

func TestEncode_RefusesLargeChange(t *testing.T) {
	parent, _ := sample(t)
	if _, err := Encode(parent, packed(t, strings.Repeat("#", MaxBytes), nil)); !errors.Is(err, ErrTooLarge) {
		t.Errorf("got %v, want ErrTooLarge", err)
	}
}

func expectBounded(t *testing.T, parent *checkpoint.Output, encoded []byte) {
	t.Helper()
	sizeOf := func(o *checkpoint.Output) int {
		size := len(o.Configuration) + len(o.PlanJSON)
		for _, a := range o.Artifacts {
			size += len(a.Content)
		}
		return size
	}
	limit := sizeOf(parent.Stored()) + len(encoded)
	if got, err := decode(parent, encoded); err == nil && sizeOf(got) > limit {
		t.Errorf("the result has %d bytes, want at most %d", sizeOf(got), limit)
	}
}

func TestDecode_UsesEachFileOfParentOnce(t *testing.T) {
	parent, _ := sample(t)
	repeated := *parent.Stored()
	repeated.Artifacts = slices.Repeat(repeated.Artifacts, 50)
	expectBounded(t, parent, mustEncode(t, parent, &repeated))
}

func FuzzRebuild(f *testing.F) {
	parent, output := sample(f)
	f.Add(mustEncode(f, parent, output))
	f.Add(mustEncode(f, parent, parent))
	want := output.ID()
	f.Fuzz(func(t *testing.T, encoded []byte) {
		expectBounded(t, parent, encoded)
		got, err := Rebuild(parent, encoded, want)
		if err == nil && !slices.Equal(got.PlanFiles(), output.PlanFiles()) {
			t.Error("another output was accepted")
		}
	})
}
