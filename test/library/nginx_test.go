package library

import (
	"bufio"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/test/framework/freeport"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// startNginx runs nginx with the given directives in its server blocks, and returns its port.
func startNginx(t *testing.T, servers ...string) int {
	port := freeport.Reserve(t)
	directives := strings.Join(servers, fmt.Sprintf("}\nserver { listen 127.0.0.1:%d; ", port))
	dir := t.TempDir()
	text, err := os.ReadFile("testdata/pathservers/nginx.conf")
	if err == nil {
		err = os.WriteFile(filepath.Join(dir, "nginx.conf"), fmt.Appendf(nil, string(text), port, directives), 0o600)
	}
	if err != nil {
		t.Fatal(err)
	}
	startServer(t, port, requires.Program(t, "nginx"), "-p", dir, "-c", "nginx.conf", "-e", "stderr")
	return port
}

// A comparedResponse is the part of a response that must be the same with nginx and with Holdfast.
type comparedResponse struct {
	Status int
	Header http.Header
	Body   string
}

// nginxComparison sends the same requests to nginx and to HAProxy.
type nginxComparison struct {
	// nginxPort is the result of startNginx, and haproxy that of serveOnTCP.
	nginxPort int
	haproxy   string
	// headers names the response headers to compare.
	headers []string
	// ignoreBody is for responses such as redirects and errors, for which each proxy has a page of its own.
	ignoreBody bool
}

// same fails the test if the two proxies respond differently, and returns Holdfast's response.
// A header is a line such as "Cookie: a=b".
func (c nginxComparison) same(t *testing.T, method, host, target string, headers ...string) comparedResponse {
	t.Helper()
	lines := append([]string{method + " " + target + " HTTP/1.1", "Host: " + host}, headers...)
	request := strings.Join(lines, "\r\n") + "\r\n\r\n"

	want := c.send(t, fmt.Sprint("127.0.0.1:", c.nginxPort), method, request)
	got := c.send(t, c.haproxy, method, request)
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s %s%s (-nginx +Holdfast):\n%s", method, host, target, diff)
	}
	return got
}

func (c nginxComparison) send(t *testing.T, address, method, request string) comparedResponse {
	t.Helper()
	connection := dialTCP(t, "", address)
	defer connection.Close()
	if _, err := io.WriteString(connection, request); err != nil {
		t.Fatal(err)
	}
	response, err := http.ReadResponse(bufio.NewReader(connection), &http.Request{Method: method})
	if err != nil {
		t.Fatalf("reading the response of %s: %v", address, err)
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatalf("reading the body from %s: %v", address, err)
	}

	compared := comparedResponse{Status: response.StatusCode, Header: http.Header{}}
	for _, name := range c.headers {
		for _, value := range response.Header.Values(name) {
			compared.Header.Add(name, value)
		}
	}
	if !c.ignoreBody {
		compared.Body = string(body)
	}
	return compared
}
