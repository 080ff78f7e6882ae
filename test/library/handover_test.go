package library

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// A reload leaves idle connections on a worker whose servers and access rules are never updated.
// Regression test for openshift/router #654.
func TestIngressLibrary_IdleConnectionsOfOldWorkerUseCurrentConfiguration(t *testing.T) {
	certificate, key := rendertest.KeyPair(t, "shop.example")
	for _, replaced := range []bool{true, false} {
		t.Run(fmt.Sprint("replaced=", replaced), func(t *testing.T) {
			dir := t.TempDir()
			oldSecurePort := ""
			// start runs a worker. All workers share the handover socket, as those of one pod do.
			start := func(version, annotations string) (p ingressProxy, web, secure string) {
				app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
					_, _ = fmt.Fprint(w, version, " ", r.Method, " ", r.Header["X-Forwarded-For"], " ", r.Header.Get("X-Forwarded-Proto"))
				}))
				t.Cleanup(app.Close)
				objects := strings.Replace(servingYAML(portOf(t, app), "{addresses: [127.0.0.1]}"), "spec: {", "spec: {tls: [{secretName: tls}], ", 1)
				out := renderObjects(t, objects+annotatedYAML("/admin", annotations), rendertest.TLSSecret("shop", "tls", certificate, key))
				webPort := freeport.Reserve(t)
				securePort := fmt.Sprint(freeport.Reserve(t))
				oldSecurePort = cmp.Or(oldSecurePort, securePort)
				configuration := strings.NewReplacer(
					handoverSocket, "unix@"+filepath.Join(dir, "h"), `"0.0.0.0:8443,:::8443" v6only`, "127.0.0.1:"+securePort, "dst_port 8443", "dst_port "+oldSecurePort,
					"proc.replaced bool(false)", fmt.Sprintf("proc.replaced bool(%t)", replaced),
				).Replace(onPort(string(out.Configuration), webPort))
				return startProxy(t, out.Output, configuration), fmt.Sprint("127.0.0.1:", webPort), "127.0.0.1:" + securePort
			}
			old, web, secure := start("old", "enable-cors: 'true'")
			connect := func(address string) net.Conn {
				connection := dialTCP(t, "127.0.0.2", address)
				t.Cleanup(func() { _ = connection.Close() })
				if address == secure {
					connection = tls.Client(connection, &tls.Config{ServerName: "shop.example", InsecureSkipVerify: true})
				}
				exchange(t, connection, "GET / HTTP/1.1", "Host: shop.example")
				return connection
			}
			plain := connect(web)
			post := connect(secure)
			admin := connect(secure)
			signal := connect(web)
			want := "old"
			wantAdmin := http.StatusOK
			if replaced {
				start("new", "denylist-source-range: 127.0.0.2")
				want = "new"
				wantAdmin = http.StatusForbidden
			}
			if err := old.process.Signal(syscall.SIGUSR1); err != nil {
				t.Fatal(err)
			}
			waitUntilStopping(t, signal)

			if got := exchange(t, post, "POST / HTTP/1.1", "Host: shop.example", "Content-Length: 0"); got.body != want+" POST [127.0.0.2] https" {
				t.Errorf("response over HTTPS = %v, want one from the %s application", got, want)
			}
			if got := exchange(t, admin, "GET /admin HTTP/1.1", "Host: shop.example").status; got != wantAdmin {
				t.Errorf("/admin: status = %d, want %d", got, wantAdmin)
			}
			if got := exchange(t, plain, "GET / HTTP/1.1", "Host: shop.example").status; got != http.StatusPermanentRedirect {
				t.Errorf("plain HTTP: status = %d, want 308", got)
			}
		})
	}
}

// waitUntilStopping sends requests until the worker closes the connection.
func waitUntilStopping(t *testing.T, connection net.Conn) {
	t.Helper()
	for responses := bufio.NewReader(connection); ; {
		_, _ = io.WriteString(connection, "HEAD / HTTP/1.1\r\nHost: shop.example\r\n\r\n")
		response, err := http.ReadResponse(responses, &http.Request{Method: http.MethodHead})
		if err != nil || response.Close {
			return
		}
	}
}
