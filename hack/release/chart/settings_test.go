package chart

import (
	"strings"
	"testing"
)

func TestChart_PassesSpecThrough(t *testing.T) {
	const (
		typed = `{ingress: {class: nginx, accessLog: {enabled: false}, listeners: {healthPath: ""}, limits: {maxConnections: 1000000},
 traffic: {defaultBackend: {service: web, port: http}}, requestRules: "{{ a }}\n"}, controller: {configPublishing: {earlierCheckpoints: 0}}}`
		custom = `{haproxyConfig: {template: global}, templatingSettings: {extraContext: {own: [{value: 1}]}}}`
	)
	for _, tc := range []struct{ name, values, want string }{
		{"default", "", "{ingress: {class: holdfast}}"},
		{"settings", "spec: " + typed, typed},
		{"custom template", "spec: " + custom, custom},
		{"null unsets a field", "spec: {ingress: {class: null, tls: null}, maps: null}", "{ingress: {class: holdfast}}"},
		{
			"the chart's listeners and classes are added",
			`{spec: {ingress: {additionalClasses: [nginx], listeners: {healthPath: ""}}}, ingress: {additionalClassNames: [old]}, proxy: {containerPorts: {http: 80}}}`,
			`{ingress: {class: holdfast, additionalClasses: [nginx, old], listeners: {healthPath: "", httpPort: 80}}}`,
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			check(t, render(t, tc.values), map[string]string{template + " spec": tc.want})
		})
	}
}

func TestChart_RejectsMalformedSpecByName(t *testing.T) {
	for spec, want := range map[string]string{
		"{ingres: {}}": "spec.ingres: unknown field",
		"{ingress: {listeners: {trustedProxys: [10.0.0.0/8]}}}":       "spec.ingress.listeners.trustedProxys: unknown field",
		"{ingress: {limits: {namespaces: {'*': {route: 10}}}}}":       "spec.ingress.limits.namespaces.*.route: unknown field",
		"{rollout: {probes: [{name: a, prot: TCP}]}}":                 "spec.rollout.probes[0].prot: unknown field",
		"{ingress: {accessLog: false}}":                               "spec.ingress.accessLog: must be of type object",
		"{ingress: {traffic: {retryUnanswered: 'false'}}}":            "spec.ingress.traffic.retryUnanswered: must be of type boolean",
		"{ingress: {defaults: {annotations: {ssl-redirect: false}}}}": "ssl-redirect: must be of type string; quote",
	} {
		t.Run(spec, func(t *testing.T) {
			t.Parallel()
			if _, err := tryRender(t, "spec: "+spec); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("error = %v, want %q", err, want)
			}
		})
	}
}
