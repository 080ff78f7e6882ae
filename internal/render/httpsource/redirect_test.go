package httpsource

import (
	"fmt"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"
)

// The controller can reach addresses that a document's server cannot, so a redirect could be used
// for server-side request forgery.
func TestFetch_RejectsRedirectToOtherHostOrInternalAddress(t *testing.T) {
	internal := serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "internal") })
	_, port, err := net.SplitHostPort(strings.TrimPrefix(internal.URL, "http://"))
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct{ name, to, want string }{
		{"another host", "http://internal.example/", `redirect to host "internal.example" is not allowed; expected "127.0.0.1" or a host in allowRedirectsTo`},
		{"a name that resolves to loopback", "http://localhost:" + port, `redirect to address 127.0.0.1 is not allowed: it is loopback or link-local`},
		{"the original host, if it is loopback", internal.URL, `redirect to address 127.0.0.1 is not allowed: it is loopback or link-local`},
		{"cloud metadata service", "http://169.254.169.254/latest", `redirect to address 169.254.169.254 is not allowed: it is loopback or link-local`},
		{"cloud metadata service as an IPv4-mapped address", "http://[::ffff:169.254.169.254]/latest", `redirect to address 169.254.169.254 is not allowed: it is loopback or link-local`},
		{"the unspecified address", "http://0.0.0.0:" + port, `redirect to address 0.0.0.0 is not allowed: it is loopback or link-local`},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			transports := newTransports()
			defer transports.CloseIdleConnections()
			s := limitedTo16Bytes(internal.URL, 5*time.Second)
			s.AllowRedirectsTo = []string{"localhost", "169.254.169.254", "::ffff:169.254.169.254", "0.0.0.0"}
			// Put a connection to the internal server in the pool. The redirect must not reuse it.
			if _, _, err := fetch(t.Context(), transports, s, validators{}); err != nil {
				t.Fatal(err)
			}
			s.URL = serve(t, http.RedirectHandler(tc.to, http.StatusFound).ServeHTTP).URL
			content, _, err := fetch(t.Context(), transports, s, validators{})
			if err == nil || !strings.HasSuffix(err.Error(), tc.want) {
				t.Errorf("fetch() = %v, %v, want %s", content, err, tc.want)
			}
		})
	}
}

func TestFetch_DoesNotQuoteNonHTTPResponse(t *testing.T) {
	for _, response := range []string{"SSH-2.0-secret\r\n\r\n", "HTTP/1.1 secret\r\n\r\n", "HTTP/1.1 200 OK\r\nsecret\r\n\r\n"} {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		go func() {
			defer func() { _ = listener.Close() }()
			connection, err := listener.Accept()
			if err != nil {
				return
			}
			defer func() { _ = connection.Close() }()
			if _, err := connection.Read(make([]byte, 4096)); err == nil {
				fmt.Fprint(connection, response)
			}
		}()
		_, _, err = fetchFrom(t, "http://"+listener.Addr().String(), validators{})
		if err == nil || strings.Contains(err.Error(), "secret") || !strings.Contains(err.Error(), "malformed") {
			t.Errorf("response %q: fetch() error = %v, want a malformed-response error that quotes nothing", response, err)
		}
	}
}
