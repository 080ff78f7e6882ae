package pack

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

const key = "-----BEGIN PRIVATE KEY-----\nMIIEvQIBADANBg\n"

func certificate(name, content string) checkpoint.Artifact {
	return checkpoint.NewArtifact(checkpoint.Certificate, "ssl/"+name+".pem", []byte(content))
}

func manyCertificates(count, padding int) (all []checkpoint.Artifact) {
	for i := range count {
		all = append(all, certificate(fmt.Sprint("site-", i), fmt.Sprint(key, i, strings.Repeat("x", padding))))
	}
	return all
}

// newOutput returns an output with the given files, a map, a profile, and a backend with one line in its body.
func newOutput(t testing.TB, line string, files ...checkpoint.Artifact) *checkpoint.Output {
	t.Helper()
	hosts := checkpoint.NewArtifact(checkpoint.Map, "maps/hosts.map", []byte("shop.example web\n"))
	hosts.Name = hosts.Path
	text := checkpoint.BackendText{Body: []string{line}, Comments: []string{}}
	o := &checkpoint.Output{
		ConfigurationPath: plan.ConfigPath,
		Backends:          map[string]checkpoint.BackendText{"web": text},
		Artifacts:         append(slices.Clone(files), hosts),
		Plan: &plan.Plan{
			SchemaVersion: plan.SchemaVersion,
			Profiles:      map[string]plan.Profile{"apps": {Name: "apps", BodyDigest: plan.DigestString("  http-request deny\n"), HasRules: true}},
			Maps:          map[string]plan.Map{hosts.Path: {Path: hosts.Path, Entries: plan.MapEntries(hosts.Content)}},
		},
	}
	for _, s := range []struct{ kind, name, text string }{
		{plan.SectionCore, "", "global\n"},
		{plan.SectionProfile, "apps", "defaults apps\n  http-request deny\n"},
		{plan.SectionBackend, "web", "backend web from apps\n  " + line + "\n"},
	} {
		o.Configuration = append(o.Configuration, s.text...)
		o.Plan.Sections = append(o.Plan.Sections, plan.Section{Kind: s.kind, Name: s.name, TextDigest: plan.DigestString(s.text), Length: int64(len(s.text))})
	}
	backend := plan.Backend{
		Name: "web", Profile: "apps", Shape: plan.ShapeDynamic, Servers: []plan.Server{{Name: "s", Address: "10.0.0.1", Port: 80, Weight: new(int64(0))}},
		BodyDigest: plan.LinesDigest(text.Body), CommentsDigest: plan.LinesDigest(nil), TextDigest: o.Plan.Sections[2].TextDigest,
	}
	var err error
	backend.RecordDigest, err = backend.ComputeRecordDigest()
	if err != nil {
		t.Fatal(err)
	}
	o.Plan.Backends = map[string]plan.Backend{"web": backend}
	o.SortArtifacts()
	o.Plan.Files = o.PlanFiles()
	o.PlanJSON, err = o.Plan.AssignID()
	if err != nil {
		t.Fatal(err)
	}
	return o
}

func mustPack(t testing.TB, o, previous *checkpoint.Output) *checkpoint.Output {
	t.Helper()
	packed, err := Pack(o, 1, previous)
	if err != nil {
		t.Fatal(err)
	}
	return packed
}

var compareBytes = cmp.Comparer(bytes.Equal)

// checkInverse packs o, requires that Unpack restores it, and returns the packed form.
func checkInverse(t *testing.T, o *checkpoint.Output) *checkpoint.Output {
	t.Helper()
	want := mustPack(t, o, nil)
	if err := checkpoint.CheckPublishable(want.Packed); err != nil {
		t.Fatal(err)
	}
	got, err := Unpack(want.Packed)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got, compareBytes); diff != "" {
		t.Fatalf("unpacked output (-want +got):\n%s", diff)
	}
	return want.Packed
}

