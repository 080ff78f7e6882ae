package chart

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

func annotationsOf(object map[string]any) map[string]any {
	annotations, _ := object["metadata"].(map[string]any)["annotations"].(map[string]any)
	return annotations
}

func TestChart_HasNothingThatArgoCDIgnores(t *testing.T) {
	for _, values := range []string{"mode: full", "{mode: audit, certificates: cert-manager, apiserver: {replicaCount: 2}}"} {
		for key, object := range render(t, values) {
			if kind := object["kind"]; kind == "Lease" || kind == "EndpointSlice" || kind == "Endpoints" {
				t.Errorf("%s: the chart contains %s", values, key)
			}
		}
	}
}

func TestGitOps_PrunesEverythingButCheckpointsAndLog(t *testing.T) {
	for source, all := range map[string]objects{
		"chart":      render(t, "{namespaces: [a, b], setupJob: {enabled: false}}"),
		"full":       kustomize(t, "/overlays/full"),
		"audit-only": kustomize(t, "/overlays/audit-only"),
		"examples":   kustomize(t, "/examples"),
	} {
		delete(all, "Namespace//holdfast-system") // It holds only what an installation recreates.
		for key, object := range all {
			annotations := annotationsOf(object)
			want := holdsCheckpoints(key) || annotations["helm.sh/resource-policy"] == "keep"
			if got := annotations["argocd.argoproj.io/sync-options"] == "Prune=false,Delete=false"; got != want {
				t.Errorf("%s: Argo CD keeps %s: %t, want %t", source, key, got, want)
			}
			if got := annotations["kustomize.toolkit.fluxcd.io/prune"] == "disabled"; got != want {
				t.Errorf("%s: Flux keeps %s: %t, want %t", source, key, got, want)
			}
		}
	}
}

// A ConfigMap's key has one value, so setting it would replace Argo CD's default exclusions.
func TestGitOps_DocumentedSettingsKeepArgoCDExclusions(t *testing.T) {
	for _, block := range yamlBlocks(t, "gitops.md") {
		if strings.Contains(block, "resource.exclusions:") {
			t.Errorf("this example sets resource.exclusions:\n%s", block)
		}
	}
}

// Argo CD shows the health and drift only of objects that it applies itself, and that are not hooks.
func TestChart_DocumentedApplicationTracksTheTemplate(t *testing.T) {
	page, err := os.ReadFile("../../../docs/tasks/gitops.md")
	if err != nil {
		t.Fatal(err)
	}
	_, block, _ := strings.Cut(string(page), "```yaml\n")
	block, _, _ = strings.Cut(block, "```")
	var application struct {
		Spec struct {
			Source struct {
				Helm struct{ ValuesObject json.RawMessage }
			}
		}
	}
	if err := yaml.Unmarshal([]byte(block), &application); err != nil {
		t.Fatal(err)
	}
	text, err := tryRender(t, string(application.Spec.Source.Helm.ValuesObject))
	if err != nil {
		t.Fatal(err)
	}
	if object := decode(t, text)[template]; object == nil || annotationsOf(object)["helm.sh/hook"] != nil {
		t.Errorf("%s is not an ordinary object of the application", template)
	}
}
