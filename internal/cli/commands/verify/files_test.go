package verify

import (
	"bytes"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

const notGiven = "Unknown NotGiven"

var fileResultTests = []struct {
	name     string
	edit     func(*clitest.Fixture)
	want     source.Result
	findings []string
}{
	{name: "healthy installation", edit: func(*clitest.Fixture) {}, want: source.ResultVerified},
	{name: "no leases", edit: func(e *clitest.Fixture) {
		e.Leader = nil
		e.Retained = nil
	}, want: source.ResultVerified},
	{name: "the intent has no checkpoint yet", edit: func(e *clitest.Fixture) {
		e.Retained.Annotations[v1alpha1.AnnotationDeploymentIntent] = `{"uid":"` + clitest.TemplateUID + `","epoch":3,"claim":"c","planID":"p","checksum":"s"}`
	}, want: source.ResultVerified},
	{name: "nothing was ever promoted", edit: func(e *clitest.Fixture) {
		e.Newest = nil
		e.Predecessor = nil
		e.Ordinary.Status.RetainedConfigs = nil
	}, want: source.ResultVerified},
	{name: "a publication in progress", edit: func(e *clitest.Fixture) {
		e.Ordinary.Status.RetainedConfigs = e.Ordinary.Status.RetainedConfigs[1:]
		e.Newest.Status = v1alpha1.HAProxyCfgStatus{}
	}, want: source.ResultVerified, findings: []string{"Unknown Uncommitted"}},
	{name: "an unpromoted checkpoint is being deleted", edit: func(e *clitest.Fixture) {
		e.Ordinary.Status.RetainedConfigs = e.Ordinary.Status.RetainedConfigs[:1]
		e.Predecessor.DeletionTimestamp = &clitest.Created
	}, want: source.ResultVerified, findings: []string{"Damaged Terminating"}},
	{name: "a promoted checkpoint is being deleted", edit: func(e *clitest.Fixture) {
		e.Predecessor.DeletionTimestamp = &clitest.Created
	}, want: source.ResultDamaged, findings: []string{"Damaged Terminating"}},
	{name: "an unpromoted checkpoint that is damaged", edit: func(e *clitest.Fixture) {
		e.Ordinary.Status.RetainedConfigs = e.Ordinary.Status.RetainedConfigs[:1]
		e.Predecessor.Spec.RetainedPlan = ""
	}, want: source.ResultDamaged, findings: []string{"Damaged PayloadMissing"}},
	{name: "a checkpoint is recognized without labels and payload", edit: func(e *clitest.Fixture) {
		e.Predecessor.Labels = nil
		e.Predecessor.Spec.RetainedPlan = ""
	}, want: source.ResultDamaged, findings: []string{"Damaged PayloadMissing"}},
	{name: "a content checksum is consistently wrong", edit: func(e *clitest.Fixture) {
		const wrong = "0123456789abcdef"
		cfg := e.Predecessor
		cfg.Name = checkpoint.CheckpointName(clitest.TemplateName, wrong, cfg.Spec.RetainedPlan)
		cfg.Spec.Checksum = wrong
		cfg.Status.DeployedToPods[0].Checksum = wrong
		e.Ordinary.Status.RetainedConfigs[1].Name = cfg.Name
		e.Ordinary.Status.RetainedConfigs[1].Checksum = wrong
	}, want: source.ResultDamaged, findings: []string{"Damaged ContentChecksumMismatch"}},
	{name: "a promoted checkpoint without receipt", edit: func(e *clitest.Fixture) {
		e.Newest.Status.DeployedToPods[0].Mode = v1alpha1.ModeScheduled
	}, want: source.ResultDamaged},
	{name: "one file is missing", edit: func(e *clitest.Fixture) { e.Maps = e.Maps[1:] }, want: source.ResultDamaged, findings: []string{"Damaged ChildMissing"}},
	{name: "one secret is missing", edit: func(e *clitest.Fixture) { e.Secrets = e.Secrets[1:] }, want: source.ResultDamaged, findings: []string{"Damaged ChildMissing"}},
	{name: "secrets are stripped", edit: func(e *clitest.Fixture) { e.Secrets = nil }, want: source.ResultUnknown, findings: []string{notGiven}},
	{name: "the data of secrets is stripped", edit: func(e *clitest.Fixture) {
		for _, s := range e.Secrets {
			s.Data = nil
		}
	}, want: source.ResultUnknown, findings: []string{notGiven}},
	{name: "files are left out", edit: func(e *clitest.Fixture) {
		e.Maps = nil
		e.General = nil
		e.CRTLists = nil
	}, want: source.ResultUnknown, findings: []string{notGiven}},
	{name: "files are left out and a secret is damaged", edit: func(e *clitest.Fixture) {
		e.Maps = nil
		e.General = nil
		e.CRTLists = nil
		e.Secrets[0].Data["certificate"] = []byte("other")
	}, want: source.ResultDamaged, findings: []string{"Damaged ChecksumMismatch", "Damaged PlanDigestMismatch", notGiven}},
	{name: "the template is missing", edit: func(e *clitest.Fixture) { e.Template = nil }, want: source.ResultUnknown, findings: []string{notGiven}},
	{name: "the ordinary output is missing", edit: func(e *clitest.Fixture) { e.Ordinary = nil }, want: source.ResultUnknown},
	{name: "one promoted checkpoint is missing", edit: func(e *clitest.Fixture) { e.Predecessor = nil }, want: source.ResultDamaged, findings: []string{"Damaged ObjectMissing"}},
	{name: "all checkpoints are missing", edit: func(e *clitest.Fixture) {
		e.Newest = nil
		e.Predecessor = nil
	}, want: source.ResultUnknown, findings: []string{notGiven}},
	{name: "only the template is present", edit: func(e *clitest.Fixture) {
		*e = clitest.Fixture{Template: e.Template}
	}, want: source.ResultUnknown, findings: []string{"Unknown NothingFound"}},
	{name: "only a checkpoint is present", edit: func(e *clitest.Fixture) {
		*e = clitest.Fixture{Newest: e.Newest}
	}, want: source.ResultUnknown, findings: []string{notGiven}},
	{name: "only file objects are present", edit: func(e *clitest.Fixture) {
		*e = clitest.Fixture{Maps: e.Maps, Secrets: e.Secrets}
	}, want: source.ResultUnknown, findings: []string{"Unknown NotGiven"}},
	{name: "empty input", edit: func(e *clitest.Fixture) { *e = clitest.Fixture{} }, want: source.ResultUnknown, findings: []string{"Unknown NothingFound"}},
	{name: "status is stripped", edit: func(e *clitest.Fixture) {
		for _, cfg := range []*v1alpha1.HAProxyCfg{e.Ordinary, e.Newest, e.Predecessor} {
			cfg.Status = v1alpha1.HAProxyCfgStatus{}
		}
	}, want: source.ResultUnknown, findings: []string{"Unknown Uncommitted"}},
	{name: "UIDs are stripped", edit: func(e *clitest.Fixture) {
		for _, o := range e.Stored() {
			o.(metav1.Object).SetUID("")
		}
	}, want: source.ResultUnknown, findings: []string{notGiven}},
	{name: "only owner references are stripped", edit: func(e *clitest.Fixture) { e.Newest.OwnerReferences = nil }, want: source.ResultDamaged, findings: []string{"Damaged OwnerMismatch"}},
	{name: "the ordinary output belongs to another template", edit: func(e *clitest.Fixture) { e.Ordinary.OwnerReferences[0].UID = "other" }, want: source.ResultDamaged, findings: []string{"Damaged MetadataModified"}},
	{name: "the template was recreated", edit: func(e *clitest.Fixture) { e.Template.UID = "new" }, want: source.ResultDamaged, findings: []string{"Damaged MetadataModified", "Damaged OwnerMismatch"}},
	{name: "a known kind in an unknown version", edit: func(e *clitest.Fixture) {
		e.Others = append(e.Others, &corev1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "haproxy-haptic.org/v2", Kind: "HAProxyCfg"}})
	}, want: source.ResultUnknown, findings: []string{"Unknown UnsupportedFormat"}},
	{name: "an unknown kind in the HAPTIC group", edit: func(e *clitest.Fixture) {
		e.Others = append(e.Others, &corev1.ConfigMap{TypeMeta: metav1.TypeMeta{APIVersion: "haproxy-haptic.org/v1alpha1", Kind: "HAProxyNovelty"}})
	}, want: source.ResultVerified},
	{name: "an unrelated Secret in two versions", edit: func(e *clitest.Fixture) {
		for _, data := range []string{"a", "b"} {
			e.Others = append(e.Others, &corev1.Secret{
				TypeMeta:   metav1.TypeMeta{APIVersion: "v1", Kind: "Secret"},
				ObjectMeta: e.Meta("unrelated", "z"), Data: map[string][]byte{"k": []byte(data)},
			})
		}
	}, want: source.ResultVerified},
}

