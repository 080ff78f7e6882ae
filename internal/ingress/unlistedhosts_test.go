package ingress

import (
	"slices"
	"testing"

	networkingv1 "k8s.io/api/networking/v1"
)

func TestDecide_ReportsHeldRenewalOfUnlistedHost(t *testing.T) {
	in := inputOf(t, "1 a/first x.example/ y.example/ tls:s")
	in.Ingresses[0].Spec.TLS[0].Hosts = []string{"x.example"}
	in.Secrets = []*Secret{secretOf(t, "a/s", 2027, "x.example", "y.example")}
	options := Options{TLSForUnlistedHosts: true}
	in.Served = decide(t, in, options).ServedCertificates
	in.Secrets = []*Secret{secretOf(t, "a/s", 2028, "x.example")}
	problems := decide(t, in, options).Problems
	if !slices.ContainsFunc(problems, func(p Problem) bool { return p.Reason == ReasonRenewalHeldBack }) {
		t.Errorf("problems = %v, want %s", problems, ReasonRenewalHeldBack)
	}
}

func TestCostOf_CountsUnlistedHostsAndStringPrefixes(t *testing.T) {
	i := inputOf(t, "1 a/first x.example/app y.example/ tls:s").Ingresses[0]
	i.Spec.TLS[0].Hosts = []string{"x.example", "y.example"}
	before := costOf(i)
	i.Spec.TLS[0].Hosts = []string{"x.example"}
	if got := costOf(i).textBytes; got != before.textBytes {
		t.Errorf("textBytes = %d with an unlisted host, want %d", got, before.textBytes)
	}
	i.Spec.Rules[0].HTTP.Paths[0].PathType = new(networkingv1.PathTypeExact)
	if got := costOf(i).rowBytes; got >= before.rowBytes {
		t.Errorf("rowBytes = %d for an exact path, want less than the %d of a prefix", got, before.rowBytes)
	}
}