func TestPack_StoresKeysOnlyInSecrets(t *testing.T) {
	tests := []struct {
		name         string
		files        []checkpoint.Artifact
		packs, alone int
	}{
		{name: "no certificates"},
		{name: "one pack per bucket", files: manyCertificates(3000, 0), packs: Buckets},
		{name: "a full bucket is cut between files", files: manyCertificates(Buckets+1, MaxBytes/2), packs: Buckets + 1},
		{name: "a large file stays alone", files: manyCertificates(1, MaxBytes), alone: 1},
		{name: "a certificate without a key stays alone", files: []checkpoint.Artifact{certificate("a", "public")}, alone: 1},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			counts := map[checkpoint.Family]int{}
			for _, a := range checkInverse(t, newOutput(t, "retries 1", tc.files...)).Artifacts {
				counts[a.Family]++
				if !a.Family.IsSecret() && bytes.Contains(a.Content, []byte("MIIE")) {
					t.Errorf("%s contains a key", a.Path)
				}
			}
			if counts[checkpoint.SecretFile] != tc.packs || counts[checkpoint.Certificate] != tc.alone {
				t.Errorf("files = %v, want %d packs and %d certificates", counts, tc.packs, tc.alone)
			}
		})
	}
}

func TestPack_RenewalChangesOnePack(t *testing.T) {
	files := manyCertificates(500, 0)
	before := mustPack(t, newOutput(t, "retries 1", files...), nil)
	files[7].Content = []byte(key + "renewed")
	renewed := newOutput(t, "retries 1", files...)
	after := mustPack(t, renewed, before)
	if diff := cmp.Diff(mustPack(t, renewed, nil), after, compareBytes); diff != "" {
		t.Fatalf("the previous output affects the result (-without +with):\n%s", diff)
	}
	var changed []string
	for i, a := range after.Packed.Artifacts {
		if !bytes.Equal(a.Content, before.Packed.Artifacts[i].Content) {
			changed = append(changed, a.Path)
		}
	}
	if len(changed) != 1 || !IsPack(changed[0]) {
		t.Errorf("changed files = %v, want one pack", changed)
	}
	if after.Checksum() == before.Checksum() || after.PlanID() == before.PlanID() {
		t.Errorf("the identity changed only from %v to %v", before.ID(), after.ID())
	}
}

func TestPack_OmitsMapEntries(t *testing.T) {
	o := newOutput(t, "retries 1")
	stored := checkInverse(t, o)
	for _, want := range []string{`{"schemaVersion":2,`, `"maps":{"maps/hosts.map":{"path":"maps/hosts.map","ordered":false}}`, `"holdfastRoutes":1}`} {
		if !bytes.Contains(stored.PlanJSON, []byte(want)) {
			t.Errorf("the packed plan lacks %s: %s", want, stored.PlanJSON)
		}
	}
	if diff := cmp.Diff(newOutput(t, "retries 1"), o, compareBytes); diff != "" {
		t.Errorf("Pack modified its argument (-want +got):\n%s", diff)
	}
}

func TestPack_RejectsEntriesThatAreNotInTheFile(t *testing.T) {
	o := newOutput(t, "retries 1")
	o.Plan.Maps["maps/hosts.map"].Entries[0].Value = "other"
	if _, err := Pack(o, 1, nil); !strings.Contains(fmt.Sprint(err), "entries of maps/hosts.map") {
		t.Errorf("Pack() error = %v, want one that names the map", err)
	}
}

func TestUnpack_ReadsVersion1(t *testing.T) {
	want := fleettest.AsVersion1(t, mustPack(t, newOutput(t, "retries 1", certificate("a", key)), nil))
	// Stored checkpoints of version 1 have these IDs. Never update them.
	if id := (checkpoint.OutputID{PlanID: "041d5ba91deb789d", Checksum: "6255eef661031b18"}); want.ID() != id || want.Plan.ID != "d98a041cafbbc940" {
		t.Fatalf("the output has the ID %v, and the full plan %s", want.ID(), want.Plan.ID)
	}

	got, err := Unpack(want.Packed)
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, mustPack(t, got, nil), compareBytes); diff != "" {
		t.Errorf("unpacked and packed again (-want +got):\n%s", diff)
	}
}

