package library

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// roundTrip sends a request with headers of the form "Name: value". HTTPS uses HTTP/2.
func (p ingressProxy) roundTrip(t *testing.T, method, url, body string, headers ...string) reply {
	t.Helper()
	request, err := http.NewRequestWithContext(t.Context(), method, url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	for _, header := range headers {
		name, value, _ := strings.Cut(header, ": ")
		request.Header.Add(name, value)
	}
	transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}
	transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) {
		return dialSocket(ctx, map[string]string{"http": p.web, "https": p.tls}[request.URL.Scheme])
	}
	defer transport.CloseIdleConnections()
	response, err := transport.RoundTrip(request)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	text, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return reply{response.StatusCode, response.Header, string(text)}
}

// serveBothSchemes serves objects over HTTP, and over HTTPS with a default certificate.
func serveBothSchemes(t *testing.T, objects string, edit func(*v1alpha1.HAProxyTemplateConfig)) ingressProxy {
	t.Helper()
	certificate, key := rendertest.KeyPair(t, "default.example")
	out := renderEdited(t, func(template *v1alpha1.HAProxyTemplateConfig) {
		edit(template)
		rendertest.SetSettings(template, `tls.defaultCertificate: {"namespace":"edge","name":"tls"}`)
	}, objects, rendertest.TLSSecret("edge", "tls", certificate, key))
	return startProxy(t, out.Output, string(out.Configuration))
}

// Regression test for kubernetes/ingress-nginx #4944.
func TestIngressLibrary_LimitsExecutionsOfUnansweredRequest(t *testing.T) {
	var executions atomic.Int32
	objects := startApp(t, func(http.ResponseWriter, *http.Request) {
		executions.Add(1)
		panic(http.ErrAbortHandler)
	})
	for retry, wantForGet := range map[bool]int32{false: 1, true: 3} {
		p := serveBothSchemes(t, objects, withSetting(fmt.Sprint(`traffic.retryUnanswered: `, retry)))
		for method, want := range map[string]int32{http.MethodGet: wantForGet, http.MethodPost: 1} {
			status := p.roundTrip(t, method, "http://shop.example/", "").status
			if got := executions.Swap(0); got != want || status != http.StatusBadGateway {
				t.Errorf("%s with retryUnanswered %t: %d executions and status %d, want %d and 502", method, retry, got, status, want)
			}
		}
	}
}

// Regression test for openshift/origin #4437.
func TestIngressLibrary_SkipsManyDeadEndpoints(t *testing.T) {
	effort.SkipIfShort(t)
	server := httptest.NewServer(http.HandlerFunc(respondOK))
	defer server.Close()
	endpoints := ""
	for i := range 8 {
		endpoints += fmt.Sprintf("{addresses: [127.0.0.%d]}, ", i+1)
	}
	p := serveBothSchemes(t, servingYAML(portOf(t, server), endpoints), unchanged)
	for range 3 {
		if got := p.roundTrip(t, http.MethodPost, "http://shop.example/", "x").status; got != http.StatusOK {
			t.Errorf("status = %d, want 200", got)
		}
	}
}

// Regression test for kubernetes/ingress-nginx #3095.
func TestIngressLibrary_PassesLargeHeaders(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("Set-Cookie", r.Header.Get("Cookie"))
	})
	for limit, size := range map[int]int{24576: 24000, 65536: 64000} {
		p := serveBothSchemes(t, objects, withSetting(fmt.Sprint(`limits.maxHeaderBytes: `, limit)))
		// Browsers keep up to 180 cookies per site, and HTTP/2 sends each as a separate field.
		for _, cookies := range []string{"a=" + strings.Repeat("x", size), strings.Repeat("a="+strings.Repeat("x", size/180-4)+"; ", 179) + "z=1"} {
			for _, url := range []string{"http://shop.example/", "https://shop.example/"} {
				got := p.roundTrip(t, http.MethodPost, url, strings.Repeat("body", 20000), "Cookie: "+cookies)
				if got.status != http.StatusOK || got.header.Get("Set-Cookie") != cookies {
					t.Errorf("%s with %d bytes of cookies: status = %d, want 200 and the cookies", url, len(cookies), got.status)
				}
			}
		}
	}
}

// Regression test for cloudfoundry/routing-release #309.
func TestIngressLibrary_PassesManyHeaders(t *testing.T) {
	headers := slices.Repeat([]string{"Tag: a"}, 450)
	p := serveBothSchemes(t, startApp(t, func(w http.ResponseWriter, r *http.Request) { w.Header()["Tag"] = r.Header["Tag"] }), unchanged)
	for _, url := range []string{"http://shop.example/", "https://shop.example/"} {
		if got := p.roundTrip(t, http.MethodGet, url, "", headers...); len(got.header["Tag"]) != len(headers) {
			t.Errorf("%s: status %d with %d headers, want 200 with %d", url, got.status, len(got.header["Tag"]), len(headers))
		}
	}
}

// Regression test for istio/istio #53239.
func TestIngressLibrary_IgnoresOffersToUpgradeTheTransport(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(respondOK))
	server.Config.Protocols = new(http.Protocols)
	server.Config.Protocols.SetUnencryptedHTTP2(true)
	server.Start()
	defer server.Close()

	address := serveOnTCP(t, servingYAML(portOf(t, server), "{addresses: [127.0.0.1]}")+annotatedYAML("/h2", "backend-protocol: GRPC"), unchanged)
	for _, offer := range []string{"TLS/1.2", "TLS/1.2,TLS/1.1", "tls", "HTTP/2.0", "h2", "h2c"} {
		if got := getFrom(t, "", address, "/h2", "Connection: Upgrade", "Upgrade: "+offer).status; got != http.StatusOK {
			t.Errorf("%s: status = %d, want 200", offer, got)
		}
	}
}

