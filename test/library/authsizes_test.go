package library

import (
	"bufio"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// authSizes describes a request, and the response of the authentication server. The sizes are in bytes.
type authSizes struct {
	path                string
	query, header, body int
	// verdict is the server's status. It sends the token as an identity and as a challenge.
	verdict, token, cookie int
}

// startSizedAuth serves the paths /plain, /signin, and /listed, on which a source list admits the client.
func startSizedAuth(t *testing.T, edit func(*v1alpha1.HAProxyTemplateConfig)) *authPod {
	const url, identity = "auth-url: 'http://login'", "auth-response-headers: Token"
	app := startApp(t, func(w http.ResponseWriter, r *http.Request) {
		size, _ := io.Copy(io.Discard, r.Body)
		token := strings.Join(r.Header.Values("Token"), "")
		if strings.Contains(token, "forged") || r.URL.Path != "/listed" && !strings.HasPrefix(r.Header.Get("Sizes"), fmt.Sprint("200 ", len(token), " ")) {
			t.Errorf("%s was admitted with the token %.10q of %d bytes after the response %s", r.URL.Path, token, len(token), r.Header.Get("Sizes"))
		}
		fmt.Fprint(w, strings.Repeat("b", int(size)))
	})
	login := startLogin(t, func(w http.ResponseWriter, r *http.Request) {
		var s authSizes
		_, _ = fmt.Sscan(r.Header.Get("Sizes"), &s.verdict, &s.token, &s.cookie)
		name := "WWW-Authenticate"
		if s.verdict == http.StatusOK {
			name = "Token"
		}
		w.Header().Set(name, strings.Repeat("t", s.token))
		w.Header().Set("Set-Cookie", "c="+strings.Repeat("c", s.cookie))
		w.WriteHeader(s.verdict)
	})
	p := startAuthPod(t)
	p.edit = func(template *v1alpha1.HAProxyTemplateConfig) {
		edit(template)
		rendertest.SetSettings(template, `accessLog.enabled: false`)
		// Without these timeouts, a lost verdict cannot be mistaken for a slow response.
		spoe := template.Spec.Files["auth.spoe"]
		spoe.Template = strings.Replace(spoe.Template, "processing 20s", "processing 1h", 1)
		template.Spec.Files["auth.spoe"] = spoe
		template.Spec.HAProxyConfig.Template = strings.Replace(template.Spec.HAProxyConfig.Template, "timeout server 35s", "timeout server 1h", 1)
	}
	p.deploy(app + loginYAML("shop", login) + annotatedYAML("/plain", url, identity) + annotatedYAML("/signin", url, identity, "auth-signin: /start") +
		annotatedYAML("/listed", url, identity, "satisfy: any", "allowlist-source-range: 127.0.0.1"))
	return p
}

// sendSized returns the status of the response, or 0 if HAProxy closes the connection. It fails the test if the request
// hangs or the response is incomplete.
func (p *authPod) sendSized(s authSizes) int {
	p.t.Helper()
	var writer sync.WaitGroup
	defer writer.Wait()
	connection := p.connect("127.0.0.1")
	defer connection.Close()
	_ = connection.SetDeadline(time.Now().Add(30 * time.Second))
	writer.Go(func() {
		fmt.Fprintf(connection, "POST %s?%s HTTP/1.1\r\nHost: shop.example\r\nSizes: %d %d %d\r\nPadding: %s\r\nToken: forged\r\nContent-Length: %d\r\n\r\n%s",
			s.path, strings.Repeat("/", s.query), s.verdict, s.token, s.cookie, strings.Repeat("p", s.header), s.body, strings.Repeat("b", s.body))
	})
	response, err := http.ReadResponse(bufio.NewReader(connection), nil)
	if os.IsTimeout(err) {
		p.t.Fatalf("%+v: %v", s, err)
	}
	if err != nil {
		return 0
	}
	defer response.Body.Close()
	if response.StatusCode == http.StatusFound && !strings.HasSuffix(response.Header.Get("Location"), "signin%3F"+strings.Repeat("%2F", s.query)) {
		p.t.Errorf("%+v: the location is incomplete", s)
	}
	if response.StatusCode < http.StatusBadRequest && s.path != "/listed" && response.Header.Get("Set-Cookie") != "c="+strings.Repeat("c", s.cookie) {
		p.t.Errorf("%+v: the cookie is incomplete", s)
	}
	return response.StatusCode
}

func TestIngressLibrary_AuthenticationRespondsToEverySize(t *testing.T) {
	effort.SkipIfShort(t)
	for _, limit := range []int{24576, 8192, 131072} {
		t.Run(fmt.Sprint("maxHeaderBytes=", limit), func(t *testing.T) {
			p := startSizedAuth(t, withSetting(fmt.Sprint(`limits.maxHeaderBytes: `, limit)))
			cases := []authSizes{{path: "/signin", verdict: 401, query: 12000}, {path: "/plain", verdict: 200, cookie: 33000}}
			// Try every size at which the verdict almost fills a buffer.
			buffer := limit + 8192
			for size := buffer - 150; size < buffer; size++ {
				cases = append(cases, authSizes{path: "/listed", verdict: 200, token: size}, authSizes{path: "/signin", verdict: 401, query: size / 3})
			}

			random := rand.New(rand.NewPCG(*realServersSeed, 0))
			size := func() int {
				return []int{0, 0, 0, random.IntN(2000), random.IntN(limit), random.IntN(2 * buffer), limit - random.IntN(600), buffer - random.IntN(600)}[random.IntN(8)]
			}
			for range 500 {
				cases = append(cases, authSizes{
					path: []string{"/plain", "/signin", "/listed"}[random.IntN(3)], query: size(), header: size(), body: 4 * size(),
					verdict: []int{200, 200, 401, 403}[random.IntN(4)], token: size(), cookie: size(),
				})
			}
			statuses := map[int]int{}
			for _, s := range cases {
				status := p.sendSized(s)
				statuses[status]++
				// On any route, HAProxy may close the connection of a request that exceeds maxHeaderBytes.
				requestFits := s.query+s.header < limit-1000
				mustPass := s.verdict == http.StatusOK && s.token+s.cookie < 6000
				if requestFits && (status == 0 || mustPass && status != http.StatusOK) {
					t.Errorf("%+v is within the limits, but got %d", s, status)
				}
			}
			t.Logf("requests by status: %v", statuses)
		})
	}
}

func TestIngressLibrary_AuthResponseBytes(t *testing.T) {
	effort.SkipIfShort(t)
	for limit, size := range map[int]int{16384: 16384, 65536: 65000} {
		p := startSizedAuth(t, func(template *v1alpha1.HAProxyTemplateConfig) {
			rendertest.SetSettings(template, fmt.Sprint(`limits.authResponseBytes: `, limit))
		})
		for _, s := range []authSizes{{token: 12000}, {token: size, header: 20000}, {cookie: size}} {
			s.path = "/plain"
			s.verdict = http.StatusOK
			s.body = 300_000
			if got := p.sendSized(s); got != http.StatusOK {
				t.Errorf("%+v with a limit of %d: status = %d, want 200", s, limit, got)
			}
		}
	}
}
