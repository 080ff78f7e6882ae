package verify

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func TestClusterVerify_MatchesReportFromFiles(t *testing.T) {
	e := clitest.New(t)
	e.Others = nil
	fromFiles := e.Report(t)
	for _, inNamespace := range []string{"", clitest.Namespace} {
		fromCluster, err := clitest.ClusterOf(t, e.WithoutAPI(t), inNamespace).Verify(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(fromFiles, fromCluster, cmpopts.IgnoreFields(source.Report{}, "Input", "Leases")); diff != "" {
			t.Errorf("in namespace %q (-files +cluster):\n%s", inNamespace, diff)
		}
	}
}

func TestClusterVerify_Results(t *testing.T) {
	const forbidden = http.StatusForbidden
	tests := []struct {
		name     string
		edit     func(*clitest.Fixture)
		failures map[string]int
		want     source.Result
		findings []string
	}{
		{name: "complete installation", want: source.ResultVerified},
		{name: "one checkpoint is deleted", edit: func(e *clitest.Fixture) { e.Newest = nil }, want: source.ResultDamaged, findings: []string{"Damaged ObjectMissing"}},
		{name: "all checkpoints are deleted", edit: func(e *clitest.Fixture) {
			e.Newest = nil
			e.Predecessor = nil
		}, want: source.ResultDamaged, findings: []string{"Damaged ObjectMissing"}},
		{name: "all secrets are deleted", edit: func(e *clitest.Fixture) { e.Secrets = nil }, want: source.ResultDamaged, findings: []string{"Damaged ChildMissing"}},
		{name: "a secret is empty", edit: func(e *clitest.Fixture) { e.Secrets[0].Data = nil }, want: source.ResultDamaged, findings: []string{
			"Damaged ChecksumMismatch", "Damaged PlanDigestMismatch", "Damaged SecretMalformed",
		}},
		{name: "a secret without its label is read by name", edit: func(e *clitest.Fixture) { e.Secrets[0].Labels = nil }, want: source.ResultDamaged, findings: []string{"Damaged ChildLabelMismatch", "Damaged SecretMalformed"}},
		{name: "template is deleted", edit: func(e *clitest.Fixture) { e.Template = nil }, want: source.ResultVerified},
		{name: "ordinary output is deleted", edit: func(e *clitest.Fixture) { e.Ordinary = nil }, want: source.ResultVerified},
		{name: "CRDs are not installed", edit: func(e *clitest.Fixture) { *e = clitest.Fixture{} }, failures: map[string]int{
			"list haproxycfgs": http.StatusNotFound, "list haproxytemplateconfigs": http.StatusNotFound,
		}, want: source.ResultUnknown, findings: []string{"Unknown NothingFound"}},
		{name: "secrets cannot be listed", failures: map[string]int{"list secrets": forbidden}, want: source.ResultVerified},
		{name: "secrets cannot be read", failures: map[string]int{"list secrets": forbidden, "get secrets": forbidden}, want: source.ResultUnknown, findings: []string{"Unknown NotPermitted"}},
		{name: "maps cannot be read", failures: map[string]int{"list haproxymapfiles": forbidden, "get haproxymapfiles": forbidden}, want: source.ResultUnknown, findings: []string{"Unknown NotPermitted"}},
		{name: "leases cannot be read", failures: map[string]int{"list leases": forbidden}, want: source.ResultVerified},
		{name: "templates cannot be read", failures: map[string]int{"list haproxytemplateconfigs": forbidden}, want: source.ResultUnknown, findings: []string{"Unknown NotPermitted"}},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := clitest.New(t)
			e.Others = nil
			if tc.edit != nil {
				tc.edit(e)
			}
			server := e.WithoutAPI(t)
			server.Failures = tc.failures
			report, err := clitest.ClusterOf(t, server, clitest.Namespace).Verify(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if diff := cmp.Diff(tc.findings, clitest.Findings(report)); diff != "" {
				t.Errorf("findings (-want +got):\n%s", diff)
			}
			if got := report.Result(); got != tc.want {
				t.Errorf("Result() = %d, want %d", got, tc.want)
			}
			mustNotLeak(t, report)
		})
	}
}

func TestClusterVerify_ReturnsServerErrors(t *testing.T) {
	for request, code := range map[string]int{
		"list haproxycfgs": http.StatusForbidden,
		"list secrets":     http.StatusInternalServerError,
	} {
		server := clitest.New(t).WithoutAPI(t)
		server.Failures = map[string]int{request: code}
		_, err := clitest.ClusterOf(t, server, clitest.Namespace).Verify(t.Context())
		if err == nil || !strings.Contains(err.Error(), "injected error") {
			t.Errorf("status %d for %s: error %v, want the server's message", code, request, err)
		}
	}
}

