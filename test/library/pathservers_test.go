package library

import (
	"bufio"
	"bytes"
	"cmp"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

var (
	realServersFor  = flag.Duration("real-servers-for", 0, "how long to compare the reading of paths with real servers")
	realServersSeed = flag.Uint64("real-servers-seed", 1, "seed of the paths for -real-servers-for")
)

// protectedSite is a host whose open and protected paths all lead to one Service.
type protectedSite struct {
	host string
	// prefixes, exact and expressions are protected, except for the prefixes in open. The paths are decoded.
	prefixes, exact, expressions, open []string
	// examples are further paths from which to derive requests.
	examples []string
}

var protectedSites = []protectedSite{
	{
		host: "paths.example", prefixes: []string{"/admin", "/api/closed", "/@me", "/café", "/a b", `/q"<x>`, "/v1/a:b+c"},
		exact: []string{"/exact", "/dir/", "/"}, open: []string{"/admin/public"},
	},
	{host: "root.example", prefixes: []string{"/"}, open: []string{"/public"}},
	{
		host: "regex.example", expressions: []string{"/admin(/|$)", "/users/[^/]+/edit$", "/@[a-z]+$", "/.*[.]php$"},
		prefixes: []string{"/private"}, open: []string{"/private/public"},
		examples: []string{"/admin", "/users/a/edit", "/@me", "/a.php", "/files/admin"},
	},
}

// protectedSitesYAML returns the objects of protectedSites, with one endpoint at a local port.
func protectedSitesYAML(port int) string {
	const allowList = "allowlist-source-range: 192.0.2.0/24"
	const open = "proxy-read-timeout: '30'"
	objects := servingYAML(port, "{addresses: [127.0.0.1]}")
	for _, site := range protectedSites {
		add := func(paths []string, pathType string, annotations ...string) {
			for _, p := range paths {
				name := fmt.Sprintf("/i%06d", len(objects))
				objects += strings.NewReplacer("path: "+name+", pathType: Prefix", fmt.Sprintf("path: %q, pathType: %s", p, pathType),
					"shop.example", site.host).Replace(annotatedYAML(name, annotations...))
			}
		}
		add(site.prefixes, "Prefix", allowList)
		add(site.exact, "Exact", "allowlist-source-range: invalid")
		add(site.expressions, "ImplementationSpecific", allowList, "use-regex: 'true'")
		add(append([]string{"/"}, site.open...), "Prefix", open)
		if len(site.expressions) > 0 {
			add([]string{"/files(.*)"}, "ImplementationSpecific", "rewrite-target: /static/$1")
		}
	}
	return objects
}

func (s protectedSite) protects(p string) bool {
	below := func(prefix string) bool { return isBelow(p, strings.TrimSuffix(prefix, "/")) }
	matches := func(expression string) bool { return regexp.MustCompile("^" + expression).MatchString(p) }
	return p != "" && !slices.ContainsFunc(s.open, below) &&
		(slices.Contains(s.exact, p) || slices.ContainsFunc(s.prefixes, below) || slices.ContainsFunc(s.expressions, matches))
}

// rawRequest is sent without any validation or escaping.
type rawRequest struct {
	host, target string
	http2        bool
}

// send returns the status and body of the response. The status is 0 if HAProxy ends the request without a response.
func (r rawRequest) send(t *testing.T, address string) (status int, body string) {
	t.Helper()
	connection := dialTCP(t, "", address)
	defer connection.Close()
	_ = connection.(*net.TCPConn).SetLinger(0) // otherwise a long run uses up the local ports
	if r.http2 {
		return sendHTTP2(connection, [][2]string{{":authority", r.host}, {":path", r.target}})
	}
	fmt.Fprintf(connection, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", r.target, r.host)
	response, err := http.ReadResponse(bufio.NewReader(connection), nil)
	if err != nil {
		return 0, ""
	}
	defer response.Body.Close()
	content, _ := io.ReadAll(response.Body)
	return response.StatusCode, string(content)
}

// sendHTTP2 sends a GET request with the given fields. It ignores write errors, because the next read fails too.
func sendHTTP2(connection net.Conn, fields [][2]string) (status int, body string) {
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for _, field := range append([][2]string{{":method", "GET"}, {":scheme", "http"}}, fields...) {
		_ = encoder.WriteField(hpack.HeaderField{Name: field[0], Value: field[1]})
	}
	request := bytes.NewBufferString(http2.ClientPreface)
	framer := http2.NewFramer(request, bufio.NewReader(connection))
	framer.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	_ = framer.WriteSettings()
	_ = framer.WriteHeaders(http2.HeadersFrameParam{StreamID: 1, BlockFragment: block.Bytes(), EndStream: true, EndHeaders: true})
	_, _ = request.WriteTo(connection)
	for ended := false; !ended; {
		frame, _ := framer.ReadFrame()
		switch f := frame.(type) {
		case *http2.MetaHeadersFrame:
			status, _ = strconv.Atoi(f.PseudoValue("status"))
			ended = f.StreamEnded()
		case *http2.DataFrame:
			body += string(f.Data())
			ended = f.StreamEnded()
		case nil, *http2.RSTStreamFrame, *http2.GoAwayFrame:
			ended = true
		}
	}
	return status, body
}

var pathTokens = []string{
	"/", "/", "//", "x", "x/", "/x", ".", "..", "/.", "/..", "/x/..", "../", "%2e", "%2E%2e", ";", ";x", "/;", "..;", "%3B", "%2F", "%2f", `\`, "%5c",
	"%", "%25", "%252F", "%%32F", "%2%46", "%u002f", "%c0%af", "%c0%ae", "?", "%3F", "#", "%23", "%00", "%09", "%0a", "%20", "+", " ", "\t", "\x01", "\x0c", "\x7f",
	"\xa0", "\x85", "\ufeff", "／", "@", ":", "*", "/public", "/admin",
}

// randomRequest returns a request that differs from one for a protected path in a few places.
func (s protectedSite) randomRequest(random *rand.Rand) rawRequest {
	oneOf := func(words ...string) string { return words[random.IntN(len(words))] }
	plain := oneOf(slices.Concat(s.prefixes, s.exact, s.open, s.examples)...) + oneOf("", "", "", "/", "/x")
	parts := make([]string, len(plain)+1)
	boundaries := []int{len(plain)}
	for at, c := range []byte(plain) {
		parts[at] = plain[at : at+1]
		if special := c != '/' && (c < 'a' || c > 'z'); special && random.IntN(3) > 0 || random.IntN(30) == 0 {
			parts[at] = fmt.Sprintf(oneOf("%%%02x", "%%%02X"), c)
		}
		if c == '/' {
			boundaries = append(boundaries, at, at+1)
		}
	}
	for range random.IntN(2 + random.IntN(4)) {
		at := boundaries[random.IntN(len(boundaries))]
		switch random.IntN(8) {
		case 0:
			parts[at] = ""
		case 1:
			at = random.IntN(len(parts))
		}
		parts[at] = oneOf(pathTokens...) + parts[at]
	}
	r := rawRequest{host: s.host, target: strings.Join(parts, ""), http2: random.IntN(3) == 0}
	if random.IntN(8) == 0 {
		// Move the start of the path into the host.
		at := boundaries[random.IntN(len(boundaries))]
		r.host += oneOf(":80", ":", ":1", ".", "") + oneOf("", oneOf(pathTokens...)) + strings.Join(parts[:at], "")
		r.target = cmp.Or(strings.Join(parts[at:], ""), oneOf("/", ""))
	}
	if !r.http2 && random.IntN(6) == 0 {
		r.target = oneOf("http://"+r.host, "http://"+r.host, "HTTPS://"+r.host, "x://"+r.host, "http://u@"+r.host, "http://u"+oneOf(pathTokens...)+"@"+r.host, "http:", "x:", "http://", "*") + r.target
	}
	return r
}

// startServer runs a program until the test ends, and waits until it listens on the port.
func startServer(t *testing.T, port int, name string, arguments ...string) {
	t.Helper()
	var output bytes.Buffer
	cmd := exec.CommandContext(t.Context(), name, arguments...)
	cmd.Stderr = &output
	// Let the server stop its workers.
	cmd.Cancel = func() error { return cmd.Process.Signal(syscall.SIGTERM) }
	cmd.WaitDelay = 5 * time.Second
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the cause is in the output
		close(ended)
	}()
	t.Cleanup(func() { <-ended })
	for {
		if connection, err := (&net.Dialer{}).DialContext(t.Context(), "tcp", fmt.Sprint("127.0.0.1:", port)); err == nil {
			connection.Close()
			return
		}
		select {
		case <-ended:
			t.Fatalf("%s exited: %s", name, &output)
		case <-time.After(100 * time.Millisecond):
		}
	}
}

// realServers start a server and return its port. It responds with its readings of the path, separated by " or ".
var realServers = map[string]func(t *testing.T) int{
	"Go": func(t *testing.T) int {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			// This is how ServeMux and FileServer clean a path.
			clean := path.Clean("/" + r.URL.Path)
			if strings.HasSuffix(r.URL.Path, "/") {
				clean += "/"
			}
			fmt.Fprint(w, r.URL.Path, " or ", clean)
		}))
		t.Cleanup(server.Close)
		return portOf(t, server)
	},
	"Node": func(t *testing.T) int {
		port := freeport.Reserve(t)
		startServer(t, port, "node", "testdata/pathservers/server.js", strconv.Itoa(port))
		return port
	},
	"Tomcat": func(t *testing.T) int {
		const jars = "/usr/share/java/tomcat10-embed-core.jar:/usr/share/java/jakarta-annotation-api.jar"
		port := freeport.Reserve(t)
		startServer(t, port, "java", "-XX:TieredStopAtLevel=1", "-cp", jars, "testdata/pathservers/Server.java", strconv.Itoa(port), t.TempDir())
		return port
	},
	"nginx": func(t *testing.T) int { return startNginx(t, "return 200 $uri;") },
}

// Add what this test finds to TestIngressLibrary_DeniesPathsThatServersReadAsProtected.
func TestIngressLibrary_RealServersReadNoOpenPathAsProtected(t *testing.T) {
	const maxFindings = 20
	if *realServersFor == 0 {
		t.Skip("run make test-haproxy")
	}
	for name, start := range realServers {
		t.Run(name, func(t *testing.T) {
			address := serveOnTCP(t, protectedSitesYAML(start(t)), withSetting(`accessLog.enabled: false`))
			for _, http2 := range []bool{false, true} {
				if status, body := (rawRequest{"shop.example", "/open", http2}).send(t, address); !strings.HasPrefix(body, "/open") {
					t.Fatalf("an open path got %d %q", status, body)
				}
			}
			random := rand.New(rand.NewPCG(*realServersSeed, 0))
			statuses := map[int]int{}
			findings := 0
			for end := time.Now().Add(*realServersFor / time.Duration(len(realServers))); time.Now().Before(end) && findings < maxFindings; {
				site := protectedSites[random.IntN(len(protectedSites))]
				request := site.randomRequest(random)
				status, body := request.send(t, address)
				statuses[status]++
				if status == http.StatusOK && slices.ContainsFunc(strings.Split(body, " or "), site.protects) {
					t.Errorf("{%q, %q, %t} was read as %q", request.host, request.target, request.http2, body)
					findings++
				}
			}
			t.Logf("requests by status: %v", statuses)
		})
	}
}

func TestIngressLibrary_DeniesPathsThatServersReadAsProtected(t *testing.T) {
	effort.SkipIfShort(t)
	server := httptest.NewServer(http.HandlerFunc(respondOK))
	defer server.Close()
	address := serveOnTCP(t, protectedSitesYAML(portOf(t, server)), unchanged)
	for request, served := range map[rawRequest]bool{
		{"paths.example", "/café", true}:                         false,
		{"paths.example", "/caf%c3\xa9", true}:                   false,
		{"paths.example", `/q"<x>`, false}:                       false,
		{"paths.example", "/exact/.", false}:                     false,
		{"paths.example", "/exact/%2e;x", true}:                  false,
		{"paths.example", "http://u@paths.example?//;", false}:   false,
		{"paths.example", "http://paths.example", false}:         false,
		{"root.example", "http://root.example?/public", false}:   false,
		{"root.example", "http://root.example/public", false}:    false,
		{"regex.example", "/users/;a/edit", false}:               false,
		{"regex.example", "/users/a%2Fb/edit", false}:            false,
		{"regex.example", "/users/./edit", false}:                false,
		{"regex.example", "/private/%70ublic", false}:            false,
		{"regex.example", "/;a.php", true}:                       false,
		{"regex.example", "/users/a%20b?next=//x;", false}:       true,
		{"regex.example", "/files/a%20b", false}:                 true,
		{"paths.example", "/cart;id=1", false}:                   true,
		{"root.example:80?", "/public", false}:                   false,
		{"root.example:80#", "/public", true}:                    false,
		{"paths.example:80/admin", "/x", false}:                  false,
		{"root.example:80", "/public/a.", true}:                  true,
		{"paths.example", `/th%C3%A9/[1]|x?q={"a":"/."}`, false}: true,
	} {
		if status, _ := request.send(t, address); (status == http.StatusOK) != served {
			t.Errorf("%+v: status = %d, want served = %t", request, status, served)
		}
	}
}
