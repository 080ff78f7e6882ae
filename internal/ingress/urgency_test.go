package ingress

import (
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
)

func TestMayWait_ExcludesRemovalsProtectionsAndChallenges(t *testing.T) {
	revision := func(annotation, value string, paths ...string) *networkingv1.Ingress {
		rule := networkingv1.IngressRule{Host: "shop.example"}
		rule.HTTP = &networkingv1.HTTPIngressRuleValue{}
		for _, path := range paths {
			rule.HTTP.Paths = append(rule.HTTP.Paths, networkingv1.HTTPIngressPath{Path: path})
		}
		i := &networkingv1.Ingress{Spec: networkingv1.IngressSpec{Rules: []networkingv1.IngressRule{rule}}}
		i.Annotations = map[string]string{ingressNginx + annotation: value}
		return i
	}
	open := func(paths ...string) *networkingv1.Ingress { return revision("proxy-read-timeout", "90", paths...) }
	listed := func(paths ...string) *networkingv1.Ingress {
		return revision("allowlist-source-range", "192.0.2.0/24", paths...)
	}
	withTLS := open("/")
	withTLS.Spec.TLS = []networkingv1.IngressTLS{{SecretName: "tls"}}
	withDefault := open("/")
	withDefault.Spec.DefaultBackend = &networkingv1.IngressBackend{}
	otherClass := open("/")
	otherClass.Spec.IngressClassName = new("other")

	tests := []struct {
		name             string
		accepted, newest *networkingv1.Ingress
		want             bool
	}{
		{"a new Ingress", nil, open("/"), true},
		{"a new path", open("/"), open("/", "/api"), true},
		{"a new certificate", open("/"), withTLS, true},
		{"another timeout", open("/"), revision("proxy-read-timeout", "5", "/"), true},
		{"a removed protection", listed("/"), open("/"), true},
		{"a removed path", open("/", "/api"), open("/"), false},
		{"a removed certificate", withTLS, open("/"), false},
		{"a removed default backend", withDefault, open("/"), false},
		{"another class", open("/"), otherClass, false},
		{"a new protection", open("/"), listed("/"), false},
		{"a new protected Ingress", nil, listed("/admin"), false},
		{"a new protected path", listed("/admin"), listed("/admin", "/debug"), false},
		{"a challenge", nil, open(acmePath + "/token"), false},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if got := MayWait(tc.accepted, tc.newest); got != tc.want {
				t.Errorf("MayWait() = %t, want %t", got, tc.want)
			}
		})
	}
}
