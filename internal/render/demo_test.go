package render

import (
	"encoding/json"
	"path/filepath"
	"strings"
	"testing"

	jsonpatch "gopkg.in/evanphx/json-patch.v4"
	"sigs.k8s.io/yaml"

	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// demoTemplate returns the built-in template with the demo's patch applied. It is a JSON merge
// patch, which is how kustomize patches custom resources.
func demoTemplate(t *testing.T) *v1alpha1.HAProxyTemplateConfig {
	t.Helper()
	read := func(path string) []byte {
		text := rendertest.ReadFile(t, path)
		raw, err := yaml.YAMLToJSONStrict(text)
		if err != nil {
			t.Fatal(err)
		}
		return raw
	}
	merged, err := jsonpatch.MergePatch(read(ingressTemplate), read(filepath.Join(demoManifests, "fleet/library.yaml")))
	if err != nil {
		t.Fatal(err)
	}
	out := &v1alpha1.HAProxyTemplateConfig{}
	if err := json.Unmarshal(merged, out); err != nil {
		t.Fatal(err)
	}
	spec, err := library.Expand(&out.Spec, out.Namespace)
	if err != nil {
		t.Fatal(err)
	}
	out.Spec = *spec
	return out
}

const demoManifests = "../../manifests/overlays/demo"

// TestDemo_PassesHAProxyCheck renders the demo's Ingresses, with the Services and endpoints that a
// cluster would have for them.
func TestDemo_PassesHAProxyCheck(t *testing.T) {
	template := demoTemplate(t)
	text := rendertest.ReadFile(t, filepath.Join(demoManifests, "web/ingresses.yaml"))
	snapshot := readObjects(t, text, template)
	for _, ingress := range snapshot["ingresses"].Objects {
		ingress.SetNamespace("web") // as the demo's kustomization does
	}
	for name, kind := range smallSnapshot(t) {
		if name != "certificates" {
			snapshot[name] = kind
		}
	}
	certificate, key := rendertest.KeyPair(t, "shop.example")
	kind := snapshot["certificates"]
	kind.Objects = append(kind.Objects, rendertest.TLSSecret("web", "web-tls", certificate, key))
	snapshot["certificates"] = kind
	out := mustRenderOnce(t, template, snapshot)
	for _, want := range []string{
		"\n    http-request deny if { src,map_ip(maps/denied.map) -m found }\n", "\n    bind \"${POD_IP}:8080\" v6only\n",
		"# holdfast:service web/shop:", "# holdfast:service web/blog:",
	} {
		if !strings.Contains(string(out.Configuration), want) {
			t.Errorf("the configuration lacks %q:\n%s", want, out.Configuration)
		}
	}
	rendertest.CheckWithHAProxy(t, out)
}
