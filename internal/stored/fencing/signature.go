package fencing

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"slices"
)

const (
	// signatureVersion separates an intent's signature from other uses of the key.
	signatureVersion = "holdfast-intent-v1"
	// maxTrusted bounds the intents that a Signer remembers. It needs more than one, because a write
	// that returns an error may or may not have been stored.
	maxTrusted = 16
)

// The errors of Intent.Authenticate.
var (
	ErrUnsigned = errors.New("the intent is not signed")
	ErrNoKey    = errors.New("the signing key is missing or invalid")
	ErrForged   = errors.New("the intent was modified, or signed with another key")
)

// Keys are the keys that authenticate an intent. Either may be nil. Previous is set only during a
// rotation.
type Keys struct{ Current, Previous []byte }

// Authenticate returns the intent without the fields that need a signature, unless one of the keys
// has signed them. The error says why they were removed. An intent that only names an output, such
// as one of HAPTIC, needs no signature. An Origin or CheckpointInputs that is not authentic is removed without an error.
func (i Intent) Authenticate(keys Keys) (Intent, error) {
	i.Origin = i.AuthenticOrigin(keys)
	if !i.hasCheckpointInputsSignedWith(keys.Current) && !i.hasCheckpointInputsSignedWith(keys.Previous) {
		i.CheckpointInputs = CheckpointInputs{}
	}

	switch {
	case !i.needsSignature(), i.isSignedWith(keys.Current), i.isSignedWith(keys.Previous):
		return i, nil
	case i.HMAC == "":
		return i.withoutSignedFields(), ErrUnsigned
	case keys.Current == nil && keys.Previous == nil:
		return i.withoutSignedFields(), ErrNoKey
	}
	return i.withoutSignedFields(), ErrForged
}

func (i Intent) needsSignature() bool {
	return i.Canary != nil || !reflect.ValueOf(i.Inputs).IsZero()
}

func (i Intent) withoutSignedFields() Intent {
	i.Inputs = InputRefs{}
	i.Canary = nil
	i.HMAC = ""
	return i
}

func (i Intent) isSignedWith(key []byte) bool {
	return len(key) > 0 && hmac.Equal([]byte(i.HMAC), []byte(computeHMAC(key, i.signedContent())))
}

func computeHMAC(key, content []byte) string {
	mac := hmac.New(sha256.New, key)
	_, _ = mac.Write(content) // writes to a hash never fail
	return hex.EncodeToString(mac.Sum(nil))
}

// signedContent returns the bytes that the HMAC covers. It encodes whole structs, so a field that is
// added to one of them is covered too. The result does not depend on the key.
func (i Intent) signedContent() []byte {
	raw, err := json.Marshal([]any{signatureVersion, i.UID, i.PlanID, i.Checksum, i.Inputs, i.Canary})
	if err != nil {
		// Encoding can only fail for a time that neither a real clock nor Encode produces.
		panic(fmt.Sprintf("encoding an intent: %v", err))
	}
	return raw
}

// Signer signs the intent writes of one term. It never signs a value that it read from the Lease
// without knowing that value to be authentic. The zero value has no key. It is not safe for
// concurrent use.
type Signer struct {
	// Key signs all later writes. While it is nil, they are not signed.
	Key []byte
	// trusted has the digests of the last intents that the term inherited or wrote, newest first. When
	// the key changes, only these are signed again. A valid signature by the old key is not enough,
	// because that key may be compromised.
	trusted digests
	// trustedOrigins and trustedCheckpointInputs do the same for the fields that have their own signature.
	trustedOrigins, trustedCheckpointInputs digests
}

// digests remembers the last maxTrusted contents.
type digests [][sha256.Size]byte

func (d *digests) add(content []byte) {
	digest := sha256.Sum256(content)
	others := slices.DeleteFunc(*d, func(other [sha256.Size]byte) bool { return other == digest })
	*d = slices.Insert(others[:min(len(others), maxTrusted-1)], 0, digest)
}

func (d *digests) has(content []byte) bool { return slices.Contains(*d, sha256.Sum256(content)) }

// Trust marks an intent as authentic.
func (s *Signer) Trust(i Intent) {
	s.trusted.add(i.signedContent())
	s.trustedOrigins.add(i.originContent())
	s.trustedCheckpointInputs.add(i.checkpointInputsContent())
}

func (s *Signer) trusts(i Intent) bool {
	return i.isSignedWith(s.Key) || s.trusted.has(i.signedContent())
}

// Record calls Intent.Record, which replaces every signed field, and signs the result.
func (s *Signer) Record(i *Intent, o IntentUpdate) {
	i.Record(o)
	s.sign(i)
	s.signOrigin(i)
	s.signCheckpointInputs(i)
}

// SetCanary calls Intent.SetCanary and signs the result. If the stored intent is not authentic, it
// first removes the other signed fields.
func (s *Signer) SetCanary(i *Intent, canary *CanaryRecord) {
	if !s.trusts(*i) {
		*i = i.withoutSignedFields()
	}
	i.SetCanary(canary)
	s.sign(i)
}

// SignAgain signs an authentic intent with the current key. It does not change any other intent.
func (s *Signer) SignAgain(i *Intent) {
	if s.trusts(*i) {
		s.sign(i)
	}
	if s.trustsOrigin(*i) {
		s.signOrigin(i)
	}
	if s.trustsCheckpointInputs(*i) {
		s.signCheckpointInputs(i)
	}
}

func (s *Signer) sign(i *Intent) {
	s.trusted.add(i.signedContent())
	i.HMAC = ""
	if s.Key == nil || !i.needsSignature() {
		return
	}
	i.HMAC = computeHMAC(s.Key, i.signedContent())
}
