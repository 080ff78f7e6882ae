package library

import (
	"crypto/tls"
	"fmt"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/metadata"
	"google.golang.org/protobuf/types/known/wrapperspb"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/echo"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// startDescribingApp starts a Service of the namespace shop that echoes gRPC messages, and describes other requests in
// X-App. Its path /check is an authentication server, which reports the client certificate in X-Login. ca may be nil.
func startDescribingApp(t *testing.T, name string, ca *certificates.Authority) string {
	calls := echo.Handler(name)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		client := "anonymous"
		if r.TLS != nil && len(r.TLS.PeerCertificates) > 0 {
			client = r.TLS.PeerCertificates[0].Subject.CommonName
		}

		w.Header().Set("X-App", fmt.Sprintf("<%s %s %s>", name, client, r.RequestURI))
		w.Header().Set("X-Login", client)
		w.Header().Set("X-Login-Saw", r.Header.Get("X-Login"))
		w.Header().Set("Location", "http://internal/next")
		w.Header().Set("Set-Cookie", "id=1; Domain=internal; Path=/")
		if r.URL.Path == "/check" && r.Header.Get("Verdict") != "" {
			w.WriteHeader(http.StatusUnauthorized)
		}
		calls.ServeHTTP(w, r)
	}))
	t.Cleanup(server.Close)

	if ca == nil {
		server.Start()
	} else {
		server.EnableHTTP2 = true
		server.TLS = &tls.Config{Certificates: []tls.Certificate{*ca.Pair(podName, nil)}, ClientAuth: tls.RequestClientCert, NextProtos: []string{"h2", "http/1.1"}}
		server.StartTLS()
	}
	return podsYAML(name, portOf(t, server))
}

// aliasedYAML returns an Ingress for the host NAME.x.org and a path, with the alias NAME-alias.x.org.
func aliasedYAML(service, name, path string, annotations ...string) string {
	return ingressTo(service, "shop/"+name, name+".x.org"+path, append(annotations, "server-alias: "+name+"-alias.x.org")...)
}

