package cli

import (
	"bytes"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// findingsOf returns the sorted, unique "State Reason" pairs of all findings except notes.
func findingsOf(report *Report) []string {
	var all []string
	add := func(f checkpoint.Finding) {
		if f.State != checkpoint.Note {
			all = append(all, string(f.State)+" "+string(f.Reason))
		}
	}
	for _, c := range report.Checkpoints {
		for _, f := range c.Verdict.Findings {
			add(f)
		}
	}
	for _, n := range report.Notices {
		add(n.Finding)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

const notGiven = "Unknown NotGiven"

var fileResultTests = []struct {
	name     string
	edit     func(*fixture)
	want     Result
	findings []string
}{
	{name: "healthy installation", edit: func(*fixture) {}, want: ResultVerified},
	{name: "no leases", edit: func(e *fixture) {
		e.leader = nil
		e.retained = nil
	}, want: ResultVerified},
	{name: "the intent has no checkpoint yet", edit: func(e *fixture) {
		e.retained.Annotations[v1alpha1.AnnotationDeploymentIntent] = `{"uid":"` + templateUID + `","epoch":3,"claim":"c","planID":"p","checksum":"s"}`
	}, want: ResultVerified},
	{name: "nothing was ever promoted", edit: func(e *fixture) {
		e.newest = nil
		e.predecessor = nil
		e.ordinary.Status.RetainedConfigs = nil
	}, want: ResultVerified},
	{name: "a publication in progress", edit: func(e *fixture) {
		e.ordinary.Status.RetainedConfigs = e.ordinary.Status.RetainedConfigs[1:]
		e.newest.Status = v1alpha1.HAProxyCfgStatus{}
	}, want: ResultVerified, findings: []string{"Unknown Uncommitted"}},
	{name: "an unpromoted checkpoint is being deleted", edit: func(e *fixture) {
		e.ordinary.Status.RetainedConfigs = e.ordinary.Status.RetainedConfigs[:1]
		e.predecessor.DeletionTimestamp = &created
	}, want: ResultVerified, findings: []string{"Damaged Terminating"}},
	{name: "a promoted checkpoint is being deleted", edit: func(e *fixture) {
		e.predecessor.DeletionTimestamp = &created
	}, want: ResultDamaged, findings: []string{"Damaged Terminating"}},
	{name: "an unpromoted checkpoint that is damaged", edit: func(e *fixture) {
		e.ordinary.Status.RetainedConfigs = e.ordinary.Status.RetainedConfigs[:1]
		e.predecessor.Spec.RetainedPlan = ""
	}, want: ResultDamaged, findings: []string{"Damaged PayloadMissing"}},
	{name: "a checkpoint is recognized without labels and payload", edit: func(e *fixture) {
		e.predecessor.Labels = nil
		e.predecessor.Spec.RetainedPlan = ""
	}, want: ResultDamaged, findings: []string{"Damaged PayloadMissing"}},
	{name: "a content checksum is consistently wrong", edit: func(e *fixture) {
		const wrong = "0123456789abcdef"
		cfg := e.predecessor
		cfg.Name = checkpoint.CheckpointName(templateName, wrong, cfg.Spec.RetainedPlan)
		cfg.Spec.Checksum = wrong
		cfg.Status.DeployedToPods[0].Checksum = wrong
		e.ordinary.Status.RetainedConfigs[1].Name = cfg.Name
		e.ordinary.Status.RetainedConfigs[1].Checksum = wrong
	}, want: ResultDamaged, findings: []string{"Damaged ContentChecksumMismatch"}},
	{name: "a promoted checkpoint without receipt", edit: func(e *fixture) {
		e.newest.Status.DeployedToPods[0].Mode = v1alpha1.ModeScheduled
	}, want: ResultDamaged},
	{name: "one file is missing", edit: func(e *fixture) { e.maps = e.maps[1:] }, want: ResultDamaged, findings: []string{"Damaged ChildMissing"}},
	{name: "one secret is missing", edit: func(e *fixture) { e.secrets = e.secrets[1:] }, want: ResultDamaged, findings: []string{"Damaged ChildMissing"}},
	{name: "secrets are stripped", edit: func(e *fixture) { e.secrets = nil }, want: ResultUnknown, findings: []string{notGiven}},
	{name: "the data of secrets is stripped", edit: func(e *fixture) {
		for _, s := range e.secrets {
			s.Data = nil
		}
	}, want: ResultUnknown, findings: []string{notGiven}},
	{name: "files are left out", edit: func(e *fixture) {
		e.maps = nil
		e.general = nil
		e.crtLists = nil
	}, want: ResultUnknown, findings: []string{notGiven}},
	{name: "files are left out and a secret is damaged", edit: func(e *fixture) {
		e.maps = nil
		e.general = nil
		e.crtLists = nil
		e.secrets[0].Data["certificate"] = []byte("other")
	}, want: ResultDamaged, findings: []string{"Damaged ChecksumMismatch", "Damaged PlanDigestMismatch", notGiven}},
	{name: "the template is missing", edit: func(e *fixture) { e.template = nil }, want: ResultUnknown, findings: []string{notGiven}},
	{name: "the ordinary output is missing", edit: func(e *fixture) { e.ordinary = nil }, want: ResultUnknown},
	{name: "one promoted checkpoint is missing", edit: func(e *fixture) { e.predecessor = nil }, want: ResultDamaged, findings: []string{"Damaged CheckpointMissing"}},
	{name: "all checkpoints are missing", edit: func(e *fixture) {
		e.newest = nil
		e.predecessor = nil
	}, want: ResultUnknown, findings: []string{notGiven}},
	{name: "only the template is present", edit: func(e *fixture) {
		*e = fixture{template: e.template}
	}, want: ResultUnknown, findings: []string{"Unknown NothingFound"}},
	{name: "only a checkpoint is present", edit: func(e *fixture) {
		*e = fixture{newest: e.newest}
	}, want: ResultUnknown, findings: []string{notGiven}},
	{name: "only file objects are present", edit: func(e *fixture) {
		*e = fixture{maps: e.maps, secrets: e.secrets}
	}, want: ResultUnknown, findings: []string{"Unknown NotGiven"}},
	{name: "empty input", edit: func(e *fixture) { *e = fixture{} }, want: ResultUnknown, findings: []string{"Unknown NothingFound"}},
	{name: "status is stripped", edit: func(e *fixture) {
		for _, cfg := range []*v1alpha1.HAProxyCfg{e.ordinary, e.newest, e.predecessor} {
			cfg.Status = v1alpha1.HAProxyCfgStatus{}
		}
	}, want: ResultUnknown, findings: []string{"Unknown Uncommitted"}},
	{name: "UIDs are stripped", edit: func(e *fixture) {
		for _, o := range e.stored() {
			o.(metav1.Object).SetUID("")
		}
	}, want: ResultUnknown, findings: []string{notGiven}},
	{name: "only owner references are stripped", edit: func(e *fixture) { e.newest.OwnerReferences = nil }, want: ResultDamaged, findings: []string{"Damaged OwnerMismatch"}},
	{name: "the ordinary output belongs to another template", edit: func(e *fixture) { e.ordinary.OwnerReferences[0].UID = "other" }, want: ResultDamaged, findings: []string{"Damaged OwnerMismatch"}},
	{name: "the template was recreated", edit: func(e *fixture) { e.template.UID = "new" }, want: ResultDamaged, findings: []string{"Damaged OwnerMismatch"}},
	{name: "a known kind in an unknown version", edit: func(e *fixture) {
		e.others = append(e.others, &corev1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "haproxy-haptic.org/v2", Kind: "HAProxyCfg"}})
	}, want: ResultUnknown, findings: []string{"Unknown UnsupportedKind"}},
	{name: "an unknown kind in the HAPTIC group", edit: func(e *fixture) {
		e.others = append(e.others, &corev1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "haproxy-haptic.org/v1alpha1", Kind: "HAProxyNovelty"}})
	}, want: ResultVerified},
	{name: "an unrelated Secret in two versions", edit: func(e *fixture) {
		for _, data := range []string{"a", "b"} {
			e.others = append(e.others, &corev1.Secret{
				TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
				ObjectMeta: e.meta("unrelated", "z"), Data: map[string][]byte{"k": []byte(data)},
			})
		}
	}, want: ResultVerified},
}

