package check

import (
	"crypto/elliptic"
	"crypto/sha256"
	"crypto/x509"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// wrappedHAProxy returns a Checker that runs a shell command before each haproxy -c, and a count of those runs.
func wrappedHAProxy(t *testing.T, command string) (_ *Checker, runs func() int) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "haproxy")
	script := fmt.Sprintf("#!/bin/sh\nif [ $1 = -c ]; then %s; echo >>$0.runs; fi\nexec %q \"$@\"\n", command, requires.HAProxy(t))
	if err := os.WriteFile(path, []byte(script), 0o700); err != nil {
		t.Fatal(err)
	}
	return New(path, ""), func() int {
		lines, _ := os.ReadFile(path + ".runs")
		return len(lines)
	}
}

func TestCheck_FindsAllRejectedFilesInFewRuns(t *testing.T) {
	t.Setenv("GODEBUG", "rsa1024min=0")
	p256 := curveKey(t, elliptic.P256())
	weak := rsaKey(t, 1024)
	leaf := certificate(t, p256)
	key := privateKey(t, p256)
	faults := []struct{ extension, content, reason string }{
		{"pem", certificate(t, weak) + privateKey(t, weak), "ee key too small"},
		{"pem", leaf + certificate(t, weak) + key, ""},
		{"pem", leaf + block("CERTIFICATE", []byte("no DER")) + key, ""},
		{"pem", leaf + block("PRIVATE KEY", x509.MarshalPKCS1PrivateKey(weak)), ""},
		{"pem", leaf + block("DSA PRIVATE KEY", x509.MarshalPKCS1PrivateKey(weak)), ""},
		{"crt", block("CERTIFICATE", []byte("no DER")), ""},
		{"crl", block("X509 CRL", []byte("no DER")), ""},
	}
	// Valid lines with and without a CA follow each kind of fault, because OpenSSL's errors can outlast their cause.
	s := newSite(leaf+key, leaf+key, leaf+key)
	want := map[string]string{}
	for i := range 240 {
		stem := fmt.Sprintf("ssl/%d.", i)
		fault := faults[i/2%len(faults)]
		s[stem+"pem"] = "#" + stem + "\n" + leaf + key
		options := ""
		if i%2 == 0 && fault.extension != "pem" || i > 120 {
			s[stem+"crt"] = "#" + stem + "\n" + leaf
			options = " [verify optional ca-file " + stem + "crt]"
		}
		if i%2 == 0 {
			s[stem+fault.extension] = "#" + stem + "\n" + fault.content
			want[stem+fault.extension] = fault.reason
		}
		if s[stem+"crl"] != "" {
			options = strings.Replace(options, "]", " crl-file "+stem+"crl]", 1)
		}
		s[crtList] += fmt.Sprintf("%spem%s h%d.example\n", stem, options, i)
	}
	for _, unsafe := range []bool{false, true} {
		checker, runs := wrappedHAProxy(t, ":")
		checker.AllowUnsafe = unsafe
		got, err := checker.Check(t.Context(), s.output(), NewOutput)
		if err != nil || got.Outcome != Refused || runs() != 4 {
			t.Errorf("Check() = %s, %v after %d runs, want a refusal after 4", got.Outcome, err, runs())
		}
		for path, content := range s {
			reason, rejected := got.Rejected[sha256.Sum256([]byte(content))]
			if wanted, faulty := want[path]; rejected != faulty || !strings.Contains(reason, wanted) {
				t.Errorf("%s: rejected = %t (%s), want %t (%s)", path, rejected, reason, faulty, wanted)
			}
		}
	}
}

func TestCheck_RejectsNoFileWithoutProof(t *testing.T) {
	key := curveKey(t, elliptic.P256())
	good := certificate(t, key) + privateKey(t, key)
	valid := newSite(good, good, good)
	for name, tc := range map[string]struct {
		site    site
		command string
	}{
		"valid output":        {valid, ":"},
		"error elsewhere":     {valid.add(plan.ConfigPath, "  timeout sever 1s\n"), ":"},
		"invalid TLS setting": {valid.bind("ciphers none"), ":"},
		"second run killed":   {valid.with("ssl/b.pem", "x"), "[ ! -e $0.runs ] || kill -9 $$"},
	} {
		t.Run(name, func(t *testing.T) {
			checker, runs := wrappedHAProxy(t, tc.command)
			if got, err := checker.Check(t.Context(), tc.site.output(), NewOutput); err != nil || got.Rejected != nil || runs() != 1 {
				t.Errorf("Check() = %+v, %v after %d runs, want no rejected file after one", got, err, runs())
			}
		})
	}
}
