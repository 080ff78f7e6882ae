package library

import (
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/render"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// namedApp returns the Service web of a namespace. It responds with that namespace, the method and the Authorization header.
func namedApp(t *testing.T, namespace string) string {
	port := startLogin(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, namespace, " ", r.Method, " ", r.Header.Get("Authorization"))
	})
	return strings.ReplaceAll(loginYAML(namespace, port), "login", "web")
}

// settledView returns the view of namespace/rowName for a settled fleet.
func settledView(t *testing.T, out *render.RenderedOutput, id string) views.RouteFleet {
	t.Helper()
	for _, e := range loadView(t, out, `"Modified":true`, `"Modified":false`).Entries(liveAfter(out, out)) {
		if e.Object.QualifiedName() == id {
			return e.Status
		}
	}
	t.Fatalf("no view of %s", id)
	return views.RouteFleet{}
}

func (p *authPod) request(method, host, path string, headers ...string) reply {
	connection := p.connect("127.0.0.1")
	defer connection.Close()
	return exchange(p.t, connection, append([]string{method + " " + path + " HTTP/1.1", "Host: " + host}, headers...)...)
}

func (p ingressProxy) certificateFor(t *testing.T, host string) string {
	connection := tls.Client(dial(t, p.tls), &tls.Config{ServerName: host, InsecureSkipVerify: true})
	defer connection.Close()
	if err := connection.HandshakeContext(t.Context()); err != nil {
		return err.Error()
	}
	return connection.ConnectionState().PeerCertificates[0].Subject.CommonName
}

// certificateOf returns a Secret whose certificate has a label as its common name.
func certificateOf(t testing.TB, namespace, label string, isRSA bool, lifetime time.Duration, names ...string) *unstructured.Unstructured {
	authority := certificates.NewAuthority(t, label+" CA")
	edit := func(c *x509.Certificate) { c.DNSNames, c.NotAfter = names, time.Now().Add(lifetime) }
	certificate, key := authority.Issue(label, edit)
	if isRSA {
		certificate, key = authority.IssueFor(certificates.RSAKey(t, namespace), label, edit)
	}
	return rendertest.TLSSecret(namespace, "tls", certificate, key)
}

func withHostname(listener, hostname string) string {
	return strings.Replace(listener, "protocol:", "hostname: '"+hostname+"', protocol:", 1)
}
