package checkpoint

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// fixtureOutput returns the output restored from the default fixture.
func fixtureOutput(t testing.TB) *Output {
	t.Helper()
	f := newFixture(t, fixtureOptions{})
	_, o := f.verify()
	if o == nil {
		t.Fatal("the fixture does not verify")
	}
	return o
}

func TestEncodePayload_WritesBothLayers(t *testing.T) {
	o := fixtureOutput(t)
	planJSON, _ := refPlanJSON(refConfiguration, refFiles())
	text, err := EncodePayload(o)
	if err != nil {
		t.Fatalf("EncodePayload: %v", err)
	}
	outer := refUnpack(t, text)
	start, rest, found := strings.Cut(outer, `{"plan":"`)
	inner, rest, found2 := strings.Cut(rest, `"`)
	if !found || !found2 || start != "" {
		t.Fatalf("outer layer: %s", outer)
	}
	want := `,"artifacts":` + refDescriptors(refFiles()) + `,"evidence":"` + refEvidence(refConfiguration, planJSON, refFiles()) + `"}`
	if diff := cmp.Diff(want, rest); diff != "" {
		t.Errorf("outer layer after the plan field (-want +got):\n%s", diff)
	}
	if diff := cmp.Diff(`{"plan":`+planJSON+`,"backends":`+refBackends+`}`, refUnpack(t, inner)); diff != "" {
		t.Errorf("inner layer (-want +got):\n%s", diff)
	}
	again, err := EncodePayload(o)
	if err != nil || again != text {
		t.Errorf("encoding the same output twice gave different payloads: %v", err)
	}
}

func TestEncodePayload_MinimalOutput(t *testing.T) {
	o := &Output{Configuration: []byte("global\n"), Plan: &plan.Plan{SchemaVersion: 1}}
	o.Plan.ID, _ = o.Plan.ComputeID()
	text, err := EncodePayload(o)
	if err != nil {
		t.Fatalf("EncodePayload: %v", err)
	}
	outer := refUnpack(t, text)
	if !strings.Contains(outer, `,"artifacts":null,"evidence":"sha256:`) {
		t.Errorf("outer layer: %s", outer)
	}
	inner, _, _ := strings.Cut(strings.TrimPrefix(outer, `{"plan":"`), `"`)
	if got := refUnpack(t, inner); !strings.HasSuffix(got, `,"backends":{}}`) {
		t.Errorf("inner layer: %s", got)
	}
}

func TestEncodePayload_NormalizesArtifacts(t *testing.T) {
	o := fixtureOutput(t)
	want, err := EncodePayload(o)
	if err != nil {
		t.Fatalf("EncodePayload: %v", err)
	}
	o.Artifacts[0], o.Artifacts[3] = o.Artifacts[3], o.Artifacts[0]
	o.Artifacts[0].ReloadOnChange = true // ignored for certificates
	got, err := EncodePayload(o)
	if err != nil {
		t.Fatalf("EncodePayload: %v", err)
	}
	if got != want {
		t.Error("artifact order or an ignored reload flag changed the payload")
	}
	o.SortArtifacts()
	if o.Artifacts[0].RuntimePath != mapRow {
		t.Errorf("first artifact after sorting is %s, want the host map", o.Artifacts[0].RuntimePath)
	}
}

