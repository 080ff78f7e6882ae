package chart

import (
	"fmt"
	"strings"
	"testing"
)

func TestChart_GatewayAPI(t *testing.T) {
	const (
		enabled = "gatewayAPI: {enabled: true}\n"
		all     = "spec: {ingress: {gatewayAPI: {gateways: ['*']}}}\n"
		binding = "ClusterRoleBinding//holdfast-controller-gateway-api"
	)
	for _, tc := range []struct {
		name, values string
		want         map[string]string
	}{
		{"settings are merged", enabled + "spec: {ingress: {gatewayAPI: {gateways: [a/*], exclusive: true}}}", map[string]string{
			template + settings + "gatewayAPI": "{class: holdfast, gateways: [a/*], exclusive: true}",
		}},
		{"own class", enabled + "spec: {ingress: {gatewayAPI: {class: web, gateways: [a/b]}}}", map[string]string{
			template + settings + "gatewayAPI":      "{class: web, gateways: [a/b]}",
			"GatewayClass//web spec.controllerName": "github.com/holdfast-project/holdfast/web",
			"GatewayClass//holdfast":                "null",
		}},
		{"each fleet has its own class", enabled + all + "namespaces: [a, b]", map[string]string{
			"HAProxyTemplateConfig/a/edge" + settings + "gatewayAPI": "{class: holdfast, gateways: ['*']}",
			"HAProxyTemplateConfig/b/edge" + settings + "gatewayAPI": "{class: holdfast-b, gateways: ['*']}",
			"GatewayClass//holdfast-b spec.controllerName":           "github.com/holdfast-project/holdfast/holdfast-b",
			binding + " subjects.1.namespace":                        "b",
		}},
		{"routes are withheld from the API server", enabled + all + "apiserver: {servedRoutes: {watchRoutes: false}}", map[string]string{
			"ClusterRole//holdfast-apiserver-gateway-api": "null",
		}},
		{"shared class", all + "gatewayAPI: {enabled: true, createClass: false}", map[string]string{
			"GatewayClass//holdfast":          "null",
			binding + " subjects.0.namespace": "edge",
		}},
		{"custom template", enabled + "spec: {haproxyConfig: {template: x}, templatingSettings: {extraContext: {ingress: {gatewayAPI: {class: web}}}}}", map[string]string{
			template + " spec.ingress":        "null",
			"GatewayClass//web metadata.name": "web",
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			check(t, render(t, tc.values), tc.want)
		})
	}
}

func TestChart_GatewayAPIIsOffByDefault(t *testing.T) {
	// The reused values of an earlier release lack the key.
	for _, values := range []string{"", "gatewayAPI: null"} {
		for key, object := range render(t, values) {
			if strings.Contains(fmt.Sprint(object["apiVersion"], object["rules"]), "gateway") {
				t.Errorf("with the values %q, %s refers to the Gateway API", values, key)
			}
		}
	}
}

func TestChart_GatewayAPIRejectsInconsistentValues(t *testing.T) {
	for values, want := range map[string]string{
		"spec: {ingress: {gatewayAPI: {}}}":                        "set gatewayAPI.enabled=true",
		"{gatewayAPI: {enabled: true}, mode: audit}":               "needs mode=full",
		"{gatewayAPI: {enabled: true}, ingress: {enabled: false}}": "gatewayAPI.exclusive",
		"{gatewayAPI: {enabled: true}, namespaces: [a, b], spec: {ingress: {gatewayAPI: {class: web, gateways: [a/b]}}}}": "the same Gateways",
		"gatewayAPI: {enabled: true}": "needs spec.ingress.gatewayAPI.gateways",
	} {
		t.Run(values, func(t *testing.T) {
			t.Parallel()
			if _, err := tryRender(t, values); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("error = %v, want %q", err, want)
			}
		})
	}
}
