package httpsource

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// fetchFrom fetches url once, with a size limit of 16 bytes.
func fetchFrom(t *testing.T, url string, last validators) (*Content, validators, error) {
	t.Helper()
	transport := newTransport(nil)
	defer transport.CloseIdleConnections()
	return fetch(t.Context(), transport, limitedTo16Bytes(url, 5*time.Second), last)
}

func limitedTo16Bytes(url string, timeout time.Duration) v1alpha1.HTTPResource {
	return v1alpha1.HTTPResource{
		URL: url, Timeout: &metav1.Duration{Duration: timeout}, MinBytes: new(int64), MaxBytes: ptr.To[int64](16),
		AllowRedirectsTo: []string{"localhost"},
	}
}

func serve(t *testing.T, handler http.HandlerFunc) *httptest.Server {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return server
}

func TestFetch_SendsConditionalRequest(t *testing.T) {
	const etag, modified = `"v1"`, "Mon, 02 Jan 2006 15:04:05 GMT"
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("If-None-Match") == etag && r.Header.Get("If-Modified-Since") == modified {
			w.WriteHeader(http.StatusNotModified)
			return
		}
		w.Header().Set("ETag", etag)
		w.Header().Set("Last-Modified", modified)
		fmt.Fprint(w, "content")
	})
	content, now, err := fetchFrom(t, server.URL, validators{})
	if err != nil {
		t.Fatal(err)
	}
	want := &Content{Text: "content", Digest: "sha256:ed7002b439e9ac845f22357d822bac1444730fbdb6016d3ec9432297b9ec9f73"}
	if diff := cmp.Diff(want, content); diff != "" {
		t.Errorf("first fetch (-want +got):\n%s", diff)
	}
	content, again, err := fetchFrom(t, server.URL, now)
	if content != nil || err != nil || again != now {
		t.Errorf("second fetch = %v, %v, %v, want no content and the same validators", content, again, err)
	}
}

func TestFetch_AcceptsDocumentAtSizeLimit(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, strings.Repeat("x", 16)) })
	content, _, err := fetchFrom(t, server.URL, validators{})
	if err != nil || len(content.Text) != 16 {
		t.Errorf("fetch() = %v, %v", content, err)
	}
}

func TestFetch_RejectsDocumentAboveSizeLimit(t *testing.T) {
	tests := []struct {
		name    string
		handler http.HandlerFunc
		want    string
	}{
		{
			name:    "with Content-Length",
			handler: func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, strings.Repeat("x", 100)) },
			want:    "the document is too large: 100 bytes, the limit is 16",
		},
		{
			name: "without Content-Length",
			handler: func(w http.ResponseWriter, _ *http.Request) {
				for range 100 {
					fmt.Fprint(w, "x")
					_ = http.NewResponseController(w).Flush() // the client may be gone by now
				}
			},
			want: "the document is too large: at least 17 bytes, the limit is 16",
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			_, _, err := fetchFrom(t, serve(t, tc.handler).URL, validators{})
			if !errors.Is(err, ErrTooLarge) {
				t.Fatalf("fetch() error = %v, want ErrTooLarge", err)
			}
			if diff := cmp.Diff(tc.want, err.Error()); diff != "" {
				t.Errorf("fetch() text (-want +got):\n%s", diff)
			}
		})
	}
}

func TestFetch_ErrorsHaveCauseButNoCredentials(t *testing.T) {
	redirect := func(to string) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Location", to)
			w.WriteHeader(http.StatusFound)
		}
	}
	tests := []struct {
		name    string
		handler http.HandlerFunc
		want    string
	}{
		{"error status", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusServiceUnavailable) }, "unexpected HTTP status 503"},
		{"304 without an earlier document", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusNotModified) }, "unexpected HTTP status 304"},
		{"redirect loop", redirect("/again?token=secret"), "more than 5 redirects"},
		{"a redirect to another protocol", redirect("ftp://user:secret@other/"), `redirect to scheme "ftp" is not allowed; only http and https are supported`},
		{"a redirect to an invalid URL", redirect("http://user:secret@ho st/?token=secret"), `failed to parse Location header`},
		{"truncated body", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Content-Length", "10")
			fmt.Fprint(w, "short")
		}, "reading the document: unexpected EOF"},
		{"no response", func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }, "EOF"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			server := serve(t, tc.handler)
			url := strings.Replace(server.URL, "http://", "http://user:secret@", 1) + "/list?token=secret"
			_, _, err := fetchFrom(t, url, validators{})
			if err == nil || !strings.HasPrefix(err.Error(), tc.want) {
				t.Errorf("fetch() error = %v, want %s…", err, tc.want)
			}
			if err != nil && strings.Contains(err.Error(), "secret") {
				t.Errorf("fetch() error leaks a credential: %v", err)
			}
		})
	}
}

func TestFetch_TimesOut(t *testing.T) {
	held := make(chan struct{})
	server := serve(t, func(w http.ResponseWriter, _ *http.Request) {
		fmt.Fprint(w, "a start")
		_ = http.NewResponseController(w).Flush()
		<-held
	})
	defer close(held)
	_, _, err := fetch(t.Context(), newTransport(nil), limitedTo16Bytes(server.URL, 50*time.Millisecond), validators{})
	if err == nil || !strings.HasSuffix(err.Error(), "timed out after 50ms") {
		t.Errorf("fetch() error = %v", err)
	}
}

func TestFetch_VerifiesCertificates(t *testing.T) {
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "x") }))
	server.Config.ErrorLog = quietLog()
	server.StartTLS()
	defer server.Close()
	_, _, err := fetchFrom(t, server.URL, validators{})
	if err == nil || !strings.Contains(err.Error(), "x509: certificate signed by unknown authority") {
		t.Errorf("fetch() error = %v, want a certificate verification error", err)
	}
}

