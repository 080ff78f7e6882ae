package core

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// After an upgrade of the controller, the accepted objects fail with the accepted template. The gate would allow
// omitting a protected Ingress, because that only closes its routes.
func TestRound_OutdatedTemplateOmitsNoAcceptedObjects(t *testing.T) {
	ingress := &Object{Object: map[string]any{"kind": "Ingress", "metadata": map[string]any{"namespace": "shop", "name": "web"}}}
	objects := render.Snapshot{"ingresses": {Objects: []*Object{ingress}}}
	for reason, want := range map[render.Reason]phase{render.ReasonTemplateOutdated: failed, render.ReasonRenderFailed: withoutNamespaces} {
		r := newRound(Source{Objects: objects}, objects)
		r.start()
		r.observeAllChanges(&build.Failure{Reason: string(reason), Suspects: []Key{render.KeyOf("ingresses", ingress)}}, nil)
		if r.phase != want {
			t.Errorf("%s: phase = %v, want %v", reason, r.phase, want)
		}
	}
}
