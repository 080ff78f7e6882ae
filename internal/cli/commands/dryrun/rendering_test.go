package dryrun

import (
	"testing"
	"time"

	"sigs.k8s.io/yaml"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestRender_ReusesRendererAndStandIns(t *testing.T) {
	inputsWith := func(host string) inputs {
		ingress := &object{}
		manifest := `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: a, name: a}, spec: {ingressClassName: edge,
  tls: [{secretName: tls, hosts: [` + host + `]}], rules: [{host: ` + host + `}]}}`
		if err := yaml.Unmarshal([]byte(manifest), &ingress.Object); err != nil {
			t.Fatal(err)
		}

		template := &v1alpha1.HAProxyTemplateConfig{}
		template.Namespace = "edge"
		if err := yaml.Unmarshal([]byte("ingress: {class: edge}"), &template.Spec); err != nil {
			t.Fatal(err)
		}
		return inputs{template: template, objects: map[objectID]*object{idOf(ingress): ingress}}
	}

	r := newRun(Request{Now: time.Now()})
	render := func(in inputs) (*rendering, *object) {
		rendered, err := r.render(t.Context(), in)
		if err != nil {
			t.Fatal(err)
		}

		for _, kind := range rendered.snapshot {
			for _, o := range kind.Objects {
				if idOf(o) == (objectID{secretKind, "a", "tls"}) {
					return rendered, o
				}
			}
		}

		t.Fatal("the Secret has no stand-in")
		return nil, nil
	}

	first, firstSecret := render(inputsWith("a.example"))
	if again, secret := render(inputsWith("a.example")); again.renderer != first.renderer || secret != firstSecret {
		t.Error("equal inputs were compiled again, or got a new stand-in")
	}
	if _, secret := render(inputsWith("b.example")); secret == firstSecret {
		t.Error("another host got the same certificate")
	}

	other := inputsWith("a.example")
	other.template.Namespace = "other"
	if rendered, _ := render(other); rendered.renderer == first.renderer {
		t.Error("another template got the same renderer")
	}
}
