package checkpoint

import (
	"slices"
	"strings"
	"testing"
)

// fixture is a stored checkpoint built by the reference implementation in reference_test.go.
type fixture struct {
	options    fixtureOptions
	template   TemplateRef
	checkpoint *StoredCheckpoint
	children   []*StoredChild
	pointer    *Pointer
	planID     string
	files      []refFile
}

type fixtureOptions struct {
	// owned makes the checkpoint own its children, as HAPTIC 0.5 did.
	owned bool
	// foreign omits the payload's evidence field, as HAPTIC does.
	foreign bool
	// lists is the number of file lists that the set ID covers. The default is 6.
	lists         int
	configuration string
	files         []refFile
	// If set, these replace the corresponding part of the payload. The checkpoint's name is
	// computed from the result.
	planJSON, backends, descriptors, evidence string
}

func newFixture(t testing.TB, o fixtureOptions) *fixture {
	t.Helper()
	if o.configuration == "" {
		o.configuration = refConfiguration
	}
	if o.files == nil {
		o.files = refFiles()
	}
	planJSON, planID := refPlanJSON(o.configuration, o.files)
	if o.lists == 0 {
		o.lists = 6
	}
	override := func(value *string, with string) {
		if with != "" {
			*value = with
		}
	}
	override(&planJSON, o.planJSON)
	backends := refBackends
	descriptors := refDescriptors(o.files)
	override(&backends, o.backends)
	override(&descriptors, o.descriptors)
	evidence := ""
	if !o.foreign {
		evidence = refEvidence(o.configuration, planJSON, o.files)
	}
	override(&evidence, o.evidence)
	f := &fixture{
		options:  o,
		template: TemplateRef{Namespace: "ingress", Name: "web", UID: "template-uid"},
		planID:   planID,
		files:    o.files,
	}
	f.build(t, refPayload(planJSON, backends, descriptors, evidence))
	return f
}

func (f *fixture) build(t testing.TB, payload string) {
	t.Helper()
	checksum := refContentChecksum(f.options.configuration, f.files)
	setID := refSetID(f.files, f.options.lists)
	f.checkpoint = &StoredCheckpoint{
		Meta: Meta{
			Namespace: "ingress", Name: "web-haproxycfg-retained-" + refHex(checksum+"\x00"+payload), UID: "checkpoint-uid",
			ResourceVersion: "7", Owners: f.templateOwners(),
		},
		TemplateLabel: "web", RetainedFor: "template-uid",
		Path: "/etc/haproxy/haproxy.cfg", Content: f.options.configuration, Checksum: checksum,
		RetainedPlan: payload, SetIDAnnotation: setID,
		References: &References{SetID: setID},
		Receipts: []PodEntry{{
			PodName: "haproxy-0", PodUID: "pod-uid", PodRuntimeID: "run-1", Checksum: checksum,
			AppliedPlanID: f.planID, RunningPlanID: f.planID, Mode: "reload",
		}},
	}
	f.pointer = &Pointer{Name: f.checkpoint.Name, UID: "checkpoint-uid", Checksum: checksum}
	for _, file := range f.files {
		f.addChild(t, file)
	}
	// Sort the references in stored order: maps, general files, crt-lists, certificates, CA files,
	// secret files.
	place := map[Family]int{Map: 0, General: 1, CRTList: 2, Certificate: 3, CA: 4, SecretFile: 5}
	slices.SortStableFunc(f.checkpoint.References.Lists, func(a, b Reference) int { return place[a.List] - place[b.List] })
}

func (f *fixture) templateOwners() []Owner {
	return []Owner{{APIVersion: "haproxy-haptic.org/v1alpha1", Kind: "HAProxyTemplateConfig", Name: "web", UID: "template-uid", Controller: true}}
}

