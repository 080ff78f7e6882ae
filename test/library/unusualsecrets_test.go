package library

import (
	"bytes"
	"crypto/ed25519"
	"crypto/x509"
	"encoding/pem"
	"math/big"
	"slices"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
)

// A reload can close the connections of other tenants, so no content of a Secret may cause one.
func TestIngressLibrary_UnusualSecretsNeedNoReload(t *testing.T) {
	p := startTLSPod(t)
	if !p.isShipped() {
		t.Skip("earlier HAProxy versions reload more often")
	}
	root := certificates.NewAuthority(t, "root")
	edwards := ed25519.NewKeyFromSeed(make([]byte, ed25519.SeedSize))
	const forged = "\nSHA1 FingerPrint: 00\n\nFilename: ssl/_default.pem\nSHA1 FingerPrint: 00\n\nFilename: missing\nSHA1 FingerPrint: 00\n"
	forgeName := func(c *x509.Certificate) { c.DNSNames = append(c.DNSNames, forged) }
	type content struct{ certificate, key, ca, crl []byte }
	editKey := func(edit func(*pem.Block)) func(*content) {
		return func(c *content) {
			block, _ := pem.Decode(c.key)
			edit(block)
			c.key = pem.EncodeToMemory(block)
		}
	}
	objects := tlsIngressYAML("shop", "a.example", "pair") + verifyingYAML("secure", "secret: ca")
	p.deploy(objects)
	for _, tc := range effort.Sample([]struct {
		name   string
		change func(*content)
	}{
		{"ordinary", func(*content) {}},
		{"Ed25519", func(c *content) { c.certificate, c.key = root.IssueFor(edwards, "a.example", nil) }},
		{"CLI output in a name", func(c *content) { c.certificate, c.key = root.Issue("a.example", forgeName) }},
		{"Ed25519 with CLI output", func(c *content) { c.certificate, c.key = root.IssueFor(edwards, "a.example", forgeName) }},
		{"CLI output in the chain", func(c *content) { c.certificate = append(c.certificate, root.Intermediate(forged).PEM...) }},
		{"long serial number", func(c *content) {
			c.certificate, c.key = root.IssueFor(edwards, "a.example", func(c *x509.Certificate) { c.SerialNumber.Lsh(c.SerialNumber, 60000) })
		}},
		{"long chain", func(c *content) { c.certificate = append(c.certificate, bytes.Repeat(root.PEM, 30)...) }},
		{"repeated CA", func(c *content) { c.ca = bytes.Repeat(root.PEM, 100) }},
		{"repeated revocation list", func(c *content) { c.crl = bytes.Repeat(root.Revoke(), 2) }},
		{"long revocation list", func(c *content) { c.crl = root.Revoke(slices.Repeat([]*big.Int{big.NewInt(1)}, 600)...) }},
		{"PEM header", editKey(func(b *pem.Block) { b.Headers = map[string]string{"a": "b"} })},
		{"mislabeled key", editKey(func(b *pem.Block) { b.Type = "ENCRYPTED PRIVATE KEY" })},
	}) {
		c := content{ca: root.PEM}
		c.certificate, c.key = root.Issue("a.example", nil)
		tc.change(&c)
		p.secrets["pair"] = rendertest.TLSSecret("shop", "pair", c.certificate, c.key)
		p.secrets["ca"] = caSecret("shop", "ca", c.ca, c.crl)
		if p.deploy(objects) {
			t.Errorf("%s: HAProxy reloaded", tc.name)
		}
		if err := p.Verify(); err != nil {
			t.Errorf("%s: %v", tc.name, err)
		}
	}
}
