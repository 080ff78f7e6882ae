package content_test

import (
	"crypto/tls"
	"errors"
	"net/http"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func restored(t *testing.T, report *source.Report, ref string) *content.Restored {
	t.Helper()
	r, err := content.Restore(t.Context(), report, ref)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestDiff_ShowsTextAndHidesCertificates(t *testing.T) {
	e := clitest.New(t)
	report := e.Report(t)
	older := restored(t, report, e.Predecessor.Name)
	newer := restored(t, report, e.Newest.Name)
	patch := compare.Checkpoints(older, newer)
	for _, want := range []string{"-old.example app", "+shop.example app", checkpoint.ViewName(e.Newest.Name) + ":/etc/haproxy/maps/hosts.map"} {
		if !strings.Contains(patch, want) {
			t.Errorf("the diff lacks %q:\n%s", want, patch)
		}
	}
	if same := compare.Checkpoints(newer, newer); same != "" {
		t.Errorf("a checkpoint differs from itself:\n%s", same)
	}
	// For a certificate, the diff reports only that it changed.
	secret := &older.Output.Artifacts[len(older.Output.Artifacts)-1]
	for i := range older.Output.Artifacts {
		if content.IsSensitive(&older.Output.Artifacts[i]) {
			secret = &older.Output.Artifacts[i]
		}
	}
	if !content.IsSensitive(secret) {
		t.Fatal("the fixture has no certificate")
	}
	key := string(secret.Content)
	secret.Content = append([]byte("other\n"), secret.Content...)
	patch = compare.Checkpoints(older, newer)
	if !strings.Contains(patch, secret.RuntimePath+": changed\n") {
		t.Errorf("diff does not report a change to %s:\n%s", secret.Path, patch)
	}
	for line := range strings.Lines(key) {
		if len(line) > 8 && strings.Contains(patch, strings.TrimSpace(line)) {
			t.Errorf("the diff shows %q", line)
		}
	}
	if _, err := content.File(t.Context(), report, e.Newest.Name, secret.Path); err == nil || !strings.Contains(err.Error(), "never served") {
		t.Errorf("File() for a certificate: error = %v", err)
	}
	if text, err := content.File(t.Context(), report, e.Newest.Name, "/etc/haproxy/maps/hosts.map"); err != nil || string(text) != "shop.example app\n" {
		t.Errorf("the map's text is %q, %v", text, err)
	}
	if text, err := content.File(t.Context(), report, e.Newest.Name, ""); err != nil || string(text) != string(newer.Output.Configuration) {
		t.Errorf("the configuration is %q, %v", text, err)
	}
}

func TestRestore_RejectsUnknownAndDamagedCheckpoints(t *testing.T) {
	e := clitest.New(t)
	report := e.Report(t)
	for _, ref := range []string{"", "none"} {
		if _, err := content.Restore(t.Context(), report, ref); !errors.Is(err, source.ErrNoUniqueCheckpoint) {
			t.Errorf("Restore(%q) error = %v, want ErrNoUniqueCheckpoint", ref, err)
		}
	}
	e.Newest.Spec.Content += "# tampered\n"
	if _, err := content.Restore(t.Context(), e.Report(t), e.Newest.Name); err == nil || !strings.Contains(err.Error(), "cannot be restored") {
		t.Errorf("Restore() of a damaged checkpoint: error = %v", err)
	}
}

// A user who cannot read the stored objects gets content from the config subresource. If that is
// forbidden too, the error names the role to grant.
func TestFileContent_UsesSubresourceAndNamesRequiredRole(t *testing.T) {
	e := clitest.New(t)
	s := e.WithAPI(t)
	report, err := clitest.ClusterAs(t, s, clitest.Namespace, clitest.DeniedToViewer, nil).Contents(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	text := func(path string) ([]byte, error) { return content.File(t.Context(), report, e.Newest.Name, path) }
	if text, err := text("maps/x"); err != nil || string(text) != "text of maps/x" {
		t.Errorf("%q, %v", text, err)
	}
	was := restored(t, report, e.Newest.Name)
	is := restored(t, report, e.Newest.Name)
	is.Output.Configuration = []byte("another text")
	if patch := compare.Checkpoints(was, is); !strings.Contains(patch, "-text of \n") || !strings.Contains(patch, "+another text") {
		t.Errorf("the diff is\n%s", patch)
	}
	s.ConfigCode = http.StatusForbidden
	_, err = text("")
	if err == nil || !strings.Contains(err.Error(), "-n edge --clusterrole=retained-config-reader") {
		t.Errorf("File() error = %v, want it to name the role", err)
	}
	_, err = text("/etc/haproxy/ssl/shop_example.pem")
	if err == nil || !strings.Contains(err.Error(), "are never served") || strings.Contains(err.Error(), "role") {
		t.Errorf("File() for a certificate: error = %v, want no role to be suggested", err)
	}
}

func TestRestore_WorksWithoutSecretsAndWithoutAPI(t *testing.T) {
	e := clitest.New(t)
	restore := func(denied []string, checksum string) (*content.Restored, error) {
		s := e.WithAPI(t)
		s.APICode = http.StatusServiceUnavailable
		report, err := clitest.ClusterAs(t, s, clitest.Namespace, denied, nil).Contents(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		return content.Restore(t.Context(), report, checksum)
	}
	var diffs []string
	var newest *content.Restored
	for _, denied := range [][]string{nil, clitest.DeniedToAuditor} {
		from, fromErr := restore(denied, e.Predecessor.Name)
		to, err := restore(denied, e.Newest.Name)
		if err := errors.Join(fromErr, err); err != nil {
			t.Fatal(err)
		}
		diffs = append(diffs, compare.Checkpoints(from, to))
		newest = to
	}
	if patch := cmp.Diff(diffs[0], diffs[1]); patch != "" || diffs[0] == "" {
		t.Errorf("Diff() (-administrator +auditor):\n%s", patch)
	}

	if count, err := newest.SubstituteCertificates(); err != nil || count == 0 {
		t.Fatalf("SubstituteCertificates() = %d, %v", count, err)
	}
	for _, a := range newest.Output.Artifacts {
		if _, err := tls.X509KeyPair(a.Content, a.Content); a.Family == checkpoint.Certificate && err != nil {
			t.Errorf("the stand-in for %s is invalid: %v", a.Path, err)
		}
	}

	for _, m := range e.Maps {
		m.Spec.Entries += "x"
	}
	if _, err := restore(clitest.DeniedToAuditor, e.Newest.Name); err == nil {
		t.Error("a damaged checkpoint was restored")
	}
}

func TestFind_AcceptsBothNamesAndIgnoresForgedOnes(t *testing.T) {
	e := clitest.New(t)
	report := e.Report(t)
	stored := e.Newest.Name
	name := checkpoint.ViewName(e.Newest.Name)
	hash := strings.TrimPrefix(name, "web-")[:8]
	forged := report.Checkpoints[0].View.DeepCopy()
	forged.Name = checkpoint.ViewName(name)
	forged.Status.StoredName = name
	report.Checkpoints = append(report.Checkpoints, source.Checkpoint{View: forged})
	for _, ref := range []string{name, stored, clitest.Namespace + "/" + name, clitest.Namespace + "/" + stored, hash} {
		if c, err := report.Find(ref); err != nil || c.View.Status.StoredName != stored {
			t.Errorf("find(%s) = %+v, %v; want checkpoint %s", ref, c, err, name)
		}
	}

	forged.Status.StoredName = hash
	if c, err := report.Find(hash); err == nil {
		t.Errorf("find(%s) = %s, want an error, because a stored name imitates the hash", hash, c.View.Name)
	}
}
