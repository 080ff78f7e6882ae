package main

import (
	"net/http/httptest"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func TestDiffAndConfig_FromFile(t *testing.T) {
	healthy := testdataDir + "healthy.yaml"
	tests := []struct {
		name     string
		args     []string
		code     int
		wantText string
	}{
		{"diff of different checkpoints", []string{"diff", "-f", healthy, checkpointNames(t)[0], checkpointNames(t)[1]}, 1, "+shop.example app"},
		{"diff of a checkpoint with itself", []string{"diff", "-f", healthy, checkpointNames(t)[0], checkpointNames(t)[0]}, 0, ""},
		{"diff of an unknown checkpoint", []string{"diff", "-f", healthy, "none", checkpointNames(t)[0]}, exitError, "none matches"},
		{"config prints the configuration", []string{"config", "-f", healthy, checkpointNames(t)[0]}, 0, "backend app"},
		{"config prints a map", []string{"config", "-f", healthy, checkpointNames(t)[1], "--path", "/etc/haproxy/maps/hosts.map"}, 0, "shop.example app"},
		{"config of the current checkpoint", []string{"config", "-f", healthy, "--path", "/etc/haproxy/maps/hosts.map"}, 0, "shop.example app"},
		{"config of an unknown template", []string{"config", "-f", healthy, "--template", "x"}, exitError, "no matching template"},
		{"config of an unknown path", []string{"config", "-f", healthy, checkpointNames(t)[1], "--path", "x"}, exitError, "has no file x"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			code, out, errOut := runPlugin(t, "", append([]string{"kubectl-retained"}, tc.args...)...)
			if code != tc.code || !strings.Contains(out+errOut, tc.wantText) {
				t.Errorf("exit code %d, want %d, and %q in:\n%s%s", code, tc.code, tc.wantText, out, errOut)
			}
			if strings.Contains(out+errOut, "PRIVATE KEY") {
				t.Error("output contains a private key")
			}
		})
	}
}

func TestDiffAndConfig_ReadFilesWithoutSecrets(t *testing.T) {
	expect := func(t *testing.T, input string, wantCode int, wantText string, args ...string) {
		t.Helper()
		code, out, errOut := runPlugin(t, input, append([]string{"kubectl-retained"}, args...)...)
		if code != wantCode || !strings.Contains(out+errOut, wantText) {
			t.Errorf("%s: exit code %d, want %d, and %q in:\n%s%s", args[0], code, wantCode, wantText, out, errOut)
		}
	}

	certificates := clitest.Certificates(t, 2)
	for name, e := range map[string]*clitest.Fixture{
		"unpacked": clitest.New(t),
		"packed":   clitest.Of(t, clitest.Packed(t, "old.example", certificates), clitest.Packed(t, "shop.example", certificates)),
	} {
		t.Run(name, func(t *testing.T) {
			export := filepath.Join(t.TempDir(), "export")
			expect(t, string(e.YAML(t)), 0, "exported", "export", "-f", "-", e.Newest.Name, "-o", export)
			expect(t, "", 0, "backend app", "config", "-f", export)

			e.Secrets = nil
			expect(t, string(e.YAML(t)), 1, "+shop.example app", "diff", "-f", "-", e.Predecessor.Name, e.Newest.Name)

			e.Newest.Spec.Content += "# tampered\n"
			expect(t, string(e.YAML(t)), exitError, "cannot be restored", "config", "-f", "-", e.Newest.Name)
		})
	}
}

func TestDiff_ComparesCheckpointWithItsOwnFleet(t *testing.T) {
	e := clitest.New(t)
	other := e.Template.DeepCopy()
	other.Name = "other"
	other.UID = "other-uid"
	other.APIVersion = v1alpha1.SchemeGroupVersion.String()
	other.Kind = v1alpha1.KindTemplateConfig
	namesake := other.DeepCopy()
	namesake.Namespace = "edge-2"
	namesake.Name = clitest.TemplateName
	e.Others = append(e.Others, other, namesake)

	server := httptest.NewServer(e.WithoutAPI(t))
	t.Cleanup(server.Close)

	for _, scope := range []string{"--namespace=edge", "--all-namespaces"} {
		code, out, errOut := runPlugin(t, "", "kubectl-retained", "diff", scope, "--server", server.URL, e.Predecessor.Name)
		if code != 1 || !strings.Contains(out, "+shop.example app") {
			t.Errorf("%s: exit code %d, want 1 and a diff:\n%s%s", scope, code, out, errOut)
		}
	}
}

// checkpointNames returns the names of the two checkpoints in the test data, oldest first.
func checkpointNames(t *testing.T) []string {
	t.Helper()
	_, out, _ := runPlugin(t, "", "kubectl-retained", "verify", "-f", testdataDir+"healthy.yaml", "-o", "name")
	var names []string
	for name := range strings.FieldsSeq(out) {
		if kind, name, _ := strings.Cut(name, "/"); strings.HasPrefix(kind, "retainedcheckpoint.") {
			names = append(names, name)
		}
	}
	if len(names) != 2 {
		t.Fatalf("got checkpoints %v, want two", names)
	}
	return names
}
