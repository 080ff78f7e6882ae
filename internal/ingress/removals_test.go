package ingress

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	networkingv1 "k8s.io/api/networking/v1"
)

func TestDecide_AppliesRemovalsOfQuarantinedRevision(t *testing.T) {
	const allowList = "allowlist-source-range=10.0.0.0/8"
	for _, tc := range []struct{ name, accepted, newest, annotations, class, want string }{
		{name: "a path", accepted: "x.example/ x.example/admin", newest: "x.example/ x.example/docs", want: "x.example/ a_web_80"},
		{name: "an exact path beside its prefix", accepted: "x.example/a =x.example/a", newest: "x.example/a", want: "x.example/a/ a_web_80"},
		{name: "a prefix that becomes exact", accepted: "x.example/a", newest: "=x.example/a"},
		{name: "a respelled or widened path stays", accepted: "x.example/a =x.example/b", newest: "~x.example/a/ x.example/b", want: "x.example/b a_web_80; x.example/a/ a_web_80"},
		{name: "a host passes to the next namespace", accepted: "x.example/; 2 b/b x.example/", newest: "y.example/", want: "x.example/ b_web_80"},
		{name: "a host without its paths keeps its owner", accepted: "x.example/a; 2 b/b x.example/", newest: "x.example/b", want: "HostTaken b/b"},
		{name: "the class", accepted: "x.example/ tls:s default", newest: "x.example/ tls:s default", class: "other"},
		{name: "the default backend", accepted: "x.example/a default", newest: "x.example/a", want: "x.example/a/ a_web_80"},
		{name: "a default backend does not spread to all hosts", accepted: "x.example/ default", newest: "y.example/ default"},
		{name: "a default backend for all hosts", accepted: "default", newest: "y.example/ default"},
		{name: "a TLS entry", accepted: "x.example tls:s:x.example", newest: "x.example"},
		{name: "a TLS host", accepted: "x.example y.example tls:s", newest: "x.example y.example tls:s:y.example", want: "certificate a_s.pem for y.example"},
		{name: "a TLS wildcard", accepted: "x.example y.example tls:s:*.example", newest: "x.example y.example tls:s:y.example", want: "certificate a_s.pem for y.example"},
		{name: "one of two Secrets", accepted: "x.example tls:s tls:newer", newest: "x.example tls:s", want: "certificate a_s.pem for x.example"},
		{name: "a replaced Secret stays", accepted: "x.example tls:s", newest: "x.example tls:newer:*.example", want: "certificate a_s.pem for x.example"},
		{name: "a protected path stays closed", accepted: "x.example/admin; 2 a/open x.example/", newest: "x.example", annotations: allowList,
			want: "x.example/ a_web_80; x.example/admin/ closed_route"},
		{name: "a protected path can move", accepted: "x.example/admin; 2 a/other x.example/admin", newest: "x.example", annotations: allowList, want: "x.example/admin/ a_web_80"},
		{name: "a protected host is released", accepted: "x.example/admin; 2 b/b x.example/", newest: "y.example", annotations: allowList, want: "x.example/ b_web_80"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			in := inputOf(t, "1 a/a "+tc.accepted)
			in.Secrets = []*Secret{secretOf(t, "a/s", 2027, "*.example"), secretOf(t, "a/newer", 2028, "*.example")}
			in.Ingresses[0].Annotations = annotationsOf(tc.annotations)
			newest := parseIngress(t, "1 a/a "+tc.newest)
			if tc.class != "" {
				newest.Spec.IngressClassName = &tc.class
			}
			in.RejectedIngresses = []*networkingv1.Ingress{newest}
			original := in.Ingresses[0].DeepCopy()
			if diff := cmp.Diff(tc.want, summary(decide(t, in, Options{HostlessNamespaces: []string{"a"}}))); diff != "" {
				t.Errorf("Decide() (-want +got):\n%s", diff)
			}
			if diff := cmp.Diff(original, in.Ingresses[0]); diff != "" {
				t.Errorf("Decide() modified its input:\n%s", diff)
			}
		})
	}
}

func TestDecide_QuarantinedRevisionNarrowsStringPrefix(t *testing.T) {
	for newest, want := range map[string]bool{"~x.example/a": true, "~x.example/a x.example/a": true, "x.example/a": false, "~x.example/a/": false} {
		in := inputOf(t, "1 a/a ~x.example/a")
		in.RejectedIngresses = []*networkingv1.Ingress{parseIngress(t, "1 a/a "+newest)}
		if got := decide(t, in, Options{}).Prefixes[0].isStringPrefix; got != want {
			t.Errorf("%s: isStringPrefix = %t, want %t", newest, got, want)
		}
	}
}

func TestDecide_QuarantinedRevisionKeepsTLSForUnlistedHosts(t *testing.T) {
	for newest, want := range map[string]int{"tls:s:z.example": 1, "tls:newer:z.example": 1, "": 0} {
		in := inputOf(t, "1 a/a x.example y.example tls:s:y.example")
		in.Secrets = []*Secret{secretOf(t, "a/s", 2027, "*.example")}
		in.RejectedIngresses = []*networkingv1.Ingress{parseIngress(t, "1 a/a x.example z.example "+newest)}
		if r := decide(t, in, Options{TLSForUnlistedHosts: true}); len(r.Secure) != want || len(r.Certificates) != want {
			t.Errorf("%q: got the TLS hosts %v and %d certificates, want %d of each", newest, r.Secure, len(r.Certificates), want)
		}
	}
}
