package chart

import (
	"encoding/json"
	"os"
	"strings"
	"testing"

	"sigs.k8s.io/yaml"
)

const argoSyncOptions = "argocd.argoproj.io/sync-options"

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

func TestChart_ArgoCDKeepsWhatHelmKeeps(t *testing.T) {
	for key, object := range render(t, "{namespaces: [a, b], setupJob: {enabled: false}}") {
		annotations := annotationsOf(object)
		want := holdsCheckpoints(key) || annotations["helm.sh/resource-policy"] == "keep"
		if got := annotations[argoSyncOptions] == "Prune=false,Delete=false"; got != want {
			t.Errorf("Argo CD keeps %s: %t, want %t", key, got, want)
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
