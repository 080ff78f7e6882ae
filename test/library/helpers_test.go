package library

import (
	"reflect"
	"sync"
	"testing"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// loadTemplate puts the built-in template into strict mode, so that HAProxy can serve its outputs without an agent.
func loadTemplate(t testing.TB, path string) *v1alpha1.HAProxyTemplateConfig {
	t.Helper()
	template := rendertest.ReadTemplate(t, path)
	if path == ingressTemplate {
		addHopIfAsked(t, template)
		template.Spec.Recovery.Strict = true
		template.Spec.WatchedResources["endpoints"] = render.EndpointWatches(&template.Spec)["services.endpoints"]
	}
	return template
}

// loadStreamedLibrary returns the built-in template as it is shipped.
func loadStreamedLibrary(t *testing.T) *v1alpha1.HAProxyTemplateConfig {
	t.Helper()
	template := rendertest.ReadTemplate(t, ingressTemplate)
	addHopIfAsked(t, template)
	return template
}

func readObjects(t testing.TB, text []byte, template *v1alpha1.HAProxyTemplateConfig) render.Snapshot {
	t.Helper()
	snapshot := render.Snapshot{}
	for name, objects := range rendertest.WatchedObjects(t, text, template) {
		snapshot[name] = render.Kind{Objects: objects}
	}
	return snapshot
}

func renderOnce(t *testing.T, template *v1alpha1.HAProxyTemplateConfig, snapshot render.Snapshot) (*checkpoint.Output, error) {
	t.Helper()
	r, err := render.Compile(template)
	if err != nil {
		return nil, err
	}
	out, err := r.Render(t.Context(), snapshot, render.Options{})
	if err != nil {
		return nil, err
	}
	return out.Output, nil
}

func mustCompile(t testing.TB, template *v1alpha1.HAProxyTemplateConfig) *render.Renderer {
	t.Helper()
	r, err := render.Compile(template)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// compiledTemplate has a Renderer that has never rendered.
type compiledTemplate struct {
	template *v1alpha1.HAProxyTemplateConfig
	unused   render.Renderer
}

// lastCompiled has the latest compiledTemplate of each running test. Tests share none, because the copies of a Renderer
// must not render concurrently.
var lastCompiled sync.Map

// freshRenderer is like mustCompile, but faster if the test's previous call had an equal template. The result has no
// state of earlier renders. Do not call its method Reject.
func freshRenderer(t *testing.T, template *v1alpha1.HAProxyTemplateConfig) *render.Renderer {
	t.Helper()
	value, _ := lastCompiled.Load(t)
	last, found := value.(compiledTemplate)
	if !found {
		t.Cleanup(func() { lastCompiled.Delete(t) })
	}

	if !reflect.DeepEqual(last.template, template) {
		last.template = template.DeepCopy()
		last.unused = *mustCompile(t, last.template)
		lastCompiled.Store(t, last)
	}
	return &last.unused
}

func mustRender(t testing.TB, r *render.Renderer, snapshot render.Snapshot, options render.Options) *render.RenderedOutput {
	t.Helper()
	out, err := r.Render(t.Context(), snapshot, options)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func mustRenderOnce(t *testing.T, template *v1alpha1.HAProxyTemplateConfig, snapshot render.Snapshot) *checkpoint.Output {
	t.Helper()
	out, err := renderOnce(t, template, snapshot)
	if err != nil {
		t.Fatal(err)
	}
	return out
}
