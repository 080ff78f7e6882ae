package library

import (
	"context"
	"flag"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/cookiejar"
	"os/exec"
	"strings"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/rand"

	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/polling"
)

var oauth2Proxy = flag.String("oauth2-proxy", "", "path of the oauth2-proxy to test with")

// The client follows the redirects of an authorization code flow, as a browser does.
func TestIngressLibrary_SignInWithOAuth2Proxy(t *testing.T) {
	if *oauth2Proxy == "" {
		t.Skip("run make test-haproxy")
	}
	token := rand.String(5000) // makes oauth2-proxy split its cookie
	provider := fmt.Sprint("http://127.0.0.1:", startLogin(t, func(w http.ResponseWriter, r *http.Request) {
		if query := r.URL.Query(); r.URL.Path == "/authorize" {
			query.Set("code", "1")
			http.Redirect(w, r, query.Get("redirect_uri")+"?"+query.Encode(), http.StatusFound)
			return
		}
		fmt.Fprintf(w, `{"access_token": %q, "email": "ann@example.org", "groups": ["staff"]}`, token)
	}))
	port := freeport.Reserve(t)
	address := fmt.Sprint("127.0.0.1:", port)
	command := exec.CommandContext(t.Context(), *oauth2Proxy, "--http-address="+address, "--provider=keycloak", "--client-id=id", "--client-secret=secret",
		"--login-url="+provider+"/authorize", "--redeem-url="+provider+"/token", "--validate-url="+provider+"/user", "--email-domain=*",
		"--cookie-secret="+rand.String(32), "--cookie-secure=false", "--reverse-proxy", "--set-xauthrequest", "--pass-access-token")
	command.Stderr = t.Output()
	if err := command.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = command.Wait() }) // killed by the test's context
	polling.Fast.True(t, "waiting for oauth2-proxy", time.Minute, func() bool {
		connection, err := net.Dial("tcp", address)
		return err == nil && connection.Close() == nil
	})

	p := startAuthPod(t)
	p.deploy(startApp(t, printRequestHeaders) + loginYAML("shop", port) + loginRouteYAML("shop.example", "/oauth2") +
		annotatedYAML("/app", "auth-url: 'https://$host/oauth2/auth'", "auth-signin: '$scheme://$host/oauth2/start?rd=$escaped_request_uri'",
			"auth-response-headers: 'X-Auth-Request-Email, X-Auth-Request-Access-Token'") +
		annotatedYAML("/staff", "auth-url: 'http://login.shop.svc.cluster.local/oauth2/auth?allowed_groups=staff'") +
		annotatedYAML("/admin", "auth-url: 'https://$host/oauth2/auth?allowed_groups=admins'"))
	p.expect(authCase{name: "a forged session", path: "/app", send: []string{"Cookie: _oauth2_proxy=x", "X-Auth-Request-Email: ann@example.org"}, status: 302})

	jar, _ := cookiejar.New(nil)
	browser := &http.Client{Jar: jar, Transport: &http.Transport{DisableKeepAlives: true, DialContext: func(ctx context.Context, network, to string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, strings.Replace(to, "shop.example:80", fmt.Sprint("127.0.0.1:", p.port), 1))
	}}}
	for _, step := range []struct{ path, want, body string }{
		{"/staff", "401 /staff", ""},
		{"/app/page?a=1&b=2", "200 /app/page?a=1&b=2", "X-Auth-Request-Access-Token: " + token + "\r\nX-Auth-Request-Email: ann@example.org"},
		{"/staff", "200 /staff", "_oauth2_proxy_1="},
		{"/admin", "403 /admin", ""},
		{"/oauth2/sign_out?rd=/staff", "401 /staff", ""},
	} {
		response, err := browser.Get("http://shop.example" + step.path)
		if err != nil {
			t.Fatal(err)
		}
		body, _ := io.ReadAll(response.Body)
		response.Body.Close()
		if got := fmt.Sprint(response.StatusCode, " ", response.Request.URL.RequestURI()); got != step.want || !strings.Contains(string(body), step.body) {
			t.Errorf("%s ended with %s, want %s with %.50q:\n%.1000s", step.path, got, step.want, step.body, body)
		}
	}
}