func TestVerify_Results(t *testing.T) {
	for _, tc := range fileResultTests {
		t.Run(tc.name, func(t *testing.T) {
			e := clitest.New(t)
			tc.edit(e)
			report := e.Report(t)
			if diff := cmp.Diff(tc.findings, clitest.Findings(report)); diff != "" {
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
	e := clitest.New(t)
	later := bytes.ReplaceAll(e.YAML(t), []byte("crtListFiles:"), []byte("keyedListFiles:"))
	report := clitest.VerifyBytes(t, later)
	if diff := cmp.Diff([]string{"Unknown UnsupportedFamily"}, clitest.Findings(report)); diff != "" {
		t.Errorf("findings (-want +got):\n%s", diff)
	}
	if got := report.Result(); got != source.ResultUnknown {
		t.Errorf("Result() = %d, want %d", got, source.ResultUnknown)
	}
}

// Backups and exports often omit the files of the ordinary output.
func TestVerify_ChecksPublishedSetInFiles(t *testing.T) {
	e := clitest.New(t)
	publish(e, "a app\n")
	check := func(want string) {
		t.Helper()
		if got := publishedOf(e.Report(t)); got != want {
			t.Errorf("Published = %s, want %s", got, want)
		}
	}
	check("True Verified")
	e.Maps[len(e.Maps)-1].Spec.Entries = "x"
	check("False ContentModified")
	e.Maps = e.Maps[:len(e.Maps)-1]
	check("Unknown NotGiven")
}

// The test vectors are installations written by every supported release. Names that start with d
// or f are damaged.
func TestVerify_InstallationsOfEveryRelease(t *testing.T) {
	want := map[string]string{
		"18-upgraded-0.9-to-main":                              "NotLoadable",
		"f-set-id-replaced-in-annotation-and-status-alike-0-6": "UnsupportedFormat",
	}
	files, err := filepath.Glob("../../../stored/convert/testdata/exports/*")
	if err != nil || len(files) < 10 {
		t.Fatal(files, err)
	}
	for _, file := range files {
		name := strings.TrimSuffix(filepath.Base(file), filepath.Ext(file))
		t.Run(name, func(t *testing.T) {
			report := clitest.VerifyPath(t, file)
			reason := "Recoverable"
			outcome := source.ResultVerified
			switch name[0] {
			case 'd', 'f':
				reason = "NotVerified"
				outcome = source.ResultDamaged
			}
			if special := want[name]; special != "" {
				reason = special
			}
			if reason == "UnsupportedFormat" {
				outcome = source.ResultUnknown
			}
			got := meta.FindStatusCondition(report.Intents[0].Status.Conditions, views.ConditionRecoverable)
			if got.Reason != reason || report.Result() != outcome {
				t.Errorf("Recoverable %s %s, want %s; result %d, want %d: %s", got.Status, got.Reason, reason, report.Result(), outcome, got.Message)
			}
			// Only checkpoints are damaged in these exports.
			if published := publishedOf(report); published != "True Verified" {
				t.Errorf("Published = %s, want True Verified", published)
			}
		})
	}
}
