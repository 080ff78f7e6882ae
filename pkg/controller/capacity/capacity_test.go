package capacity

import (
	"strings"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress"
)

const limit Limit = 1_000_000

func TestRefusal(t *testing.T) {
	usage := &ingress.Usage{Bytes: 100, Namespaces: map[string]ingress.NamespaceUsage{
		"large": {Bytes: 80}, "small": {Bytes: 1}, "limited": {Routes: 19, RouteLimit: 10},
	}}
	tests := []struct {
		name, namespace, before, after string
		bytes                          int
		want                           string
	}{
		{"below all marks", "large", "", "a", 900_000, ""},
		{"the largest consumer is refused first", "large", "", "a", 920_000, "fill it to 91%"},
		{"a small consumer still has room", "small", "", "a", 920_000, ""},
		{"above all marks", "small", "", "a", 951_000, "fill it to 95%"},
		{"unchanged routes", "large", "a b", "b a", 990_000, ""},
		{"fewer routes", "large", "a b", "a", 990_000, ""},
		{"a replaced route in a full fleet", "large", "a", "b", 990_000, "the fleet is full"},
		{"growth beyond the namespace's limit", "limited", "a", "a b", 1, "limit of 10 routes"},
		{"a replaced route beyond the namespace's limit", "limited", "a", "b", 1, ""},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			withHosts := func(hosts string) *networkingv1.Ingress {
				if hosts == "" {
					return nil
				}
				i := &networkingv1.Ingress{}
				i.Namespace = tc.namespace
				for host := range strings.FieldsSeq(hosts) {
					i.Spec.Rules = append(i.Spec.Rules, networkingv1.IngressRule{Host: host})
				}
				return i
			}
			got := limit.refusal(withHosts(tc.before), withHosts(tc.after), usage, tc.bytes)
			if (got == "") != (tc.want == "") || !strings.Contains(got, tc.want) {
				t.Errorf("refusal() = %q, want %q", got, tc.want)
			}
		})
	}
}

// withBackends returns an Ingress with one host, path and TLS entry for each "SERVICE/SECRET".
func withBackends(references string) *networkingv1.Ingress {
	i := &networkingv1.Ingress{}
	for at, reference := range strings.Fields(references) {
		service, secret, _ := strings.Cut(reference, "/")
		rule := networkingv1.IngressRule{Host: strings.Repeat("a", at+1)}
		rule.HTTP = &networkingv1.HTTPIngressRuleValue{Paths: []networkingv1.HTTPIngressPath{{
			Path: "/", PathType: new(networkingv1.PathTypePrefix),
			Backend: networkingv1.IngressBackend{Service: &networkingv1.IngressServiceBackend{Name: service}},
		}}}
		i.Spec.Rules = append(i.Spec.Rules, rule)
		i.Spec.TLS = append(i.Spec.TLS, networkingv1.IngressTLS{Hosts: []string{rule.Host}, SecretName: secret})
	}
	return i
}

func TestRefusal_MoreBackendsOrSecrets(t *testing.T) {
	for after, want := range map[string]bool{"b/y b/y": false, "a/x b/x": true, "a/x a/y": true} {
		if got := limit.refusal(withBackends("a/x a/x"), withBackends(after), &ingress.Usage{}, 990_000); (got != "") != want {
			t.Errorf("refusal() of %q = %q, want a refusal: %t", after, got, want)
		}
	}
}

func TestMayBeServed(t *testing.T) {
	tests := []struct {
		name           string
		generation     int64
		served, output string
		want           bool
	}{
		{"all routes are served", 1, "a/ aa/", "a/ aa/", true},
		{"a new Ingress repeats a served route", 1, "a/", "a/ aa/", false},
		{"the other route is not in the output", 1, "a/", "a/", true},
		{"an edit adds a route", 2, "a/", "a/ aa/", true},
		{"no route is served", 2, "b/", "a/ aa/", false},
		{"the template has other keys", 1, "x", "x", true},
	}
	for _, tc := range tests {
		i := withBackends("a/x a/x")
		i.Generation = tc.generation
		if got := MayBeServed(i, sets.New(strings.Fields(tc.served)...), sets.New(strings.Fields(tc.output)...)); got != tc.want {
			t.Errorf("%s: MayBeServed() = %t, want %t", tc.name, got, tc.want)
		}
	}
}