func TestEncodePayload_RejectsInconsistentOutput(t *testing.T) {
	tests := []struct {
		name, message string
		change        func(o *Output)
	}{
		{name: "no plan", message: "no plan", change: func(o *Output) { o.Plan = nil }},
		{name: "a wrong plan ID", message: "plan ID", change: func(o *Output) { o.Plan.ID = "x" }},
		{name: "a backend without text", message: "0 backends", change: func(o *Output) { o.Backends = nil }},
		{name: "text for a different backend", message: `"be"`, change: func(o *Output) { o.Backends = map[string]BackendText{"x": o.Backends["be"]} }},
		{name: "modified backend lines", message: `"be"`, change: func(o *Output) { o.Backends["be"] = BackendText{Body: []string{"x"}} }},
		{name: "an unknown family", message: "family", change: func(o *Output) { o.Artifacts[0].Family = 9 }},
		{name: "a secret file without a seal", message: "seal", change: func(o *Output) { o.Artifacts[0].Family = SecretFile }},
		{name: "no runtime path", message: "runtime path", change: func(o *Output) { o.Artifacts[0].RuntimePath = "" }},
		{name: "a duplicate runtime path", message: "share", change: func(o *Output) { o.Artifacts[0].RuntimePath = generalRow }},
		{name: "the configuration's runtime path", message: "share", change: func(o *Output) { o.Artifacts[0].RuntimePath = "haproxy.cfg" }},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			o := fixtureOutput(t)
			tc.change(o)
			if _, err := EncodePayload(o); err == nil || !strings.Contains(err.Error(), tc.message) {
				t.Errorf("EncodePayload error: %v; want one about %s", err, tc.message)
			}
		})
	}
}

func TestEqualPayload(t *testing.T) {
	encoded, err := EncodePayload(fixtureOutput(t))
	if err != nil {
		t.Fatalf("EncodePayload: %v", err)
	}
	outer := refUnpack(t, encoded)
	inner, _, _ := strings.Cut(strings.TrimPrefix(outer, `{"plan":"`), `"`)
	otherInner := func(old, with string) string {
		text := strings.Replace(refUnpack(t, inner), old, with, 1)
		return refPack(strings.Replace(outer, inner, refPack(text), 1))
	}
	tests := []struct {
		name, other string
		equal       bool
	}{
		{name: "identical strings", other: encoded, equal: true},
		{name: "different encoding of the inner layer", other: refPack(strings.Replace(outer, inner, inner+"\\n", 1)), equal: true},
		{name: "white space", other: refPack(" " + outer), equal: true},
		{name: "different evidence", other: refPack(strings.Replace(outer, `"evidence":"sha256:`, `"evidence":"sha256:0`, 1))},
		{name: "different artifact", other: refPack(strings.Replace(outer, `"Family":5`, `"Family":6`, 1))},
		{name: "family that does not fit in a byte", other: refPack(strings.Replace(outer, `"Family":5`, `"Family":261`, 1))},
		{name: "different plan", other: otherInner(`"global"`, `"globe"`)},
		{name: "different backend lines", other: otherInner(`"option x"`, `"option y"`)},
		{name: "null versus an empty list", other: otherInner(`"comments":null`, `"comments":[]`)},
		{name: "unknown field", other: refPack(strings.Replace(outer, "{", `{"later":1,`, 1))},
		{name: "undecodable payload", other: "x"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if equal := EqualPayload(encoded, tc.other); equal != tc.equal {
				t.Errorf("EqualPayload: %t, want %t", equal, tc.equal)
			}
			if equal := EqualPayload(tc.other, encoded); equal != tc.equal {
				t.Errorf("EqualPayload with swapped arguments: %t", equal)
			}
		})
	}
}

