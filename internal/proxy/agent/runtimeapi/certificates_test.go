package runtimeapi

import (
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

// While another certificate command runs, HAProxy responds with a "locked" message. It must not be
// mistaken for an empty certificate list.
// startFakeWorker returns a socket that gives the responses in order, and then repeats the last one.
func startFakeWorker(t *testing.T, responses ...string) string {
	t.Helper()
	socket := filepath.Join(t.TempDir(), "worker.sock")
	listener, err := net.Listen("unix", socket)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	go func() {
		for n := 0; ; n++ {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = io.Copy(io.Discard, conn)
			_, _ = io.WriteString(conn, responses[min(n, len(responses)-1)])
			conn.Close()
		}
	}()
	return socket
}

func TestCompareCertificates_RetriesWhileLocked(t *testing.T) {
	t.Parallel()
	const locked = "Can't show!\nOperations on certificates are currently locked!\n\n"
	socket := startFakeWorker(t, locked, locked, "# transaction\n*x.pem\n\n")
	c := Client{cli: &haproxy.CLI{}, socket: socket, Files: map[string]api.File{"x.pem": {Path: "x.pem"}}}
	var drift *DriftError
	if err := c.compareCertificates(t.Context()); !errors.As(err, &drift) {
		t.Errorf("compareCertificates() = %v, want drift for the open transaction", err)
	}
}

// FuzzCRTList checks that no list or response causes a panic, and that an accepted line is one line
// of a CLI payload.
func FuzzCRTList(f *testing.F) {
	f.Add("# c\n\na.pem a.example !b\n", "# l\na.pem:3 a.example !b\n\n")
	f.Fuzz(func(t *testing.T, content, response string) {
		list := crtList{lines: parseCRTList(content, map[string]api.File{"a.pem": {Kind: plan.FileCert}})}
		contestedCertificates(list.lines, func(string) x509.PublicKeyAlgorithm { return x509.RSA })
		loaded, _ := parseLoadedCRTList(response)
		missing, _ := list.diff(loaded)
		for _, line := range missing {
			if strings.ContainsAny(string(line), "\r\n;[") {
				t.Errorf("accepted line %q", line)
			}
		}
	})
}

// Errors from a broken connection must not include the payload, which may be a private key.
func TestCLIClient_ErrorOmitsPayload(t *testing.T) {
	dir := t.TempDir()
	listener, err := (&net.ListenConfig{}).Listen(t.Context(), "unix", filepath.Join(dir, "s"))
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			conn.Close() // Closing with unread data resets the connection.
		}
	}()
	payload := strings.Repeat("secret", 1<<20)
	_, err = new(haproxy.CLI).Query(t.Context(), filepath.Join(dir, "s"), "set ssl cert x <<\n"+payload)
	if err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("got nil or an error that quotes the payload (%d bytes)", len(fmt.Sprint(err)))
	}
	if _, err := (&Client{cli: &haproxy.CLI{}, socket: filepath.Join(dir, "s")}).query(t.Context(), "set map #1 k secret"); err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("query() = %v, want an error that does not quote the command", err)
	}
}

func TestCertificatePayload(t *testing.T) {
	authority := certificates.NewAuthority(t, "test authority")
	certificate, key := authority.Issue("x", nil)
	c := string(certificate)
	k := string(key)
	encrypted := strings.Replace(k, "-----\n", "-----\nProc-Type: 4,ENCRYPTED\n\n", 1)
	tests := []struct {
		name    string
		content string
		want    string // empty if an error is expected
	}{
		{"text outside blocks is dropped", "\n# x\n" + c + "\nquit\n\n" + k + "show env", c + k},
		{"blocks keep their order", k + c + c, k + c + c},
		{"a key with headers", c + encrypted, ""},
		{"an encrypted key", c + strings.ReplaceAll(k, "PRIVATE", "ENCRYPTED PRIVATE"), ""},
		{"two keys", c + k + k, ""},
		{"no key", c, ""},
		{"no certificate", k, ""},
		{"malformed block", c + k + "-----BEGIN CERTIFICATE-----\n!!\n-----END CERTIFICATE-----\n", ""},
		{"unterminated block", c + k + "-----BEGIN CERTIFICATE-----\n", ""},
		{"unsupported block type", c + k + strings.ReplaceAll(c, "CERTIFICATE", "X509 CRL"), ""},
		{"too large", strings.Repeat(c, 40) + k, ""},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			got, err := certificatePayload([]byte(tc.content))
			if got != tc.want || (err == nil) != (tc.want != "") {
				t.Errorf("unexpected payload of %d bytes, error %v", len(got), err)
			}
			if err != nil && strings.Contains(err.Error(), strings.Split(k, "\n")[1][10:50]) {
				t.Error("the error quotes the key")
			}
			if strings.Contains(got, "\n\n") {
				t.Error("payload contains an empty line, which would end it early")
			}
		})
	}
}
