package content_test

import (
	"crypto/tls"
	"net/http"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

// certificateCount exceeds the number of buckets, so some packs have several certificates.
const certificateCount = 80

// renewal returns two packed checkpoints that differ in one route and in ssl/site-0.pem.
func renewal(t *testing.T) *clitest.Fixture {
	before := clitest.Certificates(t, certificateCount)
	after := append(clitest.Certificates(t, 1), before[1:]...)
	return clitest.Of(t, clitest.Packed(t, "old.example", before), clitest.Packed(t, "shop.example", after))
}

func contentsAs(t *testing.T, s *clitest.Server, denied []string) *source.Report {
	t.Helper()
	report, err := clitest.ClusterAs(t, s, clitest.Namespace, denied, nil).Contents(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return report
}

func find(t *testing.T, report *source.Report, cfg *v1alpha1.HAProxyCfg) *source.Checkpoint {
	t.Helper()
	c, err := report.Find(cfg.Name)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func planChanges(t *testing.T, e *clitest.Fixture, report *source.Report) []compare.PartChange {
	t.Helper()
	from, fromErr := content.Plan(report.Input, find(t, report, e.Predecessor).View)
	to, err := content.Plan(report.Input, find(t, report, e.Newest).View)
	if fromErr != nil || err != nil {
		t.Fatal(fromErr, err)
	}
	return compare.Plans(from, to)
}

func TestPacks_PackingIsNoChange(t *testing.T) {
	files := clitest.Certificates(t, certificateCount)
	e := clitest.Of(t, clitest.Unpacked(t, "shop.example", files), clitest.Packed(t, "shop.example", files))
	for _, denied := range [][]string{nil, clitest.DeniedToAuditor, clitest.DeniedToViewer} {
		report := contentsAs(t, e.WithAPI(t), denied)
		if patch := compare.Checkpoints(restored(t, report, e.Predecessor.Name), restored(t, report, e.Newest.Name)); patch != "" {
			t.Errorf("without %v, the diff is:\n%s", denied, patch)
		}
	}
	report := e.Report(t)
	clitest.WantHealthy(t, report)
	if changes := planChanges(t, e, report); changes != nil {
		t.Errorf("the plans differ: %v", changes)
	}
	describe := func(c *source.Checkpoint) map[string]any {
		exported, _ := report.Input.VerifiedFiles(c, true)
		checksums := map[string]string{}
		for _, f := range exported {
			checksums[f.Path] = f.Checksum
		}
		return map[string]any{"certificates": c.View.Status.Certificates, "files": inventory.UnpackedFiles(c.View), "export": checksums}
	}
	ignoreStorage := cmpopts.IgnoreFields(views.ArtifactStatus{}, "Size", "Object", "Shared", "Reason", "Message")
	if patch := cmp.Diff(describe(find(t, report, e.Predecessor)), describe(find(t, report, e.Newest)), ignoreStorage); patch != "" {
		t.Errorf("checkpoint (-unpacked +packed):\n%s", patch)
	}
}

func TestPacks_BothVersionsHaveTheSameRoutes(t *testing.T) {
	full := clitest.Unpacked(t, "shop.example", clitest.Certificates(t, 1))
	o, err := pack.Pack(full, 1, nil)
	if err != nil {
		t.Fatal(err)
	}
	e := clitest.Of(t, fleettest.AsVersion1(t, o).Stored(), o.Stored())
	clitest.WantHealthy(t, e.Report(t))

	for _, denied := range [][]string{nil, clitest.DeniedToAuditor} {
		report := contentsAs(t, e.WithoutAPI(t), denied)
		for _, cfg := range []*v1alpha1.HAProxyCfg{e.Predecessor, e.Newest} {
			view := find(t, report, cfg).View
			if view.Status.Routes != 1 {
				t.Errorf("without %v, %s has %d routes, want 1", denied, view.Name, view.Status.Routes)
			}
			if patch := cmp.Diff(full.Plan.Maps, restored(t, report, cfg.Name).Output.Plan.Maps); patch != "" {
				t.Errorf("without %v, the maps of %s (-want +got):\n%s", denied, view.Name, patch)
			}
		}
		if changes := planChanges(t, e, report); changes != nil {
			t.Errorf("without %v, the plans differ: %v", denied, changes)
		}
	}
}

func TestPacks_PlanNeedsVerifiedMaps(t *testing.T) {
	for name, change := range map[string]func(*clitest.Fixture){
		"missing": func(e *clitest.Fixture) { e.Maps = nil },
		"changed": func(e *clitest.Fixture) { e.Maps[len(e.Maps)-1].Spec.Entries = "evil.example app\n" },
	} {
		t.Run(name, func(t *testing.T) {
			e := renewal(t)
			change(e)
			report := e.Report(t)
			if _, err := content.Plan(report.Input, find(t, report, e.Newest).View); err == nil || !strings.Contains(err.Error(), "hosts.map") {
				t.Errorf("Plan() error = %v, want one that names the map", err)
			}
		})
	}
}

func TestPacks_DiffNamesTheRenewedCertificate(t *testing.T) {
	e := renewal(t)
	for name, tc := range map[string]struct {
		denied  []string
		apiCode int
		want    []string
	}{
		"administrator":       {nil, 0, []string{"ssl/site-0.pem: changed", "route shop.example"}},
		"viewer":              {clitest.DeniedToViewer, 0, []string{"ssl/site-0.pem: changed"}},
		"auditor":             {clitest.DeniedToAuditor, 0, []string{"ssl/site-0.pem: changed", "route shop.example"}},
		"auditor without API": {clitest.DeniedToAuditor, http.StatusNotFound, []string{"ssl/site-0.pem: may have changed", "route shop.example"}},
	} {
		t.Run(name, func(t *testing.T) {
			s := e.WithAPI(t)
			s.APICode = tc.apiCode
			report := contentsAs(t, s, tc.denied)
			patch := compare.Checkpoints(restored(t, report, e.Predecessor.Name), restored(t, report, e.Newest.Name))
			clitest.WantText(t, patch, tc.want...)
			for _, unwanted := range []string{"holdfast", "site-1.pem", clitest.KeyBytes} {
				if strings.Contains(patch, unwanted) {
					t.Errorf("the diff contains %q:\n%s", unwanted, patch)
				}
			}
			if _, err := content.File(t.Context(), report, e.Newest.Name, "ssl/site-79.pem"); err == nil || !strings.Contains(err.Error(), "never served") {
				t.Errorf("File() for a packed certificate: error = %v", err)
			}
		})
	}
	want := []compare.PartChange{
		{Part: "backend app", How: "changed"}, {Part: "maps/hosts.map", How: "changed, rows added: 1, removed: 1"}, {Part: "ssl/site-0.pem", How: "changed"},
	}
	auditor := clitest.ClusterAs(t, e.WithAPI(t), clitest.Namespace, clitest.DeniedToAuditor, nil)
	served, err := auditor.List(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if err := auditor.AddDetails(t.Context(), served); err != nil {
		t.Fatal(err)
	}
	for _, report := range []*source.Report{e.Report(t), served} {
		if patch := cmp.Diff(want, planChanges(t, e, report)); patch != "" {
			t.Errorf("changes (-want +got):\n%s", patch)
		}
	}
}

func TestPacks_UnreadCertificatesAreCountedAndGetStandIns(t *testing.T) {
	e := renewal(t)
	report := contentsAs(t, e.WithoutAPI(t), clitest.DeniedToAuditor)
	view := find(t, report, e.Newest).View
	if patch := cmp.Diff(&views.Certificates{Count: certificateCount, Unreadable: certificateCount}, view.Status.Certificates); patch != "" {
		t.Errorf("certificates (-want +got):\n%s", patch)
	}
	if !slices.ContainsFunc(inventory.UnpackedFiles(view), func(f views.ArtifactStatus) bool { return pack.IsPack(f.Path) }) {
		t.Error("unread packs are not listed, so a renewal would go unnoticed")
	}
	r := restored(t, report, e.Newest.Name)
	if _, err := r.SubstituteCertificates(); err != nil {
		t.Fatal(err)
	}
	valid := 0
	for _, a := range r.Output.Artifacts {
		if _, err := tls.X509KeyPair(a.Content, a.Content); err == nil {
			valid++
		}
	}
	if valid != certificateCount {
		t.Errorf("%d valid stand-ins, want %d", valid, certificateCount)
	}
}

func TestPacks_DamageIsFoundAndRevealsNoKey(t *testing.T) {
	e := renewal(t)
	i := slices.IndexFunc(e.Secrets, func(s *corev1.Secret) bool { return s.Name == e.Newest.Status.AuxiliaryFiles.SecretFiles[0].Name })
	e.Secrets[i].Data[v1alpha1.SecretKeyFile][40]++
	report := e.Report(t)
	c := find(t, report, e.Newest)
	if got := c.View.Status.Certificates; c.Verdict.State != checkpoint.Damaged || got.Count != certificateCount || got.Unreadable == 0 {
		t.Errorf("state %s with %d certificates, of which %d are unreadable", c.Verdict.State, got.Count, got.Unreadable)
	}
	files, left := report.Input.VerifiedFiles(c, false)
	text := string(clitest.MarshalJSON(t, []any{c.View, files, left}))
	clitest.WantText(t, text, "Certificate ssl/site-0.pem")
	if strings.Contains(text, clitest.KeyBytes) {
		t.Error("the view or the export contains a key")
	}
}
