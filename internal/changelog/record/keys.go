package record

import (
	"bytes"
	"crypto/ed25519"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"encoding/pem"
	"errors"
	"fmt"
	"slices"

	"github.com/secure-systems-lab/go-securesystemslib/dsse"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Digest returns the SHA-256 digest of data in hex.
func Digest(data []byte) string {
	sum := sha256.Sum256(data)
	return hex.EncodeToString(sum[:])
}

func keyID(key ed25519.PublicKey) string { return Digest(key)[:16] }

// Keys lists the public keys that a verifier trusts, newest first.
type Keys []ed25519.PublicKey

// ParseKeys decodes one or more Ed25519 public keys in PEM format.
func ParseKeys(text []byte) (Keys, error) {
	var keys Keys
	for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
		parsed, err := x509.ParsePKIXPublicKey(block.Bytes)
		key, ok := parsed.(ed25519.PublicKey)
		if err != nil || !ok {
			return nil, fmt.Errorf("PEM block %d is not an Ed25519 public key", len(keys)+1)
		}

		keys = append(keys, key)
	}

	if len(keys) == 0 {
		return nil, errors.New("no public key in PEM format found")
	}
	return keys, nil
}

// PEM returns the encoding that ParseKeys reads.
func (k Keys) PEM() []byte {
	var text []byte
	for _, key := range k {
		der, _ := x509.MarshalPKIXPublicKey(key) // fails only for other key types
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PUBLIC KEY", Bytes: der})...)
	}
	return text
}

// IDs returns the identifiers by which envelopes name the keys.
func (k Keys) IDs() []string {
	ids := make([]string, len(k))
	for i, key := range k {
		ids[i] = keyID(key)
	}
	return ids
}

// With returns k followed by the older keys that k lacks.
func (k Keys) With(older Keys) Keys {
	k = slices.Clone(k)
	for _, key := range older {
		if !slices.ContainsFunc(k, func(have ed25519.PublicKey) bool { return bytes.Equal(have, key) }) {
			k = append(k, key)
		}
	}
	return k
}

// verify checks the signature of a DSSE (Dead Simple Signing Envelope). Unlike that standard, it requires exactly
// one signature with a matching key ID, so that no field of an envelope can change unnoticed.
func (k Keys) verify(e views.Envelope, payloadType string) error {
	if e.PayloadType != payloadType || len(e.Signatures) != 1 {
		return fmt.Errorf("not an envelope of type %s with one signature", payloadType)
	}

	i := slices.Index(k.IDs(), e.Signatures[0].Keyid)
	if i < 0 {
		return fmt.Errorf("signed with an unknown key %.16q", e.Signatures[0].Keyid)
	}
	if !ed25519.Verify(k[i], dsse.PAE(e.PayloadType, e.Payload), e.Signatures[0].Sig) {
		return errors.New("the signature does not match the payload")
	}
	return nil
}

// Signer signs records and attestations.
type Signer struct{ key ed25519.PrivateKey }

// NewSigner derives a key from a random seed.
func NewSigner(seed [ed25519.SeedSize]byte) *Signer {
	return &Signer{key: ed25519.NewKeyFromSeed(seed[:])}
}

// ParseSigner decodes an Ed25519 private key in PKCS #8 PEM format.
func ParseSigner(text []byte) (*Signer, error) {
	if block, _ := pem.Decode(text); block != nil {
		parsed, err := x509.ParsePKCS8PrivateKey(block.Bytes)
		if key, ok := parsed.(ed25519.PrivateKey); err == nil && ok {
			return &Signer{key: key}, nil
		}
	}
	return nil, errors.New("not an Ed25519 private key in PEM format")
}

// Keys returns the signer's public key.
func (s *Signer) Keys() Keys { return Keys{s.key.Public().(ed25519.PublicKey)} }

// seal signs a payload and wraps it in a DSSE envelope. It is unrelated to the seal of a secret file.
func (s *Signer) seal(payloadType string, payload []byte) views.Envelope {
	signature := views.Signature{Keyid: keyID(s.Keys()[0]), Sig: ed25519.Sign(s.key, dsse.PAE(payloadType, payload))}
	return views.Envelope{PayloadType: payloadType, Payload: payload, Signatures: []views.Signature{signature}}
}
