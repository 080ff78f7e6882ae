package library

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

func TestIngressLibrary_TLSAtLoadBalancer(t *testing.T) {
	objects := strings.Replace(startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.Header["X-Forwarded-Proto"], r.Header["X-Forwarded-Port"], r.Header["X-Forwarded-For"])
	}), "spec: {", "spec: {tls: [{secretName: tls}], ", 1)
	login := startLogin(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("WWW-Authenticate", r.Header.Get("X-Original-URL"))
		w.WriteHeader(http.StatusUnauthorized)
	})
	objects += loginYAML("shop", login) + annotatedYAML("/auth", "auth-url: 'http://login.shop.svc.cluster.local/'") + annotatedYAML("/sticky", "affinity: cookie") +
		accessYAML("forced", "forced.example", "/", "force-ssl-redirect: 'true'") + verifyingYAML("mutual.example", "secret: ca")
	ca := caSecret("shop", "ca", certificates.NewAuthority(t, "root").PEM, nil)
	certificate, key := rendertest.KeyPair(t, "shop.example")
	forged := []string{"X-Forwarded-Proto: http", "X-Forwarded-For: 10.0.0.1", "Ssl-Client-Verify: SUCCESS"}

	for proxyProtocol, client := range map[bool]string{false: "127.0.0.2", true: "192.0.2.7"} {
		t.Run(fmt.Sprint("proxyProtocol=", proxyProtocol), func(t *testing.T) {
			p := startAuthPod(t)
			httpsPort := freeport.Reserve(t)
			p.edit = withSettings(t, fmt.Sprintf("tls: {hsts: max-age=1}, listeners: {tlsAtLoadBalancer: true, proxyProtocol: %t, httpsPort: %d}", proxyProtocol, httpsPort))
			p.deploy(objects, ca, rendertest.TLSSecret("shop", "tls", certificate, key))
			// The PROXY header names the other port, which must not matter.
			connect := func(port, claimedPort int) net.Conn {
				connection := dialTCP(t, "127.0.0.2", fmt.Sprint("127.0.0.1:", port))
				t.Cleanup(func() { _ = connection.Close() })
				if proxyProtocol {
					_, _ = fmt.Fprintf(connection, "PROXY TCP4 %s 192.0.2.1 50000 %d\r\n", client, claimedPort)
				}
				return connection
			}
			secure := func() net.Conn { return connect(httpsPort, p.port) }
			plain := func() net.Conn { return connect(p.port, httpsPort) }
			want := "[https] [443] [" + client + "]"
			idle := secure()
			p.expect(
				authCase{name: "HTTPS", connection: idle, path: "/", send: forged, status: 200, has: []string{want, "max-age=1"}},
				authCase{name: "HTTP", connection: plain(), path: "/", send: []string{"X-Forwarded-Proto: https"}, status: 308, lacks: []string{"max-age"}},
				authCase{name: "forced, HTTPS", connection: secure(), host: "forced.example", path: "/", status: 200},
				authCase{name: "forced, HTTP", connection: plain(), host: "forced.example", path: "/", status: 308},
				authCase{name: "cookie", connection: secure(), path: "/sticky", status: 200, has: []string{"; Secure"}},
				authCase{name: "authentication", connection: secure(), path: "/auth", status: 401, has: []string{"https://shop.example/auth"}},
				authCase{name: "client certificate", connection: secure(), host: "mutual.example", path: "/", send: forged, status: 403})
			if got := getOverHTTP2(t, secure()); got != want {
				t.Errorf("HTTP/2: the pod got %q, want %q", got, want)
			}

			out := p.render(objects, ca)
			if p.Deploy(out.Output) {
				t.Error("HAProxy reloaded for a certificate that it does not serve")
			}
			if got := fmt.Sprint(out.Problems); !strings.Contains(got, "load balancer") || strings.Contains(got, "shop/tls") {
				t.Errorf("problems = %s, want the cause of the closed host, and no missing certificate", got)
			}
			p.generation++
			p.deploy(objects, ca)
			p.expect(authCase{name: "after a reload", connection: idle, path: "/", status: 200, has: []string{want}})
		})
	}
}

// getOverHTTP2 returns the body of the root of shop.example, without using TLS.
func getOverHTTP2(t *testing.T, connection net.Conn) string {
	t.Helper()
	transport := http.Transport{Protocols: &http.Protocols{}, DialContext: func(context.Context, string, string) (net.Conn, error) { return connection, nil }}
	transport.Protocols.SetUnencryptedHTTP2(true)
	defer transport.CloseIdleConnections()
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://shop.example/", http.NoBody)
	if err != nil {
		t.Fatal(err)
	}
	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	return string(body)
}

func TestView_TLSAtLoadBalancer(t *testing.T) {
	effort.SkipIfShort(t)
	s := viewOf(t, withSettings(t, "listeners: {tlsAtLoadBalancer: true}"),
		strings.Replace(accessYAML("a", "a.example", "/", unprotected), "rules:", "tls: [{hosts: [a.example]}], rules:", 1))
	if f := s.Fleets[0]; len(f.Problems) > 0 || f.Routes[0].Certificate != nil {
		t.Errorf("got %+v, want neither a problem nor a certificate", f)
	}
}

// withSettings returns an edit that replaces all values with those for some fields of spec.ingress.
func withSettings(t *testing.T, fields string) func(*v1alpha1.HAProxyTemplateConfig) {
	return func(template *v1alpha1.HAProxyTemplateConfig) {
		template.Spec.TemplatingSettings = expanded(t, fleetWith(t, fields)).Spec.TemplatingSettings
	}
}
