package server

import (
	"crypto/tls"
	"fmt"
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// protocolApp is an application that responds with its name and with how it was reached.
type protocolApp struct {
	name    string
	address netip.AddrPort
}

// startProtocolApp starts an application that speaks HTTP/1.1 and HTTP/2. With a CA, it requires
// TLS and has a certificate for host.
func startProtocolApp(t *testing.T, name string, ca *certificates.Authority, host string) protocolApp {
	t.Helper()
	var offered atomic.Value
	app := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		fmt.Fprint(w, name, ": ", r.Proto)
		if r.TLS != nil {
			fmt.Fprintf(w, " %s sni=%s %s", tls.VersionName(r.TLS.Version), r.TLS.ServerName, offered.Load())
		}
	}))
	t.Cleanup(app.Close)
	app.Config.ErrorLog = log.New(io.Discard, "", 0) // Some handshakes are meant to fail.
	app.Config.Protocols = new(http.Protocols)
	app.Config.Protocols.SetHTTP1(true)
	app.Config.Protocols.SetHTTP2(true)
	app.Config.Protocols.SetUnencryptedHTTP2(true)
	if ca == nil {
		app.Start()
	} else {
		app.TLS = &tls.Config{
			Certificates: []tls.Certificate{*ca.Pair(host, nil)}, NextProtos: []string{"h2", "http/1.1"},
			GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
				offered.Store(fmt.Sprintf("alpn=%s ciphers=%x", hello.SupportedProtos, hello.CipherSuites))
				return nil, nil
			},
		}
		app.StartTLS()
	}
	return protocolApp{name, netip.MustParseAddrPort(app.Listener.Addr().String())}
}

func (a protocolApp) add() runtimeops.Operation {
	return runtimeops.Operation{Kind: runtimeops.OpServerAdd, Backend: "b", Server: a.name, Address: a.address.Addr().String(), Port: int64(a.address.Port())}
}

func (a protocolApp) delete() runtimeops.Operation {
	return runtimeops.Operation{Kind: runtimeops.OpServerDelete, Backend: "b", Server: a.name}
}

// protocolOutput returns an output that sends all requests to the applications. Its global TLS
// settings differ from HAProxy's defaults. With one thread, a server's connection is idle by the
// time its response has arrived.
func (p *pod) protocolOutput(defaultServer string, apps ...protocolApp) output {
	config := strings.NewReplacer(
		`http-request return status 200 content-type text/plain string "x"`, "default_backend b",
		"global\n", "global\n    nbthread 1\n    ssl-default-server-options ssl-max-ver TLSv1.2\n    ssl-default-server-ciphers ECDHE-ECDSA-AES256-GCM-SHA384\n",
		"timeout connect 1s", "timeout connect 30s\n    retries 0", "timeout server 1s", "timeout server 30s",
	).Replace(p.config("x")) + "backend b\n    balance roundrobin\n    default-server " + defaultServer + "\n"
	for _, app := range apps {
		config += fmt.Sprintf("    server %s %s\n", app.name, app.address)
	}
	return output{api.ConfigPath: config}
}

// servedFor returns the body of a successful response for a host, or else the status.
func (p *pod) servedFor(host string) string {
	p.t.Helper()
	p.waitForHandover()
	request, err := http.NewRequestWithContext(p.t.Context(), http.MethodGet, "http://"+p.frontend(), http.NoBody)
	must(p.t, err)
	request.Host = host
	request.Close = true
	response, err := http.DefaultTransport.RoundTrip(request)
	must(p.t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	must(p.t, err)
	if response.StatusCode != http.StatusOK {
		return response.Status
	}
	return string(body)
}

// A server that is added at runtime must be reached exactly like one that HAProxy loaded.
func TestInPlace_ReplacesServersOfHTTP2AndTLSBackends(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ name, keywords, want string }{
		{"h2c", "proto h2", "HTTP/2.0"},
		{"HTTPS", "ssl verify none alpn h2,http/1.1 sni req.hdr(host),field(1,:)", "HTTP/2.0 TLS 1.2 sni=shop.example alpn=[h2 http/1.1]"},
		{"gRPC with TLS", "ssl verify none alpn h2 sni req.hdr(host),field(1,:)", "HTTP/2.0 TLS 1.2 sni=shop.example alpn=[h2]"},
		{"verified", "ssl verify required ca-file auth/ca.pem alpn http/1.1 sni str(app.example)", "HTTP/1.1 TLS 1.2 sni=app.example alpn=[http/1.1]"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			t.Parallel()
			p := newPod(t)
			ca := certificates.NewAuthority(t, "trusted")
			withServer := func(app protocolApp) output {
				return p.protocolOutput(tc.keywords, app).with("auth/ca.pem", string(ca.PEM))
			}
			var appCA *certificates.Authority
			if strings.HasPrefix(tc.keywords, "ssl") {
				appCA = ca
			}
			// The second host shows whether a connection with another SNI is reused.
			responses := func() string { return p.servedFor("shop.example:8080") + "\n" + p.servedFor("blog.example") }
			current := startProtocolApp(t, "loaded", appCA, "app.example")
			p.mustLoad(withServer(current))
			loaded := responses()
			if !strings.HasPrefix(loaded, "loaded: "+tc.want) {
				t.Fatalf("responses of the loaded server = %q, want %q", loaded, tc.want)
			}
			for i := range 3 {
				next := startProtocolApp(t, fmt.Sprint("added", i), appCA, "app.example")
				p.mustApplyInPlace(withServer(next), next.add(), current.delete())
				if got, want := responses(), strings.ReplaceAll(loaded, "loaded", next.name); got != want {
					t.Errorf("responses of the added server = %q, want %q", got, want)
				}
				current = next
			}
			if got := metricValue(t, p.agent.metrics.reloads.WithLabelValues(string(api.OutcomeReload))); got != 1 {
				t.Errorf("%v reloads, want only the first one", got)
			}
		})
	}
}

func TestInPlace_AddedServerIsVerified(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	const keywords, refused = "ssl verify required ca-file auth/ca.pem verifyhost app.example", "503 Service Unavailable"
	p := newPod(t)
	ca := certificates.NewAuthority(t, "trusted")
	withServers := func(apps ...protocolApp) output {
		return p.protocolOutput(keywords, apps...).with("auth/ca.pem", string(ca.PEM))
	}
	p.mustLoad(withServers())
	for _, app := range []protocolApp{
		startProtocolApp(t, "trusted", ca, "app.example"),
		startProtocolApp(t, "other-name", ca, "other.example"),
		startProtocolApp(t, "other-ca", certificates.NewAuthority(t, "other"), "app.example"),
		startProtocolApp(t, "plain-text", nil, ""),
	} {
		p.mustApplyInPlace(withServers(app), app.add())
		want := refused
		if app.name == "trusted" {
			want = "trusted: "
		}
		if got := p.servedFor("app.example"); !strings.HasPrefix(got, want) {
			t.Errorf("%s: response = %q, want %q", app.name, got, want)
		}
		p.mustApplyInPlace(withServers(), app.delete())
	}
}

// Protocol keywords in one backend must not force a reload for a change in another.
func TestInPlace_ChangesWeightBesideTLSBackend(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	start := p.protocolOutput("ssl verify none").edit(t, api.ConfigPath, "backend b\n    balance", "backend other\n"+s1Line+"backend b\n    balance")
	p.mustLoad(start)
	p.mustApplyInPlace(start.edit(t, api.ConfigPath, "weight 10", "weight 3"), runtimeops.Operation{Kind: runtimeops.OpServerWeight, Backend: "other", Server: "s1", Weight: new(int64(3))})
}
