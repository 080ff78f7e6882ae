package tenants

import (
	"bufio"
	"bytes"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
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

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// proxy is an HAProxy process that serves one output on Unix sockets.
type proxy struct {
	dir  string
	stop func()
}

var (
	serviceBackend = regexp.MustCompile(`(?m)^backend [a-z]-(tenant|victim)_.*$`)
	bindLine       = regexp.MustCompile(`(?m)^ *bind "0.0.0.0:(\d+)(?:,:::\d+)?" v6only`)
	otherBind      = regexp.MustCompile(`(?m)^ *bind ":::.*\n`)
)

// echoRule runs after the rules of a backend's profile, and shows what the application would receive.
const echoRule = `http-request return status 200 content-type text/plain lf-string "%[be_name] %[pathq] %[req.hdrs]"`

// client is the address from which all requests come.
const client = "192.0.2.1"

// podRules send the connections of a TLSRoute's backend to podFrontend, which terminates TLS and responds with that
// backend's name. Their argument is the proxy's directory.
const (
	podRules = `use-server pod if TRUE
    server pod unix@%s/pod send-proxy-v2 set-proxy-v2-tlv-fmt(0xE0) %%[be_name]`
	podFrontend = `
frontend pod
    bind unix@%[1]s/pod accept-proxy ssl crt %[1]s/pod.pem
    http-request return status 200 content-type text/plain lf-string "%%[fc_pp_tlv(0xE0)] %%[pathq]"
`
	podName = "pod"
)

var podPair = certificate{commonName: podName, year: 2030}.pair()

// startProxy serves an output. If HAProxy does not start, the error has its messages.
func startProxy(t *testing.T, output *checkpoint.Output) (*proxy, error) {
	p := &proxy{dir: must(os.MkdirTemp("", "tenants"))}
	text := serviceBackend.ReplaceAllStringFunc(string(output.Configuration), func(line string) string {
		if strings.Contains(line, " from stream") {
			return line + "\n    " + fmt.Sprintf(podRules, p.dir)
		}
		return line + "\n    " + echoRule
	})
	text += fmt.Sprintf(podFrontend, p.dir)
	p.write("pod.pem", slices.Concat(podPair.certificate, podPair.key))
	text = bindLine.ReplaceAllString(otherBind.ReplaceAllString(text, ""), "bind unix@"+p.dir+"/$1 accept-proxy")
	text = strings.ReplaceAll(text, "/var/lib/holdfast/run", p.dir)
	// HAProxy binds sockets in configuration order, so this last one signals readiness.
	text += "\nfrontend ready\n    bind unix@" + p.dir + "/ready\n"
	// Loading the system CAs would take most of the startup time.
	text += "global\n    httpclient.ssl.verify none\n"
	p.write(output.ConfigurationPath, []byte(text))
	for _, a := range output.Artifacts {
		p.write(a.RuntimePath, a.Content)
	}
	logs := &bytes.Buffer{}
	cmd := exec.CommandContext(t.Context(), requires.HAProxy(t), "-db", "-dr", "-f", filepath.Join(p.dir, output.ConfigurationPath))
	cmd.Stderr = logs
	if err := cmd.Start(); err != nil {
		return nil, err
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
		if connection, err := p.dial("ready"); err == nil {
			_ = connection.Close()
			return p, nil
		}
		select {
		case <-ended:
			p.stop()
			return nil, errors.New(logs.String())
		case <-time.After(5 * time.Millisecond):
		}
	}
}

func (p *proxy) dial(socket string) (net.Conn, error) {
	return net.Dial("unix", filepath.Join(p.dir, socket))
}

func (p *proxy) write(name string, content []byte) {
	path := filepath.Join(p.dir, name)
	if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o700), os.WriteFile(path, content, 0o600)); err != nil {
		panic(err)
	}
}

// connect opens a connection from a source address, which a Unix socket would otherwise lack.
func (p *proxy) connect(source, port string) (net.Conn, error) {
	connection, err := p.dial(port)
	if err == nil {
		fmt.Fprintf(connection, "PROXY TCP4 %s 192.0.2.2 50000 %s\r\n", source, port)
	}
	return connection, err
}

// reachesPod reports whether a handshake for a host passes through.
func (p *proxy) reachesPod(source, host string) bool {
	connection, err := p.connect(source, "8443")
	if err != nil {
		return false
	}
	defer connection.Close()

	secure := tls.Client(connection, &tls.Config{ServerName: host, InsecureSkipVerify: true}) //nolint:gosec // the name is compared below
	return secure.Handshake() == nil && secure.ConnectionState().PeerCertificates[0].Subject.CommonName == podName
}

// responses requests all paths of the hosts over HTTP and HTTPS, and returns the results keyed by URL.
func (p *proxy) responses(hosts []string) map[string]string {
	out := map[string]string{}
	for _, host := range hosts {
		request(out, "http://"+host, func() (net.Conn, error) { return p.connect(client, "8080") })
		if slices.Contains(hostSpellings, host) {
			continue
		}
		request(out, "https://"+host, func() (net.Conn, error) {
			connection, err := p.connect(client, "8443")
			if err != nil {
				return nil, err // there is no HTTPS listener if no tenant has a certificate
			}
			secure := tls.Client(connection, &tls.Config{
				ServerName: host, InsecureSkipVerify: true, //nolint:gosec // the test compares the certificate itself
				GetClientCertificate: func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
					out["https://"+host+"/ asks for a client certificate"] = "yes"
					return &tls.Certificate{}, nil
				},
			})
			if err := secure.Handshake(); err != nil {
				_ = connection.Close()
				return nil, err
			}
			out["https://"+host+"/ certificate"] = fmt.Sprintf("%x", sha256.Sum256(secure.ConnectionState().PeerCertificates[0].Raw))
			return secure, nil
		})
	}
	return out
}

// request pipelines requests for all paths of a host and stores the responses in out. It connects again if HAProxy
// closes the connection after a response.
func request(out map[string]string, url string, connect func() (net.Conn, error)) {
	_, host, _ := strings.Cut(url, "://")
	for pending := paths; len(pending) > 0; {
		connection, err := connect()
		if err != nil {
			return
		}
		var all bytes.Buffer
		for _, path := range pending {
			fmt.Fprintf(&all, "GET %s HTTP/1.1\r\nHost: %s\r\nOrigin: https://origin.example\r\nX-Request-ID: 1\r\n\r\n", path, host)
		}
		_, _ = all.WriteTo(connection) // if this fails, so does the first read
		reader := bufio.NewReader(connection)
		answered := 0
		for _, path := range pending {
			response, err := readResponse(reader)
			if err != nil {
				break
			}
			out[url+path] = response
			answered++
		}
		_ = connection.Close()
		pending = pending[max(1, answered):]
	}
}

func readResponse(from *bufio.Reader) (string, error) {
	response, err := http.ReadResponse(from, nil)
	if err != nil {
		return "", err
	}
	body, err := io.ReadAll(response.Body)
	return fmt.Sprint(response.StatusCode, " ", string(body), response.Header), err
}
