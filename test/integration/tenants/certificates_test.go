package tenants

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"time"
)

// certificate describes a self-signed certificate to generate.
type certificate struct {
	commonName string
	names      []string
	// year is the year in which it expires.
	year int
	// bits is the RSA key size. Zero selects an ECDSA key, which HAProxy prefers.
	bits int
}

// keyPair is the content of a TLS Secret, with a description for failure messages.
type keyPair struct {
	certificate, key []byte
	description      string
}

// weakRSABits is a key size that Go accepts and HAProxy rejects.
const weakRSABits = 1024

// rsaKeys are keyed by size. They are generated once, because that is slow.
var rsaKeys = map[int]crypto.Signer{weakRSABits: must(rsa.GenerateKey(rand.Reader, weakRSABits)), 2048: must(rsa.GenerateKey(rand.Reader, 2048))}

func (c certificate) pair() keyPair {
	key := rsaKeys[c.bits]
	if key == nil {
		key = must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	}
	body := &x509.Certificate{
		SerialNumber: big.NewInt(1), Subject: pkix.Name{CommonName: c.commonName}, DNSNames: c.names, IsCA: true, BasicConstraintsValid: true,
		NotBefore: time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC), NotAfter: time.Date(c.year, 1, 1, 0, 0, 0, 0, time.UTC),
	}
	return keyPair{
		certificate: block("CERTIFICATE", must(x509.CreateCertificate(rand.Reader, body, body, key.Public(), key))),
		key:         block("PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(key))),
		description: fmt.Sprintf("common name %q, names %q, until %d, RSA bits %d", c.commonName, c.names, c.year, c.bits),
	}
}

func block(kind string, content []byte) []byte {
	return pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
