package library

import (
	"encoding/json"
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func decodeSpec(t *testing.T, fields string) *v1alpha1.HAProxyTemplateConfigSpec {
	t.Helper()
	spec := &v1alpha1.HAProxyTemplateConfigSpec{}
	if err := yaml.UnmarshalStrict([]byte("{"+fields+"}"), spec); err != nil {
		t.Fatal(err)
	}
	return spec
}

func mustExpand(t *testing.T, fields string) *v1alpha1.HAProxyTemplateConfigSpec {
	t.Helper()
	spec := decodeSpec(t, fields)
	expanded, err := Expand(spec, "edge")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(decodeSpec(t, fields), spec); diff != "" {
		t.Errorf("Expand modified its argument (-want +got):\n%s", diff)
	}
	return expanded
}

func TestExpand_ErrorsNameTheField(t *testing.T) {
	for fields, want := range map[string]string{
		"": "spec: set exactly one",
		"ingress: {}, haproxyConfig: {template: x}":                      "spec: set exactly one",
		"ingress: {}, templatingSettings: {extraContext: {hsts: x}}":     "spec.templatingSettings.extraContext:",
		"ingress: {}, maps: {hosts.map: {template: x}}":                  "spec.maps:",
		"ingress: {}, files: {auth.spoe: {template: x}}":                 "spec.files:",
		"ingress: {}, templateSnippets: {access: {template: x}}":         "spec.templateSnippets:",
		"ingress: {}, templateSnippets: {requestRules: {template: x}}":   "spec.templateSnippets:",
		"ingress: {}, watchedResources: {ingresses: {}}":                 "spec.watchedResources:",
		"ingress: {}, rollout: {probes: [{name: https}]}":                "spec.rollout.probes:",
		"ingress: {listeners: {trustedProxies: ['1::2::3']}}":            "spec.ingress.listeners.trustedProxies:",
		"ingress: {limits: {namespaces: {Shop: {}}}}":                    "spec.ingress.limits.namespaces:",
		"ingress: {traffic: {errorPages: {'200': x}}}":                   "spec.ingress.traffic.errorPages:",
		"ingress: {tenants: {hostOwners: {A.example: a, a.example: b}}}": "spec.ingress.tenants.hostOwners:",
		"ingress: {tenants: {hostOwners: {'*.a.b.': a, '*.a.b': b}}}":    "spec.ingress.tenants.hostOwners:",
		"ingress: {tenants: {authURLs: [x]}}":                            "spec.ingress.tenants.authURLs:",
		"ingress: {defaults: {annotations: {allowlist-source-rang: x}}}": "spec.ingress.defaults.annotations:",
		"ingress: {publish: {addresses: ['192.0.2.1:80']}}":              "spec.ingress.publish.addresses:",

		"ingress: {tenants: {passthroughNamespaces: [a]}, listeners: {tlsAtLoadBalancer: true}}": "spec.ingress.tenants.passthroughNamespaces:",

		"ingress: {gatewayAPI: {passthrough: true}, listeners: {tlsAtLoadBalancer: true}}": "spec.ingress.gatewayAPI.passthrough:",
	} {
		if _, err := Expand(decodeSpec(t, fields), "edge"); err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%s: error = %v, want %q", fields, err, want)
		}
	}
}

func TestExpand_KeepsAdditions(t *testing.T) {
	spec := mustExpand(t, "ingress: {listeners: {httpPort: 80}}, maps: {own.map: {template: x}}, rollout: {probes: [{name: own, protocol: HTTP, port: 80}]}")
	want := []v1alpha1.RolloutProbe{{Name: "http", Protocol: "TCP", Port: 80}, {Name: "https", Protocol: "TCP", Port: 8443}, {Name: "own", Protocol: "HTTP", Port: 80}}
	if diff := cmp.Diff(want, spec.Rollout.Probes); diff != "" {
		t.Errorf("probes (-want +got):\n%s", diff)
	}
	if got, want := len(spec.Maps), len(mustExpand(t, "ingress: {}").Maps)+1; got != want {
		t.Errorf("got %d maps, want %d", got, want)
	}
}

