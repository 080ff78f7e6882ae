package render

import (
	"context"
	"math/rand/v2"
	"os/exec"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// smallTemplate is the path of a template that uses most features once.
const smallTemplate = "testdata/small/template.yaml"

// ingressTemplate is the path of the built-in template, whose own tests are in test/library.
const ingressTemplate = "../../manifests/examples/ingress.yaml"

// templateOf returns an HAProxyTemplateConfig with the given main template and spec changes.
func templateOf(configuration string, change ...func(*v1alpha1.HAProxyTemplateConfigSpec)) *v1alpha1.HAProxyTemplateConfig {
	t := &v1alpha1.HAProxyTemplateConfig{}
	t.Name = "edge"
	t.Namespace = "edge"
	t.Spec.HAProxyConfig.Template = configuration
	for _, c := range change {
		c(&t.Spec)
	}
	return t
}

func snippet(name, text string) func(*v1alpha1.HAProxyTemplateConfigSpec) {
	return func(s *v1alpha1.HAProxyTemplateConfigSpec) { put(&s.TemplateSnippets, name, text) }
}

func withHTTPResource(name string) func(*v1alpha1.HAProxyTemplateConfigSpec) {
	return func(s *v1alpha1.HAProxyTemplateConfigSpec) {
		s.HTTPResources = map[string]v1alpha1.HTTPResource{name: {URL: "http://host/"}}
	}
}

func indexed(name string, by ...string) func(*v1alpha1.HAProxyTemplateConfigSpec) {
	return func(s *v1alpha1.HAProxyTemplateConfigSpec) {
		s.WatchedResources = map[string]v1alpha1.WatchedResource{name: {IndexBy: by}}
	}
}

func mapFile(name, text string) func(*v1alpha1.HAProxyTemplateConfigSpec) {
	return func(s *v1alpha1.HAProxyTemplateConfigSpec) { put(&s.Maps, name, text) }
}

func put(m *map[string]v1alpha1.Template, name, text string) {
	if *m == nil {
		*m = map[string]v1alpha1.Template{}
	}
	(*m)[name] = v1alpha1.Template{Template: text}
}

func extraContext(raw string) func(*v1alpha1.HAProxyTemplateConfigSpec) {
	return func(s *v1alpha1.HAProxyTemplateConfigSpec) {
		s.TemplatingSettings.ExtraContext = &runtime.RawExtension{Raw: []byte(raw)}
	}
}

const head = "global\n  default-path config\n"

func renderOnce(t *testing.T, template *v1alpha1.HAProxyTemplateConfig, snapshot Snapshot) (*checkpoint.Output, error) {
	t.Helper()
	r, err := Compile(template)
	if err != nil {
		return nil, err
	}
	if len(template.Spec.HTTPResources) > 0 {
		snapshot = snapshot.withDocuments(smallDocuments)
	}
	out, err := r.Render(t.Context(), snapshot, Options{})
	if err != nil {
		return nil, err
	}
	return out.Output, nil
}

func mustCompile(t *testing.T, template *v1alpha1.HAProxyTemplateConfig) *Renderer {
	t.Helper()
	r, err := Compile(template)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func mustRender(t *testing.T, r *Renderer, snapshot Snapshot, options Options) *RenderedOutput {
	t.Helper()
	out, err := r.Render(t.Context(), snapshot, options)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func mustRenderOnce(t *testing.T, template *v1alpha1.HAProxyTemplateConfig, snapshot Snapshot) *checkpoint.Output {
	t.Helper()
	out, err := renderOnce(t, template, snapshot)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func TestRender_MatchesGoldenFiles(t *testing.T) {
	out := mustRenderOnce(t, rendertest.ReadTemplate(t, smallTemplate), smallSnapshot(t))
	files := map[string][]byte{"haproxy.cfg": out.Configuration}
	for _, a := range out.Artifacts {
		files[a.RuntimePath] = a.Content
	}
	rendertest.CheckGolden(t, "small", files)
}

// The test repeats the verification that a checkpoint reader performs, without using the code
// under test.
func TestRender_SectionsCoverConfiguration(t *testing.T) {
	out := mustRenderOnce(t, rendertest.ReadTemplate(t, smallTemplate), smallSnapshot(t))
	rest := out.Configuration
	backends := 0
	for i, section := range out.Plan.Sections {
		if section.Length > int64(len(rest)) {
			t.Fatalf("section %d has %d bytes, %d are left", i, section.Length, len(rest))
		}
		text := rest[:section.Length]
		rest = rest[section.Length:]
		if got := plan.Digest(text); got != section.TextDigest {
			t.Errorf("section %d has digest %s, but the plan declares %s", i, got, section.TextDigest)
		}
		if section.Kind == plan.SectionBackend {
			backends++
			record := out.Plan.Backends[section.Name]
			if record.TextDigest != section.TextDigest || !strings.HasPrefix(string(text), "backend "+section.Name+"\n") {
				t.Errorf("section %d is not the text of backend %s", i, section.Name)
			}
		}
	}
	if len(rest) > 0 {
		t.Errorf("%d bytes belong to no section", len(rest))
	}
	if backends != 2 || len(out.Plan.Backends) != 2 || len(out.Backends) != 2 {
		t.Errorf("got %d backend sections, %d records, %d texts, want 2 of each", backends, len(out.Plan.Backends), len(out.Backends))
	}
	id, err := out.Plan.ComputeID()
	if err != nil || id != out.Plan.ID {
		t.Errorf("plan ID = %s, but ComputeID() = %s, %v", out.Plan.ID, id, err)
	}
	if _, err := checkpoint.EncodePayload(out); err != nil {
		t.Errorf("EncodePayload() error = %v", err)
	}
}

func TestRender_PassesHAProxyCheck(t *testing.T) {
	binary := requires.HAProxy(t)
	out := mustRenderOnce(t, rendertest.ReadTemplate(t, smallTemplate), smallSnapshot(t))
	// The fixture's certificate is a placeholder, so that the repository contains no private key.
	out.Configuration = []byte(strings.ReplaceAll(string(out.Configuration), " ssl crt ssl/web.pem", ""))
	cmd := exec.Command(binary, "-c", "-dr", "-f", "haproxy.cfg")
	cmd.Dir = rendertest.WriteOutput(t, out)
	cmd.Env = []string{"POD_IP=127.0.0.1"}
	if output, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("haproxy rejected the output: %v\n%s", err, output)
	}
}

func TestRender_StopsWhenContextIsCanceled(t *testing.T) {
	r := mustCompile(t, templateOf(head+"{{ range until 1000000 }}{{ end }}"))
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := r.Render(ctx, nil, Options{}); err == nil {
		t.Error("Render() succeeded with a canceled context")
	}
}

func TestRender_TemplateCannotAffectNextRender(t *testing.T) {
	objects := []*unstructured.Unstructured{object(t, "{apiVersion: v1, kind: ConfigMap, metadata: {name: a, namespace: n}, data: {k: v}}")}
	r := mustCompile(t, templateOf(head+"{{ range resources \"c\" }}{{ $_ := set .data \"k\" (printf \"%sx\" .data.k) }}# {{ .data.k }}\n{{ end }}{{ $_ := set . \"n\" (add1 .n) }}# {{ .n }}\n", extraContext(`{"n":1}`)))
	for range 2 {
		out := mustRender(t, r, Snapshot{"c": {Objects: objects}}, Options{})
		if diff := cmp.Diff(head+"# vx\n# 2\n", string(out.Configuration)); diff != "" {
			t.Fatalf("Render() (-want +got):\n%s", diff)
		}
	}
}

func TestShared_ComputedOnceAndCopied(t *testing.T) {
	template := templateOf(head+`{{ $v := shared "v" }}{{ $_ := set $v "a" "changed" }}# {{ $v.a }} {{ (shared "v").a }}`+"\n",
		snippet("v", `{{ $_ := set . "n" (add1 .n) }}{{ dict "a" (printf "made %d" .n) | toJson }}`),
		mapFile("m.map", `{{ (shared "v").a }} {{ .n }}`), extraContext(`{"n":1}`))
	for range 2 {
		out := mustRenderOnce(t, template, nil)
		got := []string{string(out.Configuration), string(out.Artifacts[0].Content)}
		if diff := cmp.Diff([]string{head + "# changed made 2\n", "made 2 1"}, got); diff != "" {
			t.Errorf("Render() (-want +got):\n%s", diff)
		}
	}
}

func TestLookup_MatchesLeadingIndexValues(t *testing.T) {
	slice := func(name, service, zone string) *unstructured.Unstructured {
		return object(t, "{apiVersion: discovery.k8s.io/v1, kind: EndpointSlice, metadata: {name: "+name+", namespace: n, labels: {svc: "+service+"}}, zones: ["+zone+"]}")
	}
	snapshot := Snapshot{"slices": {
		Objects: []*unstructured.Unstructured{slice("c", "web", "west"), slice("a", "web", "east, west, east"), slice("b", "api", "east"),
			slice("d", "web", ""), slice("e", "web", "")},
	}}
	r := mustCompile(t, templateOf(head+`# {{ range lookup "slices" "web" }}{{ .metadata.name }} {{ end }}`+
		`| {{ range lookup "slices" "web" "east" }}{{ .metadata.name }} {{ end }}`+
		`| {{ len (lookup "slices" "none") }} {{ with resource "slices" "n" "zz" }}found{{ else }}nil{{ end }}`+"\n", indexed("slices", "metadata.labels.svc", "{.zones[*]}")))
	out := mustRender(t, r, snapshot, Options{})
	if diff := cmp.Diff(head+"# a c d e | a | 0 nil\n", string(out.Configuration)); diff != "" {
		t.Errorf("Render() (-want +got):\n%s", diff)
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
	pem := slices.Concat(rendertest.KeyPair(t, "a.example"))
	renewed := slices.Concat(rendertest.KeyPair(t, "b.example"))
	artifacts("two", pem)
	if got := artifacts("two", renewed); !slices.ContainsFunc(got, func(a checkpoint.Artifact) bool { return slices.Equal(a.Content, renewed) }) {
		t.Error("the output lacks the renewed certificate")
	}
}

func TestRender_IndependentOfObjectOrder(t *testing.T) {
	template := rendertest.ReadTemplate(t, smallTemplate)
	snapshot := smallSnapshot(t)
	first := mustRenderOnce(t, template, snapshot)
	for i := range 20 {
		for _, kind := range snapshot {
			rand.Shuffle(len(kind.Objects), reflect.Swapper(kind.Objects))
		}
		// Each render has a new Renderer, so that caches cannot hide a dependency on order.
		if again := mustRenderOnce(t, template, snapshot); !reflect.DeepEqual(first, again) { // cmp.Diff is slower than a render
			t.Fatalf("render %d differs (-first +again):\n%s", i, cmp.Diff(first, again))
		}
	}
}
