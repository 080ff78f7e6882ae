package controller

import (
	"testing"
	"time"
)

// A release renames the Service of /, mistypes that of /docs, and deletes the old Service last, as Helm does.
func TestMistakes_HoldEndsWhenItKeepsPathOffline(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		setBackends := func(root, docs string) {
			s.putYAML("Ingress", "shop/web", `spec: {ingressClassName: holdfast, rules: [{host: shop.example, http: {paths: [
				{path: /, pathType: Prefix, backend: {service: {name: `+root+`, port: {number: 80}}}},
				{path: /docs, pathType: Prefix, backend: {service: {name: `+docs+`, port: {number: 80}}}}]}}]}`)
		}
		s.useIngressLibrary("{}", "[]")
		s.putYAML("Service", "shop/docs", `spec: {ports: [{name: http, port: 80}]}`)
		setBackends("web", "docs")
		s.restart()
		pass(time.Minute)

		s.putYAML("Service", "shop/next", `spec: {ports: [{name: http, port: 80}]}`)
		setBackends("next", "dcos")
		pass(time.Minute)
		s.expectHeld("ingresses shop/web")

		s.remove("Service", "shop/web")
		pass(10 * time.Second)
		s.expectHeld()
		s.expectPrefixRows("shop_next_80", 1)
	})
}