func TestExpand_WatchesCoverNamedObjects(t *testing.T) {
	spec := mustExpand(t, `ingress: {watch: {namespaces: [shop]},
		tls: {defaultCertificate: {namespace: certs, name: a}, fallbackCertificate: {namespace: generated, name: b}},
		traffic: {defaultBackend: {namespace: errors, service: a, port: 80}},
		tenants: {authURLs: ['http://a.login.svc/', 'https://login.example.com/'], sharedClientCAs: [pki/a]},
		defaults: {annotations: {auth-url: 'http://a.sso.svc/', auth-type: basic, auth-secret: users/a}}}`)
	got := map[string]string{}
	for name, resource := range spec.WatchedResources {
		got[name] = strings.Join(resource.Namespaces, " ")
	}
	const secrets = "certs generated pki shop users"
	want := map[string]string{
		"classes": "", "terminating": "", "ingresses": "shop", "services": "edge errors login shop sso",
		"certificates": secrets, "referenced": secrets, "fallback": "generated", "holdfast.ca-configmaps": "shop",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("namespaces (-want +got):\n%s", diff)
	}
}

// settingsOf returns extraContext.ingress.
func settingsOf(t *testing.T, spec *v1alpha1.HAProxyTemplateConfigSpec) map[string]any {
	t.Helper()
	var values map[string]map[string]any
	if err := json.Unmarshal(spec.TemplatingSettings.ExtraContext.Raw, &values); err != nil {
		t.Fatal(err)
	}
	return values["ingress"]
}

func valueAt(settings map[string]any, path string) any {
	value, _, _ := unstructured.NestedFieldNoCopy(settings, strings.Split(path, ".")...)
	return value
}

func TestExpand_KeepsExplicitlyEmptySettings(t *testing.T) {
	spec := mustExpand(t, `ingress: {listeners: {healthPath: ""}, accessLog: {enabled: false}, traffic: {outlierDetection: false}, publish: {service: {name: ""}}}`)
	for path, want := range map[string]any{"listeners.healthPath": "", "accessLog.enabled": false, "traffic.outlierDetection": false, "publish.service.name": ""} {
		if got := valueAt(settingsOf(t, spec), path); got != want {
			t.Errorf("%s = %v, want %v", path, got, want)
		}
	}
}

type fieldSchema struct {
	Description string
	Default     any
	Properties  map[string]fieldSchema
}

func TestDefaults_MatchTheCRDsDescriptions(t *testing.T) {
	raw, err := os.ReadFile("../../manifests/base/crd/haproxy-haptic.org_haproxytemplateconfigs.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var crd struct {
		Spec struct {
			Versions []struct {
				Schema struct{ OpenAPIV3Schema fieldSchema }
			}
		}
	}
	if err := yaml.Unmarshal(raw, &crd); err != nil {
		t.Fatal(err)
	}
	defaults := settingsOf(t, mustExpand(t, "ingress: {}"))
	var visit func(prefix string, group fieldSchema)
	visit = func(prefix string, group fieldSchema) {
		for name, field := range group.Properties {
			byDefault := valueAt(defaults, prefix+name)
			switch {
			case field.Default != nil:
				t.Errorf("%s%s has a default in the CRD", prefix, name)
			case field.Properties["name"].Description != "": // a reference
				if object := valueAt(defaults, prefix+name+".name"); object != nil && !documentsDefault(field.Description, fmt.Sprintf("{name: %s}", object)) {
					t.Errorf("the description of %s%s lacks its default %v", prefix, name, object)
				}
			case field.Properties != nil:
				visit(prefix+name+".", field)
			case !documentsDefault(field.Description, byDefault):
				t.Errorf("the description of %s%s lacks its default %v", prefix, name, byDefault)
			}
		}
	}
	visit("", crd.Spec.Versions[0].Schema.OpenAPIV3Schema.Properties["spec"].Properties["ingress"])
}

func documentsDefault(description string, value any) bool {
	switch text := fmt.Sprint(value); text {
	case "<nil>", "", "[]", "map[]":
		return true
	default:
		return strings.Contains(strings.NewReplacer("\n", " ", `"`, "", ",", "").Replace(description), "Defaults to "+text+".")
	}
}

func TestSnippetFiles_HaveOnlyCommentsAndUniqueSnippets(t *testing.T) {
	count := 0
	for _, file := range snippetFiles() {
		count += strings.Count(readFile(file), "{{ define ")
		rest := snippetDefinition.ReplaceAllString(readFile(file), "")
		if line := regexp.MustCompile(`(?m)^[^#\n].*`).FindString(rest); line != "" {
			t.Errorf("%s: this line is in no snippet: %s", file, line)
		}
	}
	if got := len(templates().TemplateSnippets); got != count {
		t.Errorf("got %d snippets from %d definitions", got, count)
	}
}
