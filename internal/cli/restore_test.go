package cli

import (
	"errors"
	"strings"
	"testing"
)

func restored(t *testing.T, report *Report, ref string) *Restored {
	t.Helper()
	r, err := report.Restore(t.Context(), ref)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestDiff_ShowsTextAndHidesCertificates(t *testing.T) {
	e := newFixture(t)
	report := mustVerify(t, e.yaml(t))
	older := restored(t, report, e.predecessor.Spec.Checksum[:12])
	newer := restored(t, report, e.newest.Name)
	diff := Diff(older, newer)
	for _, want := range []string{"-old.example app", "+shop.example app", e.newest.Spec.Checksum[:8] + ":/etc/haproxy/maps/hosts.map"} {
		if !strings.Contains(diff, want) {
			t.Errorf("the diff lacks %q:\n%s", want, diff)
		}
	}
	if same := Diff(newer, newer); same != "" {
		t.Errorf("a checkpoint differs from itself:\n%s", same)
	}
	// For a certificate, the diff reports only that it changed.
	secret := &older.Output.Artifacts[len(older.Output.Artifacts)-1]
	for i := range older.Output.Artifacts {
		if isSensitive(&older.Output.Artifacts[i]) {
			secret = &older.Output.Artifacts[i]
		}
	}
	if !isSensitive(secret) {
		t.Fatal("the fixture has no certificate")
	}
	key := string(secret.Content)
	secret.Content = append([]byte("other\n"), secret.Content...)
	diff = Diff(older, newer)
	if !strings.Contains(diff, secret.Path+": changed\n") {
		t.Errorf("diff does not report a change to %s:\n%s", secret.Path, diff)
	}
	for line := range strings.Lines(key) {
		if len(line) > 8 && strings.Contains(diff, strings.TrimSpace(line)) {
			t.Errorf("the diff shows %q", line)
		}
	}
	if _, err := report.FileContent(t.Context(), e.newest.Name, secret.Path); err == nil || !strings.Contains(err.Error(), "never served") {
		t.Errorf("FileContent() for a certificate: error = %v", err)
	}
	if text, err := report.FileContent(t.Context(), e.newest.Name, "/etc/haproxy/maps/hosts.map"); err != nil || string(text) != "shop.example app\n" {
		t.Errorf("the map's text is %q, %v", text, err)
	}
	if text, err := report.FileContent(t.Context(), e.newest.Name, ""); err != nil || string(text) != string(newer.Output.Configuration) {
		t.Errorf("the configuration is %q, %v", text, err)
	}
}

func TestRestore_RejectsUnknownAndDamagedCheckpoints(t *testing.T) {
	e := newFixture(t)
	report := mustVerify(t, e.yaml(t))
	for _, ref := range []string{"", "none"} {
		if _, err := report.Restore(t.Context(), ref); !errors.Is(err, ErrNoUniqueCheckpoint) {
			t.Errorf("Restore(%q) error = %v, want ErrNoUniqueCheckpoint", ref, err)
		}
	}
	e.newest.Spec.Content += "# tampered\n"
	if _, err := mustVerify(t, e.yaml(t)).Restore(t.Context(), e.newest.Name); err == nil || !strings.Contains(err.Error(), "cannot be restored") {
		t.Errorf("Restore() of a damaged checkpoint: error = %v", err)
	}
}
