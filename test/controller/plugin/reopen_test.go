package plugin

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
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

func putOpaqueSecret(s *Tenants, key, field, content string) {
	s.PutYAML("Secret", key, fmt.Sprintf("data: {%s: %s}", field, base64.StdEncoding.EncodeToString([]byte(content))))
}

func putWikiIngress(s *Tenants, annotations ...string) {
	for i := range annotations {
		annotations[i] = "nginx.ingress.kubernetes.io/" + annotations[i]
	}

	spec := "ingressClassName: holdfast, tls: [{hosts: [wiki.example], secretName: tls}], rules: [" + Rule("wiki.example", "/", "web") + "]"
	s.PutYAML("Ingress", "wiki/web", ManifestOf("Ingress", "wiki/web", strings.Join(annotations, ", "), spec))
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
	type step = func(*Tenants)
	nothing := func(*Tenants) {}
	open := func(s *Tenants) { putWikiIngress(s) }
	remove := func(kind, key string) step { return func(s *Tenants) { s.Remove(kind, key) } }
	password := func(secret, user string) step {
		return func(s *Tenants) {
			putOpaqueSecret(s, "wiki/"+secret, "auth", user+":{SHA}5en6G6MezRroT3XKqkdPOmY/BfQ=\n")
			putWikiIngress(s, "auth-type: basic", "auth-secret: "+secret)
		}
	}
	newCA := func(s *Tenants) string { return string(certificates.NewAuthority(s.T, "ca").PEM) }
	clientCA := func(s *Tenants) {
		putOpaqueSecret(s, "wiki/ca", "ca.crt", newCA(s))
		putWikiIngress(s, "auth-tls-secret: wiki/ca")
	}
	backendCA := func(s *Tenants) {
		s.Put("ConfigMap", "shop/ca", map[string]any{"data": map[string]any{"ca.crt": newCA(s)}})
		s.PutYAML("BackendTLSPolicy", "shop/web", `spec: {targetRefs: [{group: '', kind: Service, name: web}],
			validation: {hostname: web.example, caCertificateRefs: [{group: '', kind: ConfigMap, name: ca}]}}`)
	}
	foreignCertificate := func(s *Tenants) {
		s.Issue("shop/tls", nil)
		s.PutYAML("ReferenceGrant", "shop/edge", "spec: {from: [{group: gateway.networking.k8s.io, kind: Gateway, namespace: edge}], to: [{group: '', kind: Secret}]}")
		s.SetListeners(TenantListener,
			"{name: https, protocol: HTTPS, port: 443, tls: {certificateRefs: [{namespace: shop, name: tls}]}, allowedRoutes: {namespaces: {from: All}}}")
	}
	denyList := func(address string) step {
		return func(s *Tenants) {
			s.Spec.Ingress.RequestRules = `http-request deny if { src,map_ip({{ mapPath "denied.map" }}) -m found }`
			s.Spec.Maps = map[string]v1alpha1.Template{"denied.map": {Template: address + " denied\n"}}
			s.Apply()
		}
	}
	addRule := func(s *Tenants) {
		s.Spec.Ingress.RequestRules = "http-request deny if { path /admin }"
		s.Apply()
	}
	withoutCheckpoint := func(s *Tenants) {
		s.FailRequests(errors.New("unavailable"), func(c fakeapi.Call) bool { return c.Resource == "haproxycfgs" && c.Verb == "create" })
		password("users", "ann")(s)
	}
	closeListener := func(s *Tenants) { s.SetListeners("{name: http, protocol: HTTP, port: 80}") }
	moveHost := func(s *Tenants) {
		s.Remove("Ingress", "wiki/web")
		s.SetRules("blog/wiki", "[]", "wiki.example/")
	}
	revokeGrant := remove("ReferenceGrant", "api/shop")

	const (
		passwords  = "earlier passwords or client CAs: Secret wiki/users of Ingress wiki/web"
		clientCAs  = "earlier passwords or client CAs: Secret wiki/ca of Ingress wiki/web"
		backendCAs = "earlier backend CAs or hostname: HTTPRoute shop/web"
		warning    = "passwords and CA bundles that return"
	)
	for name, tc := range effort.Cases(map[string]struct {
		prepare, change step
		hidesGrants     bool
		// refusal is a part of the error. If it is empty, the rollback must succeed and print warning.
		refusal, warning string
	}{
		"protected path":            {prepare: open, change: password("users", "ann"), refusal: "Ingress wiki/web: Authenticated"},
		"changed password":          {prepare: password("users", "ann"), change: password("users", "bob"), refusal: passwords},
		"other password file":       {prepare: password("users", "ann"), change: password("staff", "bob"), refusal: passwords},
		"deleted password file":     {prepare: password("users", "ann"), change: remove("Secret", "wiki/users"), refusal: passwords},
		"changed client CA":         {prepare: clientCA, change: clientCA, refusal: clientCAs},
		"deleted client CA":         {prepare: clientCA, change: remove("Secret", "wiki/ca"), refusal: clientCAs},
		"grant of a Service":        {prepare: (*Tenants).RouteShopToAPI, change: revokeGrant, refusal: "HTTPRoute shop/web uses Service api/web without"},
		"grant of a certificate":    {prepare: foreignCertificate, change: remove("ReferenceGrant", "shop/edge"), refusal: "Gateway edge/public uses Secret shop/tls without"},
		"unreadable grants":         {prepare: (*Tenants).RouteShopToAPI, change: revokeGrant, hidesGrants: true, refusal: "whether the ReferenceGrants"},
		"deleted granted route":     {prepare: (*Tenants).RouteShopToAPI, change: remove("HTTPRoute", "shop/web"), warning: "!without their"},
		"deleted route":             {prepare: nothing, change: remove("HTTPRoute", "shop/web"), warning: "HTTPRoute shop/web"},
		"deleted with a password":   {prepare: password("users", "ann"), change: remove("Ingress", "wiki/web"), warning: warning},
		"deleted with a CA":         {prepare: clientCA, change: remove("Ingress", "wiki/web"), warning: warning},
		"password was dropped":      {prepare: password("users", "ann"), change: open, warning: warning},
		"changed backend CA":        {prepare: backendCA, change: backendCA, refusal: backendCAs},
		"deleted backend CA":        {prepare: backendCA, change: remove("ConfigMap", "shop/ca"), refusal: backendCAs},
		"deleted policy":            {prepare: backendCA, change: remove("BackendTLSPolicy", "shop/web"), warning: warning},
		"deleted verified route":    {prepare: backendCA, change: remove("HTTPRoute", "shop/web"), warning: warning},
		"deleted verified Service":  {prepare: backendCA, change: remove("Service", "shop/web"), warning: "missing Services"},
		"deleted only certificate":  {prepare: open, change: remove("Ingress", "wiki/web"), warning: "!not checked"},
		"added rule":                {prepare: nothing, change: addRule, refusal: "access rules in the global settings and frontends"},
		"changed map of a rule":     {prepare: denyList("192.0.2.1"), change: denyList("192.0.2.2"), refusal: "maps/denied.map"},
		"unchanged map of a rule":   {prepare: denyList("192.0.2.1"), change: remove("HTTPRoute", "shop/web"), warning: "!not checked"},
		"change without checkpoint": {prepare: open, change: withoutCheckpoint, refusal: "no usable checkpoint"},
		"namespace not admitted":    {prepare: nothing, change: closeListener, refusal: "HTTPRoute shop/web has lost"},
		"moved host":                {prepare: open, change: moveHost, refusal: "wiki.example goes from namespace blog to wiki"},
		"no change":                 {prepare: nothing, change: nothing, warning: "Nothing changes"},
	}) {
		t.Run(name, func(t *testing.T) {
			RunGateways(t, func(t *testing.T, s *Tenants) {
				s.AddApplication("wiki")
				s.Issue("wiki/tls", nil)
				tc.prepare(s)
				s.Restart()
				Pass(time.Minute)
				earlier := s.FirstCheckpoint()
				tc.change(s)
				Pass(time.Minute)

				config := s.Server.Config("plugin")
				config.Transport = AcceptingDryRuns{Next: config.Transport}
				if tc.hidesGrants {
					config.Transport = forbiddingGrants{config.Transport}
				}
				cluster, err := source.NewCluster(config, Namespace)
				s.Must(err)

				var text strings.Builder
				command := &pin.Command{Cluster: cluster, Reason: "it's down", Out: &text}
				isPinned := func() bool { return s.Template().Annotations[v1alpha1.AnnotationPin] == earlier }
				err = command.Rollback(t.Context(), earlier)
				if tc.refusal == "" {
					ExpectPreview(t, text.String(), tc.warning)
				} else {
					ExpectPreview(t, fmt.Sprint(err), tc.refusal, earlier+" --template "+TemplateName+` --yes --reopen --reason 'it'\''s down' --timeout 0s`)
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
	effort.SkipIfShort(t)
	for _, listenerHost := range []string{"", "hostname: '*.apps.example', "} {
		RunPassthrough(t, func(t *testing.T, s *Tenants) {
			issue := func() {
				s.Issue("edge/tls", func(c *x509.Certificate) { c.DNSNames = []string{"*.apps.example"} })
			}
			issue()
			s.SetListeners(
				"{name: https, protocol: HTTPS, port: 443, "+listenerHost+"tls: {certificateRefs: [{name: tls}]}, allowedRoutes: {namespaces: {from: All}}}",
				strings.Replace(TLSListener, "port:", "hostname: db.apps.example, port:", 1))
			s.PutYAML("HTTPRoute", "shop/web", "spec: {"+TLSRouteSpec("shop.apps.example")+"}")
			s.PutTLSRoute("db.apps.example")
			s.Restart()
			Pass(time.Minute)
			earlier := s.FirstCheckpoint()
			s.Remove("TLSRoute", "db/web")
			issue()
			Pass(time.Minute)

			var text strings.Builder
			s.Must((&pin.Command{Cluster: s.GatewayCluster(), DryRun: true, Out: &text}).Rollback(t.Context(), earlier))
			ExpectPreview(t, text.String(), "TLSRoute db/web:\n  * added ", "HTTPRoute shop/web:\n  * Secret edge/tls: changed", "!, TLSRoute db/web", "!certificate: ", "!certificate for db", "!spec.tls", "!--reopen")
		})
	}
}
