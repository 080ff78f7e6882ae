package chart

import (
	"bytes"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"sigs.k8s.io/kustomize/api/krusty"
	"sigs.k8s.io/kustomize/kyaml/filesys"
)

// TestChart_MatchesKustomize checks that Helm and kustomize produce the same objects, with the
// default values and with the values that stand for a component.
func TestChart_MatchesKustomize(t *testing.T) {
	const components = "components:\n"
	add := func(names ...string) string {
		return components + "- ../../components/" + strings.Join(names, "\n- ../../components/") + "\n"
	}
	for _, tc := range []struct {
		name, overlay, values string
		// edits are pairs of old and new text in the overlay's files.
		edits []string
	}{
		{name: "audit defaults", overlay: "audit-only", values: "mode: audit"},
		{name: "full defaults", overlay: "full"},
		{
			name: "audit without the change log", overlay: "audit-only",
			values: "{mode: audit, apiserver: {changeLog: {enabled: false}}}",
			edits:  []string{"- ../../components/change-log\n", ""},
		},
		{
			name: "audit with all components", overlay: "audit-only",
			values: "{mode: audit, apiserver: {replicaCount: 2, auditLog: true, secretAccess: false, clusterWideWatches: true}, monitoring: {enabled: true}, networkPolicy: {enabled: true}}",
			edits:  []string{components, add("high-availability", "audit-log", "without-secrets", "cluster-wide-watches", "monitoring", "network-policies/apiserver")},
		},
		{
			name: "full with a pull secret", overlay: "full",
			values: "{mode: full, global: {imagePullSecrets: [{name: holdfast-registry}]}}",
			edits:  []string{"- ../../components/network-policies/apiserver\n", "- ../../components/network-policies/apiserver\n- ../../components/pull-secret\n"},
		},
		{
			name: "full with monitoring", overlay: "full",
			values: fromMonitoring + "monitoring: {enabled: true}",
			edits:  []string{"- ../../components/network-policies/apiserver\n", "- ../../components/network-policies/apiserver\n- ../../components/monitoring\n"},
		},
		{
			name: "full with the Gateway API", overlay: "full",
			values: "{gatewayAPI: {enabled: true}, spec: {ingress: {gatewayAPI: {gateways: [examples/*]}}}}",
			edits:  []string{"- ../components/fleet-namespace\n", "- ../components/fleet-namespace\n- ../components/gateway-api\n"},
		},
		{
			name: "full with a large fleet", overlay: "full",
			values: "capacity: large",
			edits: []string{
				"- ../../components/network-policies/apiserver\n", "- ../../components/network-policies/apiserver\n- ../../components/large-fleet\n",
				"- ../components/fleet-namespace\n", "- ../components/fleet-namespace\n- ../components/large-fleet\n",
			},
		},
		{
			name: "full with cert-manager and one API server", overlay: "full",
			values: "{mode: full, certificates: cert-manager, apiserver: {replicaCount: 1}}",
			edits:  []string{"components/issuer/", "components/cert-manager/", "- ../../components/high-availability\n", ""},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			text, err := tryRender(t, tc.values, "--set=setupJob.enabled=false")
			if err != nil {
				t.Fatal(err)
			}
			got := decode(t, withoutHash(text))
			dropHelmOnly(got)
			want := kustomize(t, "/overlays/"+tc.overlay, tc.edits...)
			if tc.overlay == "full" {
				maps.Copy(want, kustomize(t, "/examples", tc.edits...))
			}
			delete(want, "Namespace//holdfast-system") // Helm creates the release namespace.
			if diff := cmp.Diff(want, got); diff != "" {
				t.Errorf("kustomize and Helm differ (-kustomize +Helm):\n%s", diff)
			}
		})
	}
}

// kustomize builds a directory of the manifests after applying the edits to its files.
func kustomize(t *testing.T, dir string, edits ...string) objects {
	t.Helper()
	files := filesys.MakeFsInMemory()
	if err := filepath.WalkDir(manifests, func(path string, entry os.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		content, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		if path = strings.TrimPrefix(path, manifests); strings.HasPrefix(path, dir) {
			content = []byte(strings.NewReplacer(edits...).Replace(string(content)))
		}
		return files.WriteFile(path, content)
	}); err != nil {
		t.Fatal(err)
	}
	built, err := krusty.MakeKustomizer(krusty.MakeDefaultOptions()).Run(files, dir)
	if err != nil {
		t.Fatal(err)
	}
	text, err := built.AsYaml()
	if err != nil {
		t.Fatal(err)
	}
	return decode(t, withoutHash(bytes.TrimSuffix(text, []byte("\n"))))
}

// withoutHash removes the suffix of the audit policy's ConfigMap, which each tool computes in its
// own way.
func withoutHash(text []byte) []byte {
	return regexp.MustCompile(`(holdfast-apiserver-audit)-\w{10}`).ReplaceAll(text, []byte("$1"))
}

// dropHelmOnly removes the uninstall hook and Helm's annotations.
func dropHelmOnly(all objects) {
	for key, object := range all {
		metadata := object["metadata"].(map[string]any)
		annotations, _ := metadata["annotations"].(map[string]any)
		if annotations["helm.sh/hook"] == "pre-delete" {
			delete(all, key)
		}
		maps.DeleteFunc(annotations, func(key string, _ any) bool { return strings.HasPrefix(key, "helm.sh/") })
		if len(annotations) == 0 {
			delete(metadata, "annotations")
		}
	}
}