func TestFeaturesTogether_Requests(t *testing.T) {
	effort.SkipIfShort(t)
	const (
		readOnly   = "limit_except GET { deny all; }"
		withCustom = "custom-headers: custom"
		everything = readOnly + `if ($http_host ~ ^all-alias) { return 301 https://all.x.org$request_uri; } expires 1h; access_log off;
			proxy_cookie_flags ~ secure; proxy_cookie_path / /v1/; proxy_redirect http://internal/ /v1/; rewrite ^/v1/old/(.*) /new/$1 break;`
	)
	ca := certificates.NewAuthority(t, "ca")
	p := startSSLPassthroughPod(t)
	p.base += startDescribingApp(t, "app", nil) + startDescribingApp(t, "next", nil) + startDescribingApp(t, "mutual", ca) +
		startDescribingApp(t, "mutual-next", ca) + startDescribingApp(t, "vault", ca) + startDescribingApp(t, "vault-next", ca) + startDescribingApp(t, "sso", ca) +
		newClientSecret(ca, "ann").yaml("client") + configMapYAML("custom", map[string]string{"X-Custom": "yes"})

	mutual := []string{withClient, withPodName, verifiesPods, withCustom, logOff}
	canary := []string{"canary: 'true'", "canary-by-header: Canary"}
	loginOf := func(url string) []string {
		return []string{"auth-url: '" + url + "'", "auth-response-headers: X-Login"}
	}
	p.deploy(aliasedYAML("app", "moved", "/", inServer("if ($host != moved.x.org) { return 301 https://moved.x.org$request_uri; }")) +
		ingressTo("next", "shop/moved-api", "moved.x.org/api", inLocation(readOnly)) +
		ingressTo("app", "shop/moved-solver", "moved-alias.x.org"+someChallenge) +
		aliasedYAML("app", "down", "/", inServer(maintenance), withCustom) + ingressTo("next", "shop/down-canary", "down.x.org/", canary...) +
		ingressTo("app", "shop/down-solver", "down-alias.x.org"+someChallenge) +
		aliasedYAML("app", "office", "/", inServer("allow 127.0.0.2; deny all;")) + ingressTo("next", "shop/office-solver", "office-alias.x.org"+someChallenge) +
		aliasedYAML("app", "limited", "/", inLocation(readOnly), "proxy-redirect-from: 'http://internal/'", "proxy-redirect-to: /", "affinity: cookie") +
		ingressTo("app", "shop/limited-solver", "limited-alias.x.org"+someChallenge) +
		aliasedYAML("mutual", "all", "/v1/(.*)", slices.Concat(mutual, loginOf("https://mutual.shop.svc:80/check"),
			[]string{overHTTPS, useRegex, "rewrite-target: /$1", inLocation(everything), "proxy-cookie-domain: internal x.org"})...) +
		ingressTo("mutual-next", "shop/all-canary", "all.x.org/v1/(.*)", canary...) +
		aliasedYAML("mutual", "own", "/", slices.Concat(mutual, loginOf("https://$host/check"), []string{overHTTPS})...) +
		ingressTo("mutual", "shop/own-login", "own.x.org/check", overHTTPS, withClient) +
		aliasedYAML("mutual", "rpc", "/", append(mutual, "backend-protocol: GRPCS", inLocation("limit_except POST { deny all; } expires 1h;"))...) +
		aliasedYAML("vault", "vault", "/", sslPassthrough, withCustom, withClient) + ingressTo("vault-next", "shop/vault-canary", "vault.x.org/", canary...) +
		aliasedYAML("pod", "sealed", "/", sslPassthrough, inLocation(maintenance)) +
		ingressTo("sso", "shop/sso", "sso.x.org/", sslPassthrough) + aliasedYAML("app", "staff", "/", loginOf("https://sso.x.org/check")...) +
		strings.Replace(aliasedYAML("app", "renewing", "/", inServer("location /private { deny all; } if ($request_method = PUT) { return 405; }")),
			"rules: [", "rules: [{host: renewing-alias.x.org"+strings.TrimSuffix(pathToWeb(someChallenge), "]")+", ", 1) +
		ingressTo("next", "shop/renewing-open", "renewing.x.org/private/open") +
		aliasedYAML("app", "trial", "/") + ingressTo("next", "shop/trial-canary", "trial.x.org/", append(canary, inLocation(readOnly))...) +
		ingressTo("app", "shop/wild", "*.wild.x.org/", "server-alias: tame.x.org", inLocation(`if ($host ~ ^a\.) { return 410; }`+readOnly)) +
		aliasedYAML("next", "login", "/") + aliasedYAML("app", "guests", "/", loginOf("https://login-alias.x.org/check")...))

	const back = "Back at 18:00"
	rewritten := []string{"X-Custom: yes", "max-age=3600", "Location: http://all.x.org/v1/next", "id=1; Domain=x.org; Path=/v1/; Secure", "X-Login-Saw: anonymous"}
	for _, tc := range []struct {
		name, request, header string
		status                int
		has                   []string
	}{
		{name: "canonical host", request: "GET moved/a", status: 200},
		{name: "alias redirects to it", request: "GET moved-alias/a?b", status: 301, has: []string{"Location: https://moved.x.org/a?b"}},
		{name: "alias redirects a sibling", request: "PUT moved-alias/api", status: 301},
		{name: "canonical host with a rare method", request: "PROPFIND moved/a", status: 200},
		{name: "sibling keeps limit_except", request: "PUT moved/api", status: 403},
		{name: "challenge beside a redirect", request: "GET moved-alias" + someChallenge, status: 200},
		{name: "maintenance on an alias", request: "POST down-alias/a", status: 503, has: []string{back}},
		{name: "maintenance with a canary", request: "GET down-alias/a", header: "Canary: always", status: 503, has: []string{back}},
		{name: "challenge during maintenance", request: "GET down-alias" + someChallenge, status: 200},
		{name: "maintenance below a challenge", request: "GET down-alias" + someChallenge + "/x", status: 403},
		{name: "challenge beside a source list", request: "GET office-alias" + someChallenge, status: 200},
		{name: "source list below a challenge", request: "GET office-alias" + someChallenge + "/x", status: 403},
		{name: "redirect stays on the alias", request: "GET limited-alias/", status: 200, has: []string{"Location: http://limited-alias.x.org/next", "INGRESSCOOKIE"}},
		{name: "limit_except on an alias", request: "PUT limited-alias/", status: 403},
		{name: "limit_except below a challenge", request: "PUT limited-alias" + someChallenge + "/x", status: 403},
		{name: "limit_except through a challenge", request: "PUT limited-alias" + someChallenge + "/..;/..;/..;/x", status: 400},
		{name: "challenge in the Ingress", request: "GET renewing-alias" + someChallenge, status: 200},
		{name: "location during a renewal", request: "GET renewing-alias/private", status: 403},
		{name: "condition during a renewal", request: "PUT renewing-alias/a", status: 405},
		{name: "other method during a renewal", request: "GET renewing-alias/a", status: 200},
		{name: "longer path of the host", request: "GET renewing/private/open", status: 200},
		{name: "longer path during a renewal", request: "GET renewing-alias/private/open", status: 200},
		{name: "limit_except only on the canary", request: "PUT trial-alias/", header: "Canary: always", status: 200, has: []string{"<app "}},
		{name: "condition below a wildcard", request: "GET a.wild/", status: 410},
		{name: "alias of a wildcard", request: "GET tame/", status: 200},
		{name: "limit_except on the alias of a wildcard", request: "PUT tame/", status: 403},
		{name: "all directives", request: "GET all/v1/a?b", status: 200, has: append(rewritten, "<mutual ann /a?b>")},
		{name: "all directives and a rewrite", request: "GET all/v1/old/a", status: 200, has: append(rewritten, "<mutual ann /new/a>")},
		{name: "all directives and a canary", request: "GET all/v1/a", header: "Canary: always", status: 200, has: append(rewritten, "<mutual-next ann /a>")},
		{name: "canary keeps limit_except", request: "PUT all/v1/old/a", header: "Canary: always", status: 403},
		{name: "auth-url after the conditions", request: "GET all/v1/old/a", header: "Verdict: no", status: 401},
		{name: "condition with an expression", request: "GET all-alias/v1/a", status: 301, has: []string{"Location: https://all.x.org/v1/a"}},
		{name: "auth-url with $host", request: "GET own-alias/", status: 200, has: []string{"<mutual ann />", "X-Custom: yes", "X-Login-Saw: anonymous"}},
		{name: "auth-url with $host refuses", request: "GET own-alias/", header: "Verdict: no", status: 401},
		{name: "no gRPC method", request: "GET rpc-alias/", status: 403},
		{name: "alias of a passthrough host", request: "GET vault-alias/", status: 200, has: []string{"<vault ann />", "X-Custom: yes"}},
		{name: "canary of a passthrough host", request: "GET vault-alias/", header: "Canary: always", status: 200, has: []string{"<vault-next ann />"}},
		{name: "maintenance of a passthrough host", request: "GET sealed-alias/", status: 503, has: []string{back}},
		{name: "auth-url of a passthrough host", request: "GET staff/", status: 200},
		{name: "auth-url of a passthrough host refuses", request: "GET staff/", header: "Verdict: no", status: 401},
		{name: "auth-url of an alias", request: "GET guests/", status: 200},
		{name: "auth-url of an alias refuses", request: "GET guests/", header: "Verdict: no", status: 401},
	} {
		method, target, _ := strings.Cut(tc.request, " ")
		host, path, _ := strings.Cut(target, "/")
		lines := []string{method + " /" + path + " HTTP/1.1", "Host: " + host + ".x.org"}
		if tc.header != "" {
			lines = append(lines, tc.header)
		}

		got := exchange(t, p.connect("127.0.0.1"), lines...)
		var text strings.Builder
		_ = got.header.Write(&text)
		text.WriteString(got.body)
		isMissing := func(part string) bool { return !strings.Contains(text.String(), part) }
		if got.status != tc.status || slices.ContainsFunc(tc.has, isMissing) {
			t.Errorf("%s: got %d, want %d with %q:\n%s", tc.name, got.status, tc.status, tc.has, &text)
		}
	}

	p.expectPeers("", map[string]string{"vault.x.org": podName, "sso.x.org": podName, "vault-alias.x.org": decrypted, "sealed.x.org": decrypted})

	connection, err := grpc.NewClient(fmt.Sprint("passthrough:///127.0.0.1:", p.httpsPort),
		grpc.WithAuthority("rpc-alias.x.org"), grpc.WithTransportCredentials(credentials.NewTLS(&tls.Config{InsecureSkipVerify: true})))
	if err != nil {
		t.Fatal(err)
	}
	defer connection.Close()

	var header metadata.MD
	var response wrapperspb.StringValue
	err = connection.Invoke(t.Context(), "/echo.Echo/Call", wrapperspb.String("hello"), &response, grpc.Header(&header))
	if got, want := fmt.Sprint(response.Value, header["x-app"], header["x-custom"]), "hello[<mutual ann /echo.Echo/Call>] [yes]"; err != nil || got != want {
		t.Errorf("gRPC call: got %q, %v, want %q", got, err, want)
	}
}

