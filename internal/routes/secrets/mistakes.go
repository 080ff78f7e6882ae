package secrets

import (
	"bytes"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"slices"
	"strings"
)

// pemStartInBase64 is the base64 encoding of the start of every PEM block.
const pemStartInBase64 = "LS0tLS1CRUdJTi"

// describeMistake says why ParseKeyPair has refused the values of tls.crt and tls.key, in the form "cause; fix". All texts
// are fixed, so they reveal no content. The key must not be costly to parse.
func describeMistake(certificateFile, keyFile []byte) string {
	text := slices.Concat(certificateFile, []byte("\n"), keyFile) // ParseKeyPair accepts each block in either value
	var blocks, certificates []*pem.Block
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		blocks = append(blocks, block)
		if block.Type == "CERTIFICATE" {
			certificates = append(certificates, block)
		}
	}

	keyAt := slices.IndexFunc(blocks, func(b *pem.Block) bool { return strings.HasSuffix(b.Type, "PRIVATE KEY") })
	isRequest := func(b *pem.Block) bool { return strings.HasSuffix(b.Type, "CERTIFICATE REQUEST") }
	switch {
	case len(blocks) != bytes.Count(text, []byte("-----BEGIN ")):
		return "has a damaged PEM block in tls.crt or tls.key; store the complete files, with their line breaks"
	case len(certificates) == 0 && slices.ContainsFunc(blocks, isRequest):
		return "has a certificate request in tls.crt; store the certificate that the CA has issued for it"
	case len(certificates) == 0:
		return describeAbsence(certificateFile, "tls.crt", "certificate")
	case keyAt < 0:
		return describeAbsence(keyFile, "tls.key", "private key")
	}
	return describeMismatch(certificates, blocks[keyAt])
}

// describeAbsence explains a value of the Secret that lacks the expected PEM block.
func describeAbsence(value []byte, name, expected string) string {
	value = bytes.TrimSpace(value)
	switch {
	case len(value) == 0:
		return "has no " + name + "; store the " + expected + " under that name"
	case bytes.HasPrefix(value, []byte(pemStartInBase64)):
		return "has a " + name + " that is base64-encoded twice; encode it once in data, or not at all in stringData"
	}
	return "has no " + expected + " in PEM format in " + name + "; check the file, and convert it if it is DER or PKCS #12"
}

// describeMismatch explains why a key does not work with the first of some certificates.
func describeMismatch(certificates []*pem.Block, keyBlock *pem.Block) string {
	key := parseKey(keyBlock.Bytes)
	isEncrypted := strings.Contains(keyBlock.Type+keyBlock.Headers["Proc-Type"], "ENCRYPTED")
	switch {
	case key == nil && isEncrypted:
		return "has an encrypted key in tls.key; remove its passphrase, for example with openssl pkey"
	case key == nil:
		return "has a key in tls.key that cannot be read; store an RSA, ECDSA or Ed25519 key in PKCS #8 format"
	}

	if _, err := x509.ParseCertificate(certificates[0].Bytes); err != nil {
		return "has a certificate in tls.crt that cannot be read; issue it again"
	}

	matchesKey := func(block *pem.Block) bool {
		certificate, err := x509.ParseCertificate(block.Bytes)
		public, isComparable := key.Public().(interface{ Equal(x crypto.PublicKey) bool })
		return err == nil && isComparable && public.Equal(certificate.PublicKey)
	}
	if slices.ContainsFunc(certificates[1:], matchesKey) {
		return "has the certificates in tls.crt in the wrong order; put the host's certificate first, and its issuers after it"
	}
	return "has a key in tls.key that does not match the certificate in tls.crt; store the key for which the certificate was issued"
}

// parseKey returns nil unless a private key has one of the formats that crypto/tls accepts.
func parseKey(der []byte) crypto.Signer {
	if key, err := x509.ParsePKCS1PrivateKey(der); err == nil {
		return key
	}
	if key, err := x509.ParseECPrivateKey(der); err == nil {
		return key
	}

	key, err := x509.ParsePKCS8PrivateKey(der)
	if signer, canSign := key.(crypto.Signer); err == nil && canSign {
		return signer
	}
	return nil
}
