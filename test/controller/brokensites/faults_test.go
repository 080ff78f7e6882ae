package brokensites

import (
	"crypto/x509"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

// The summaries of views that have a problem.
const (
	unreachable = "Unavailable ConnectionFailed"
	noEndpoints = "Unavailable NoEndpoints"
	failing     = "Served ApplicationFailing"
)

var (
	plain, https = kind{protocol: "HTTP"}, kind{protocol: "HTTPS"}
	grpc, grpcs  = kind{protocol: "GRPC"}, kind{protocol: "GRPCS"}

	withAuth = []kind{{protocol: "HTTP", hasAuth: true}, {protocol: "GRPC", hasAuth: true}}
	allKinds = append([]kind{plain, https, grpc, grpcs}, withAuth...)
)

// fault makes all requests to a site fail.
type fault struct {
	name  string
	kinds []kind
	apply func(s *site)
	// want starts the summary of the view, while the fleet itself has no fault. Any other summary than Served fits if it is empty.
	want string
	// byVisitor means that the site is healthy, and its only visitor sends requests that fail.
	byVisitor bool
}

func respondWith(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

func useProtocol(protocol string) func(*site) {
	return func(s *site) { s.putIngress(protocol, "http://login/") }
}

func requestPath(path string) func(*site) { return func(s *site) { s.path = path } }

var faults = []fault{
	// The pods.
	{name: "no-ready-pod", kinds: allKinds, want: noEndpoints, apply: func(s *site) { s.putEndpoint("web", s.app.port, false) }},
	{name: "pod-down", kinds: allKinds, want: unreachable, apply: func(s *site) { s.app.stop() }},
	{name: "pod-resets", kinds: allKinds, want: unreachable, apply: func(s *site) { s.app.serveRaw(func(net.Conn) {}) }},
	{name: "sidecar-resets", kinds: []kind{plain, grpc}, want: unreachable, apply: func(s *site) {
		s.app.serveRaw(func(conn net.Conn) { _, _ = conn.Read(make([]byte, 1)) })
	}},
	{name: "pod-frozen", kinds: []kind{plain, grpc}, want: failing, apply: func(s *site) {
		s.app.serveRaw(func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
	}},
	{name: "server-errors", kinds: allKinds, want: failing, apply: func(s *site) { s.serveApp(s.kind, respondWith(http.StatusServiceUnavailable)) }},

	// The port and the protocol.
	{name: "wrong-port", kinds: allKinds, want: unreachable, apply: func(s *site) { s.putEndpoint("web", freeport.Reserve(s.c.t), true) }},
	{name: "as-http", kinds: []kind{https, grpc}, want: unreachable, apply: useProtocol("HTTP")},
	{name: "as-https", kinds: []kind{plain}, want: unreachable, apply: useProtocol("HTTPS")},
	{name: "as-grpc", kinds: []kind{plain, grpcs}, want: unreachable, apply: useProtocol("GRPC")},
	{name: "as-grpcs", kinds: []kind{plain, https}, want: unreachable, apply: useProtocol("GRPCS")},

	// The certificate.
	{name: "no-secret", kinds: []kind{plain, grpc}, apply: func(s *site) {
		s.c.must(s.c.clientFor("Secret", s.name).Delete(s.c.t.Context(), "tls", metav1.DeleteOptions{}))
	}},
	{name: "wrong-host", kinds: []kind{plain, grpc}, apply: func(s *site) { s.c.putCertificate(s.name, "tls", "other.example", nil) }},
	{name: "expired", kinds: []kind{plain, grpc}, apply: func(s *site) {
		s.c.putCertificate(s.name, "tls", s.host, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(5 * time.Second) })
	}},

	// The authentication server.
	{name: "auth-unready", kinds: withAuth, want: noEndpoints, apply: func(s *site) { s.putEndpoint("login", s.login.port, false) }},
	{name: "auth-down", kinds: withAuth, want: unreachable, apply: func(s *site) { s.login.stop() }},
	{name: "auth-scheme", kinds: withAuth, want: unreachable, apply: func(s *site) { s.putIngress(s.protocol, "https://login:80/") }},
	{name: "auth-errors", kinds: withAuth, want: failing, apply: func(s *site) { s.login.serve(respondWith(http.StatusNotFound), false, nil) }},

	// The visitor.
	{name: "visit-crash", byVisitor: true, kinds: []kind{plain, https, grpc, grpcs}, want: failing, apply: requestPath("/crash")},
	{name: "visit-error", byVisitor: true, kinds: []kind{plain}, want: failing, apply: requestPath("/error")},
	{name: "visit-login", byVisitor: true, kinds: withAuth, want: failing, apply: requestPath("/crash-login")},
	{name: "visit-invented", byVisitor: true, kinds: []kind{https, grpcs}, want: failing, apply: func(s *site) { s.host = "invented." + s.host }},
	{name: "visit-invalid", byVisitor: true, kinds: []kind{plain, https}, want: "Served", apply: requestPath("/invalid")},
	{name: "visit-and-leave", byVisitor: true, kinds: []kind{plain, grpc}, want: "Served", apply: requestPath("/poll")},
}

func (k kind) String() string {
	if k.hasAuth {
		return fmt.Sprint(k.protocol, "-auth")
	}
	return k.protocol
}