func TestFeaturesTogether_AliasesStayOutOfTheLog(t *testing.T) {
	effort.SkipIfShort(t)
	objects := startApp(t, respondOK) +
		aliasedYAML("web", "a", "/", inLocation("access_log off; limit_except GET PROPFIND { deny all; } if ($uri = /old) { return 301 /new; }")) +
		aliasedYAML("web", "b", "/", logOff, inServer(maintenance)) +
		aliasedYAML("web", "c", "/", logOff, "custom-headers: missing") +
		aliasedYAML("web", "d", "/", logOff) + ingressTo("web", "shop/d-other", "d.x.org/other", inServer("if ($request_method = PUT) { return 405; }"))

	socket, next := listenForLog(t)
	out := renderEdited(t, withSetting(`accessLog.format: "%HU"`), objects)
	configuration := strings.NewReplacer("log stdout len", "log "+socket+" len", "hard-stop-after", "nbthread 1\n hard-stop-after").Replace(string(out.Configuration))
	address := startOnTCP(t, out.Output, configuration, "127.0.0.1")
	for request, status := range map[string]int{"GET a/": 200, "PROPFIND a/": 200, "PUT a/": 403, "GET a/old": 301, "GET b/": 503, "GET c/": 503, "GET d/": 200} {
		method, target, _ := strings.Cut(request, " ")
		host, path, _ := strings.Cut(target, "/")
		if got := exchange(t, dialTCP(t, "", address), method+" /"+path+"?"+host+" HTTP/1.1", "Host: "+host+"-alias.x.org"); got.status != status {
			t.Errorf("%s: status = %d, want %d", request, got.status, status)
		}
	}

	exchange(t, dialTCP(t, "", address), "GET /last HTTP/1.1", "Host: shop.example")
	if lines := linesBefore(next, "/last"); len(lines) > 0 {
		t.Errorf("these requests were logged: %q", lines)
	}
}

