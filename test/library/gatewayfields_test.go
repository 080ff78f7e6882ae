package library

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/api/meta"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func TestGateway_IgnoresFieldsThatRestrictNothing(t *testing.T) {
	const mirror = "filters: [{type: RequestMirror, requestMirror: {backendRef: {name: absent, port: 80}, future: 1}}]"
	objects := gatewayYAML(httpListener) + httpRouteYAML(1, "shop/a", hostA,
		forPath("/retry")+"retry: {attempts: 2, future: 1}, "+toWeb,
		forPath("/sticky")+"sessionPersistence: {sessionName: a}, "+toWeb,
		forPath("/mirror")+mirror+", "+toWeb,
		forPath("/backend")+"backendRefs: [{name: web, port: 80, "+mirror+"}]")
	p, out := serveGateway(t, objects)
	p.expectResponses(t, map[string]string{
		"http://a.x.org/retry": "app", "http://a.x.org/sticky": "app", "http://a.x.org/mirror": "app", "http://a.x.org/backend": "app",
	})

	route := render.ObjectRef{Kind: model.KindHTTPRoute, Namespace: "shop", Name: "a"}
	if conditions := out.GatewayAPI.Objects[route].Parents[0].Conditions; len(conditions) != 3 || !meta.IsStatusConditionTrue(conditions, "Programmed") {
		t.Errorf("conditions = %v, want those of a healthy route", conditions)
	}
	if strings.Count(fmt.Sprint(out.Problems), "are served without") != 3 {
		t.Errorf("problems = %v, want one for each kind of field", out.Problems)
	}

	var stored string
	for _, a := range out.Artifacts {
		if strings.HasSuffix(a.RuntimePath, plan.OutcomesPath) {
			stored = string(a.Content)
		}
	}
	if !strings.Contains(stored, string(model.ReasonFieldIgnored)) || strings.Contains(stored, "Differs") {
		t.Errorf("the view's data is %s, want a served route with problems", stored)
	}
}

// Regression test for envoyproxy/gateway #3505.
func TestGateway_HeaderFilterSetsHost(t *testing.T) {
	edit := func(edits string) string {
		return "filters: [{type: RequestHeaderModifier, requestHeaderModifier: {" + edits + "}}], " + toWeb
	}
	p := startAuthPod(t)
	p.edit = withGatewayAPI(t)
	app := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, "<", r.Host, r.Header["Track"], ">")
	})
	p.deploy(app + gatewayYAML(httpListener) + httpRouteYAML(1, "shop/a", hostA,
		forPath("/set")+edit("set: [{name: Host, value: 'app.internal:8080'}, {name: Track, value: beta}]"),
		forPath("/variable")+edit("set: [{name: host, value: $namespace}]"),
		forPath("/add")+edit("add: [{name: Host, value: app.internal}]")))
	p.expect(
		authCase{name: "set", host: hostA, path: "/set", status: 200, has: []string{"<app.internal:8080[beta]>"}},
		authCase{name: "invalid", host: hostA, path: "/variable", status: 500},
		authCase{name: "second Host header", host: hostA, path: "/add", status: 500})
}

// Regression test for nginx/nginx-gateway-fabric #4836.
func TestGateway_CertificateWithoutServerName(t *testing.T) {
	expectCertificate := func(out *render.RenderedOutput, want string) {
		t.Helper()
		conn, err := dialSocket(t.Context(), startProxy(t, out.Output, string(out.Configuration)).tls)
		if err != nil {
			t.Fatal(err)
		}
		client := tls.Client(conn, &tls.Config{InsecureSkipVerify: true})
		defer client.Close()
		if err := client.HandshakeContext(t.Context()); err != nil {
			t.Fatal(err)
		}
		if got := client.ConnectionState().PeerCertificates[0].Subject.CommonName; got != want {
			t.Errorf("got the certificate for %s, want %s", got, want)
		}
	}
	objects := startApp(t, respondOK) + gatewayYAML(listenerFor(hostB, "b"), httpsListener) + httpRouteYAML(1, "shop/all", "", toWeb)
	secrets := []*unstructured.Unstructured{edgeSecret(t, "b", hostB), edgeSecret(t, "default", "default"), edgeSecret(t, "tls", hostA)}
	expectCertificate(renderEdited(t, withGatewayAPI(t, "tls.defaultCertificate: {name: default}"), objects, secrets...), "default")

	template := loadTemplate(t, ingressTemplate)
	withGatewayAPI(t)(template)
	snapshot := readObjects(t, []byte(objects), template)
	snapshot["certificates"] = render.Kind{Objects: secrets}
	options := render.Options{Certificates: render.CertificatesOf(mustRenderOnce(t, template, snapshot))}
	expectCertificate(mustRender(t, mustCompile(t, template), snapshot, options), hostA)

	// The certificate stays while its Secret is broken.
	secrets[2].Object["data"].(map[string]any)["tls.key"] = secrets[0].Object["data"].(map[string]any)["tls.key"]
	expectCertificate(mustRender(t, mustCompile(t, template), snapshot, options), hostA)
}
