package library

import (
	"crypto/tls"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// A server name must not end with a dot (RFC 6066), although a Host header may.
func TestIngressLibrary_ServerNameFollowsHostHeader(t *testing.T) {
	effort.SkipIfShort(t)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.WriteString(w, r.TLS.ServerName)
	}))
	server.EnableHTTP2 = true
	server.TLS = &tls.Config{NextProtos: []string{"h2", "http/1.1"}}
	server.StartTLS()
	defer server.Close()

	const https = "backend-protocol: HTTPS"
	routes := map[string]struct {
		annotations []string
		want        string
	}{
		"/plain":    {[]string{https}, "shop.example"},
		"/grpcs":    {[]string{"backend-protocol: GRPCS"}, "shop.example"},
		"/light":    {[]string{https, bodyLimit}, "shop.example"},
		"/features": {[]string{https, "enable-cors: 'true'"}, "shop.example"},
		"/affinity": {[]string{https, "affinity: cookie"}, "shop.example"},
		"/hash":     {[]string{https, "upstream-hash-by: $request_uri"}, "shop.example"},
		"/vhost":    {[]string{https, "upstream-vhost: 'inner.example:8443'"}, "inner.example"},
	}
	objects := servingYAML(portOf(t, server), "{addresses: [127.0.0.1]}")
	for path, route := range routes {
		objects += annotatedYAML(path, route.annotations...)
	}

	expect := func(edit func(*v1alpha1.HAProxyTemplateConfig), hosts ...string) {
		connection := dialTCP(t, "", serveOnTCP(t, objects, edit))
		defer connection.Close()
		for path, route := range routes {
			for _, host := range hosts {
				if got := exchange(t, connection, "GET "+path+" HTTP/1.1", "Host: "+host); got.body != route.want {
					t.Fatalf("%s%s: status %d and server name %.40q, want %q", host, path, got.status, got.body, route.want)
				}
			}
		}
	}
	expect(unchanged, "shop.example", "shop.example.", "shop.example.:8080")

	// A copy of an earlier built-in template does not set the variable.
	expect(func(template *v1alpha1.HAProxyTemplateConfig) {
		template.Spec.Ingress = nil
		config := &template.Spec.HAProxyConfig
		config.Template = strings.ReplaceAll(config.Template, "txn.holdfast_sni", "txn.unused")
	}, "shop.example:8080")
}
