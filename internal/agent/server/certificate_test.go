package server

import (
	"crypto/tls"
	"encoding/pem"
	"fmt"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// servedSerial returns the serial number of the certificate served on port.
func (p *pod) servedSerial(port int) string {
	p.t.Helper()
	p.waitForHandover()
	conn, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port), &tls.Config{InsecureSkipVerify: true})
	must(p.t, err)
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
}

// Every PEM layout that HAProxy accepts must be served, pass a verified read, and survive a forced
// reload. A rejected file must leave the previous certificate in place. See
// haproxytech/kubernetes-ingress #787 and haproxy/haproxy #2579.
func TestReload_CertificateFileLayouts(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	port := freePort(t)
	tlsOutput := func(content string) output {
		return output{api.ConfigPath: p.output("tls")[api.ConfigPath] +
			fmt.Sprintf("    bind 127.0.0.1:%d ssl crt certs/www.pem\n", port)}.with("certs/www.pem", content)
	}
	chain := ""
	for range 12 {
		chain += string(newTestCA(t).pem())
	}
	tests := []struct {
		name  string
		shape func(certificate, key string) string
		fails bool
	}{
		{"a normal file", func(c, k string) string { return c + k }, false},
		{"an empty line in the middle", func(c, k string) string { return c + "\n" + k }, false},
		{"CRLF line endings", func(c, k string) string { return strings.ReplaceAll(c+k, "\n", "\r\n") }, false},
		{"leading blank lines", func(c, k string) string { return "\n\n" + c + k }, false},
		{"no last newline", func(c, k string) string { return strings.TrimSuffix(c+k, "\n") }, false},
		{"the key first", func(c, k string) string { return k + c }, false},
		{"a chain of twelve", func(c, k string) string { return c + chain + k }, false},
		{"CLI commands between the blocks", func(c, k string) string { return "quit\nshow env\n" + c + "show env\n\nquit\n" + k }, false},
		{"mismatched key", func(c, _ string) string { _, k := p.certs.pair(t, "x"); return c + string(k) }, true},
		{"no key", func(c, _ string) string { return c }, true},
		{"truncated certificate", func(c, k string) string { return c[:len(c)/2] + k }, true},
	}
	loaded := ""
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			certificate, key := p.certs.pair(t, "www.example.org")
			o := tlsOutput(tc.shape(string(certificate), string(key)))
			result := p.apply(o)
			if result.OK == tc.fails {
				t.Fatalf("result.OK = %t, error: %+v", result.OK, result.Error)
			}
			if !tc.fails {
				loaded = serialOf(t, certificate)
			}
			if got := p.servedSerial(port); got != loaded {
				t.Errorf("served certificate has serial %s, want %s", got, loaded)
			}
			if state := p.state(true); state.InvariantViolation != "" {
				t.Errorf("unexpected invariant violation %s", state.InvariantViolation)
			}
			if tc.fails {
				return
			}
			forced := p.request(o)
			forced.Manifest.Mode = api.ModeReload
			if result, err := p.client.Apply(t.Context(), p.target, forced); err != nil || !result.OK || p.servedSerial(port) != loaded {
				t.Errorf("forced reload: %+v, %v", result, err)
			}
		})
	}
}

func serialOf(t *testing.T, certificate []byte) string {
	t.Helper()
	block, _ := pem.Decode(certificate)
	return parseCertificate(t, block.Bytes).SerialNumber.String()
}