func TestVerify_Results(t *testing.T) {
	for _, tc := range fileResultTests {
		t.Run(tc.name, func(t *testing.T) {
			e := newFixture(t)
			tc.edit(e)
			report := mustVerify(t, e.yaml(t))
			if diff := cmp.Diff(tc.findings, findingsOf(report)); diff != "" {
				t.Errorf("findings (-want +got):\n%s", diff)
			}
			if got := report.Result(); got != tc.want {
				t.Errorf("Result() = %d, want %d", got, tc.want)
			}
		})
	}
}

// A later release may add a file family. The typed objects cannot represent one, so the test edits
// the YAML.
func TestVerify_UnknownFileFamilyIsNotDamage(t *testing.T) {
	e := newFixture(t)
	later := bytes.ReplaceAll(e.yaml(t), []byte("crtListFiles:"), []byte("keyedListFiles:"))
	report := mustVerify(t, later)
	if diff := cmp.Diff([]string{"Unknown UnsupportedFamily"}, findingsOf(report)); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
	if got := report.Result(); got != ResultUnknown {
		t.Errorf("Result() = %d, want %d", got, ResultUnknown)
	}
}

func TestInput_CountsIgnoredObjects(t *testing.T) {
	e := newFixture(t)
	e.others = append(e.others, []runtime.Object{
		&corev1.Service{TypeMeta: metav1.TypeMeta{APIVersion: "v1", Kind: "Service"}},
	}...)
	inv := readBytes(t, e.yaml(t))
	if got, want := inv.Ignored, 2; got != want {
		t.Errorf("Ignored = %d, want %d", got, want)
	}
}
