package render

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"io"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// ingressTemplate is the path of the Ingress library, the example template that users start from.
const ingressTemplate = "../../manifests/examples/ingress.yaml"

// readObjects parses multi-document YAML into a snapshot of the resources that the template
// watches.
func readObjects(t *testing.T, text []byte, template *v1alpha1.HAProxyTemplateConfig) Snapshot {
	t.Helper()
	plural := map[string]string{"Ingress": "ingresses", "IngressClass": "ingressclasses", "Service": "services", "EndpointSlice": "endpointslices", "Secret": "secrets", "ConfigMap": "configmaps", "Namespace": "namespaces"}
	snapshot := Snapshot{}
	for name := range template.Spec.WatchedResources {
		snapshot[name] = Kind{}
	}
	documents := utilyaml.NewYAMLOrJSONDecoder(bytes.NewReader(text), 4096)
	for {
		o := &unstructured.Unstructured{}
		if err := documents.Decode(&o.Object); errors.Is(err, io.EOF) {
			return snapshot
		} else if err != nil {
			t.Fatal(err)
		}
		raw, err := o.MarshalJSON()
		if err != nil {
			t.Fatal(err)
		}
		if err := o.UnmarshalJSON(raw); err != nil {
			t.Fatal(err)
		}
		for name, resource := range template.Spec.WatchedResources {
			if resource.APIVersion == o.GetAPIVersion() && resource.Resources == plural[o.GetKind()] {
				kind := snapshot[name]
				kind.Objects = append(kind.Objects, o)
				snapshot[name] = kind
			}
		}
	}
}

// setIngressOption adds a JSON field to extraContext.ingress of the Ingress library.
func setIngressOption(t *testing.T, template *v1alpha1.HAProxyTemplateConfig, option string) {
	t.Helper()
	const empty = `"defaultCertificate":{}`
	values := template.Spec.TemplatingSettings.ExtraContext
	if !bytes.Contains(values.Raw, []byte(empty)) {
		t.Fatalf("defaultCertificate not found in extraContext: %s", values.Raw)
	}
	if !strings.HasPrefix(option, `"defaultCertificate"`) {
		option = empty + "," + option
	}
	values.Raw = bytes.Replace(values.Raw, []byte(empty), []byte(option), 1)
}

// keyPair returns a PEM certificate and key for host and any further DNS names.
func keyPair(t *testing.T, host string, others ...string) (certificate, key []byte) {
	t.Helper()
	return certificates.NewAuthority(t, "authority").Issue(host, func(c *x509.Certificate) { c.DNSNames = append(c.DNSNames, others...) })
}

func tlsSecret(namespace, name string, certificate, key []byte) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
		"metadata": map[string]any{"namespace": namespace, "name": name},
		"data": map[string]any{
			"tls.crt": base64.StdEncoding.EncodeToString(certificate), "tls.key": base64.StdEncoding.EncodeToString(key),
		},
	}}
}

// ingressSnapshot returns the objects in testdata with newly generated certificates. In the Secret
// broken-tls, the key does not match the certificate.
func ingressSnapshot(t *testing.T, template *v1alpha1.HAProxyTemplateConfig) Snapshot {
	t.Helper()
	text := readFile(t, "testdata/ingress/objects.yaml")
	snapshot := readObjects(t, text, template)
	shopCert, shopKey := keyPair(t, "shop.example.org")
	blogCert, blogKey := keyPair(t, "*.blog.example.org")
	kind := snapshot["certificates"]
	kind.Objects = append(kind.Objects, tlsSecret("shop", "shop-tls", shopCert, shopKey),
		tlsSecret("blog", "blog-tls", blogCert, blogKey), tlsSecret("blog", "broken-tls", shopCert, blogKey))
	snapshot["certificates"] = kind
	return snapshot
}

func renderIngress(t *testing.T) *checkpoint.Output {
	t.Helper()
	template := loadStreamedLibrary(t)
	return mustRenderOnce(t, template, ingressSnapshot(t, template))
}

