package library

import (
	"context"
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

var redirectToHTTPS = onSection("http", httpRouteYAML(1, "edge/redirect", "", "filters: [{type: RequestRedirect, requestRedirect: {scheme: https, statusCode: 301}}]"))

// listenerFor returns an HTTPS listener with the name of its Secret.
func listenerFor(hostname, secret string) string {
	return strings.NewReplacer("name: https", "name: '"+secret+hostname+"', hostname: '"+hostname+"'", "name: tls", "name: "+secret).Replace(httpsListener)
}

// edgeSecret returns a certificate whose common name is the first of names.
func edgeSecret(t *testing.T, secret string, names ...string) *unstructured.Unstructured {
	certificate, key := rendertest.KeyPair(t, names[0], names...)
	return withUID(rendertest.TLSSecret("edge", secret, certificate, key), types.UID(secret))
}

func serveGateway(t *testing.T, objects string, secrets ...*unstructured.Unstructured) (ingressProxy, *render.RenderedOutput) {
	t.Helper()
	app := startApp(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = fmt.Fprint(w, "app") })
	out := renderEdited(t, withGatewayAPI(t, "tls.defaultCertificate: {name: default}"), app+objects, append(secrets, edgeSecret(t, "default", "default"))...)
	return startProxy(t, out.Output, string(out.Configuration)), out
}

// expectResponses compares the body or the Location of each URL, followed by the name of its certificate.
func (p ingressProxy) expectResponses(t *testing.T, want map[string]string) {
	t.Helper()
	for url := range want {
		result, certificate := p.get(t, url)
		if got := strings.Join(strings.Fields(result+" "+certificate), " "); got != want[url] {
			t.Errorf("%s: got %q, want %q", url, got, want[url])
		}
	}
}

// Regression test for cilium/cilium #46359.
func TestGateway_ListenersAdmitRoutesSeparately(t *testing.T) {
	objects := gatewayYAML("{name: http, protocol: HTTP, port: 80}", httpsListener) + redirectToHTTPS + httpRouteYAML(2, "shop/a", hostA, toWeb)
	p, _ := serveGateway(t, objects, edgeSecret(t, "tls", "*.x.org", "shop.example"))
	p.expectResponses(t, map[string]string{
		"http://a.x.org:30080/p?q": "https://a.x.org/p?q", "https://a.x.org/": "app *.x.org",
		// Neither the redirect nor the certificate takes the Ingress's host.
		"http://shop.example/": "app", "https://shop.example/": "app default",
	})
}

// Regression test for apache/apisix-ingress-controller #2864.
func TestGateway_ClientCannotChooseTheScheme(t *testing.T) {
	p, base := startGatewayPod(t, "listeners.trustedProxies: [127.0.0.2]")
	p.deploy(strings.Replace(base, httpListener, httpListener+", "+listenerFor(hostA, "tls"), 1) + onSection("tls"+hostA, httpRouteYAML(2, "shop/a", hostA, toWeb)))
	secure := []string{"X-Forwarded-Proto: https"}
	p.expect(
		authCase{name: "port", host: hostA + ":443", path: "/", status: 404},
		authCase{name: "header", host: hostA, path: "/", send: secure, status: 404},
		authCase{name: "trusted proxy", source: "127.0.0.2", host: hostA, path: "/", send: secure, status: 200},
		authCase{name: "trusted proxy, no HTTPS listener", source: "127.0.0.2", host: hostB, path: "/", send: secure, status: 200})
}