func TestFetch_RejectsRedirectFromHTTPSToHTTP(t *testing.T) {
	plain := serve(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "x") })
	server := httptest.NewTLSServer(http.RedirectHandler(plain.URL+"/?token=secret", http.StatusFound))
	defer server.Close()
	transport := server.Client().Transport // trusts the server's certificate
	_, _, err := fetch(t.Context(), transport, limitedTo16Bytes(server.URL, 10*time.Second), validators{})
	if err == nil || err.Error() != "redirect from https to http is not allowed" {
		t.Errorf("fetch() error = %v", err)
	}
}

func TestFetch_RedirectLeaksNoCredentials(t *testing.T) {
	var referer, authorization string
	next := serve(t, func(w http.ResponseWriter, r *http.Request) {
		referer = r.Header.Get("Referer")
		authorization = r.Header.Get("Authorization")
		fmt.Fprint(w, "x")
	})
	// Use a different host name, so that the client treats it as a different server.
	other := strings.Replace(next.URL, "127.0.0.1", "localhost", 1)
	first := serve(t, http.RedirectHandler(other, http.StatusFound).ServeHTTP)
	url := strings.Replace(first.URL, "http://", "http://user:secret@", 1) + "/?token=secret"
	if _, _, err := fetchFrom(t, url, validators{}); err != nil {
		t.Fatal(err)
	}
	if referer != "" || authorization != "" {
		t.Errorf("the redirect target received Referer %q and Authorization %q, want neither", referer, authorization)
	}
}

func TestRedactURL_HidesCredentials(t *testing.T) {
	tests := []struct{ name, url, want string }{
		{"a path", "https://host:8443/a/b.json", "https://host:8443"},
		{"user information", "https://user:secret@host/a", "https://host"},
		{"a query", "http://host/a?token=secret#part", "http://host"},
		{"an invalid URL", "http://user:secret@ho st/", "<invalid URL>"},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, redactURL(tc.url)); diff != "" {
				t.Errorf("redactURL() (-want +got):\n%s", diff)
			}
		})
	}
}

func TestScrub_RemovesLocalAddressAndTruncates(t *testing.T) {
	err := errors.New("read udp 10.244.0.3:51234->10.96.0.10:53: i/o timeout")
	if diff := cmp.Diff("read udp 10.96.0.10:53: i/o timeout", scrub(err).Error()); diff != "" {
		t.Errorf("scrub() (-want +got):\n%s", diff)
	}
	long := scrub(errors.New(strings.Repeat("ä", 1000)))
	if got := len(long.Error()); got > maxCauseBytes {
		t.Errorf("scrub() keeps %d bytes", got)
	}
}

func TestScrub_HidesQuotedResponses(t *testing.T) {
	for _, text := range []string{
		`failed to parse Location header "/feed/TOKEN/%zz": parse "/feed/TOKEN/%zz": invalid URL escape "%zz"`,
		`unsupported transfer encoding: "TOKEN"`,
		`proxy refused http://host/feed/TOKEN/x`,
	} {
		if got := scrub(errors.New(text)).Error(); strings.Contains(got, "TOKEN") {
			t.Errorf("scrub() = %q", got)
		}
	}
}

func FuzzScrubHidesCredentials(f *testing.F) {
	f.Add("http://user:", "host/path", "?token=")
	f.Fuzz(func(t *testing.T, before, between, after string) {
		const secret = "s3cr3tZZ"
		text := redactURL("http://u:" + secret + "@host/" + "?" + secret)
		if strings.Contains(text, secret) {
			t.Fatalf("redactURL() = %q", text)
		}
		if strings.ContainsAny(before+between+after, "@/?\"' \t\n\r\f\v") {
			return
		}
		err := scrub(errors.New("a http://" + before + secret + "@" + between + "/x?" + secret + after + " b"))
		if strings.Contains(err.Error(), secret) {
			t.Fatalf("scrub() = %q", err)
		}
	})
}

func TestFetch_SendsTheEnvironmentsPasswordOnlyToItsServer(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, r *http.Request) {
		_, password, _ := r.BasicAuth()
		fmt.Fprint(w, "got:", password)
	})
	host := server.Listener.Addr().String()
	for entry, want := range map[string]string{"http://u:secret@" + host: "got:secret", "https://u:secret@" + host: "got:", "http://u:secret@127.0.0.1:1": "got:"} {
		t.Setenv("HTTP_RESOURCE_CREDENTIALS", "http://u:other@other.example\n"+entry)
		if got, _, err := fetchFrom(t, server.URL, validators{}); err != nil || got.Text != want {
			t.Errorf("with %s: got %v, %v, want %q", entry, got, err, want)
		}
	}
}

func TestAuthenticate_IgnoresCaseAndDefaultPort(t *testing.T) {
	t.Setenv(credentialsVariable, "https://u:secret@Lists.example:443")
	request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "https://lists.example/a", nil)
	if hint := authenticate(request); hint != "" || request.URL.User.Username() != "u" {
		t.Errorf("got user %q and hint %q, want user u and no hint", request.URL.User.Username(), hint)
	}
}

func TestFetch_NamesMalformedCredentialsWithoutQuotingThem(t *testing.T) {
	server := serve(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusUnauthorized) })
	t.Setenv(credentialsVariable, "http://u:other@other.example http://u:secret%@host")
	_, _, err := fetchFrom(t, server.URL, validators{})
	if text := fmt.Sprint(err); !strings.Contains(text, "entry 2 of") || strings.Contains(text, "secret") {
		t.Errorf("got %q, want an error that names entry 2 without its password", text)
	}
}
