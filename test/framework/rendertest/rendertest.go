// Package rendertest holds the helpers that the tests of internal/render and test/library share. It
// must not import internal/render, because that package's internal tests import it.
package rendertest

import (
	"bytes"
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"errors"
	"flag"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

var update = flag.Bool("update", false, "rewrite golden files")

// ReadFile returns the content of a file, or fails the test.
func ReadFile(t testing.TB, path string) []byte {
	t.Helper()
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return content
}

// ReadTemplate decodes a template from a YAML file, and rejects unknown fields. It expands spec.ingress.
func ReadTemplate(t testing.TB, path string) *v1alpha1.HAProxyTemplateConfig {
	t.Helper()
	raw := ReadFile(t, path)
	out := &v1alpha1.HAProxyTemplateConfig{}
	if err := yaml.UnmarshalStrict(raw, out); err != nil {
		t.Fatal(err)
	}
	spec, err := library.Expand(&out.Spec, out.Namespace)
	if err != nil {
		t.Fatal(err)
	}
	out.Spec = *spec
	return out
}

// WatchedObjects parses multi-document YAML, and groups the objects by the template's watched resources.
func WatchedObjects(t testing.TB, text []byte, template *v1alpha1.HAProxyTemplateConfig) map[string][]*unstructured.Unstructured {
	t.Helper()
	plural := map[string]string{
		"Ingress": "ingresses", "IngressClass": "ingressclasses", "Service": "services", "EndpointSlice": "endpointslices", "Secret": "secrets", "ConfigMap": "configmaps", "Namespace": "namespaces",
	}
	for _, kind := range model.InputKinds {
		plural[kind.Name] = kind.Resource
	}
	objects := map[string][]*unstructured.Unstructured{}
	for name := range template.Spec.WatchedResources {
		objects[name] = nil
	}
	documents := utilyaml.NewYAMLOrJSONDecoder(bytes.NewReader(text), 4096)
	for {
		o := &unstructured.Unstructured{}
		if err := documents.Decode(&o.Object); errors.Is(err, io.EOF) {
			return objects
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
			if !gateway.IsPolicyWatch(name) && resource.APIVersion == o.GetAPIVersion() && resource.Resources == plural[o.GetKind()] {
				objects[name] = append(objects[name], o)
			}
		}
	}
}

// SetSettings changes the settings of an expanded template. Each is a path in spec.ingress with a YAML value, such as
// "listeners.trustedProxies: [192.0.2.1]". It panics if the path or the type is wrong.
func SetSettings(template *v1alpha1.HAProxyTemplateConfig, settings ...string) {
	context := template.Spec.TemplatingSettings.ExtraContext
	var values struct {
		Ingress v1alpha1.IngressConfig `json:"ingress"`
	}
	utilruntime.Must(json.Unmarshal(context.Raw, &values))

	for _, setting := range settings {
		path, value, _ := strings.Cut(setting, ": ")
		for _, name := range slices.Backward(strings.Split(path, ".")) {
			value = "{" + name + ": " + value + "}"
		}
		utilruntime.Must(yaml.UnmarshalStrict([]byte(value), &values.Ingress))
	}

	var err error
	context.Raw, err = json.Marshal(values)
	utilruntime.Must(err)
}

// KeyPair returns a PEM certificate and key for host and any further DNS names.
func KeyPair(t testing.TB, host string, others ...string) (certificate, key []byte) {
	t.Helper()
	return certificates.NewAuthority(t, "authority").Issue(host, func(c *x509.Certificate) { c.DNSNames = append(c.DNSNames, others...) })
}

// TLSSecret returns a Secret of type kubernetes.io/tls.
func TLSSecret(namespace, name string, certificate, key []byte) *unstructured.Unstructured {
	return &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/tls",
		"metadata": map[string]any{"namespace": namespace, "name": name},
		"data": map[string]any{
			"tls.crt": base64.StdEncoding.EncodeToString(certificate), "tls.key": base64.StdEncoding.EncodeToString(key),
		},
	}}
}

// WriteOutput writes an output's files as an agent does, and returns the directory.
func WriteOutput(t testing.TB, out *checkpoint.Output) string {
	t.Helper()
	dir := t.TempDir()
	files := map[string][]byte{out.ConfigurationPath: out.Configuration}
	for _, a := range out.Artifacts {
		files[a.RuntimePath] = a.Content
	}
	for path, content := range files {
		path = filepath.Join(dir, path)
		if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(path, content, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

// CheckWithHAProxy validates an output as the controller does.
func CheckWithHAProxy(t testing.TB, out *checkpoint.Output) {
	t.Helper()
	verdict, err := check.New(requires.HAProxy(t), t.TempDir()).Check(t.Context(), out, check.NewOutput)
	if err != nil || verdict.Outcome != check.Valid {
		t.Errorf("Check() = %+v, %v, want a valid output:\n%s", verdict, err, out.Configuration)
	}
}

// CheckGolden compares rendered files with the golden files in testdata/<template>.
func CheckGolden(t testing.TB, template string, files map[string][]byte) {
	t.Helper()
	for name, content := range files {
		golden := filepath.Join("testdata", template, name)
		if *update {
			if err := os.MkdirAll(filepath.Dir(golden), 0o755); err != nil {
				t.Fatal(err)
			}
			if err := os.WriteFile(golden, content, 0o644); err != nil {
				t.Fatal(err)
			}
		}
		want := ReadFile(t, golden)
		if diff := cmp.Diff(string(want), string(content)); diff != "" {
			t.Errorf("%s (-want +got):\n%s", name, diff)
		}
	}
}
