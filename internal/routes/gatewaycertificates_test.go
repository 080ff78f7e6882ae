package routes

import (
	"crypto/x509"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// gatewayWithSets returns the Gateway edge/public, to which all namespaces may add ListenerSets.
func gatewayWithSets(listeners string) string {
	return strings.Replace(gatewayLine(listeners), "spec: {", "spec: {allowedListeners: {namespaces: {from: All}}, ", 1)
}

// listenerWithSecrets returns an HTTPS listener that admits all namespaces.
func listenerWithSecrets(hostname string, all ...*secrets.Secret) string {
	var refs []string
	for _, s := range all {
		refs = append(refs, fmt.Sprintf("{namespace: %s, name: %s}", s.Namespace, s.Name))
	}
	return fmt.Sprintf("{name: https, protocol: HTTPS, port: 443, hostname: '%s', %s, tls: {certificateRefs: [%s]}}",
		hostname, fromAll, strings.Join(refs, ", "))
}

// setWithListener returns the ListenerSet NAMESPACE/set of the Gateway edge/public.
func setWithListener(namespace, listener string) string {
	return fmt.Sprintf("{kind: ListenerSet, metadata: {namespace: %s, name: set}, "+
		"spec: {parentRef: {namespace: edge, name: public}, listeners: [%s]}}", namespace, listener)
}

func decideWithSecrets(t *testing.T, all []*secrets.Secret, documents ...string) *Result {
	t.Helper()
	in, options := decodeInput(t, documents)
	in.Secrets = all
	options.GatewayAPI = &v1alpha1.GatewayAPI{Class: "holdfast"}
	return decide(t, in, options)
}

// HAProxy prefers a wildcard's ECDSA certificate to a host's RSA certificate, unless a filter excludes the host.
func TestDecide_WildcardCertificateExcludesListenerWithoutRoutes(t *testing.T) {
	ofGateway := secretOf(t, "edge/tls", 2027, "www.corp.test")
	ofGateway.Pair.Algorithm = x509.RSA
	ofStranger := secretOf(t, "evil/tls", 2027, "*.corp.test")

	out := decideWithSecrets(t, []*secrets.Secret{ofGateway, ofStranger},
		gatewayWithSets(listenerWithSecrets("www.corp.test", ofGateway)),
		setWithListener("evil", listenerWithSecrets("*.corp.test", ofStranger)))

	var got []string
	for _, c := range out.Certificates {
		got = append(got, c.String())
	}
	want := []string{"ssl/edge_tls.pem www.corp.test", "ssl/evil_tls.pem *.corp.test !www.corp.test"}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("crt-list (-want +got):\n%s", diff)
	}
}

// The listener's certificate is not valid for the victim's host, which relies on the default one. A stranger's hosts have
// RSA certificates, so they must be excluded too.
func TestDecide_StrangerCannotGiveHostAnInvalidCertificate(t *testing.T) {
	ofGateway := secretOf(t, "edge/tls", 2027, "route.x.example")
	ofStranger := secretOf(t, "evil/tls", 2027, "*.x.example")
	ofStranger.Pair.Algorithm = x509.RSA

	in, options := decodeInput(t, []string{gatewayLine(listenerWithSecrets("*.x.example", ofGateway))})
	crowd := numbered(1000, "2 evil/i%[1]d host-%[1]d.x.example tls:tls:host-%[1]d.x.example", ";")
	in.Ingresses = inputOf(t, "1 victim/web the-victims-host.x.example;"+crowd).Ingresses
	in.Secrets = []*secrets.Secret{ofGateway, ofStranger}
	options.GatewayAPI = &v1alpha1.GatewayAPI{Class: "holdfast"}

	line := decide(t, in, options).Certificates[0].String()
	if !strings.HasPrefix(line, "ssl/edge_tls.pem *.x.example") || !strings.Contains(line, " !the-victims-host.x.example") {
		t.Errorf("the listener's line does not exclude the victim's host: %.200s", line)
	}
}

