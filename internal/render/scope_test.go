package render

import (
	"fmt"
	"maps"
	"slices"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

func TestChangeFilter_PostponesOnlyUnservedObjects(t *testing.T) {
	ingress := func(namespace, class, annotations string) *unstructured.Unstructured {
		return object(t, fmt.Sprintf(`{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: %s, name: web, annotations: {%s}},
  spec: {ingressClassName: %q, tls: [{secretName: web}], defaultBackend: {service: {name: default}}, rules: [{http: {paths: [{backend: {service: {name: web}}}]}}]}}`, namespace, annotations, class))
	}
	named := func(kind, namespace, name string) *unstructured.Unstructured {
		return object(t, fmt.Sprintf(`{apiVersion: v1, kind: %s, metadata: {namespace: %s, name: %s, labels: {kubernetes.io/service-name: %[3]s}}}`, kind, namespace, name))
	}
	with := func(s Snapshot, objects ...*unstructured.Unstructured) Snapshot {
		s = maps.Clone(s)
		for _, o := range objects {
			s[o.GetKind()] = Kind{Objects: append(slices.Clone(s[o.GetKind()].Objects), o)}
		}
		return s
	}
	template := rendertest.ReadTemplate(t, ingressTemplate)
	rendertest.SetSettings(template, `tls.defaultCertificate: {"namespace": "tls", "name": "default"}`, `tenants.authURLs: ["http://login.sso.svc/"]`, `tenants.sharedClientCAs: ["pki/ca"]`)
	library := mustCompile(t, template)
	template.Spec.HAProxyConfig.Template += `{{ if true }}{{ range resources "services" }}{{ end }}{{ end }}`
	custom := mustCompile(t, template)
	base := with(Snapshot{"Service": {}, "Secret": {}, "EndpointSlice": {}, "IngressClass": {}},
		ingress("shop", "holdfast", `nginx.ingress.kubernetes.io/auth-url: "http://login.sso.svc/check"`), ingress("other", "other", ""))
	now := time.Unix(1, 0)
	accepted := []*unstructured.Unstructured{ingress("held", "holdfast", "")}

	for name, tc := range map[string]struct {
		changed *unstructured.Unstructured
		want    int
	}{
		"Ingress of another class": {ingress("new", "other", ""), 0},
		"Service of another fleet": {named("Service", "other", "web"), 0},
		"Secret of another fleet":  {named("Secret", "other", "web"), 0},
		"served Ingress":           {ingress("new", "holdfast", ""), 1},
		"class annotation":         {ingress("new", "other", "kubernetes.io/ingress.class: holdfast"), 1},
		"Ingress without a class":  {ingress("new", "", ""), 1},
		"served Service":           {named("Service", "shop", "web"), 1},
		"served endpoints":         {named("EndpointSlice", "shop", "web"), 0},
		"authentication server":    {named("Service", "sso", "login"), 1},
		"accepted revision":        {named("Service", "held", "web"), 1},
		"earlier revision":         {named("Service", "earlier", "web"), 1},
		"shared CA":                {named("Secret", "pki", "ca"), 1},
		"default certificate":      {named("Secret", "tls", "default"), 1},
		"published Service":        {named("Service", "edge", "proxy"), 1},
		"other kind":               {named("IngressClass", "other", "other"), 1},
	} {
		t.Run(name, func(t *testing.T) {
			expect := func(what string, r *Renderer, from, to Snapshot, want int) {
				f := r.NewChangeFilter()
				f.Apply(with(from, ingress("earlier", "holdfast", "")), accepted, now)
				before := f.Apply(from, accepted, now)
				if got := len(f.Apply(to, accepted, now).Diff(before)); got != want {
					t.Errorf("%s: got %d changes, want %d", what, got, want)
				}
			}
			expect("creation", library, base, with(base, tc.changed), tc.want)
			expect("deletion", library, with(base, tc.changed), base, tc.want)
			expect("template that reads objects", custom, base, with(base, tc.changed), 1)
		})
	}

	t.Run("an unreferenced object waits only briefly", func(t *testing.T) {
		f := library.NewChangeFilter()
		f.Apply(base, nil, now)
		s := with(base, named("Service", "shop", "unused"), named("Secret", "shop", "unused"))
		dueAt := now.Add(unreferencedDelay)
		for _, at := range []time.Time{now, dueAt.Add(-1)} {
			if missing := s.Diff(f.Apply(s, nil, at)); len(missing) != 2 || !f.DueAt().Equal(dueAt) {
				t.Errorf("%d objects are postponed until %v, want 2 until %v", len(missing), f.DueAt(), dueAt)
			}
		}
		if missing := s.Diff(f.Apply(s, nil, dueAt)); len(missing) > 0 || !f.DueAt().IsZero() {
			t.Errorf("still postponed until %v: %v", f.DueAt(), missing)
		}
	})

	t.Run("postponed objects appear with their Ingress", func(t *testing.T) {
		f := library.NewChangeFilter()
		f.Apply(base, nil, now)
		s := with(base, named("Service", "new", "web"), named("Secret", "new", "web"))
		f.Apply(s, nil, now)
		s = with(s, ingress("new", "holdfast", ""))
		if missing := s.Diff(f.Apply(s, nil, now)); len(missing) > 0 {
			t.Errorf("still postponed: %v", missing)
		}
	})
}

func TestChangeFilter_SharesItsConversionsWithTheRenderer(t *testing.T) {
	renderer := mustCompile(t, rendertest.ReadTemplate(t, ingressTemplate))
	filter := renderer.NewChangeFilter()

	for _, host := range []string{"a.example", "b.example"} {
		ingress := object(t, `{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {namespace: shop, name: web},
  spec: {ingressClassName: holdfast, rules: [{host: `+host+`}]}}`)
		in, err := renderer.ingressInput(filter.Apply(Snapshot{"ingresses": {Objects: []*unstructured.Unstructured{ingress}}}, nil, time.Time{}))
		if err != nil {
			t.Fatal(err)
		}

		if typed, _ := filter.ToTyped(ingress); typed != in.Ingresses[0] || in.Ingresses[0].Spec.Rules[0].Host != host {
			t.Errorf("the renderer has %v, want the filter's conversion of the Ingress for %s", in.Ingresses[0], host)
		}
		if len(filter.converted) != 1 {
			t.Errorf("the filter keeps %d revisions, want 1", len(filter.converted))
		}
	}
}
