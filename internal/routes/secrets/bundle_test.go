package secrets

import (
	"bytes"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

func TestCABundle_AcceptsOrNamesUnusualCertificates(t *testing.T) {
	ca := certificates.NewAuthority(t, "root")
	text, _ := ca.Issue("root", func(c *x509.Certificate) {
		c.SerialNumber = big.NewInt(0x11223344)
		c.IsCA = true
		c.BasicConstraintsValid = true
	})
	root, _ := pem.Decode(text)
	edited := func(from, to string) []byte {
		if !bytes.Contains(root.Bytes, []byte(from)) {
			t.Fatalf("the certificate lacks %x", from)
		}
		return pem.EncodeToMemory(&pem.Block{Type: root.Type, Bytes: bytes.Replace(root.Bytes, []byte(from), []byte(to), 1)})
	}
	withBytes := func(der string) []byte { return pem.EncodeToMemory(&pem.Block{Type: root.Type, Bytes: []byte(der)}) }

	const p256, otherCurve = "\x2a\x86\x48\xce\x3d\x03\x01\x07", "\x2a\x86\x48\xce\x3d\x03\x01\x06"
	for name, tc := range map[string]struct {
		second []byte
		want   string
	}{
		"negative serial number": {second: edited("\x11\x22\x33\x44", "\x91\x22\x33\x44")},
		"unsupported curve":      {edited(p256, otherCurve), "certificate number 2 is refused (x509: unsupported elliptic curve); remove"},
		"too large":              {withBytes(strings.Repeat("a", maxCABytes+1)), "certificate number 2 has more than 8192 bytes; remove"},
		"no certificate":         {withBytes("hunter2"), "certificate number 2 is refused (x509: malformed certificate); remove"},
	} {
		t.Run(name, func(t *testing.T) {
			source := FromConfigMap("shop", "ca", "1", map[string]string{CAKey: string(slices.Concat(ca.PEM, tc.second, ca.PEM))})
			_, clientErr := parseClientCA(source, 1)
			index := Index{Current: map[model.Object]*Secret{source.Object: source}}
			_, backendErr := index.BackendCA(source.Object)

			for _, err := range []error{clientErr, backendErr} {
				if (err == nil) != (tc.want == "") || err != nil && !strings.Contains(err.Error(), tc.want) {
					t.Errorf("error = %v, want %q", err, tc.want)
				}
			}
		})
	}
}