// Garbage collection between two list requests must not be reported as damage.
func TestClusterVerify_RetriesAfterDamage(t *testing.T) {
	e := clitest.New(t)
	e.Others = nil
	server := e.WithoutAPI(t)
	e.CRTLists = nil
	e.Ordinary.Status.RetainedConfigs = nil
	e.Newest = nil
	e.Predecessor = nil
	server.Before = func(request string) {
		if request == "list haproxymapfiles" {
			server.Objects = e.Stored()
		}
	}
	report, err := clitest.ClusterOf(t, server, clitest.Namespace).Verify(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if got := report.Result(); got != source.ResultVerified {
		t.Errorf("Result() = %d, findings %v", got, clitest.Findings(report))
	}
	if again := server.Count("list leases"); again != 2 {
		t.Errorf("leases were listed %d times, want twice", again)
	}
}

// publish gives the ordinary output a map and a certificate, which become the last of e.Maps and
// e.Secrets.
func publish(e *clitest.Fixture, hosts string) {
	refs := &v1alpha1.AuxiliaryFileReferences{SetID: "content-sha256:1"}
	for _, a := range []checkpoint.Artifact{clitest.Artifact(checkpoint.Map, "maps/a.map", hosts), clitest.Artifact(checkpoint.Certificate, "ssl/a.pem", clitest.KeyBytes)} {
		sum := checkpoint.FileChecksum(a.Content)
		m := e.Meta(checkpoint.OrdinaryChildName(a.Descriptor, sum, e.Ordinary.Name, string(e.Ordinary.UID)), sum)
		ref := []v1alpha1.FileReference{{Kind: a.Family.Kind(), Name: m.Name, Namespace: clitest.Namespace}}
		if a.Family == checkpoint.Map {
			m.Labels = map[string]string{v1alpha1.LabelRuntimeConfig: e.Ordinary.Name}
			refs.MapFiles = ref
			e.Maps = append(e.Maps, &v1alpha1.HAProxyMapFile{
				ObjectMeta: m, Spec: v1alpha1.HAProxyMapFileSpec{Path: a.Path, Entries: hosts, Checksum: sum},
			})
			continue
		}
		secret := clitest.SecretOf(m, &a, clitest.KeyBytes, sum, false)
		secret.Labels = map[string]string{v1alpha1.LabelRuntimeConfig: e.Ordinary.Name, v1alpha1.LabelType: v1alpha1.SecretTypeCertificate}
		refs.SSLCertificates = ref
		e.Secrets = append(e.Secrets, secret)
	}
	e.Ordinary.Status.AuxiliaryFiles = refs
}

func publishedOf(r *source.Report) string {
	c := inventory.FindCondition(r.Intents[0].Status.Conditions, views.ConditionPublished)
	return fmt.Sprintf("%s %s", c.Status, c.Reason)
}

func TestClusterVerify_ChecksPublishedSet(t *testing.T) {
	tests := []struct {
		name     string
		edit     func(*clitest.Fixture, *clitest.Server)
		want     string
		wantNote bool
	}{
		{name: "complete", edit: func(*clitest.Fixture, *clitest.Server) {}, want: "True Verified"},
		{name: "modified", edit: func(e *clitest.Fixture, _ *clitest.Server) { e.Maps[len(e.Maps)-1].Spec.Entries = "x" }, want: "False ContentModified", wantNote: true},
		{name: "deleted", edit: func(e *clitest.Fixture, _ *clitest.Server) { e.Secrets = e.Secrets[:len(e.Secrets)-1] }, want: "False ObjectMissing", wantNote: true},
		{name: "Secrets cannot be listed", edit: func(_ *clitest.Fixture, s *clitest.Server) {
			s.Failures = map[string]int{"list secrets": http.StatusForbidden}
		}, want: "Unknown NotPermitted"},
		{name: "replaced between two lists", edit: func(e *clitest.Fixture, s *clitest.Server) {
			s.Before = func(request string) {
				if request == "list haproxymapfiles" {
					e.Maps = e.Maps[:len(e.Maps)-1]
					e.Secrets = e.Secrets[:len(e.Secrets)-1]
					publish(e, "b app\n")
					s.Objects = e.Stored()
				}
			}
		}, want: "Unknown Verifying"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			e := clitest.New(t)
			server := e.WithoutAPI(t)
			publish(e, "a app\n")
			tc.edit(e, server)
			server.Objects = e.Stored()
			report, err := clitest.ClusterOf(t, server, clitest.Namespace).Verify(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			if got := publishedOf(report); got != tc.want {
				t.Errorf("Published = %s, want %s", got, tc.want)
			}
			if report.Result() != source.ResultVerified || (len(report.Notices) > 0) != tc.wantNote {
				t.Errorf("got result %d with notices %v, want ResultVerified and a note: %t", report.Result(), report.Notices, tc.wantNote)
			}
			if server.Failures == nil && server.Count("get secrets") > 0 {
				t.Error("a Secret was fetched")
			}
		})
	}
}

func TestClusterVerify_ExplainsUnknownCertificates(t *testing.T) {
	s := clitest.New(t).WithAPI(t)
	report, err := clitest.ClusterAs(t, s, clitest.Namespace, clitest.DeniedToAuditor, nil).Verify(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	var out strings.Builder
	if err := Print(&out, &out, report, "table", false); err != nil || report.Result() != source.ResultUnknown {
		t.Errorf("Result() = %d, error %v; want Unknown", report.Result(), err)
	}
	clitest.WantText(t, strings.Join(strings.Fields(out.String()), " "), "The others are in Secrets that you may not read")
	if denied := s.Count("get secrets"); denied != 1 {
		t.Errorf("%d Secrets were requested, want only one", denied)
	}
}