func (f *fixture) addChild(t testing.TB, file refFile) {
	t.Helper()
	child := &StoredChild{
		Meta: Meta{Namespace: "ingress", UID: "uid-" + file.runtime, Owners: f.templateOwners()},
		Kind: file.kind(), Family: Family(file.family), Path: file.path, Text: file.content,
		Checksum: refChecksum(file.content), Compressed: file.compressed, RetainedFor: "template-uid",
		Seal: file.seal(), HAProxyReads: file.family == 7 && file.reload,
	}
	stem := "haproxy-x-" + strings.Map(func(r rune) rune {
		if r >= 'a' && r <= 'z' || r >= '0' && r <= '9' {
			return r
		}
		return '-'
	}, file.runtime)
	child.Name = stem + "-0123456789ab" + file.contentSuffix() + "-retained"
	if f.options.owned {
		child.RetainedFor = ""
		child.RuntimeConfig = "haptic-" + refHex(f.checkpoint.Name)[:16]
		child.Name = stem + file.contentSuffix() + strings.TrimPrefix(f.checkpoint.Name, "web-haproxycfg")
		child.Owners = []Owner{
			{APIVersion: "v1", Kind: "ConfigMap", Name: "bystander", UID: "x"},
			{APIVersion: "haproxy-haptic.org/v1alpha1", Kind: "HAProxyCfg", Name: f.checkpoint.Name, UID: "checkpoint-uid", Controller: true},
		}
	}
	if file.family == 2 || file.family == 6 {
		child.FileName = file.name
	}
	if file.compressed {
		child.Text = refPack(file.content)
	}
	if file.content == "" && child.Kind != "Secret" {
		child.Empty = true
		child.Compressed = false
	}
	list := map[int]Family{6: General, 8: SecretFile}[file.family]
	if list == 0 {
		list = child.Family
	}
	f.children = append(f.children, child)
	f.checkpoint.References.Lists = append(f.checkpoint.References.Lists,
		Reference{List: list, Kind: child.Kind, Name: child.Name, Namespace: "ingress"})
}

// child returns the child of the file with this runtime path.
func (f *fixture) child(t testing.TB, runtime string) *StoredChild {
	t.Helper()
	for _, c := range f.children {
		if c.UID == "uid-"+runtime {
			return c
		}
	}
	t.Fatalf("the fixture has no file %s", runtime)
	return nil
}

// reference returns the reference to the child of the file with this runtime path.
func (f *fixture) reference(t testing.TB, runtime string) *Reference {
	t.Helper()
	child := f.child(t, runtime)
	for i := range f.checkpoint.References.Lists {
		if f.checkpoint.References.Lists[i].Name == child.Name {
			return &f.checkpoint.References.Lists[i]
		}
	}
	t.Fatalf("the fixture has no reference to %s", runtime)
	return nil
}

// rename recomputes the checkpoint's name from its checksum and payload, and updates the pointer.
func (f *fixture) rename() {
	f.checkpoint.Name = "web-haproxycfg-retained-" + refHex(f.checkpoint.Checksum+"\x00"+f.checkpoint.RetainedPlan)
	if f.pointer != nil {
		f.pointer.Name = f.checkpoint.Name
	}
}

func (f *fixture) verify() (Verification, *Output) {
	return Bundle{Template: f.template, Checkpoint: f.checkpoint, Children: f.children, Pointer: f.pointer}.Verify()
}

// verifySummary verifies the fixture from summaries only.
func (f *fixture) verifySummary() Verification { return VerifySummary(f.input()) }

// input summarizes each object separately and provides the content checksum that
// StreamContentChecksum would compute.
func (f *fixture) input() VerifyInput {
	summaries := make(map[objectName]*ChildSummary)
	for _, c := range f.children {
		if c.Namespace == f.checkpoint.Namespace {
			summaries[objectName{c.Kind, c.Name}] = SummarizeChild(c)
		}
	}
	return VerifyInput{
		Template:   f.template,
		Checkpoint: summaryOf(f.checkpoint),
		Child: func(kind, name string) (*ChildSummary, Presence) {
			if found, ok := summaries[objectName{kind, name}]; ok {
				return found, Present
			}
			return nil, Missing
		},
		Pointer: f.pointer,
		ContentChecksum: func(string) (string, bool) {
			return refContentChecksum(f.options.configuration, f.files), true
		},
	}
}

func summaryOf(s *StoredCheckpoint) *CheckpointSummary {
	summary, _, _ := InspectCheckpoint(s)
	return summary
}
