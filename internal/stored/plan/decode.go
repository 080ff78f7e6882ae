package plan

import (
	"bytes"
	"encoding/json"

	"github.com/cespare/xxhash/v2"
)

// Decoded is a plan decoded from JSON, with the information needed to verify its digests.
type Decoded struct {
	Plan *Plan
	// ComputedID is the ID that the plan should have. It equals Plan.ID if the plan is intact.
	ComputedID string
	// UnknownField is the JSON pointer of the first field that this release does not know, or
	// empty. Whether the ID covers such a field depends on the release that wrote it.
	UnknownField string

	text []byte
	// records holds the raw JSON of each backend. It is filled on first use.
	records map[string]json.RawMessage
}

// Decode parses plan JSON. A wrong ID is not an error, so callers must compare Plan.ID with
// ComputedID. It returns a *SchemaError for an unsupported schema version and a *LimitError if a
// limit is exceeded.
//
// The caller must not modify text while using the Decoded. The Plan itself shares no memory with
// text.
func Decode(text []byte) (*Decoded, error) { return Standard.Decode(text) }

// Decode is like the function Decode, with these limits instead of the standard ones.
func (l Limits) Decode(text []byte) (*Decoded, error) {
	p, unknown, err := readJSON[Plan](text, l)
	if err != nil {
		return nil, preferSchemaError(text, err)
	}
	if p.SchemaVersion != SchemaVersion && !p.OmitsMapEntries() {
		return nil, &SchemaError{Version: p.SchemaVersion}
	}
	d := &Decoded{Plan: p, UnknownField: unknown, text: text}
	return d, d.computeID()
}

// preferSchemaError returns a *SchemaError instead of err if text has an unsupported schema
// version. Such a plan may have any structure, so a decoding error means nothing.
func preferSchemaError(text []byte, err error) error {
	var plan struct {
		SchemaVersion int `json:"schemaVersion"`
	}
	if json.Unmarshal(text, &plan) == nil && plan.SchemaVersion != SchemaVersion {
		return &SchemaError{Version: plan.SchemaVersion}
	}
	return err
}

// computeID sets ComputedID. Like HAPTIC, it hashes the re-encoded plan. If that does not match
// and the plan has unknown fields, it hashes the stored text instead, first verbatim and then
// without whitespace. The writer may have included those fields in the ID.
func (d *Decoded) computeID() (err error) {
	stored := d.Plan.ID
	d.ComputedID, err = d.Plan.ComputeID()
	if err != nil || d.ComputedID == stored || d.UnknownField == "" {
		return err
	}
	d.ComputedID = digestWithEmptyFields(d.text, "id", stored)
	if d.ComputedID != stored {
		d.ComputedID = digestWithEmptyFields(compacted(d.text), "id", stored)
	}
	return nil
}

// VerifyRecordDigest reports whether the recordDigest of the backend with this key is correct. It
// hashes the re-encoded record and, if the plan has unknown fields, also tries the stored text.
func (d *Decoded) VerifyRecordDigest(key string) bool {
	backend := d.Plan.Backends[key]
	if digest, err := backend.ComputeRecordDigest(); err == nil && digest == backend.RecordDigest {
		return true
	}
	if d.UnknownField == "" {
		return false // re-encoding lost nothing, so the stored text cannot help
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

	record := compacted(d.records[key])
	stored := backend.RecordDigest
	return digestWithEmptyFields(record, "recordDigest", stored, "textDigest", backend.TextDigest) == stored
}

// digestWithEmptyFields hashes compact JSON as if some string fields were empty. fields holds
// alternating names and current values, in the order they appear in text. Quotes inside JSON
// strings are escaped, so only an actual field can match.
//
// For example, with the fields "id" and "1f", the text {"id":"1f","n":2} is hashed as {"id":"","n":2}.
func digestWithEmptyFields(text []byte, fields ...string) string {
	d := xxhash.New()
	for i := 0; i+1 < len(fields); i += 2 {
		name := `"` + fields[i] + `":"`
		before, after, found := bytes.Cut(text, []byte(name+fields[i+1]+`"`))
		// Writes to a hash never fail.
		_, _ = d.Write(before)
		if found {
			_, _ = d.WriteString(name + `"`)
		}

		text = after
	}

	_, _ = d.Write(text)
	return formatDigest(d.Sum64())
}

// compacted returns text without whitespace, or nil if it is not valid JSON.
func compacted(text []byte) []byte {
	var b bytes.Buffer
	if json.Compact(&b, text) != nil {
		return nil
	}
	return b.Bytes()
}