// Capacity does not count the names in a certificate, and a tenant can change them at any time.
func TestDecide_LimitsNamesFromTenantsCertificates(t *testing.T) {
	var large []*secrets.Secret
	for n := range 10 {
		var names []string
		for i := range 100 {
			names = append(names, fmt.Sprintf("%s-%d-%d.evil.test", strings.Repeat("a", 55), n, i))
		}
		large = append(large, secretOf(t, fmt.Sprint("evil/large", n), 2027, names...))
	}

	// These names come last in sorted order.
	ofEvil := append(slices.Clone(large), secretOf(t, "evil/routed", 2027, "z.evil.test", "*.z.evil.test"))
	route := routeFor("evil", "z.evil.test", "a.z.evil.test")
	ofShop := []*secrets.Secret{secretOf(t, "shop/one", 2027, "a.shop.test"), secretOf(t, "shop/two", 2027, "a.b.shop.test")}

	onSet := func(namespace, route string) string {
		return strings.Replace(route, "{namespace: edge, name: public}", "{kind: ListenerSet, namespace: "+namespace+", name: set}", 1)
	}
	shop := []string{setWithListener("shop", listenerWithSecrets("*.shop.test", ofShop...)), onSet("shop", routeFor("shop"))}
	const grant = "{kind: ReferenceGrant, metadata: {namespace: evil, name: all}, spec: {to: [{group: '', kind: Secret}], " +
		"from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: edge}]}}"

	for _, tc := range []struct {
		name, wantReportOn string
		documents          []string
	}{
		{
			name: "tenant's listener", wantReportOn: "evil",
			documents: []string{
				gatewayWithSets(plainListener), setWithListener("evil", listenerWithSecrets("*.evil.test", ofEvil...)), onSet("evil", route),
			},
		},
		{
			name: "Gateway's listener", wantReportOn: "edge",
			documents: []string{gatewayWithSets(listenerWithSecrets("*.evil.test", ofEvil...)), grant, route},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			out := decideWithSecrets(t, slices.Concat(ofEvil, ofShop), slices.Concat(tc.documents, shop)...)

			listBytes := 0
			secretByHost := map[string]string{}
			for _, c := range out.Certificates {
				listBytes += len(c.String())
				for _, host := range c.Hosts {
					secretByHost[host] = c.Secret.Name
				}
			}
			if limit := 34 << 10; listBytes > limit {
				t.Errorf("the crt-list has %d bytes, want at most %d", listBytes, limit)
			}

			for host, want := range map[string]string{"z.evil.test": "routed", "*.z.evil.test": "routed", "a.shop.test": "one", "a.b.shop.test": "two"} {
				if got := secretByHost[host]; got != want {
					t.Errorf("%s gets the Secret %q, want %q", host, got, want)
				}
			}

			var reportedOn []string
			for _, p := range out.Problems {
				if p.Reason == model.ReasonCertificateInvalid && strings.Contains(p.Text(), "too many names") {
					reportedOn = append(reportedOn, p.Namespace)
				}
			}
			if diff := cmp.Diff([]string{tc.wantReportOn}, reportedOn); diff != "" {
				t.Errorf("namespaces with a problem (-want +got):\n%s", diff)
			}
		})
	}
}

func TestDecide_ListenerNeedsCertificatesOnlyForItsOwnRoutes(t *testing.T) {
	secret := secretOf(t, "edge/tls", 2027, "t.test")
	for section, wantProblem := range map[string]bool{"http": false, "https": true} {
		route := strings.Replace(routeFor("u", "u.test"), "name: public}", "name: public, sectionName: "+section+"}", 1)
		out := decideWithSecrets(t, []*secrets.Secret{secret}, gatewayLine(plainListener+secureListener), routeFor("edge", "t.test"), route)
		got := slices.ContainsFunc(out.Problems, func(p model.Problem) bool { return p.Reason == model.ReasonCertificateInvalid })
		if got != wantProblem {
			t.Errorf("with a route on the listener %s, the problems are %v", section, out.Problems)
		}
	}
}

func TestEncodeOutcomes_RouteShowsHeldRenewalOfItsListener(t *testing.T) {
	served := secretOf(t, "edge/tls", 2027, "a.test")
	for name, renew := range map[string]func(*Input){
		"held":     func(in *Input) { in.Held.Secrets = []*secrets.Secret{secretOf(t, "edge/tls", 2028, "a.test")} },
		"unusable": func(in *Input) { in.Secrets = []*secrets.Secret{secretOf(t, "edge/tls", 2028, "b.test")} },
	} {
		t.Run(name, func(t *testing.T) {
			in, options := decodeInput(t, []string{gatewayLine(secureListener), routeFor("shop", "a.test")})
			in.Secrets = []*secrets.Secret{served}
			options.GatewayAPI = &v1alpha1.GatewayAPI{Class: "holdfast"}
			in.Served = decide(t, in, options).ServedCertificates
			renew(in)

			_, all, err := DecodeOutcomes(string(EncodeOutcomes(decide(t, in, options), StoredTemplate{})))
			if err != nil {
				t.Fatal(err)
			}

			isHeld := func(p StoredProblem) bool {
				return p.Reason == string(model.ReasonRenewalHeld) && strings.Contains(p.Message, "listener https") && !strings.Contains(p.Message, "edge")
			}
			if !all[0].Differs || !slices.ContainsFunc(all[0].Problems, isHeld) {
				t.Errorf("the route has the outcome %+v, want RenewalHeld for its listener", all[0])
			}
		})
	}
}