// Regression test for istio/istio #52853.
func TestGateway_MisdirectedRequests(t *testing.T) {
	objects := gatewayYAML(listenerFor(hostA, "tls"), listenerFor(hostB, "tls"), listenerFor("*.x.org", "tls")) + httpRouteYAML(1, "shop/all", "", toWeb)
	p, _ := serveGateway(t, objects, edgeSecret(t, "tls", "*.x.org"))
	for _, tc := range []struct {
		serverName, host string
		want             int
	}{
		{hostA, hostA, 200}, {"A.x.org", hostA, 200}, {hostA, hostB, 421}, {hostA, "c.x.org", 421}, {"c.x.org", "d.x.org", 200},
		{hostA, "shop.example", 200}, {"shop.example", hostA, 421}, {hostA, "y.org", 404},
	} {
		transport := &http.Transport{ForceAttemptHTTP2: true, TLSClientConfig: &tls.Config{ServerName: tc.serverName, InsecureSkipVerify: true}}
		transport.DialContext = func(ctx context.Context, _, _ string) (net.Conn, error) { return dialSocket(ctx, p.tls) }
		response, err := (&http.Client{Transport: transport}).Get("https://" + tc.host)
		if err != nil {
			t.Fatal(err)
		}
		_ = response.Body.Close()
		transport.CloseIdleConnections()
		if response.StatusCode != tc.want || response.ProtoMajor != 2 {
			t.Errorf("%+v: got %d over %s", tc, response.StatusCode, response.Proto)
		}
	}
}

// Regression test for envoyproxy/gateway #9012.
func TestGateway_ObtainsItsFirstCertificate(t *testing.T) {
	const challenge = "/.well-known/acme-challenge/token"
	objects := gatewayYAML(httpListener, httpsListener) + redirectToHTTPS + onSection("https", httpRouteYAML(2, "shop/a", hostA, toWeb)) +
		httpRouteYAML(3, "shop/solver", hostA, "matches: [{path: {type: Exact, value: "+challenge+"}}], "+toWeb)

	p, out := serveGateway(t, objects)
	p.expectResponses(t, map[string]string{"http://a.x.org" + challenge: "app", "http://a.x.org/": "https://a.x.org/"})
	for _, route := range out.GatewayAPI.Objects {
		if route.Gateway != nil {
			continue
		}
		if conditions := route.Parents[0].Conditions; !meta.IsStatusConditionTrue(conditions, "Accepted") {
			t.Errorf("%s: conditions = %v, want Accepted", route.Name, conditions)
		}
	}

	p, _ = serveGateway(t, objects, edgeSecret(t, "tls", hostA))
	p.expectResponses(t, map[string]string{"https://a.x.org/": "app a.x.org"})
}

func TestGateway_ListenersChooseCertificates(t *testing.T) {
	objects := gatewayYAML(httpsListener, listenerFor("*.x.org", "wildcard"), listenerFor(hostA, "other"), listenerFor("*.y.org", "single")) +
		httpRouteYAML(1, "shop/all", "", toWeb) + httpRouteYAML(1, "shop/deep", "a.b.x.org", toWeb) + ingressYAML(2, "shop", "old", "old.x.org", rootToWeb+"}")
	p, _ := serveGateway(t, objects, edgeSecret(t, "tls", "z.org", hostB), edgeSecret(t, "wildcard", "*.x.org"), edgeSecret(t, "other", "other.org"), edgeSecret(t, "single", "a.y.org"))
	p.expectResponses(t, map[string]string{
		"https://z.org/": "app z.org", "https://b.x.org/": "app *.x.org", "https://a.b.x.org/": "app *.x.org", "https://a.y.org/": "app a.y.org",
		"https://a.x.org/": "app other.org", "https://old.x.org/": "app default", "https://other.org/": "app default",
	})
}

// Regression test for envoyproxy/gateway #9463.
func TestGateway_ListenerKeepsLastGoodCertificate(t *testing.T) {
	for _, listener := range []string{listenerFor(hostA, "tls"), httpsListener} {
		template := loadTemplate(t, ingressTemplate)
		withGatewayAPI(t)(template)
		snapshot := readObjects(t, []byte(gatewayYAML(listener, listenerFor(hostB, "b"))+httpRouteYAML(1, "shop/all", "", toWeb)+startApp(t, respondOK)), template)
		a := edgeSecret(t, "tls", hostA)
		b := edgeSecret(t, "b", hostB)
		snapshot["certificates"] = render.Kind{Objects: []*unstructured.Unstructured{b, a}}
		checkpoint := mustRenderOnce(t, template, snapshot)

		a.Object["data"].(map[string]any)["tls.key"] = b.Object["data"].(map[string]any)["tls.key"]
		out := mustRender(t, mustCompile(t, template), snapshot, render.Options{Certificates: render.CertificatesOf(checkpoint)})
		startProxy(t, out.Output, string(out.Configuration)).expectResponses(t, map[string]string{"https://a.x.org/": hostA, "https://b.x.org/": hostB})
		status := out.GatewayAPI.Objects[render.ObjectRef{Kind: "Gateway", Namespace: "edge", Name: "public"}].Gateway
		for at, want := range []string{"InvalidCertificateRef", "ResolvedRefs"} {
			if got := meta.FindStatusCondition(status.Listeners[at].Conditions, "ResolvedRefs").Reason; got != want {
				t.Errorf("listener %d: reason = %s, want %s", at, got, want)
			}
		}
	}
}

