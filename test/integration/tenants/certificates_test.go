package tenants

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/rsa"
	"crypto/x509"
	"fmt"
	"math/big"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/certificates"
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
	encoded, encodedKey, err := certificates.SelfSigned(key, c.commonName, func(body *x509.Certificate) {
		body.SerialNumber = big.NewInt(1)
		body.DNSNames = c.names
		body.IsCA = true
		body.BasicConstraintsValid = true
		body.NotBefore = time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
		body.NotAfter = time.Date(c.year, 1, 1, 0, 0, 0, 0, time.UTC)
	})
	return keyPair{
		certificate: must(encoded, err),
		key:         encodedKey,
		description: fmt.Sprintf("common name %q, names %q, until %d, RSA bits %d", c.commonName, c.names, c.year, c.bits),
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}
