package plan

import (
	"bytes"
	"encoding/json"

	"github.com/cespare/xxhash/v2"
)

// Decoded is a plan that another program wrote, and what its text says beyond
// the plan.
type Decoded struct {
	Plan *Plan
	// ComputedID is what the plan's ID must be. It equals Plan.ID for a sound plan.
	ComputedID string
	// UnknownMember is the path of the first member of a later release, if there is
	// one. The ID covers it if the release that wrote it computed the ID over it.
	UnknownMember string

	text []byte
	// own is memory for the record that is looked at.
	own []byte
	// records are the texts of the backends, once one was needed.
	records map[string]json.RawMessage
}

// Decode reads plan JSON. A plan whose ID does not match is returned, not an
// error: callers compare Plan.ID with ComputedID. A plan of another format is a
// *SchemaError, and one beyond a bound a *BoundError. The text must not change as long
// as the result is used; the plan itself shares no memory with it.
func Decode(text []byte) (*Decoded, error) {
	p, unknown, err := Read[Plan](text)
	if err != nil {
		return nil, schemaFirst(text, err)
	}
	if p.SchemaVersion != SchemaVersion {
		return nil, &SchemaError{Version: p.SchemaVersion}
	}
	d := &Decoded{Plan: p, UnknownMember: unknown, text: text}
	return d, d.computeID()
}

// schemaFirst answers an error with the plan's schema version where that is not
// ours: the form of a plan of another version is not ours to judge.
func schemaFirst(text []byte, err error) error {
	var plan struct {
		SchemaVersion int `json:"schemaVersion"`
	}
	if json.Unmarshal(text, &plan) == nil && plan.SchemaVersion != SchemaVersion {
		return &SchemaError{Version: plan.SchemaVersion}
	}
	return err
}

// computeID finds out what the ID must be. HAPTIC verifies that of what it read, encoded
// again. Only where the plan has members of a later release does the text count, as
// stored or without white space: the writer hashed its own members in its own order.
func (d *Decoded) computeID() (err error) {
	stored := d.Plan.ID
	if d.ComputedID, err = d.Plan.ComputeID(); err != nil || d.ComputedID == stored || d.UnknownMember == "" {
		return err
	}
	if d.ComputedID = digestEmptied(d.text, "id", stored); d.ComputedID != stored {
		d.ComputedID = digestEmptied(compacted(d.text), "id", stored)
	}
	return nil
}

// RecordHolds tells whether the record digest of a backend, given by its key, is
// that of its record: as encoded here, or else as it stands in the text, which may
// have members of a later release. In the form of Holdfast 0.1 it may cover
// textDigest too.
func (d *Decoded) RecordHolds(key string, form01 bool) bool {
	backend := d.Plan.Backends[key]
	encodes := func(textDigest string) bool {
		own, emptied := writer{json: d.own[:0]}, backend
		emptied.RecordDigest, emptied.TextDigest = "", textDigest
		own.backend(&emptied)
		d.own = own.json
		return Digest(own.json[:len(own.json)-1]) == backend.RecordDigest
	}
	if encodes("") || form01 && encodes(backend.TextDigest) {
		return true
	}
	if d.UnknownMember == "" {
		return false // all that HAPTIC knows was encoded
	}
	if d.records == nil {
		var plan struct {
			Backends map[string]json.RawMessage `json:"backends"`
		}
		if json.Unmarshal(d.text, &plan) != nil {
			return false
		}
		d.records = plan.Backends
	}
	record, stored := compacted(d.records[key]), backend.RecordDigest
	return digestEmptied(record, "recordDigest", stored, "textDigest", backend.TextDigest) == stored ||
		form01 && digestEmptied(record, "recordDigest", stored) == stored
}

// digestEmptied is the digest of compact JSON with empty strings as the values of
// some members: name, value, and so on in the order of the text. Quotes within strings
// are escaped, so that only a member can match.
func digestEmptied(text []byte, members ...string) string {
	d := xxhash.New()
	for i := 0; i+1 < len(members); i += 2 {
		name := `"` + members[i] + `":"`
		before, after, found := bytes.Cut(text, []byte(name+members[i+1]+`"`))
		// A hash in memory never fails to take bytes.
		_, _ = d.Write(before)
		if found {
			_, _ = d.WriteString(name + `"`)
		}
		text = after
	}
	_, _ = d.Write(text)
	return formatDigest(d.Sum64())
}

// compacted is JSON without white space, or nothing if it is none.
func compacted(text []byte) []byte {
	var b bytes.Buffer
	if json.Compact(&b, text) != nil {
		return nil
	}
	return b.Bytes()
}
