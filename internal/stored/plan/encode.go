package plan

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"iter"
	"slices"
	"strings"

	"github.com/cespare/xxhash/v2"
)

// Digest returns the digest used in plans: the xxHash64 of b with seed 0, as 16 lowercase hex
// digits, most significant first.
func Digest(b []byte) string {
	return formatDigest(xxhash.Sum64(b))
}

// DigestString is like Digest for a string. It does not copy s.
func DigestString(s string) string {
	return formatDigest(xxhash.Sum64String(s))
}

// LinesDigest computes a backend's bodyDigest or commentsDigest. It hashes the lines joined by
// newlines, without a trailing newline. An empty list has the digest of the empty string.
func LinesDigest(lines []string) string {
	return DigestString(strings.Join(lines, "\n"))
}

func formatDigest(sum uint64) string {
	return hex.EncodeToString(binary.BigEndian.AppendUint64(nil, sum))
}

// ComputeID returns the ID that the plan should have, without modifying the plan. The ID does not
// cover the digest field of sealed files.
func (p *Plan) ComputeID() (string, error) {
	copied := *p
	copied.Files = slices.Clone(p.Files)
	for i := range copied.Files {
		if copied.Files[i].Seal != "" {
			copied.Files[i].Digest = ""
		}
	}
	_, err := copied.AssignID()
	return copied.ID, err
}

// placeholderID has the length of an ID and is overwritten after encoding.
const placeholderID = "0000000000000000"

// IDFromJSON computes a plan's ID from its canonical encoding by hashing it with an empty id
// field. id is the value that the field currently has.
func IDFromJSON(canonical []byte, id string) string {
	return digestWithEmptyFields(canonical, "id", id)
}

// AssignID computes and sets the plan's ID and returns the canonical encoding, including that ID.
func (p *Plan) AssignID() ([]byte, error) {
	p.ID = placeholderID
	raw, err := p.Marshal()
	if err != nil {
		return nil, err
	}
	p.ID = IDFromJSON(raw, placeholderID)
	copy(raw[bytes.Index(raw, []byte(placeholderID)):], p.ID)
	return raw, nil
}

// ComputeRecordDigest returns the digest of the backend's canonical encoding with recordDigest and
// textDigest set to "".
func (b Backend) ComputeRecordDigest() (string, error) {
	b.RecordDigest = ""
	b.TextDigest = ""
	raw, err := json.Marshal(&b)
	return Digest(raw), err
}

// MapEntries returns the entries of an HAProxy map file, as parsed by MapLines. It returns nil if
// there are none.
func MapEntries(content []byte) []MapEntry { return slices.Collect(MapLines(string(content))) }

// MapLines yields an entry for each line of an HAProxy map file that is neither blank nor a
// comment. The key ends at the first space or tab, and the value is the trimmed remainder. Order
// and duplicates are preserved. It does not allocate, because a file can have millions of short
// lines.
func MapLines(content string) iter.Seq[MapEntry] {
	return func(yield func(MapEntry) bool) {
		for line := range strings.SplitSeq(content, "\n") {
			line = strings.TrimSpace(line)
			if line == "" || line[0] == '#' {
				continue
			}

			entry := MapEntry{Key: line}
			if cut := strings.IndexAny(line, " \t"); cut >= 0 {
				entry = MapEntry{Key: line[:cut], Value: strings.TrimSpace(line[cut:])}
			}
			if !yield(entry) {
				return
			}
		}
	}
}

// Marshal returns the canonical encoding of the plan, including its current ID. It is that of encoding/json: fields in
// declaration order, sorted map keys and no whitespace.
func (p *Plan) Marshal() ([]byte, error) { return json.Marshal(p) }
