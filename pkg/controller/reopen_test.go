package controller

import (
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli/commands/pin"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

func (s *tenants) putOpaqueSecret(key, field, content string) {
	s.putYAML("Secret", key, fmt.Sprintf("data: {%s: %s}", field, base64.StdEncoding.EncodeToString([]byte(content))))
}

func (s *tenants) putWikiIngress(annotations ...string) {
	for i := range annotations {
		annotations[i] = "nginx.ingress.kubernetes.io/" + annotations[i]
	}

	spec := "ingressClassName: holdfast, tls: [{hosts: [wiki.example], secretName: tls}], rules: [" + rule("wiki.example", "/", "web") + "]"
	s.putYAML("Ingress", "wiki/web", manifestOf("Ingress", "wiki/web", strings.Join(annotations, ", "), spec))
}

// forbiddingGrants denies the requests for ReferenceGrants.
type forbiddingGrants struct{ next http.RoundTripper }

func (f forbiddingGrants) RoundTrip(r *http.Request) (*http.Response, error) {
	if !strings.HasSuffix(r.URL.Path, "/referencegrants") {
		return f.next.RoundTrip(r)
	}

	response := httptest.NewRecorder()
	response.WriteHeader(http.StatusForbidden)
	return response.Result(), nil
}

func TestRollback_UndoesRevocationOnlyWithReopen(t *testing.T) {
	type step = func(*tenants)
	nothing := func(*tenants) {}
	open := func(s *tenants) { s.putWikiIngress() }
	remove := func(kind, key string) step { return func(s *tenants) { s.remove(kind, key) } }
	password := func(secret, user string) step {
		return func(s *tenants) {
			s.putOpaqueSecret("wiki/"+secret, "auth", user+":{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n")
			s.putWikiIngress("auth-type: basic", "auth-secret: "+secret)
		}
	}
	newCA := func(s *tenants) string { return string(certificates.NewAuthority(s.t, "ca").PEM) }
	clientCA := func(s *tenants) {
		s.putOpaqueSecret("wiki/ca", "ca.crt", newCA(s))
		s.putWikiIngress("auth-tls-secret: wiki/ca")
	}
	backendCA := func(s *tenants) {
		s.put("ConfigMap", "shop/ca", map[string]any{"data": map[string]any{"ca.crt": newCA(s)}})
		s.putYAML("BackendTLSPolicy", "shop/web", `spec: {targetRefs: [{group: '', kind: Service, name: web}],
			validation: {hostname: web.example, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}`)
	}
	foreignCertificate := func(s *tenants) {
		s.issue("shop/tls", nil)
		s.putYAML("ReferenceGrant", "shop/edge", "spec: {from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: edge}], to: [{group: '', kind: Secret}]}")
		s.setListeners(tenantListener,
			"{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{namespace: shop, name: tls}]}, allowedRoutes: {namespaces: {from: All}}}")
	}
	revokeGrant := remove("ReferenceGrant", "api/shop")

	const (
		passwords = "earlier passwords or client CAs: Secret wiki/users of Ingress wiki/web"
		clientCAs = "earlier passwords or client CAs: Secret wiki/ca of Ingress wiki/web"
		warning   = "passwords and CA bundles that return"
	)
	for name, tc := range effort.Cases(map[string]struct {
		prepare, change step
		hidesGrants     bool
		// refusal is a part of the error. If it is empty, the rollback must succeed and print warning.
		refusal, warning string
	}{
		"protected path":          {prepare: open, change: password("users", "ann"), refusal: "Ingress wiki/web: Authenticated"},
		"changed password":        {prepare: password("users", "ann"), change: password("users", "bob"), refusal: passwords},
		"other password file":     {prepare: password("users", "ann"), change: password("staff", "bob"), refusal: passwords},
		"deleted password file":   {prepare: password("users", "ann"), change: remove("Secret", "wiki/users"), refusal: passwords},
		"changed client CA":       {prepare: clientCA, change: clientCA, refusal: clientCAs},
		"deleted client CA":       {prepare: clientCA, change: remove("Secret", "wiki/ca"), refusal: clientCAs},
		"grant of a Service":      {prepare: (*tenants).routeShopToAPI, change: revokeGrant, refusal: "HTTPRoute shop/web uses Service api/web without"},
		"grant of a certificate":  {prepare: foreignCertificate, change: remove("ReferenceGrant", "shop/edge"), refusal: "Gateway edge/public uses Secret shop/tls without"},
		"unreadable grants":       {prepare: (*tenants).routeShopToAPI, change: revokeGrant, hidesGrants: true, warning: "whether the ReferenceGrants"},
		"deleted granted route":   {prepare: (*tenants).routeShopToAPI, change: remove("HTTPRoute", "shop/web"), warning: "!without their"},
		"deleted route":           {prepare: nothing, change: remove("HTTPRoute", "shop/web"), warning: "HTTPRoute shop/web"},
		"deleted with a password": {prepare: password("users", "ann"), change: remove("Ingress", "wiki/web"), warning: warning},
		"deleted with a CA":       {prepare: clientCA, change: remove("Ingress", "wiki/web"), warning: warning},
		"password was dropped":    {prepare: password("users", "ann"), change: open, warning: warning},
		"backend CA":              {prepare: backendCA, change: backendCA, warning: warning},
	}) {
		t.Run(name, func(t *testing.T) {
			runGateways(t, func(t *testing.T, s *tenants) {
				s.addApplication("wiki")
				s.issue("wiki/tls", nil)
				tc.prepare(s)
				s.restart()
				pass(time.Minute)
				earlier := s.firstCheckpoint()
				tc.change(s)
				pass(time.Minute)

				config := s.server.Config("plugin")
				config.Transport = acceptingDryRuns{config.Transport}
				if tc.hidesGrants {
					config.Transport = forbiddingGrants{config.Transport}
				}
				cluster, err := source.NewCluster(config, namespace)
				s.must(err)

				var text strings.Builder
				command := &pin.Command{Cluster: cluster, Reason: "it's down", Out: &text}
				isPinned := func() bool { return s.template().Annotations[v1alpha1.AnnotationPin] == earlier }
				err = command.Rollback(t.Context(), earlier)
				if tc.refusal == "" {
					expectPreview(t, text.String(), tc.warning)
				} else {
					expectPreview(t, fmt.Sprint(err), tc.refusal, earlier+" --template "+tplName+` --yes --reopen --reason 'it'\''s down' --timeout 0s`)
					if isPinned() {
						t.Fatal("the fleet was rolled back without --reopen")
					}

					declined := errors.New("declined")
					asking := *command
					asking.Confirm = func(string) error { return declined }
					if err := asking.Rollback(t.Context(), earlier); !errors.Is(err, declined) {
						t.Errorf("got the error %v, want the question", err)
					}

					command.Reopen = true
					err = command.Rollback(t.Context(), earlier)
				}

				if err != nil || !isPinned() {
					t.Errorf("the fleet was not rolled back: %v", err)
				}
			})
		})
	}
}

func TestRollback_NamesNoCertificateForPassedThroughHost(t *testing.T) {
	for _, listenerHost := range []string{"", "hostname: '*.apps.example', "} {
		runPassthrough(t, func(t *testing.T, s *tenants) {
			issue := func() {
				s.issue("edge/tls", func(c *x509.Certificate) { c.DNSNames = []string{"*.apps.example"} })
			}
			issue()
			s.setListeners(
				"{name: https, protocol: HTTPS, port: 443, "+listenerHost+"tls: {certificateRefs: [{name: tls}]}, allowedRoutes: {namespaces: {from: All}}}",
				strings.Replace(tlsListener, "port:", "hostname: db.apps.example, port:", 1))
			s.putYAML("HTTPRoute", "shop/web", "spec: {"+tlsRouteSpec("shop.apps.example")+"}")
			s.putTLSRoute("db.apps.example")
			s.restart()
			pass(time.Minute)
			earlier := s.firstCheckpoint()
			s.remove("TLSRoute", "db/web")
			issue()
			pass(time.Minute)

			var text strings.Builder
			s.must((&pin.Command{Cluster: s.gatewayCluster(), DryRun: true, Out: &text}).Rollback(t.Context(), earlier))
			expectPreview(t, text.String(), "TLSRoute db/web:\n  * added ", "HTTPRoute shop/web:\n  * Secret edge/tls: changed", "!, TLSRoute db/web", "!certificate: ", "!certificate for db", "!spec.tls")
		})
	}
}
