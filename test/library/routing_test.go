package library

import (
	"bytes"
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// handoverSocket is the address at which an old worker reaches the current one.
const handoverSocket = "unix@/var/lib/holdfast/run/handover.sock"

// ingressProxy is a running HAProxy that serves the built-in template's output on Unix sockets.
type ingressProxy struct {
	web, tls string
	process  *os.Process
}

// startIngress starts a proxy in which each backend responds with its own name.
func startIngress(t *testing.T, out *checkpoint.Output) ingressProxy {
	t.Helper()
	return startProxy(t, out, regexp.MustCompile(`\nbackend (\S+).*`).ReplaceAllString(string(out.Configuration),
		"$0\n    http-request return status 200 content-type text/plain string \"$1\""))
}

// startProxy starts HAProxy with the output's files and the given configuration. Each port is
// replaced by a Unix socket named after it.
func startProxy(t *testing.T, out *checkpoint.Output, configuration string, wrapper ...string) ingressProxy {
	t.Helper()
	binary := requires.HAProxy(t)
	dir := rendertest.WriteOutput(t, out)
	p := ingressProxy{web: filepath.Join(dir, "8080.sock"), tls: filepath.Join(dir, "8443.sock")}
	configuration = regexp.MustCompile(`bind "0.0.0.0:(\d+)(?:,:::\d+)?" v6only`).ReplaceAllString(configuration, "bind unix@"+dir+"/$1.sock")
	configuration = regexp.MustCompile(`\n *bind ":::.*`).ReplaceAllString(configuration, "")
	configuration = strings.ReplaceAll(configuration, handoverSocket, "unix@"+dir+"/h")
	configuration = strings.ReplaceAll(configuration, "/var/lib/holdfast/run/decrypt.sock", dir+"/d")
	// Without this, loading the system CAs takes most of the startup time.
	configuration += "\nglobal\n    httpclient.ssl.verify none\n"
	file := filepath.Join(dir, out.ConfigurationPath)
	if err := os.WriteFile(file, []byte(configuration), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	command := slices.Concat(wrapper, []string{binary, "-db", "-dr", "-f", file})
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	logs := &bytes.Buffer{}
	cmd.Stdout = logs
	cmd.Stderr = logs
	if err := cmd.Start(); err != nil {
		cancel()
		t.Fatal(err)
	}
	p.process = cmd.Process
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // killed by cancel
		if t.Failed() {
			t.Logf("haproxy: %s", logs)
		}
	})
	for _, found := range regexp.MustCompile(`unix@(\S+)`).FindAllStringSubmatch(configuration, -1) {
		_ = dial(t, found[1]).Close() // only waits for the listener
	}
	return p
}

// dialSocket retries until HAProxy listens and its accept backlog has room. With a full backlog a
// TCP client would wait, but a Unix socket client gets an error.
func dialSocket(ctx context.Context, socket string) (net.Conn, error) {
	for {
		connection, err := new(net.Dialer).DialContext(ctx, "unix", socket)
		if err == nil || ctx.Err() != nil {
			return connection, err
		}
		time.Sleep(10 * time.Millisecond)
	}
}

func dial(t *testing.T, socket string) net.Conn {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	connection, err := dialSocket(ctx, socket)
	if err != nil {
		t.Fatal(err)
	}
	return connection
}

// dialTCP connects from a source address, or from any if source is empty.
func dialTCP(t *testing.T, source, address string) net.Conn {
	t.Helper()
	var dialer net.Dialer
	if source != "" {
		dialer.LocalAddr = &net.TCPAddr{IP: net.ParseIP(source)}
	}
	connection, err := dialer.DialContext(t.Context(), "tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	return connection
}

// get requests a URL and returns the response body, or the Location of a redirect. For HTTPS it
// also returns the common name of the server certificate.
func (p ingressProxy) get(t *testing.T, url string) (result, certificate string) {
	t.Helper()
	socket := p.web
	if strings.HasPrefix(url, "https:") {
		socket = p.tls
	}
	client := &http.Client{
		Timeout:       8 * time.Second, // shorter than the HAProxy timeouts that would free a connection
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			DisableKeepAlives: true,
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // tests compare the certificate's name instead
			DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
				return dialSocket(ctx, socket)
			},
		},
	}
	response, err := client.Get(url)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	if response.TLS != nil {
		certificate = response.TLS.PeerCertificates[0].Subject.CommonName
	}
	if to := response.Header.Get("Location"); to != "" {
		return to, certificate
	}
	return string(body), certificate
}

func TestIngressLibrary_Routing(t *testing.T) {
	template := loadTemplate(t, ingressTemplate)
	rendertest.SetSettings(template, `tenants.hostlessNamespaces: ["blog"]`)
	out := mustRenderOnce(t, template, ingressSnapshot(t, template))
	p := startIngress(t, out)
	tests := []struct{ name, url, want, certificate string }{
		{"root path", "https://shop.example.org/", "shop_shop_http", "shop.example.org"},
		{"upper-case host with a port", "https://SHOP.example.org:8443/", "shop_shop_http", "shop.example.org"},
		{"path equal to a prefix", "https://shop.example.org/api", "shop_api_8080", "shop.example.org"},
		{"below a prefix, with a query", "https://shop.example.org/api/items?a=b", "shop_api_8080", "shop.example.org"},
		{"a longer prefix", "https://shop.example.org/api/v2/items", "shop_api-v2_8080", "shop.example.org"},
		{"prefix declared with a trailing slash, requested without", "https://shop.example.org/api/v2", "shop_api-v2_8080", "shop.example.org"},
		{"prefix matches whole path segments only", "https://shop.example.org/apiary", "shop_shop_http", "shop.example.org"},
		{"an exact path", "https://shop.example.org/health", "shop_api_8080", "shop.example.org"},
		{"below an exact path", "https://shop.example.org/health/x", "shop_shop_http", "shop.example.org"},
		{"a wildcard", "https://a.blog.example.org/x", "blog_blog_80", "*.blog.example.org"},
		{"plain HTTP to a host with a certificate", "http://shop.example.org/a?b", "https://shop.example.org/a?b", ""},
		{"plain HTTP to a wildcard with a certificate", "http://a.blog.example.org/", "https://a.blog.example.org/", ""},
		{"an exact path of a rule without a host", "http://any.example.net/status", "blog_gone_80", ""},
		{"a host without an owner goes to the default backend", "http://any.example.net/", "blog_blog_80", ""},
		{"a wildcard matches only one label", "http://a.b.blog.example.org/status", "blog_gone_80", ""},
		{"another class is not served", "http://other.example.org/status", "blog_gone_80", ""},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, certificate := p.get(t, tc.url)
			if diff := cmp.Diff([]string{tc.want, tc.certificate}, []string{got, certificate}); diff != "" {
				t.Errorf("%s (-want +got):\n%s", tc.url, diff)
			}
		})
	}
}