// An output stored with EncodePayload must verify and be restored unchanged.
func TestEncodePayload_RoundTripsThroughVerify(t *testing.T) {
	o := fixtureOutput(t)
	payload, err := EncodePayload(o)
	if err != nil {
		t.Fatalf("EncodePayload: %v", err)
	}
	template := TemplateRef{Namespace: "n", Name: "t", UID: "tu"}
	owners := []Owner{{APIVersion: Group + "/v1alpha1", Kind: KindTemplate, Name: "t", UID: "tu", Controller: true}}
	checksum := o.Checksum()
	c := &StoredCheckpoint{
		Meta:          Meta{Namespace: "n", Name: CheckpointName("t", checksum, payload), UID: "cu", Owners: owners},
		TemplateLabel: "t", RetainedFor: "tu", Path: o.ConfigurationPath, Checksum: checksum, RetainedPlan: payload,
		References: &References{},
		Receipts:   []PodEntry{{PodName: "p", PodUID: "u", PodRuntimeID: "r", Checksum: checksum, AppliedPlanID: o.Plan.ID, RunningPlanID: "x", WorkerOpsPlanID: o.Plan.ID, Mode: "runtime"}},
	}
	c.Content, c.Compressed = EncodeContent(o.Configuration, 10)
	var children []*StoredChild
	var checksums []string
	for _, a := range o.Artifacts {
		sum := FileChecksum(a.Content)
		child := &StoredChild{
			Meta: Meta{Namespace: "n", Name: SharedChildName(a.Descriptor, sum, "t", "tu"), UID: "u", Owners: owners},
			Kind: a.Family.Kind(), Family: a.Family, Path: a.Path, Checksum: sum, Empty: len(a.Content) == 0, RetainedFor: "tu",
		}
		child.Text, child.Compressed = EncodeContent(a.Content, 10)
		if a.Family.NamedByFile() {
			child.FileName = a.Name
		}
		children = append(children, child)
		checksums = append(checksums, sum)
		c.References.Lists = append(c.References.Lists, Reference{List: a.Family.ReferenceList(), Kind: child.Kind, Name: child.Name, Namespace: "n"})
	}
	c.References.SetID = SetID(o.Descriptors(), checksums)
	c.SetIDAnnotation = c.References.SetID
	v, restored := Bundle{Template: template, Checkpoint: c, Children: children, Pointer: &Pointer{Name: c.Name, UID: "cu", Checksum: checksum}}.Verify()
	if v.State != Verified || len(v.Findings) > 0 || !v.Acknowledged {
		t.Fatalf("verdict %s, acknowledged %t: %+v", v.State, v.Acknowledged, v.Findings)
	}
	if diff := cmp.Diff(o, restored); diff != "" {
		t.Errorf("the restored output (-want +got):\n%s", diff)
	}
}

func FuzzDecodePayload(f *testing.F) {
	encoded, err := EncodePayload(fixtureOutput(f))
	if err != nil {
		f.Fatal(err)
	}
	outer := refUnpack(f, encoded)
	inner, _, _ := strings.Cut(strings.TrimPrefix(outer, `{"plan":"`), `"`)
	for _, seed := range []string{encoded, outer, refUnpack(f, inner), "", `{"plan":"","artifacts":[{"Family":-1}]}`} {
		f.Add(seed, uint8(0))
		f.Add(seed, uint8(1))
		f.Add(seed, uint8(2))
	}
	// depth selects the layer that the fuzzer mutates. Valid outer layers are built around it.
	f.Fuzz(func(t *testing.T, text string, depth uint8) {
		switch depth % 3 {
		case 1:
			text = pack([]byte(text))
		case 2:
			text = pack([]byte(`{"plan":"` + pack([]byte(text)) + `","artifacts":[{"Family":1,"Path":"x"}]}`))
		}
		s := &StoredCheckpoint{Meta: Meta{Name: "c"}, Content: refConfiguration, RetainedPlan: text}
		summary := summaryOf(s)
		v := VerifySummary(VerifyInput{Checkpoint: summary, Child: func(string, string) (*ChildSummary, Presence) { return nil, Missing }})
		if v.State == Verified {
			t.Fatal("a checkpoint without owner is verified")
		}
		for _, finding := range v.Findings {
			if finding.Cause == "" || finding.Message == "" || len(finding.Message) > 4096 {
				t.Fatalf("finding %+v", finding)
			}
		}
		later := slices.ContainsFunc(v.Findings, func(f Finding) bool { return f.Cause == CauseUnknownMembers })
		if !EqualPayload(text, text+"\n") && !later && summary.planReadable {
			t.Fatal("a payload does not equal itself with a trailing newline")
		}
	})
}