func TestIngressLibrary_MatchesGoldenFiles(t *testing.T) {
	out := renderIngress(t)
	files := map[string][]byte{"haproxy.cfg": out.Configuration}
	var certificates []string
	for _, a := range out.Artifacts {
		if a.Family == checkpoint.Certificate {
			certificates = append(certificates, a.RuntimePath)
			continue
		}
		files[a.RuntimePath] = a.Content
	}
	if diff := cmp.Diff([]string{"ssl/blog_blog-tls.pem", "ssl/shop_shop-tls.pem"}, certificates); diff != "" {
		t.Errorf("certificates (-want +got):\n%s", diff)
	}
	checkGolden(t, "ingress", files)
}

func TestIngressLibrary_RejectsUnknownSettings(t *testing.T) {
	template := loadTemplate(t, ingressTemplate)
	values := template.Spec.TemplatingSettings.ExtraContext
	values.Raw = bytes.Replace(values.Raw, []byte(`"custom":{}`), []byte(`"custom":{"own":1}`), 1)
	if _, err := renderOnce(t, template, ingressSnapshot(t, template)); err != nil {
		t.Errorf("rendering with a custom value: %v", err)
	}
	values.Raw = bytes.Replace(values.Raw, []byte("{"), []byte(`{"trustedProxys":["10.0.0.0/8"],`), 1)
	_, err := renderOnce(t, template, ingressSnapshot(t, template))
	if want := "unknown setting trustedProxys; correct its name"; err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("error = %v, want %q", err, want)
	}
}

// The fake API server validates the object against the CRD in the manifests, as a real one does.
func TestIngressLibrary_PassesCRDValidation(t *testing.T) {
	server := fakeapi.New(fakeapi.Options{})
	client := versioned.NewForConfigOrDie(server.Config(fakeapi.Admin)).HapticV1alpha1().HAProxyTemplateConfigs("edge")
	template := loadTemplate(t, ingressTemplate)
	if _, err := client.Create(t.Context(), template, metav1.CreateOptions{}); err != nil {
		t.Error(err)
	}
	template.Name = "other"
	template.Spec.HTTPResources = map[string]v1alpha1.HTTPResource{"x": {URL: "file:///etc/passwd"}}
	if _, err := client.Create(t.Context(), template, metav1.CreateOptions{}); !apierrors.IsInvalid(err) {
		t.Errorf("Create() error = %v, want one about the URL", err)
	}
}

func TestIngressLibrary_PassesHAProxyCheck(t *testing.T) {
	checkWithHAProxy(t, renderIngress(t))
	checkWithHAProxy(t, renderObjects(t, "").Output)
}

// The new output must inherit the previous output's validation, so that it needs neither "haproxy
// -c" nor a reload.
func TestIngressLibrary_RouteToExistingBackendInheritsValidation(t *testing.T) {
	objects := ingressYAML(1, "a", "one", "x.example", rootToWeb+"}")
	before := renderObjects(t, objects)
	after := renderObjects(t, objects+ingressYAML(2, "a", "two", "y.example", rootToWeb+"}"))
	if before.Plan.ID == after.Plan.ID || !plan.InheritsValidation(before.Plan, before.Configuration, after.Plan, after.Configuration) {
		t.Error("plan.Inherits() = false after adding a host for an existing backend, or the plan is unchanged")
	}
}

// A renewal changes nothing except for the content of one certificate.
func TestRender_ReplacesRenewedCertificate(t *testing.T) {
	renderer := mustCompile(t, templateOf(head+`# {{ http "comment" }} {{ certificate "a.pem" (http "pem") }}`+"\n", mapFile("a.map", "k v"),
		func(s *v1alpha1.HAProxyTemplateConfigSpec) {
			s.HTTPResources = map[string]v1alpha1.HTTPResource{"comment": {}, "pem": {}}
		}))
	artifacts := func(comment string, pem []byte) []checkpoint.Artifact {
		output := mustRender(t, renderer, Snapshot{}.withDocuments(map[string]string{"comment": comment, "pem": string(pem)}), Options{})
		return output.Artifacts
	}
	pem := slices.Concat(keyPair(t, "a.example"))
	renewed := slices.Concat(keyPair(t, "b.example"))
	artifacts("two", pem)
	if got := artifacts("two", renewed); !slices.ContainsFunc(got, func(a checkpoint.Artifact) bool { return slices.Equal(a.Content, renewed) }) {
		t.Error("the output lacks the renewed certificate")
	}
}
