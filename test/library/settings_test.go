package library

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// The PROXY header provides the client's address, but its port must not decide the scheme, even
// when an old worker hands the request over.
func TestIngressLibrary_ProxyProtocolKeepsAddressAndScheme(t *testing.T) {
	objects := strings.Replace(startApp(t, func(w http.ResponseWriter, r *http.Request) {
		_, _ = fmt.Fprint(w, r.Header["X-Forwarded-For"], " ", r.Header.Get("X-Forwarded-Proto"))
	}), "spec: {", "spec: {tls: [{secretName: tls}], ", 1)
	certificate, key := rendertest.KeyPair(t, "shop.example")
	out := renderEdited(t, replaceSetting(`"proxyProtocol":false`, `"proxyProtocol":true`), objects, rendertest.TLSSecret("shop", "tls", certificate, key))
	direct := string(out.Configuration)
	handedOver := strings.Replace(direct, "{ stopping } { var(proc.replaced) -m bool }", "!{ so_name handover }", 1)
	if handedOver == direct {
		t.Fatal("the configuration has no handover condition")
	}
	for name, configuration := range map[string]string{"direct": direct, "handed over": handedOver} {
		t.Run(name, func(t *testing.T) {
			p := startProxy(t, out.Output, configuration)
			connect := func(socket string, port int) net.Conn {
				connection := dial(t, socket)
				t.Cleanup(func() { _ = connection.Close() })
				if _, err := fmt.Fprintf(connection, "PROXY TCP4 192.0.2.7 192.0.2.1 50000 %d\r\n", port); err != nil {
					t.Fatal(err)
				}
				return connection
			}
			secure := tls.Client(connect(p.tls, 443), &tls.Config{ServerName: "shop.example", InsecureSkipVerify: true})
			if got, want := exchange(t, secure, "GET / HTTP/1.1", "Host: shop.example"), "[192.0.2.7] https"; got.body != want {
				t.Errorf("HTTPS: response = %v, want %q", got, want)
			}
			if got := exchange(t, connect(p.web, 8443), "GET / HTTP/1.1", "Host: shop.example").status; got != http.StatusPermanentRedirect {
				t.Errorf("plain HTTP: status = %d, want 308", got)
			}
		})
	}
}

func TestIngressLibrary_AccessLogCanBeDisabled(t *testing.T) {
	for enabled, want := range map[bool]string{true: `uri="/page"`, false: "GET /healthz"} {
		dir := t.TempDir()
		log, err := (&net.ListenConfig{}).ListenPacket(t.Context(), "unixgram", filepath.Join(dir, "l"))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = log.Close() })
		out := renderEdited(t, replaceSetting(`"accessLog":true`, fmt.Sprintf(`"accessLog":%t`, enabled)), "")
		p := startProxy(t, out.Output, strings.NewReplacer("log stdout", "log "+log.LocalAddr().String(), "option dontlog-normal", "").Replace(string(out.Configuration)))
		get := func(socket, path string) {
			connection := dial(t, socket)
			defer func() { _ = connection.Close() }()
			exchange(t, connection, "GET "+path+" HTTP/1.1", "Host: shop.example")
		}
		get(p.web, "/page")
		if !enabled {
			// A later request that is logged shows that the first one was not.
			get(filepath.Join(filepath.Dir(p.web), "8404.sock"), "/healthz")
		}
		if err := log.SetReadDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		line := ""
		buffer := make([]byte, 4096)
		for !strings.Contains(line, "GET") {
			n, _, err := log.ReadFrom(buffer)
			if err != nil {
				t.Fatal(err)
			}
			line = string(buffer[:n])
		}
		if !strings.Contains(line, want) {
			t.Errorf("accessLog %t: the first logged request is %q, want %s", enabled, line, want)
		}
	}
}