func TestUnpackRecords_NeverReturnsIncompleteMaps(t *testing.T) {
	const mapIndex = 0
	tests := []struct {
		name   string
		change func(stored *checkpoint.Output)
		want   string
	}{
		{"a missing map", func(o *checkpoint.Output) { o.Artifacts = o.Artifacts[mapIndex+1:] }, `"maps/hosts.map" is missing`},
		{"no records", func(o *checkpoint.Output) { o.Artifacts, o.Plan.Files = o.Artifacts[:1], o.Plan.Files[:2] }, "do not cover"},
		{"too many rows", func(o *checkpoint.Output) {
			o.Artifacts[mapIndex].Content = bytes.Repeat([]byte("a\n"), plan.Standard.MapEntries()+1)
		}, "map entries"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			stored := mustPack(t, newOutput(t, "retries 1"), nil).Packed
			tc.change(stored)
			if _, _, err := UnpackRecords(stored); !strings.Contains(fmt.Sprint(err), tc.want) {
				t.Errorf("UnpackRecords() error = %v, want %q", err, tc.want)
			}
		})
	}
}

func TestUnpack_KeepsUnpackedOutput(t *testing.T) {
	o := newOutput(t, "retries 1", certificate("a", key))
	if got, err := Unpack(o); got != o || err != nil {
		t.Errorf("Unpack() = %p, %v, want its argument %p", got, err, o)
	}
}

func TestUnpack_RejectsAnotherOutput(t *testing.T) {
	tests := []struct{ name, from, to, want string }{
		{"a changed key", "MIIE", "MIIF", "recorded ID"},
		{"a changed map row", "shop.example", "shoq.example", "recorded ID"},
		{"a changed server", "10.0.0.1", "10.0.0.2", "recorded ID"},
		{"a changed body", "retries 1", "retries 2", "recorded ID"},
		{"a missing certificate", `"ssl/a.pem"`, `"ssl/b.pem"`, "no pack has"},
		{"an unlisted certificate", `{"certificate":"ssl/a.pem"}` + "\n", "", "does not list"},
		{"a truncated pack", "MIIE", "", "out of range"},
		{"a key in place of a header", "43 ssl/a.pem\n", "", "a size and a path"},
		{"a long section", `"length":7}`, `"length":700}`, "extends beyond"},
		{"a short section", `"length":7}`, `"length":6}`, "do not cover"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			stored := mustPack(t, newOutput(t, "retries 1", certificate("a", key)), nil).Packed
			for i, a := range stored.Artifacts {
				stored.Artifacts[i].Content = bytes.ReplaceAll(a.Content, []byte(tc.from), []byte(tc.to))
			}
			_, err := Unpack(stored)
			if message := fmt.Sprint(err); !strings.Contains(message, tc.want) || strings.Contains(message, "MII") {
				t.Errorf("Unpack() error = %v, want %q and no key", err, tc.want)
			}
		})
	}
}

func FuzzPackInverse(f *testing.F) {
	f.Add("retries 1", "a", "content", uint8(3))
	f.Add(`http-request set-header A "<\b>"`, "a b\n", "\n1 ssl/z.pem\nx", uint8(200))
	f.Fuzz(func(t *testing.T, line, name, content string, count uint8) {
		// The renderer rejects a configuration that is not UTF-8.
		line = strings.ToValidUTF8(line, "")
		name = strings.ReplaceAll(name, "/", "")
		files := append(manyCertificates(int(count), 0), certificate("a"+name, content+key+content), certificate("b", content))
		checkInverse(t, newOutput(t, line, files...))
	})
}

func FuzzUnpack(f *testing.F) {
	want := mustPack(f, newOutput(f, "retries 1", certificate("a", key)), nil)
	const recordsIndex, packIndex = 1, 2
	f.Add(want.Packed.Artifacts[recordsIndex].Content, want.Packed.Artifacts[packIndex].Content)
	f.Fuzz(func(t *testing.T, records, pack []byte) {
		stored := *want.Packed
		stored.Artifacts = slices.Clone(stored.Artifacts)
		stored.Artifacts[recordsIndex].Content = records
		stored.Artifacts[packIndex].Content = pack
		got, err := Unpack(&stored)
		if err != nil {
			return
		}
		if !bytes.Equal(want.PlanJSON, got.PlanJSON) || !cmp.Equal(want.Artifacts, got.Artifacts, compareBytes) {
			t.Errorf("Unpack() accepted another output: %s", got.PlanJSON)
		}
	})
}
