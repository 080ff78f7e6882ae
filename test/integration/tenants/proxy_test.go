package tenants

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// proxy is one HAProxy process that serves many outputs. Each output is called a site.
type proxy struct {
	dir  string
	stop func()
}

var (
	backendLine = regexp.MustCompile(`(?m)^backend (\S+)(.*)$`)
	bindLine    = regexp.MustCompile(`(?m)^ *bind "0.0.0.0:(\d+)" v6only`)
	otherBind   = regexp.MustCompile(`(?m)^ *bind ":::.*\n`)
	crtListLine = regexp.MustCompile(`(?m)^ssl/`)
	siteInAlert = regexp.MustCompile(`(?m)^\[ALERT\].*?\bsite(\d+)\b`)
)

// startProxy serves all outputs. If HAProxy fails to start, it returns a nil proxy and the indexes
// of the outputs that HAProxy rejected.
func startProxy(t *testing.T, outputs []*checkpoint.Output) (p *proxy, rejected map[int]bool) {
	p = &proxy{dir: must(os.MkdirTemp("", "tenants"))}
	common, _, _ := strings.Cut(string(outputs[0].Configuration), "\nfrontend ")
	write(t, filepath.Join(p.dir, "common.cfg"), common+"\n")
	arguments := []string{"-db", "-dr", "-f", filepath.Join(p.dir, "common.cfg")}
	for i, output := range outputs {
		arguments = append(arguments, "-f", p.addSite(t, fmt.Sprint("site", i), output))
	}
	// HAProxy binds sockets in configuration order, so this last one signals readiness.
	ready := filepath.Join(p.dir, "ready")
	write(t, ready+".cfg", "frontend ready\n    bind unix@"+ready+"\n")
	arguments = append(arguments, "-f", ready+".cfg")
	logs := &bytes.Buffer{}
	cmd := exec.CommandContext(t.Context(), requires.HAProxy(t), arguments...)
	cmd.Stdout = logs
	cmd.Stderr = logs
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	ended := make(chan struct{})
	go func() {
		_ = cmd.Wait() // the cause is in HAProxy's output
		close(ended)
	}()
	p.stop = func() {
		_ = cmd.Process.Kill() // the process may already have exited
		<-ended
		_ = os.RemoveAll(p.dir)
	}
	for {
		if connection, err := net.Dial("unix", ready); err == nil {
			_ = connection.Close()
			return p, nil
		}
		select {
		case <-ended:
			p.stop()
			return nil, rejectedSites(t, logs.String())
		case <-time.After(5 * time.Millisecond):
		}
	}
}

// rejectedSites returns the indexes of the outputs that HAProxy's alerts mention.
func rejectedSites(t *testing.T, logs string) map[int]bool {
	named := map[int]bool{}
	for _, found := range siteInAlert.FindAllStringSubmatch(logs, -1) {
		named[must(strconv.Atoi(found[1]))] = true
	}
	if len(named) == 0 {
		t.Fatalf("haproxy exited without naming a site: %s", logs)
	}
	return named
}

func (p *proxy) socket(site, port int) string {
	return filepath.Join(p.dir, fmt.Sprintf("site%d", site), fmt.Sprint(port))
}

// addSite writes an output, with the site name prefixed to its frontend, backends and files. It
// returns the path of the configuration file.
func (p *proxy) addSite(t *testing.T, site string, output *checkpoint.Output) (configuration string) {
	_, text, _ := strings.Cut(string(output.Configuration), "\nfrontend web\n")
	text = strings.NewReplacer("maps/", site+"/maps/", "files/", site+"/files/", "use_backend ", "use_backend "+site+".",
		" table ", " table "+site+".", "conn_cur(", "conn_cur("+site+".", "unix@/var/lib/holdfast/run/handover.sock", "unix@"+filepath.Join(p.dir, site, "handover")).Replace(text)
	text = backendLine.ReplaceAllString(text, "backend "+site+".$1$2\n    http-request return status 200 content-type text/plain string \"$1\"")
	text = bindLine.ReplaceAllString(otherBind.ReplaceAllString(text, ""), "bind unix@"+filepath.Join(p.dir, site)+"/$1")
	for _, a := range output.Artifacts {
		if strings.HasSuffix(a.RuntimePath, ".spoe") { // the same for all sites
			write(t, filepath.Join(p.dir, a.RuntimePath), string(a.Content))
		}
		write(t, filepath.Join(p.dir, site, a.RuntimePath), crtListLine.ReplaceAllString(string(a.Content), site+"/ssl/"))
	}
	configuration = filepath.Join(p.dir, site+".cfg")
	write(t, configuration, "frontend "+site+"\n"+text)
	return configuration
}

func write(t *testing.T, path, content string) {
	if err := os.MkdirAll(filepath.Dir(path), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
}

// responses requests all of the victim's URLs from a site, and returns the results keyed by URL.
func (p *proxy) responses(site int) map[string]string {
	out := map[string]string{}
	plain, err := net.Dial("unix", p.socket(site, 8080))
	if err != nil {
		return map[string]string{"http": err.Error()}
	}
	for _, host := range slices.Concat(requestHosts, hostSpellings) {
		request(out, plain, "http://"+host)
	}
	_ = plain.Close()
	for _, host := range requestHosts {
		out["https://"+host] = "no certificate"
		encrypted, err := net.Dial("unix", p.socket(site, 8443))
		if err != nil {
			continue // there is no HTTPS listener if no tenant has a certificate
		}
		client := tls.Client(encrypted, &tls.Config{ServerName: host, InsecureSkipVerify: true}) //nolint:gosec // the test compares the certificate itself
		if client.Handshake() == nil {
			out["https://"+host] = fmt.Sprintf("certificate %x", sha256.Sum256(client.ConnectionState().PeerCertificates[0].Raw))
			request(out, client, "https://"+host)
		}
		_ = encrypted.Close()
	}
	return out
}

// request pipelines requests for all paths of a host and stores the responses in out.
func request(out map[string]string, connection net.Conn, url string) {
	_, host, _ := strings.Cut(url, "://")
	var all strings.Builder
	for _, path := range paths {
		fmt.Fprintf(&all, "GET %s HTTP/1.1\r\nHost: %s\r\n\r\n", path, host)
	}
	_, err := io.WriteString(connection, all.String())
	reader := bufio.NewReader(connection)
	for _, path := range paths {
		if err == nil {
			out[url+path], err = readResponse(reader)
		}
		if err != nil {
			out[url+path] = err.Error()
		}
	}
}

func readResponse(from *bufio.Reader) (string, error) {
	response, err := http.ReadResponse(from, nil)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", response.Header.Get("Location"), string(body)), err
}
