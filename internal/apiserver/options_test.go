package apiserver

import (
	"crypto/tls"
	"strings"
	"testing"
)

func TestOptions_RejectTLSBelow12(t *testing.T) {
	tests := []struct {
		given   string
		wantErr string // substring of the expected error; empty if valid
	}{
		{"VersionTLS10", `--tls-min-version: found "VersionTLS10", expected VersionTLS12 or later`},
		{"VersionTLS11", `--tls-min-version: found "VersionTLS11", expected VersionTLS12 or later`},
		{"VersionTLS9", `--tls-min-version: found "VersionTLS9", expected VersionTLS12 or later`},
		{"VersionTLS12", ""},
		{"VersionTLS13", ""},
		{"", ""}, // selects the library's default minimum, TLS 1.2
	}
	for _, tc := range tests {
		t.Run("version "+tc.given, func(t *testing.T) {
			o := NewOptions()
			o.SecureServing.MinTLSVersion = tc.given
			err := o.Validate()
			if (err == nil) != (tc.wantErr == "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
				t.Errorf("%v, want %q", err, tc.wantErr)
			}
		})
	}
}

func TestServer_RequiresTLS13ByDefault(t *testing.T) {
	s := startServer(t, "127.0.0.1:0")
	address := strings.TrimPrefix(s.config.Host, "https://")
	for version, served := range map[uint16]bool{tls.VersionTLS12: false, tls.VersionTLS13: true} {
		connection, err := tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, MaxVersion: version})
		if err == nil {
			_ = connection.Close()
		}
		if (err == nil) != served || err != nil && !strings.Contains(err.Error(), "protocol version not supported") {
			t.Errorf("%s: %v, want served %t", tls.VersionName(version), err, served)
		}
	}
}
