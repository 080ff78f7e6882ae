package library

import (
	"crypto/tls"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/admit"
)

// allowSets lets all namespaces add ListenerSets to a result of gatewayYAML.
func allowSets(gateway string) string {
	return strings.Replace(gateway, "spec: {", "spec: {allowedListeners: {namespaces: {from: All}}, ", 1)
}

// listenerSetYAML returns a set for the Gateway edge/public. A listener has the form "https a.test", and says "from: All".
func listenerSetYAML(day int, id string, listeners ...string) string {
	var all []string
	for at, listener := range listeners {
		scheme, hostname, _ := strings.Cut(listener, " ")
		protocol := "protocol: HTTP, port: 80"
		if scheme == "https" {
			protocol = "protocol: HTTPS, port: 443, tls: {certificateRefs: [{name: tls}]}"
		}
		all = append(all, fmt.Sprintf("{name: l%d, hostname: '%s', %s, allowedRoutes: {namespaces: {from: All}}}", at, hostname, protocol))
	}

	namespace, name, _ := strings.Cut(id, "/")
	return fmt.Sprintf("---\n{apiVersion: gateway.networking.k8s.io/v1, kind: ListenerSet, "+
		"metadata: {namespace: %s, name: %s, creationTimestamp: '2026-01-%02dT00:00:00Z'}, "+
		"spec: {parentRef: {namespace: edge, name: public}, listeners: [%s]}}\n", namespace, name, day, strings.Join(all, ", "))
}

// onListenerSet moves a result of httpRouteYAML from the Gateway to a set.
func onListenerSet(id, route string) string {
	namespace, name, _ := strings.Cut(id, "/")
	return strings.Replace(route, "{namespace: edge, name: public}", "{kind: ListenerSet, namespace: "+namespace+", name: "+name+"}", 1)
}

func redirectToHTTPSYAML() string {
	return onSection("http", httpRouteYAML(1, "edge/redirect", "", "filters: [{type: RequestRedirect, requestRedirect: {scheme: https}}]"))
}

const acmeChallenge = "/.well-known/acme-challenge/token"

// siteResponses are what visitors and the CA get from a host.
type siteResponses struct{ Certificate, HTTPS, HTTP, Challenge string }

// visit leaves Certificate and HTTPS empty if the handshake fails.
func (f *victimFleet) visit(host string) siteResponses {
	firstWord := func(r reply) string { return strings.Fields(describeReply(r))[0] }
	got := siteResponses{HTTP: firstWord(f.request("GET", host, "/login")), Challenge: firstWord(f.request("GET", host, acmeChallenge))}

	connection := tls.Client(dialTCP(f.t, "127.0.0.1", fmt.Sprint("127.0.0.1:", f.httpsPort)), &tls.Config{ServerName: host, InsecureSkipVerify: true})
	defer connection.Close()
	if connection.HandshakeContext(f.t.Context()) == nil {
		got.Certificate = connection.ConnectionState().PeerCertificates[0].Subject.CommonName
		got.HTTPS = firstWord(exchange(f.t, connection, "GET /login HTTP/1.1", "Host: "+host))
	}
	return got
}

