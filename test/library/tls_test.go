package library

import (
	"crypto/tls"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// startWithOmitted serves objects and Secrets with the built-in template. Objects whose name is
// "omitted" are in Kind.Held. option is passed to rendertest.SetSettings.
func startWithOmitted(t *testing.T, option, objects string, secrets ...*unstructured.Unstructured) ingressProxy {
	t.Helper()
	template := loadTemplate(t, ingressTemplate)
	rendertest.SetSettings(template, option)
	snapshot := readObjects(t, []byte(objects), template)
	snapshot["certificates"] = render.Kind{Objects: secrets}
	omitted := map[render.ObjectKey]*unstructured.Unstructured{}
	for name, kind := range snapshot {
		for _, o := range kind.Objects {
			if o.GetName() == "omitted" {
				omitted[render.KeyOf(name, o)] = nil
			}
		}
	}
	out := mustRenderOnce(t, template, snapshot.With(omitted))
	return startIngress(t, out)
}

// tlsIngressYAML returns an Ingress that routes host to the Service web and references a Secret.
func tlsIngressYAML(namespace, host, secret string) string {
	return ingressYAML(1, namespace, "site", host, fmt.Sprintf("%s, tls: [{hosts: [%q], secretName: %q}]}", rootToWeb, host, secret))
}

// send sends a request line over plain HTTP exactly as given. It returns the response body, or
// "redirect" for a redirect to HTTPS.
func (p ingressProxy) send(t *testing.T, host, line string) string {
	t.Helper()
	connection := dial(t, p.web)
	defer func() { _ = connection.Close() }()
	response := exchange(t, connection, line+" HTTP/1.1", "Host: "+host)
	if strings.HasPrefix(response.header.Get("Location"), "https://"+host+"/") {
		return "redirect"
	}
	return response.body
}

// Regression test for kubernetes/ingress-nginx #2204.
func TestIngressLibrary_UnusableDefaultCertificateAffectsOnlyItsUsers(t *testing.T) {
	certificate, key := rendertest.KeyPair(t, "shop.example")
	for _, name := range []string{"absent", "invalid", "omitted"} {
		t.Run(name, func(t *testing.T) {
			p := startWithOmitted(t, fmt.Sprintf(`tls.defaultCertificate: {"namespace":"edge","name":%q}`, name),
				tlsIngressYAML("shop", "shop.example", "tls")+tlsIngressYAML("user", "user.example", ""),
				rendertest.TLSSecret("shop", "tls", certificate, key), rendertest.TLSSecret("edge", "invalid", certificate, nil), rendertest.TLSSecret("edge", "omitted", certificate, key))
			if got, _ := p.get(t, "https://shop.example/"); got != "shop_web_80" {
				t.Errorf("a host with its own certificate is routed to %s, want shop_web_80", got)
			}
			if got := p.send(t, "user.example", "GET /"); got != "redirect" {
				t.Errorf("response for a user of the default certificate = %q, want a redirect", got)
			}
			for _, host := range []string{"user.example", "unknown.example", ""} {
				client := tls.Client(dial(t, p.tls), &tls.Config{ServerName: host, InsecureSkipVerify: true}) //nolint:gosec // any certificate is a failure
				if err := client.HandshakeContext(t.Context()); err == nil {
					t.Errorf("SNI %q got the certificate of %s, want none", host, client.ConnectionState().PeerCertificates[0].Subject)
				}
				_ = client.Close()
			}
		})
	}
}

func TestIngressLibrary_HostWithoutCertificateGetsFallback(t *testing.T) {
	effort.SkipIfShort(t)
	const fallbackName = "fallback.holdfast.invalid"
	secretFor := func(namespace, name, host string) *unstructured.Unstructured {
		certificate, key := rendertest.KeyPair(t, host)
		return rendertest.TLSSecret(namespace, name, certificate, key)
	}
	generated := secretFor("edge", "holdfast-fallback-certificate", fallbackName)
	generated.Object["type"] = "Opaque" // as the issuer stores it
	own := secretFor("shop", "tls", "shop.example")
	objects := tlsIngressYAML("shop", "shop.example", "tls") + tlsIngressYAML("new", "new.example", "absent") +
		ingressYAML(1, "plain", "site", "plain.example", rootToWeb+"}")
	for name, tc := range map[string]struct {
		defaultCertificate string
		secrets            []*unstructured.Unstructured
		// wantShop and wantOthers are the names in the certificates that are presented.
		wantShop, wantOthers string
	}{
		"no other certificate":        {`{}`, nil, fallbackName, fallbackName},
		"no default certificate":      {`{}`, []*unstructured.Unstructured{own}, "shop.example", fallbackName},
		"missing default certificate": {`{"namespace":"edge","name":"d"}`, []*unstructured.Unstructured{own}, "shop.example", fallbackName},
		"default certificate":         {`{"namespace":"edge","name":"d"}`, []*unstructured.Unstructured{own, secretFor("edge", "d", "*.example")}, "shop.example", "*.example"},
	} {
		t.Run(name, func(t *testing.T) {
			p := startWithOmitted(t, `tls.defaultCertificate: `+tc.defaultCertificate, objects, append(tc.secrets, generated)...)
			for host, want := range map[string][2]string{
				"shop.example": {"shop_web_80", tc.wantShop}, "new.example": {"new_web_80", tc.wantOthers}, "plain.example": {"plain_web_80", tc.wantOthers},
				"unknown.example": {"no_route", tc.wantOthers}, "192.0.2.1": {"no_route", tc.wantOthers},
			} {
				if backend, certificate := p.get(t, "https://"+host+"/"); [2]string{backend, certificate} != want {
					t.Errorf("%s: got %s with the certificate %s, want %q", host, backend, certificate, want)
				}
			}
		})
	}
}

// Regression test for kubernetes/ingress-nginx #2972.
func TestIngressLibrary_RedirectsWithoutUsableCertificate(t *testing.T) {
	effort.SkipIfShort(t)
	certificate, key := rendertest.KeyPair(t, "omitted.example", "invalid.example")
	_, otherKey := rendertest.KeyPair(t, "invalid.example")
	p := startWithOmitted(t, `tenants.hostlessNamespaces: ["edge"]`,
		tlsIngressYAML("a", "absent.example", "absent")+tlsIngressYAML("b", "invalid.example", "tls")+
			tlsIngressYAML("c", "omitted.example", "omitted")+tlsIngressYAML("d", "mismatch.example", "tls")+
			tlsIngressYAML("e", "unnamed.example", "")+tlsIngressYAML("f", "*.apps.example", "absent")+
			ingressYAML(1, "edge", "any", "", rootToWeb+`, tls: [{hosts: ["*.free.example"], secretName: absent}]}`)+
			ingressYAML(1, "a", "below", "plain.apps.example", rootToWeb+"}")+
			ingressYAML(1, "a", "plain", "plain.example", rootToWeb+"}")+tlsIngressYAML("thief", "plain.example", "absent"),
		rendertest.TLSSecret("b", "tls", certificate, otherKey), rendertest.TLSSecret("c", "omitted", certificate, key), rendertest.TLSSecret("d", "tls", certificate, key))
	for host, want := range map[string]string{
		"absent.example": "redirect", "invalid.example": "redirect", "omitted.example": "redirect", "mismatch.example": "redirect",
		"unnamed.example": "redirect", "x.apps.example": "redirect", "x.free.example": "redirect",
		// Another namespace cannot force a redirect.
		"plain.example": "a_web_80", "plain.apps.example": "a_web_80", "unknown.example": "edge_web_80",
	} {
		if got := p.send(t, host, "GET /"); got != want {
			t.Errorf("response for %s = %q, want %q", host, got, want)
		}
	}
}

func TestIngressLibrary_ServesOnlyRoutedACMEChallengesOverHTTP(t *testing.T) {
	effort.SkipIfShort(t)
	const dir = "/.well-known/acme-challenge/"
	site := func(name, path, pathType string) string {
		solver := strings.NewReplacer("name: web", "name: solver", "Prefix", pathType).Replace(pathToWeb(path))
		return tlsIngressYAML(name, name+".example", "tls") + ingressYAML(2, name, "solver", name+".example", solver+"}")
	}
	certificate, key := rendertest.KeyPair(t, "exact.example")
	p := startWithOmitted(t, `tenants.sharedHosts: ["none.example"]`,
		site("exact", dir+"a-Z_9", "Exact")+site("token", dir+"a-Z_9", "ImplementationSpecific")+site("all", dir, "Prefix")+
			site("none", "/.well-known", "Prefix")+ingressYAML(3, "thief", "solver", "none.example", pathToWeb(dir)+"}"),
		rendertest.TLSSecret("exact", "tls", certificate, key))
	for _, name := range []string{"exact", "token", "all", "none"} {
		want := map[string]string{"GET " + dir + "a-Z_9": name + "_solver_80"}
		if name == "none" {
			clear(want)
		} else if name == "all" {
			want["GET "+dir+"other"] = "all_solver_80"
		}
		lines := []string{"GET /", "POST " + dir + "a-Z_9", "GET /admin/.." + dir + "a-Z_9", "GET /" + dir + "a-Z_9", "GET /admin?" + dir + "a-Z_9"}
		for _, rest := range []string{"a-Z_9", "other", "", "..", "../../admin", "%2e%2e/%2e%2e/admin", "..%2f..%2fadmin", "..;/..;/admin", `..\..\admin`, "a-Z_9/../../../admin", "a-Z_9/x", "a-Z_9;x", "a-Z_9?q=/admin"} {
			lines = append(lines, "GET "+dir+rest)
		}
		for _, line := range lines {
			expected, served := want[line]
			if !served {
				expected = "redirect"
			}
			if got := p.send(t, name+".example", line); got != expected {
				t.Errorf("%s.example, %s: response = %q, want %q", name, line, got, expected)
			}
		}
	}
}

// A solver's route usually arrives without a reload. prefix.map is read with two match methods,
// and the runtime API must update both.
func TestIngressLibrary_ACMERouteAddedAtRuntime(t *testing.T) {
	effort.SkipIfShort(t)
	const path = "/.well-known/acme-challenge/token"
	out := renderObjects(t, tlsIngressYAML("a", "a.example", "tls"))
	socket := filepath.Join(t.TempDir(), "s")
	out.Configuration = fmt.Appendf(out.Configuration, "\nglobal\n    stats socket unix@%s level admin\n", socket)
	p := startIngress(t, out.Output)
	for _, step := range []struct{ command, want string }{
		{"add map maps/prefix.map a.example" + path + "/ a_web_80", "a_web_80"},
		{"del map maps/prefix.map a.example" + path + "/", "redirect"},
	} {
		connection := dial(t, socket)
		if _, err := fmt.Fprintln(connection, step.command); err != nil {
			t.Fatal(err)
		}
		reply, err := io.ReadAll(connection)
		_ = connection.Close()
		if got := p.send(t, "a.example", "GET "+path); err != nil || got != step.want {
			t.Errorf("after %q (reply %q, %v): response = %q, want %q", step.command, reply, err, got, step.want)
		}
	}
}

// The requests for an omitted Service or Ingress must not reach a less specific route or another
// namespace's wildcard.
func TestIngressLibrary_OmittedObjectsDoNotFallThrough(t *testing.T) {
	effort.SkipIfShort(t)
	p := startWithOmitted(t, `tls.defaultCertificate: {}`,
		ingressYAML(1, "a", "site", "a.example", rootToWeb+"}")+
			ingressYAML(1, "a", "guard", "a.example", strings.Replace(pathToWeb("/admin"), "name: web", "name: omitted", 1)+"}")+
			"---\n{apiVersion: v1, kind: Service, metadata: {namespace: a, name: omitted}, spec: {ports: [{port: 80}]}}\n"+
			ingressYAML(1, "b", "omitted", "b.example", rootToWeb+"}")+ingressYAML(2, "c", "wildcard", "*.example", rootToWeb+"}"))
	for url, want := range map[string]string{"http://a.example/admin": "a_omitted_80", "http://b.example/": "no_route"} {
		if got, _ := p.get(t, url); got != want {
			t.Errorf("%s is routed to %s, want %s", url, got, want)
		}
	}
}
