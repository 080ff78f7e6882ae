package controller_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func TestIntent_ListsWeakenings(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		annotate := func(annotations string) {
			s.PutYAML("Ingress", "shop/admin", `{metadata: {annotations: {`+annotations+`}, managedFields: [{manager: helm, time: "2026-01-01T00:00:00Z"}]},
				spec: {ingressClassName: holdfast, rules: [{host: shop.example, http: {paths: [
				{path: /admin, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}]}}]}}`)
		}
		const allow = "nginx.ingress.kubernetes.io/allowlist-source-range: "
		s.UseIngressLibrary("{}", "[]")
		annotate(allow + "10.0.0.0/16")
		s.Restart()
		Pass(time.Minute)
		first := s.Intent().Checksum
		s.Restart(func() { annotate(allow + "10.0.0.0/8") })
		annotate("")
		for i := range 55 {
			Pass(time.Second)
			annotate(fmt.Sprintf("nginx.ingress.kubernetes.io/proxy-read-timeout: '%d'", i+1))
		}
		Pass(time.Minute)
		s.Restart()

		if names, known := s.Intent().AccessChangedSince(first); !known || fmt.Sprint(names) != "[shop/admin]" {
			t.Errorf("changed access = %q (known: %t), want shop/admin", names, known)
		}
		var got [][]fencing.WeakenedObject
		for _, w := range s.Intent().Weakenings {
			got = append(got, w.Objects)
		}
		want := [][]fencing.WeakenedObject{
			{{Name: "admin", Before: "Restricted (AllowList)", After: "Restricted (AllowList), for more addresses", Reason: "SourcesWidened", FieldManager: "helm"}},
			{{Name: "admin", Before: "Restricted (AllowList)", After: "Public", Reason: "SourcesWidened"}},
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("weakenings (-want +got):\n%s", diff)
		}
	})
}

func TestHistory_NamesRoutedServiceWithAnotherSelector(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.UseIngressLibrary("{}", "[]")
		s.Restart()
		first := s.Intent()
		edit := func(name, label, selector string) {
			s.PutYAML("Service", name, `{metadata: {labels: {a: `+label+`}}, spec: {selector: {app: `+selector+`}, ports: [{name: http, port: 80}]}}`)
			Pass(time.Second)
		}
		edit("shop/web", "a", "blog")
		edit("shop/web", "a", "shop")
		edit("shop/web", "b", "shop")
		edit("shop/unrouted", "a", "shop")
		Pass(time.Minute)
		s.Restart()
		s.Restart(func() { edit("shop/web", "b", "wiki") })

		got := s.Intent()
		if added := len(got.History) - len(first.History); added != 3 || got.Checksum != first.Checksum {
			t.Fatalf("got %d new entries and output %s, want 3 and %s", added, got.Checksum, first.Checksum)
		}
		for _, e := range got.History[:3] {
			if causes := e.Change.Causes; len(causes) != 1 || causes[0].Kind != "Service" || causes[0].Name != "web" {
				t.Errorf("causes = %+v, want the Service web", causes)
			}
		}
	})
}
