package brokensites

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/echo"
)

// requestTimeout is how long a visitor waits.
const requestTimeout = 12 * time.Second

// kind says how a healthy site works.
type kind struct {
	// protocol is the value of backend-protocol.
	protocol string
	hasAuth  bool
}

func (k kind) isGRPC() bool  { return strings.HasPrefix(k.protocol, "GRPC") }
func (k kind) usesTLS() bool { return strings.HasSuffix(k.protocol, "S") }

// site is a team's namespace, with an Ingress for NAME.example, an application and an authentication server.
type site struct {
	c *cluster
	kind
	name       string
	app, login *pod
	// path and host are those that visitors request.
	path, host string
}

func (c *cluster) newSite(name string, k kind) *site {
	s := &site{c: c, kind: k, name: name, app: newPod(c.t), login: newPod(c.t)}
	c.put("Namespace", "", name, "{}")
	for _, service := range []string{"web", "login"} {
		c.put("Service", name, service, `{spec: {ports: [{name: main, port: 80}]}}`)
	}

	s.repair()
	return s
}

// repair undoes all faults.
func (s *site) repair() {
	s.path = "/"
	s.host = s.name + ".example"
	s.serveApp(s.kind, application)
	s.login.serve(http.HandlerFunc(authenticate), false, nil)
	s.putEndpoint("web", s.app.port, true)
	s.putEndpoint("login", s.login.port, true)
	s.c.putCertificate(s.name, "tls", s.host, nil)
	s.putIngress(s.protocol, "http://login/")
}

var echoHandler = echo.Handler("app")

// application is healthy, although a visitor can make it fail.
func application(w http.ResponseWriter, r *http.Request) {
	switch r.URL.Path {
	case "/crash":
		panic(http.ErrAbortHandler)
	case "/error":
		w.WriteHeader(http.StatusInternalServerError)
	case "/invalid":
		w.WriteHeader(http.StatusBadRequest)
	case "/poll":
		<-r.Context().Done()
	case "/":
	default:
		echoHandler.ServeHTTP(w, r)
	}
}

// authenticate is healthy too.
func authenticate(_ http.ResponseWriter, r *http.Request) {
	if r.Header.Get("X-Original-URI") == "/crash-login" {
		panic(http.ErrAbortHandler)
	}
}

// serveApp starts the application. With TLS, it refuses any server name but its own.
func (s *site) serveApp(k kind, handler http.HandlerFunc) {
	var config *tls.Config
	if k.usesTLS() {
		certificate := s.c.authority.Pair("pod.example", nil)
		config = &tls.Config{GetCertificate: func(hello *tls.ClientHelloInfo) (*tls.Certificate, error) {
			if strings.HasPrefix(hello.ServerName, "invented.") {
				return nil, errors.New("unknown server name")
			}
			return certificate, nil
		}}
	}
	s.app.serve(handler, k.isGRPC(), config)
}

func (s *site) putEndpoint(service string, port int, ready bool) {
	s.c.put("EndpointSlice", s.name, service, fmt.Sprintf(`{metadata: {labels: {kubernetes.io/service-name: %s}}, addressType: IPv4,
		ports: [{name: main, port: %d}], endpoints: [{addresses: [127.0.0.1], conditions: {ready: %t}}]}`, service, port, ready))
}

func (s *site) putIngress(protocol, authURL string) {
	annotations := "nginx.ingress.kubernetes.io/backend-protocol: " + protocol
	if s.hasAuth {
		annotations += fmt.Sprintf(", nginx.ingress.kubernetes.io/auth-url: %q", authURL)
	}

	host := s.name + ".example"
	s.c.put("Ingress", s.name, "web", fmt.Sprintf(`{metadata: {annotations: {%s}}, spec: {ingressClassName: holdfast,
		tls: [{hosts: [%s, "*.%[2]s"], secretName: tls}], rules: [%s, %s]}}`,
		annotations, host, controllertest.Rule(host, "/", "web"), controllertest.Rule("*."+host, "/", "web")))
}

// putCertificate stores a certificate for a host and its subdomains. change may be nil.
func (c *cluster) putCertificate(namespace, name, host string, change func(*x509.Certificate)) {
	certificate, key := c.authority.Issue(host, func(template *x509.Certificate) {
		template.DNSNames = append(template.DNSNames, "*."+host)
		template.NotAfter = time.Now().AddDate(1, 0, 0)
		if change != nil {
			change(template)
		}
	})
	c.put("Secret", namespace, name, fmt.Sprintf(`{type: kubernetes.io/tls, data: {tls.crt: %s, tls.key: %s}}`,
		base64.StdEncoding.EncodeToString(certificate), base64.StdEncoding.EncodeToString(key)))
}

// visitor returns a function that makes one request or gRPC call through a proxy, and verifies the certificate.
func (s *site) visitor(p *proxy) func(context.Context) error {
	address, host, path := fmt.Sprint(p.ip, ":", s.c.httpsPort), s.host, s.path
	dialer := &tls.Dialer{Config: &tls.Config{ServerName: host, RootCAs: s.c.authority.Pool()}}
	dial := func(ctx context.Context, _, _ string) (net.Conn, error) {
		return dialer.DialContext(ctx, "tcp", address)
	}

	return func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, requestTimeout)
		defer cancel()
		if s.isGRPC() && path == "/" {
			return call(ctx, echo.Client{Network: "tcp", Address: address, Host: host, TLS: true, HTTP2: true, Roots: dialer.Config.RootCAs})
		}

		request, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+host+path, http.NoBody)
		if err != nil {
			return err
		}

		response, err := (&http.Transport{DialTLSContext: dial, DisableKeepAlives: true}).RoundTrip(request)
		if err != nil {
			return err
		}
		defer response.Body.Close()

		if response.StatusCode != http.StatusOK {
			return errors.New(response.Status)
		}
		return nil
	}
}

func call(ctx context.Context, client echo.Client) error {
	conn, err := client.Dial(ctx)
	if err != nil {
		return err
	}
	defer conn.Close()

	session, err := conn.Open(ctx, echo.GRPCStream)
	if err != nil {
		return err
	}
	return session.Finish()
}
