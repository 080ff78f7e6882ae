package routes

import (
	"crypto/x509"
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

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
