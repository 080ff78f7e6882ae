package controller_test

import (
	"testing"
	"time"

	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
)

// A release renames the Service of /, mistypes that of /docs, and deletes the old Service last, as Helm does.
func TestMistakes_HoldEndsWhenItKeepsPathOffline(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		setBackends := func(root, docs string) {
			s.PutYAML("Ingress", "shop/web", `spec: {ingressClassName: holdfast, rules: [{host: shop.example, http: {paths: [
				{path: /, pathType: Prefix, backend: {service: {name: `+root+`, port: {number: 80}}}},
				{path: /docs, pathType: Prefix, backend: {service: {name: `+docs+`, port: {number: 80}}}}]}}]}`)
		}
		s.UseIngressLibrary("{}", "[]")
		s.PutYAML("Service", "shop/docs", `spec: {ports: [{name: http, port: 80}]}`)
		setBackends("web", "docs")
		s.Restart()
		Pass(time.Minute)

		s.PutYAML("Service", "shop/next", `spec: {ports: [{name: http, port: 80}]}`)
		setBackends("next", "dcos")
		Pass(time.Minute)
		s.ExpectHeld("ingresses shop/web")

		s.Remove("Service", "shop/web")
		Pass(10 * time.Second)
		s.ExpectHeld()
		s.ExpectPrefixRows("shop_next_80", 1)
	})
}