func TestIngressLibrary_ForwardedPortAndHSTSFollowURL(t *testing.T) {
	effort.SkipIfShort(t)
	const policy = "max-age=60; includeSubDomains"
	p := serveBothSchemes(t, startApp(t, func(w http.ResponseWriter, r *http.Request) {
		w.Header()["Strict-Transport-Security"] = r.URL.Query()["hsts"]
		w.Header()["Port"] = r.Header["X-Forwarded-Port"]
	}), withSetting(`tls.hsts: "`+policy+`"`))
	for url, want := range map[string]string{
		"http://shop.example/":                 "[80] []",
		"http://shop.example:30080/":           "[30080] []",
		"https://shop.example/":                "[443] [" + policy + "]",
		"https://shop.example:30443/":          "[30443] [" + policy + "]",
		"https://shop.example/?hsts=max-age=0": "[443] [max-age=0]",
		"https://unknown.example/":             "[] [" + policy + "]",
	} {
		header := p.roundTrip(t, http.MethodGet, url, "").header
		if got := fmt.Sprint(header["Port"], header["Strict-Transport-Security"]); got != want {
			t.Errorf("%s: port and policy = %s, want %s", url, got, want)
		}
	}
}

// The port of an HTTP URL never accepts TLS.
func TestIngressLibrary_ForcedRedirectDropsHTTPPort(t *testing.T) {
	effort.SkipIfShort(t)
	p := serveBothSchemes(t, startApp(t, respondOK)+annotatedYAML("/forced", "force-ssl-redirect: 'true'"), unchanged)
	const want = "https://shop.example/forced?a=b:1"
	for _, host := range []string{"shop.example", "shop.example:8000"} {
		if got := p.roundTrip(t, http.MethodGet, "http://"+host+"/forced?a=b:1", "").header.Get("Location"); got != want {
			t.Errorf("%s: Location = %q, want %q", host, got, want)
		}
	}
}

// The rules read only the first Host header, so the application must never see another one.
func TestIngressLibrary_RoutesAndForwardsOneHost(t *testing.T) {
	effort.SkipIfShort(t)
	address := serveOnTCP(t, startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.Host, " ", r.Header["X-Forwarded-Host"])
	}), unchanged)
	check := func(request any, status int, body, want string) {
		t.Helper()
		if got := fmt.Sprint(status, " ", body); !strings.HasPrefix(got, want) {
			t.Errorf("%q: response = %q, want %q", request, got, want)
		}
	}
	const served = "200 shop.example [shop.example]"
	const refusedByProxy = "400 <html>"
	for host, want := range map[string]string{
		"shop.example\r\nHost: shop.example":  served,
		"shop.example\r\nHost: other.example": refusedByProxy,
		"other.example\r\nHost: shop.example": refusedByProxy,
		"shop.example,other.example":          refusedByProxy,
		"other.example,shop.example":          refusedByProxy,
		"shop.example:1,other.example":        refusedByProxy,
	} {
		status, body := rawRequest{host: host, target: "/"}.send(t, address)
		check(host, status, body, want)
	}
	for _, name := range []string{":authority", "host"} {
		for hosts, want := range map[[2]string]string{{"shop.example", "other.example"}: served, {"other.example", "shop.example"}: "404"} {
			fields := [][2]string{{":path", "/"}, {name, hosts[0]}, {"host", hosts[1]}}
			connection := dialTCP(t, "", address)
			status, body := sendHTTP2(connection, fields)
			_ = connection.Close()
			check(fields, status, body, want)
		}
	}
}

func TestIngressLibrary_TrustedSchemeAppliesToOneRequest(t *testing.T) {
	effort.SkipIfShort(t)
	address := serveOnTCP(t, startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.Header["X-Forwarded-Proto"], r.Header["X-Forwarded-Port"])
	}), withSetting(`listeners.trustedProxies: ["127.0.0.1"]`))
	connection := dialTCP(t, "127.0.0.1", address)
	defer func() { _ = connection.Close() }()
	for range 2 {
		for header, want := range map[string]string{"X-Forwarded-Proto: https": "[https] [443]", "Accept: */*": "[http] [80]"} {
			if got := exchange(t, connection, "GET / HTTP/1.1", "Host: shop.example", header).body; got != want {
				t.Errorf("%s: scheme and port = %s, want %s", header, got, want)
			}
		}
	}
}

func TestIngressLibrary_HealthPathAndTenantsDoNotShadowEachOther(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startApp(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, "tenant") }) +
		ingressYAML(2, "shop", "addresses", "*.0.2.1", rootToWeb+"}") + ingressYAML(2, "shop", "wildcard", "*.shop.example", rootToWeb+"}")
	p := serveBothSchemes(t, objects, unchanged)
	for host, want := range map[string]string{"shop.example": "tenant", "a.shop.example": "tenant", "192.0.2.1:8080": "", "[2001:db8::1]": "", "balancer": ""} {
		if got, _ := p.get(t, "http://"+host+"/holdfast-healthz"); got != want {
			t.Errorf("%s: response = %q, want %q", host, got, want)
		}
	}
	connection := dial(t, p.web)
	defer func() { _ = connection.Close() }()
	if got := exchange(t, connection, "OPTIONS /holdfast-healthz HTTP/1.0").status; got != http.StatusOK {
		t.Errorf("without a host: status = %d, want 200", got)
	}
}
