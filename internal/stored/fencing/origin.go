package fencing

import (
	"crypto/hmac"
	"encoding/json"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// originVersion separates the signature of an Origin from other uses of the key.
const originVersion = "holdfast-origin-v1"

// Origin lets a recovery proceed in the middle of a change. It is zero in strict mode. It has its own signature,
// because the fields that the intent's signature covers are frozen.
type Origin struct {
	// Position is where a render or a rollback recorded the output. Unlike Intent.Recorded, it is signed.
	Position Position `json:"position"`
	// Delta is the SHA-256 of the stored difference between the checkpoint of Parent and the intended output. Both are
	// removed once that output has its own checkpoint.
	Parent checkpoint.OutputID `json:"parent,omitzero"`
	Delta  string              `json:"delta,omitempty"`
	// HMAC authenticates the other fields, together with the intent's UID, PlanID and Checksum.
	HMAC string `json:"hmac,omitempty"`
}

// AuthenticOrigin returns the intent's Origin if one of the keys has signed it, and otherwise the zero value.
func (i Intent) AuthenticOrigin(keys Keys) Origin {
	if i.hasOriginSignedWith(keys.Current) || i.hasOriginSignedWith(keys.Previous) {
		return i.Origin
	}
	return Origin{}
}

func (i Intent) hasOriginSignedWith(key []byte) bool {
	return len(key) > 0 && hmac.Equal([]byte(i.Origin.HMAC), []byte(computeHMAC(key, i.originContent())))
}

// originContent returns the bytes that Origin.HMAC covers.
func (i Intent) originContent() []byte {
	i.Origin.HMAC = ""
	raw, _ := json.Marshal([]any{originVersion, i.UID, i.PlanID, i.Checksum, i.Origin}) // strings and numbers always encode
	return raw
}

// DropDelta removes the delta and the parent if the intent names output. It keeps the position only if that is authentic.
func (s *Signer) DropDelta(i *Intent, output checkpoint.OutputID) {
	if i.Output() != output {
		return
	}
	var kept Origin
	if s.trustsOrigin(*i) {
		kept.Position = i.Origin.Position
	}
	i.Origin = kept
	s.signOrigin(i)
}

func (s *Signer) trustsOrigin(i Intent) bool {
	return i.hasOriginSignedWith(s.Key) || s.trustedOrigins.has(i.originContent())
}

func (s *Signer) signOrigin(i *Intent) {
	s.trustedOrigins.add(i.originContent())
	i.Origin.HMAC = ""
	if s.Key != nil && i.Origin != (Origin{}) {
		i.Origin.HMAC = computeHMAC(s.Key, i.originContent())
	}
}