func TestFeaturesTogether_Views(t *testing.T) {
	effort.SkipIfShort(t)
	// withPaths returns a host whose server-snippet needs a copy of the paths of a second Ingress, for the host and its alias.
	withPaths := func(name string, count int) string {
		var paths []string
		for n := range count {
			paths = append(paths, fmt.Sprintf("{path: /p%d, pathType: Prefix, backend: {service: {name: web, port: {number: 80}}}}", n))
		}
		return aliasedYAML("web", name, "/", inServer("if ($request_method = PUT) { return 405; }")) +
			ingressYAML(3, "shop", name+"-paths", name+".x.org", ", http: {paths: ["+strings.Join(paths, ", ")+"]}}]}")
	}

	out := renderObjects(t, podsYAML("web", 8000)+withPaths("few", 20)+withPaths("many", 800)+withPaths("other", 20)+
		aliasedYAML("web", "cached", "/", inLocation("expires 1h;"))+
		aliasedYAML("web", "limited", "/", inLocation("limit_except GET { deny all; }"))+
		aliasedYAML("web", "down", "/", inServer(maintenance))+ingressTo("web", "shop/solver", "down-alias.x.org"+someChallenge)+
		aliasedYAML("web", "office", "/", inServer("allow 192.0.2.1; deny all;"))+ingressTo("web", "shop/host-solver", "office.x.org"+someChallenge))
	for name, want := range map[string]views.RouteState{
		"few": views.RouteServed, "few-paths": views.RouteServed, "other": views.RouteServed, "many": views.RouteClosed, "many-paths": views.RouteClosed,
		"cached": views.RouteServed, "limited": views.RouteServed, "solver": views.RouteServed, "host-solver": views.RouteServed,
	} {
		view := settledView(t, out, "shop/"+name)
		if isExplained := view.Reason != ""; view.State != want || isExplained != (want == views.RouteClosed) {
			t.Errorf("%s: got %+v, want %s, with a reason only if it is closed", name, view.RouteSummary, want)
		}
	}
}
