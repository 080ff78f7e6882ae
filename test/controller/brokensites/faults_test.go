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

// area is the part of a site that has a fault.
type area int

const (
	inPods area = iota
	inPortOrProtocol
	inCertificate
	inAuthServer
	// inVisitor means that the site is healthy, and that its only visitor sends requests that fail.
	inVisitor
	areaCount
)

// fault makes all requests to a site fail.
type fault struct {
	name  string
	area  area
	kinds []kind
	apply func(s *site)
	// want is the summary of the view, while the fleet itself has no fault. It is empty for a certificate, whose
	// predecessor may stay in use. The requests then keep working, but the view must still show a problem.
	want string
}

func respondWith(status int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) }
}

func useProtocol(protocol string) func(*site) {
	return func(s *site) { s.putIngress(protocol, "http://login/") }
}

func requestPath(path string) func(*site) { return func(s *site) { s.path = path } }

var faults = []fault{
	{name: "no-ready-pod", area: inPods, kinds: allKinds, want: noEndpoints, apply: func(s *site) { s.putEndpoint("web", s.app.port, false) }},
	{name: "pod-down", area: inPods, kinds: allKinds, want: unreachable, apply: func(s *site) { s.app.stop() }},
	{name: "pod-resets", area: inPods, kinds: allKinds, want: unreachable, apply: func(s *site) { s.app.serveRaw(func(net.Conn) {}) }},
	{name: "sidecar-resets", area: inPods, kinds: []kind{plain, grpc}, want: unreachable, apply: func(s *site) {
		s.app.serveRaw(func(conn net.Conn) { _, _ = conn.Read(make([]byte, 1)) })
	}},
	{name: "pod-frozen", area: inPods, kinds: []kind{plain, grpc}, want: failing, apply: func(s *site) {
		s.app.serveRaw(func(conn net.Conn) { _, _ = io.Copy(io.Discard, conn) })
	}},
	{name: "server-errors", area: inPods, kinds: allKinds, want: failing, apply: func(s *site) { s.serveApp(s.kind, respondWith(http.StatusServiceUnavailable)) }},

	{name: "wrong-port", area: inPortOrProtocol, kinds: allKinds, want: unreachable, apply: func(s *site) { s.putEndpoint("web", freeport.Reserve(s.c.t), true) }},
	{name: "as-http", area: inPortOrProtocol, kinds: []kind{https, grpc}, want: unreachable, apply: useProtocol("HTTP")},
	{name: "as-https", area: inPortOrProtocol, kinds: []kind{plain}, want: unreachable, apply: useProtocol("HTTPS")},
	{name: "as-grpc", area: inPortOrProtocol, kinds: []kind{plain, grpcs}, want: unreachable, apply: useProtocol("GRPC")},
	{name: "as-grpcs", area: inPortOrProtocol, kinds: []kind{plain, https}, want: unreachable, apply: useProtocol("GRPCS")},

	{name: "no-secret", area: inCertificate, kinds: []kind{plain, grpc}, apply: func(s *site) {
		s.c.must(s.c.clientFor("Secret", s.name).Delete(s.c.t.Context(), "tls", metav1.DeleteOptions{}))
	}},
	{name: "wrong-host", area: inCertificate, kinds: []kind{plain, grpc}, apply: func(s *site) { s.c.putCertificate(s.name, "tls", "other.example", nil) }},
	{name: "expired", area: inCertificate, kinds: []kind{plain, grpc}, apply: func(s *site) {
		s.c.putCertificate(s.name, "tls", s.host, func(c *x509.Certificate) { c.NotAfter = time.Now().Add(5 * time.Second) })
	}},

	{name: "auth-unready", area: inAuthServer, kinds: withAuth, want: noEndpoints, apply: func(s *site) { s.putEndpoint("login", s.login.port, false) }},
	{name: "auth-down", area: inAuthServer, kinds: withAuth, want: unreachable, apply: func(s *site) { s.login.stop() }},
	{name: "auth-scheme", area: inAuthServer, kinds: withAuth, want: unreachable, apply: func(s *site) { s.putIngress(s.protocol, "https://login:80/") }},
	{name: "auth-errors", area: inAuthServer, kinds: withAuth, want: failing, apply: func(s *site) { s.login.serve(respondWith(http.StatusNotFound), false, nil) }},

	{name: "visit-crash", area: inVisitor, kinds: []kind{plain, https, grpc, grpcs}, want: failing, apply: requestPath("/crash")},
	{name: "visit-error", area: inVisitor, kinds: []kind{plain}, want: failing, apply: requestPath("/error")},
	{name: "visit-login", area: inVisitor, kinds: withAuth, want: failing, apply: requestPath("/crash-login")},
	{name: "visit-invented", area: inVisitor, kinds: []kind{https, grpcs}, want: failing, apply: func(s *site) { s.host = "invented." + s.host }},
	{name: "visit-invalid", area: inVisitor, kinds: []kind{plain, https}, want: "Served", apply: requestPath("/invalid")},
	{name: "visit-and-leave", area: inVisitor, kinds: []kind{plain, grpc}, want: "Served", apply: requestPath("/poll")},
}

func (k kind) String() string {
	if k.hasAuth {
		return fmt.Sprint(k.protocol, "-auth")
	}
	return k.protocol
}