func TestGateway_ListenerWithSeveralCertificates(t *testing.T) {
	objects := gatewayYAML(strings.Replace(httpsListener, "{name: tls}", "{name: one}, {name: two}", 1)) +
		httpRouteYAML(1, "shop/a", hostA, toWeb) + httpRouteYAML(1, "shop/b", "b.y.org", toWeb) + httpRouteYAML(1, "shop/c", "default", toWeb)
	p, out := serveGateway(t, objects, edgeSecret(t, "one", "*.x.org"), edgeSecret(t, "two", "*.y.org"))
	p.expectResponses(t, map[string]string{"https://a.x.org/": "app *.x.org", "https://b.y.org/": "app *.y.org", "https://default/": "app default"})
	if problems := fmt.Sprint(out.Problems); strings.Contains(problems, ".org") {
		t.Errorf("problems = %s, want none for the hosts that have a certificate", problems)
	}
}

func TestGateway_WildcardCertificateIsOverwritten(t *testing.T) {
	for _, overwritten := range []string{"tls", "default"} {
		t.Run(overwritten, func(t *testing.T) {
			template := loadTemplate(t, ingressTemplate)
			withGatewayAPI(t, "tls.defaultCertificate: {name: default}")(template)
			snapshot := readObjects(t, []byte(gatewayYAML(httpsListener)+httpRouteYAML(1, "shop/a", hostA, toWeb)+startApp(t, respondOK)), template)
			secrets := map[string]*unstructured.Unstructured{"tls": edgeSecret(t, "tls", "*.x.org"), "default": edgeSecret(t, "default", "default", hostA, "shop.example")}
			snapshot["certificates"] = render.Kind{Objects: []*unstructured.Unstructured{secrets["default"], secrets["tls"]}}
			checkpoint := mustRenderOnce(t, template, snapshot)

			*secrets[overwritten] = *edgeSecret(t, overwritten, "other.org", "shop.example")
			out := mustRender(t, mustCompile(t, template), snapshot, render.Options{Certificates: render.CertificatesOf(checkpoint)})
			startProxy(t, out.Output, string(out.Configuration)).expectResponses(t, map[string]string{"https://a.x.org/": "*.x.org"})
		})
	}
}

func TestGateway_KeepsItsRequestedAddressWhileTheFleetHasNone(t *testing.T) {
	withAddress := func(address string) string {
		return strings.Replace(gatewayYAML(httpListener), "spec: {", "spec: {addresses: [{value: "+address+"}], ", 1)
	}
	var owners model.Owners
	for at, step := range []struct {
		published, requested string
		isServed             bool
	}{
		{"", "192.0.2.1", false}, {"192.0.2.1", "192.0.2.1", true}, {"", "192.0.2.1", true}, {"", "192.0.2.1", true}, {"", "10.0.0.1", false},
		{"192.0.2.1", "192.0.2.1", true}, {"192.0.2.2", "192.0.2.1", false},
	} {
		template := loadTemplate(t, ingressTemplate)
		withGatewayAPI(t, "publish: {addresses: ["+step.published+"]}")(template)
		snapshot := readObjects(t, []byte(withAddress(step.requested)+httpRouteYAML(1, "shop/a", hostA, toWeb)), template)
		out := mustRender(t, mustCompile(t, template), snapshot, render.Options{Owners: owners})
		owners = out.Owners
		isServed := contents.Of(out.Output, nil).Counts().Routes > 0
		if isServed != step.isServed {
			t.Errorf("step %d, %+v: served = %t", at, step, isServed)
		}
	}
}
