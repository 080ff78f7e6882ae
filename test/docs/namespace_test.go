package docs

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestManifests_TakeTheFleetsNamespaceFromOnePlace(t *testing.T) {
	effort.SkipIfShort(t)
	dir := t.TempDir()
	if err := os.CopyFS(dir, os.DirFS("../../manifests")); err != nil {
		t.Fatal(err)
	}
	edit := func(kustomization, old, replacement string) {
		t.Helper()
		file := filepath.Join(dir, kustomization, "kustomization.yaml")
		text, err := os.ReadFile(file)
		if err != nil || !strings.Contains(string(text), old) {
			t.Fatalf("%s lacks %q: %v", kustomization, old, err)
		}
		if err := os.WriteFile(file, []byte(strings.Replace(string(text), old, replacement, 1)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	build := func(kustomization string) string {
		t.Helper()
		out, err := exec.CommandContext(t.Context(), kubectl(t), "kustomize", filepath.Join(dir, kustomization)).CombinedOutput()
		if err != nil {
			t.Fatalf("building %s: %v\n%s", kustomization, err, out)
		}
		return string(out)
	}

	demo := build("overlays/demo")
	edit("components/fleet-namespace", "namespace: edge", "namespace: elsewhere")
	if diff := cmp.Diff(demo, build("overlays/demo")); diff != "" {
		t.Errorf("the demo has changed (-before +after):\n%s", diff)
	}

	edit("examples", "fleet-namespace\n", "fleet-namespace\n- ../components/gateway-api\n")
	edit("overlays/full/fleet", "issuer/fleet", "cert-manager/fleet")
	edit("overlays/full", "issuer/apiserver", "cert-manager/apiserver")
	for _, name := range []string{"audit-log", "cluster-wide-watches", "monitoring", "pull-secret", "without-secrets"} {
		edit("overlays/full", "\npatches:", "\n- ../../components/"+name+"\npatches:")
	}
	all := build("overlays/full") + build("examples")

	// Only the template keeps its name.
	templateName := regexp.MustCompile(`HOLDFAST_TEMPLATE\n +value: edge\n|HAProxyTemplateConfig\nmetadata:\n(  .*\n)*?  name: edge\n`)
	leftovers := regexp.MustCompile(`(?m)^.*((: |=)edge$|FLEET_NAMESPACE)`).FindAllString(templateName.ReplaceAllString(all, ""), -1)
	if len(leftovers) > 0 {
		t.Errorf("these lines do not follow the setting: %q", leftovers)
	}
	for _, flag := range []string{"--namespaces=elsewhere\n", "--route-fleets=elsewhere\n"} {
		if !strings.Contains(all, flag) {
			t.Errorf("the API server lacks %q", flag)
		}
	}
	for _, o := range append(buildOverlay(t, dir+"/overlays/full"), buildOverlay(t, dir+"/examples")...) {
		for _, subject := range o.Subjects {
			if subject.Name == "holdfast-controller" && subject.Namespace != "elsewhere" {
				t.Errorf("%s %s binds the controller of namespace %q", o.Kind, o.Metadata.Name, subject.Namespace)
			}
		}
	}
}
