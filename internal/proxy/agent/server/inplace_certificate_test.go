package server

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

// For every PEM layout, clients must get the new certificate afterwards, or the previous one if
// HAProxy rejects the file. No transaction may stay open, a reload must serve the same
// certificate, and no key may leak. See haproxytech/kubernetes-ingress #787.
func TestInPlace_CertificateFileLayouts(t *testing.T) {
	t.Parallel()
	p := newRecordingPod(t)
	port := freeport.Reserve(t)
	bind := p.output("tls")[api.ConfigPath] + fmt.Sprintf("    bind 127.0.0.1:%d ssl crt certs\n", port)
	renew := runtimeops.Operation{Kind: runtimeops.OpCertReplace, Path: "certs/www.pem"}
	chain := func(length int) (long string) {
		for range length {
			long += string(newTestCA(t).PEM)
		}
		return long
	}
	tests := []struct {
		name  string
		shape func(certificate, key string) string
		want  api.Outcome
	}{
		{"a normal file", func(c, k string) string { return c + k }, api.OutcomeRuntime},
		{"an empty line in the middle", func(c, k string) string { return c + "\n" + k }, api.OutcomeRuntime},
		{"mismatched key", func(c, _ string) string { _, k := p.certs.Issue("x", nil); return c + string(k) }, api.OutcomeRejected},
		{"CRLF line endings", func(c, k string) string { return strings.ReplaceAll(c+k, "\n", "\r\n") }, api.OutcomeRuntime},
		{"leading blank lines", func(c, k string) string { return "\n\n" + c + k }, api.OutcomeRuntime},
		{"no key", func(c, _ string) string { return c }, api.OutcomeRejected},
		{"no last newline", func(c, k string) string { return strings.TrimSuffix(c+k, "\n") }, api.OutcomeRuntime},
		{"the key first", func(c, k string) string { return k + c }, api.OutcomeRuntime},
		{"truncated certificate", func(c, k string) string { return c[:len(c)/2] + k }, api.OutcomeRejected},
		{"a chain", func(c, k string) string { return c + chain(3) + k }, api.OutcomeRuntime},
		{"chain above the CLI payload limit", func(c, k string) string { return c + chain(30) + k }, api.OutcomeReload},
		{"CLI commands between the blocks", func(c, k string) string { return "quit\nshow env\n" + c + "show env\n\nquit\n" + k }, api.OutcomeRuntime},
	}
	certificate, key := p.certs.Issue("www.example.org", nil)
	current := output{api.ConfigPath: bind}.with("certs/www.pem", string(certificate)+string(key))
	p.mustLoad(current)
	serial := serialOf(t, certificate)
	var keys keyFragments
	keys.add(string(key))
	for _, tc := range effort.Sample(tests) {
		t.Run(tc.name, func(t *testing.T) {
			certificate, key := p.certs.Issue("www.example.org", nil)
			keys.add(string(key))
			next := current.with("certs/www.pem", tc.shape(string(certificate), string(key)))
			result := p.record(p.applyOps(next, renew), nil)
			if result.Mode != tc.want {
				t.Fatalf("apply outcome %s, operations %+v: %+v", result.Mode, result.OpResults, result.Error)
			}
			if result.OK {
				serial = serialOf(t, certificate)
				current = next
			}
			if got := p.servedSerial(port); got != serial {
				t.Errorf("served certificate has serial %s, want %s", got, serial)
			}
			if state := p.state(true); state.InvariantViolation != "" {
				t.Errorf("unexpected invariant violation %s", state.InvariantViolation)
			}
			if open, err := queryCLI(t.Context(), p.layout.WorkerSocket(), "show ssl cert"); err != nil || strings.Contains(open, "*") {
				t.Errorf("a transaction is open: %q, %v", open, err)
			}
			if file, err := os.ReadFile(filepath.Join(p.layout.Current(), "certs/www.pem")); err != nil || string(file) != current["certs/www.pem"] {
				t.Errorf("certificate file on disk has unexpected content (read error: %v)", err)
			}
			if !result.OK {
				return
			}
			forced := p.request(current)
			forced.Manifest.Mode = api.ModeReload
			if result, err := p.client.Apply(t.Context(), p.target, forced); err != nil || !result.OK || p.servedSerial(port) != serial {
				t.Errorf("forced reload: %+v, %v", result, err)
			}
		})
	}
	keys.checkNotLeaked(t, p.pod, p.recorded())
}

// servedSerial returns the serial number of the certificate served on port.
func (p *pod) servedSerial(port int) string {
	p.t.Helper()
	p.waitForHandover()
	conn, err := tls.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", port), &tls.Config{InsecureSkipVerify: true})
	must(p.t, err)
	defer conn.Close()
	return conn.ConnectionState().PeerCertificates[0].SerialNumber.String()
}

func serialOf(t *testing.T, certificate []byte) string {
	t.Helper()
	block, _ := pem.Decode(certificate)
	parsed, err := x509.ParseCertificate(block.Bytes)
	must(t, err)
	return parsed.SerialNumber.String()
}
