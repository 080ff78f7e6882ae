package check

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"encoding/pem"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// Go's tls.X509KeyPair accepts these certificates, but HAProxy does not. A proxy pod would reject
// them too, even during recovery, so the verdict must identify the bad file among the valid ones.
func TestCheck_NamesRejectedCertificate(t *testing.T) {
	t.Setenv("GODEBUG", "rsa1024min=0")
	curve, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	strong := rsaKey(t, 2048)
	weak := rsaKey(t, 1024)
	good := certificate(t, curve) + privateKey(t, curve)
	second := certificate(t, strong)

	tests := []struct {
		name, pair string
	}{
		{
			name: "truncated second certificate in the chain",
			pair: certificate(t, curve) + second[:len(second)*2/3] + "\n" + privateKey(t, curve),
		},
		{
			name: "PKCS#1 key with a PKCS#8 PEM header",
			pair: certificate(t, strong) + block("PRIVATE KEY", x509.MarshalPKCS1PrivateKey(strong)),
		},
		{
			name: "1024-bit RSA key",
			pair: certificate(t, weak) + privateKey(t, weak),
		},
	}
	uses := []struct {
		name, bind string
		more       []checkpoint.Artifact
	}{
		{name: "in a directory", bind: "crt ssl/"},
		{name: "in a crt-list", bind: "crt-list ssl.list", more: []checkpoint.Artifact{file("ssl.list", "ssl/a.pem\nssl/b.pem b.example\n")}},
	}
	for _, tc := range tests {
		for _, use := range uses {
			t.Run(tc.name+", "+use.name, func(t *testing.T) {
				files := append(use.more, file("ssl/a.pem", good), file("ssl/b.pem", tc.pair), file("ssl/c.pem", good))
				checked := output(listener+"  bind \"${POD_IP}:8443\" ssl crt ssl/a.pem "+use.bind+"\n", files...)
				got, err := New(requires.HAProxy(t), "").Check(t.Context(), checked, Recovery)
				if err != nil {
					t.Fatal(err)
				}
				if got.Outcome != Refused || got.File != "ssl/b.pem" || got.Line != 0 || !strings.Contains(got.Message, "ssl/b.pem") {
					t.Errorf("Check() = %+v, want a refusal that names ssl/b.pem", got)
				}
			})
		}
	}
}

func rsaKey(t *testing.T, bits int) *rsa.PrivateKey {
	t.Helper()
	key, err := rsa.GenerateKey(rand.Reader, bits)
	if err != nil {
		t.Fatal(err)
	}
	return key
}

func certificate(t *testing.T, key crypto.Signer) string {
	t.Helper()
	encoded, _, err := certificates.SelfSigned(key, "b.example", nil)
	if err != nil {
		t.Fatal(err)
	}
	return string(encoded)
}

func privateKey(t *testing.T, key crypto.Signer) string {
	t.Helper()
	raw, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		t.Fatal(err)
	}
	return block("PRIVATE KEY", raw)
}

func block(kind string, raw []byte) string {
	return string(pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: raw}))
}
