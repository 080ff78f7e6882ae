package render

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
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
)

// ingressProxy is HAProxy with the library's output, but for two things: it
// listens at sockets of the test, and each backend answers with its own name.
type ingressProxy struct {
	web, tls string
	process  *os.Process
}

func startIngress(t *testing.T, out *checkpoint.Output) ingressProxy {
	t.Helper()
	return startProxy(t, out, regexp.MustCompile(`(?m)^backend (\S+)$`).ReplaceAllString(string(out.Configuration),
		"$0\n    http-request return status 200 content-type text/plain string \"$1\""))
}

// startProxy serves an output with a changed configuration, at sockets that are named
// after its ports.
func startProxy(t *testing.T, out *checkpoint.Output, configuration string) ingressProxy {
	t.Helper()
	binary, dir := haproxy(t), layOut(t, out)
	p := ingressProxy{web: filepath.Join(dir, "8080.sock"), tls: filepath.Join(dir, "8443.sock")}
	configuration = regexp.MustCompile(`bind "0.0.0.0:(\d+)" v6only`).ReplaceAllString(configuration, "bind unix@"+dir+"/$1.sock")
	configuration = regexp.MustCompile(`(?m)^ *bind ":::.*\n`).ReplaceAllString(configuration, "")
	// Most of a start is spent on the system's authorities otherwise.
	configuration += "\nglobal\n    httpclient.ssl.verify none\n"
	file := filepath.Join(dir, out.ConfigurationPath)
	if err := os.WriteFile(file, []byte(configuration), 0o600); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	cmd := exec.CommandContext(ctx, binary, "-db", "-dr", "-f", file)
	said := &bytes.Buffer{}
	cmd.Stdout, cmd.Stderr = said, said
	if err := cmd.Start(); err != nil {
		cancel()
		t.Fatal(err)
	}
	p.process = cmd.Process
	t.Cleanup(func() {
		cancel()
		_ = cmd.Wait() // it was killed
		if t.Failed() {
			t.Logf("haproxy: %s", said)
		}
	})
	for _, found := range regexp.MustCompile(`unix@(\S+)`).FindAllStringSubmatch(configuration, -1) {
		_ = dial(t, found[1]).Close() // it was only a try
	}
	return p
}

// dialSocket waits for HAProxy to listen and for a place among the connections that it
// has still to accept: where a TCP client is kept waiting, one at a socket is refused.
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

// ask tells which backend answered a URL, or where it redirects, and for TLS the
// name of the certificate.
func (p ingressProxy) ask(t *testing.T, url string) (answer, certificate string) {
	t.Helper()
	socket := p.web
	if strings.HasPrefix(url, "https:") {
		socket = p.tls
	}
	client := &http.Client{
		Timeout:       8 * time.Second, // less than any by which HAProxy frees what another client holds
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
		Transport: &http.Transport{
			DisableKeepAlives: true,
			TLSClientConfig:   &tls.Config{InsecureSkipVerify: true}, // what is served is compared instead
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

func TestIngressLibraryRoutesAsIngressDoes(t *testing.T) {
	template := loadTemplate(t, ingressTemplate)
	setIngress(t, template, `"hostlessNamespaces":["blog"]`)
	out, err := renderOnce(t, template, ingressSnapshot(t, template))
	if err != nil {
		t.Fatal(err)
	}
	p := startIngress(t, out)
	tests := []struct{ name, url, want, certificate string }{
		{"a host's root", "https://shop.example.org/", "shop_shop_http", "shop.example.org"},
		{"a host in capitals, with a port", "https://SHOP.example.org:8443/", "shop_shop_http", "shop.example.org"},
		{"a prefix itself", "https://shop.example.org/api", "shop_api_8080", "shop.example.org"},
		{"below a prefix, with a query", "https://shop.example.org/api/items?a=b", "shop_api_8080", "shop.example.org"},
		{"a longer prefix", "https://shop.example.org/api/v2/items", "shop_api-v2_8080", "shop.example.org"},
		{"a prefix that is written with a slash, without it", "https://shop.example.org/api/v2", "shop_api-v2_8080", "shop.example.org"},
		{"a word that begins like a prefix", "https://shop.example.org/apiary", "shop_shop_http", "shop.example.org"},
		{"an exact path", "https://shop.example.org/health", "shop_api_8080", "shop.example.org"},
		{"below an exact path", "https://shop.example.org/health/x", "shop_shop_http", "shop.example.org"},
		{"a wildcard", "https://a.blog.example.org/x", "blog_blog_80", "*.blog.example.org"},
		{"plain HTTP to a host with a certificate", "http://shop.example.org/a?b", "https://shop.example.org/a?b", ""},
		{"plain HTTP to a wildcard with a certificate", "http://a.blog.example.org/", "https://a.blog.example.org/", ""},
		{"an exact path of a rule without a host", "http://any.example.net/status", "blog_gone_80", ""},
		{"a host without an owner goes to the default backend", "http://any.example.net/", "blog_blog_80", ""},
		{"a wildcard is for one label", "http://a.b.blog.example.org/status", "blog_gone_80", ""},
		{"another class is not served", "http://other.example.org/status", "blog_gone_80", ""},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			answer, certificate := p.ask(t, tc.url)
			if diff := cmp.Diff([]string{tc.want, tc.certificate}, []string{answer, certificate}); diff != "" {
				t.Errorf("%s (-want +got):\n%s", tc.url, diff)
			}
		})
	}
}