// A team brings a host and a certificate, while an older stranger tries to take both. No step needs a reload.
func TestListenerSet_ServesTeamsHostAndCertificate(t *testing.T) {
	f := newVictimFleet(t)
	apps := namedApp(t, "edge") + namedApp(t, "shop") + namedApp(t, "evil") + redirectToHTTPSYAML() +
		ingressYAML(1, "edge", "other", "other.org", rootToWeb+", tls: [{hosts: [other.org], secretName: tls}]}")
	ofOthers := []*unstructured.Unstructured{
		certificateOf(t, "edge", "edge", true, time.Hour, "other.org"), certificateOf(t, "evil", "evil", false, 2*time.Hour, "a.test", "*.test"),
	}
	ofShop := certificateOf(t, "shop", "shop", true, time.Hour, "a.test")

	gateway := allowSets(gatewayYAML(httpListener))
	set := listenerSetYAML(5, "shop/set", "https a.test")
	route := onListenerSet("shop/set", httpRouteYAML(5, "shop/site", "a.test", toWeb))
	solver := func(namespace string) string {
		return onSection("http", httpRouteYAML(1, namespace+"/solver", "a.test", "matches: [{path: {type: Exact, value: "+acmeChallenge+"}}], "+toWeb))
	}
	stranger := listenerSetYAML(1, "evil/set", "https a.test", "http a.test", "https *.test", "http *.test") + solver("evil") +
		onListenerSet("evil/set", httpRouteYAML(1, "evil/own", "", toWeb)) +
		onListenerSet("shop/set", httpRouteYAML(1, "evil/guest", "", forPath("/login")+toWeb)) +
		ingressYAML(1, "evil", "old", "a.test", rootToWeb+"}")

	served := siteResponses{Certificate: "shop", HTTPS: "shop", HTTP: "302", Challenge: "302"}
	f.deployWith(f.parse(apps+gateway, ofOthers...))
	for _, step := range []struct {
		name, objects string
		lacksSecret   bool
		want          siteResponses
	}{
		{
			name: "challenge", objects: gateway + set + route + solver("shop"), lacksSecret: true,
			want: siteResponses{HTTP: "302", Challenge: "shop"},
		},
		{name: "issued", objects: gateway + set + route, want: served},
		{name: "stranger", objects: gateway + set + route + stranger, want: served},
		{name: "set deleted", objects: gateway + route + stranger, want: siteResponses{HTTP: "302", Challenge: "302"}},
		{name: "set recreated", objects: gateway + listenerSetYAML(9, "shop/set", "https a.test") + route + stranger, want: served},
		{name: "Gateway and route deleted", objects: set + stranger, want: siteResponses{HTTP: "404", Challenge: "404"}},
		{name: "both recreated", objects: gateway + set + route + stranger, want: served},
		{
			name: "protection on the Gateway", objects: annotate(gateway, officeOnly) + set + route,
			want: siteResponses{Certificate: "shop", HTTPS: "403", HTTP: "403", Challenge: "403"},
		},
	} {
		secrets := append([]*unstructured.Unstructured{ofShop}, ofOthers...)
		if step.lacksSecret {
			secrets = ofOthers
		}
		if reloaded := f.deployWith(f.parse(apps+step.objects, secrets...)); reloaded {
			t.Errorf("%s: HAProxy has reloaded", step.name)
		}
		if diff := cmp.Diff(step.want, f.visit("a.test")); diff != "" {
			t.Errorf("%s (-want +got):\n%s", step.name, diff)
		}
	}
}

// A wildcard certificate that would displace too many others goes only to the hosts that depend on it.
func TestListenerSet_DroppedWildcardGoesToNoForeignHost(t *testing.T) {
	var hosts []string
	for n := range 200 {
		hosts = append(hosts, fmt.Sprintf("%s-%d.test", strings.Repeat("a", 59), n))
	}
	many := ingressYAML(1, "shop", "many", hosts[0], "}, {host: "+strings.Join(hosts[1:], "}, {host: ")+
		"}], tls: [{secretName: tls, hosts: ["+strings.Join(hosts, ", ")+"]}]}")

	f := newVictimFleet(t)
	f.deployWith(f.parse(namedApp(t, "shop")+namedApp(t, "evil")+allowSets(gatewayYAML(httpListener))+many+
		httpRouteYAML(1, "shop/plain", "plain.test", toWeb)+
		listenerSetYAML(5, "evil/set", "https *.test")+onListenerSet("evil/set", httpRouteYAML(5, "evil/own", "evil.test", toWeb)),
		certificateOf(t, "shop", "shop", true, time.Hour, "*.test"), certificateOf(t, "evil", "evil", false, time.Hour, "*.test")))

	for host, want := range map[string]string{hosts[0]: "shop", "evil.test": "evil", "plain.test": ""} {
		if got := f.visit(host).Certificate; got != want {
			t.Errorf("%s gets the certificate %q, want %q", host, got, want)
		}
	}
}

// Each team has a namespace, a Service, a certificate, a route, and a set with one HTTPS listener.
func BenchmarkRender_ListenerSets(b *testing.B) {
	template := loadTemplate(b, ingressTemplate)
	withGatewayAPI(b)(template)

	for _, teams := range []int{750, 3000} {
		b.Run(fmt.Sprint(teams), func(b *testing.B) {
			var objects strings.Builder
			var secrets []*unstructured.Unstructured
			objects.WriteString(allowSets(gatewayYAML(httpListener)) + redirectToHTTPSYAML())
			for n := range teams {
				namespace := fmt.Sprintf("team-%04d", n)
				host := fmt.Sprintf("application-%04d.apps.example.com", n)
				secrets = append(secrets, certificateOf(b, namespace, host, false, time.Hour, host))
				objects.WriteString(strings.ReplaceAll(loginYAML(namespace, 8080), "login", "web") +
					listenerSetYAML(5, namespace+"/application", "https "+host) +
					onListenerSet(namespace+"/application", httpRouteYAML(5, namespace+"/application", host, toWeb)))
			}

			snapshot := readObjects(b, []byte(objects.String()), template)
			snapshot["certificates"] = render.Kind{Objects: secrets}
			renderer := mustCompile(b, template)
			first := mustRender(b, renderer, snapshot, render.Options{})
			for b.Loop() {
				mustRender(b, renderer, snapshot, render.Options{Owners: first.Owners, Certificates: first.ServedCertificates})
			}
			b.ReportMetric(100*first.Usage.Fullness(admit.Standard), "%full")
		})
	}
}
