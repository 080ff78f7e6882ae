package secrets

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"math/big"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// KeyPair is a certificate with its chain and key.
type KeyPair struct {
	// PEM is re-encoded from the parsed blocks, so that HAProxy loads exactly what Go validated.
	PEM []byte
	// SecretID identifies the Secret that the pair came from, if any. See IDPrefix.
	SecretID string
	// The fields below describe the first certificate. Keeping the parsed certificate instead would
	// take several times as much memory.
	names               []string
	SelfSigned          bool
	Algorithm           x509.PublicKeyAlgorithm
	NotBefore, NotAfter time.Time
}

// ParseKeyPair parses PEM text that contains a certificate chain and the matching private key.
// Errors contain no certificate or key data.
func ParseKeyPair(text string) (*KeyPair, error) {
	hasKey := false
	isCostly := false
	normalized, wellFormed := reencodePEM(text, func(block *pem.Block) bool {
		// Remove PEM headers and the word ENCRYPTED in a key's type. Go ignores both, but they would make the agent
		// reload HAProxy to install the certificate.
		block.Headers = nil
		isKey := strings.HasSuffix(block.Type, "PRIVATE KEY")
		if isKey && strings.Contains(block.Type, "ENCRYPTED") {
			block.Type = "PRIVATE KEY"
		}
		if isKey && !isCostly {
			isCostly = isCostlyKey(block.Bytes)
		}

		// Drop all other blocks. HAProxy recognizes more certificate block types than Go, and
		// would serve a certificate that was not validated.
		isFirstKey := isKey && !hasKey
		hasKey = hasKey || isKey
		return isFirstKey || block.Type == "CERTIFICATE"
	})
	if isCostly {
		return nil, errCostlyKey
	}

	encoded := []byte(normalized)
	pair, err := tls.X509KeyPair(encoded, encoded)
	if err != nil {
		return nil, err
	}
	if !wellFormed {
		return nil, errors.New("a PEM block is malformed")
	}

	leaf := pair.Leaf
	names := leaf.DNSNames
	if len(names) == 0 {
		names = []string{leaf.Subject.CommonName} // hand-made certificates often have only a common name
	}

	for i, name := range names {
		names[i] = strings.ToLower(name)
	}

	slices.Sort(names)
	return &KeyPair{
		PEM:        encoded,
		names:      names,
		SelfSigned: bytes.Equal(leaf.RawIssuer, leaf.RawSubject),
		NotBefore:  leaf.NotBefore,
		NotAfter:   leaf.NotAfter,
		Algorithm:  leaf.PublicKeyAlgorithm,
	}, nil
}

// NormalizePEM re-encodes the blocks of a PEM text, which drops any text between them and
// normalizes line endings. If a block is malformed, it returns the text unchanged and leaves the
// error to HAProxy.
func NormalizePEM(text string) string {
	normalized, _ := reencodePEM(text, func(*pem.Block) bool { return true })
	return normalized
}

// reencodePEM encodes the blocks for which keep returns true. keep may modify a block. If text has no blocks or a
// malformed one, it is returned unchanged.
func reencodePEM(text string, keep func(*pem.Block) bool) (_ string, wellFormed bool) {
	var out strings.Builder
	blocks := 0
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		blocks++
		if keep(block) {
			out.Write(pem.EncodeToMemory(block))
		}
	}

	if blocks == 0 || blocks != strings.Count(text, "-----BEGIN ") {
		return text, false
	}
	return out.String(), true
}

// Covers reports whether the certificate is valid for host.
func (k *KeyPair) Covers(host string) bool {
	_, found := slices.BinarySearch(k.names, host)
	if !found {
		_, found = slices.BinarySearch(k.names, model.WildcardOf(host))
	}
	return found
}

// Names returns the sorted DNS names of the certificate. The result must not be modified.
func (k *KeyPair) Names() []string { return k.names }

// IsValidAt reports whether a time is within the validity period.
func (k *KeyPair) IsValidAt(now time.Time) bool {
	return !now.Before(k.NotBefore) && !now.After(k.NotAfter)
}

// ParseCertificateFile parses a file of an output that starts with IDPrefix. It returns nil if the file is invalid.
func ParseCertificateFile(content []byte) *KeyPair {
	line, text, _ := strings.Cut(string(content), "\n")
	pair, err := ParseKeyPair(text)
	if err != nil {
		return nil
	}
	pair.setSecretID(strings.TrimPrefix(line, IDPrefix))
	return pair
}

func (k *KeyPair) setSecretID(id string) {
	k.SecretID = id
	k.PEM = slices.Concat([]byte(IDPrefix+id+"\n"), k.PEM)
}

// maxKeyBytes is enough for the DER form of an RSA key with 8,192 bits.
const maxKeyBytes = 5 << 10

var errCostlyKey = errors.New("the private key has more than 8,192 bits, or is an RSA key without CRT values")

// isCostlyKey reports whether parsing a private key could take long. An RSA key normally has precomputed
// Chinese remainder theorem (CRT) values. Go computes missing ones in cubic time,
// which takes seconds for a key of a few kilobytes.
func isCostlyKey(der []byte) bool {
	if len(der) > maxKeyBytes {
		return true
	}

	var pkcs8 struct {
		Version   int
		Algorithm pkix.AlgorithmIdentifier
		Key       []byte
	}
	if _, err := asn1.Unmarshal(der, &pkcs8); err == nil {
		der = pkcs8.Key
	}

	var pkcs1 struct {
		Version, N, E, D, P, Q *big.Int
		Dp, Dq, Qinv           *big.Int `asn1:"optional"`
	}
	_, err := asn1.Unmarshal(der, &pkcs1)
	return err == nil && pkcs1.Qinv == nil
}
