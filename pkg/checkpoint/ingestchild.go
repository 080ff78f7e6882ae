package checkpoint

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"
	"unique"

	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-project/holdfast/pkg/plan"
)

// IngestChild reads a stored child and keeps nothing of its bytes.
func IngestChild(s *StoredChild) *ChildFacts {
	facts, _ := readChild(s, nil)
	facts.role = unique.Make(facts.role.Value())
	return facts
}

// readChild is ingestion that hands out the content too, which must not be
// written to; nil if it cannot be read.
func readChild(s *StoredChild, budget *Budget) (*ChildFacts, []byte) {
	f := &ChildFacts{
		Name: strings.Clone(s.Name), UID: strings.Clone(s.UID), ResourceVersion: strings.Clone(s.ResourceVersion),
		Terminating: s.Terminating,
		role:        newChildRole(s),
		owners:      s.furtherOwners(),
	}
	found := findings{object: objectName{s.Kind, s.Name}, list: slices.Clone(s.Problems)}
	found.checkShape(s)
	keyed := s.Family.IsKeyed()
	if f.Checksum = s.Checksum; keyed {
		f.Checksum = sealPrefix + s.Seal
	}
	content, err := loadView(s.Text, s.Compressed, budget)
	if err != nil {
		found.unreadable(ReasonContentUnreadable, "content", err)
		f.Checksum, f.findings = strings.Clone(f.Checksum), found.list
		return f, nil
	}
	sum := Summarize(content)
	f.Sum = &sum
	f.blobs = blobsIn(content)
	computed := sum.FileChecksum()
	f.Checksum, f.hashes = sameOrClone(f.Checksum, computed), f.Checksum == computed
	switch {
	case s.Checksum == computed:
	case keyed:
		// A reader of verdicts may have no right to read Secrets, and could guess
		// short content by its digest or size.
		found.damaged(ReasonChecksumMismatch, "the content does not hash to the checksum in data")
	default:
		found.mismatch(ReasonChecksumMismatch, "checksum", s.Checksum, computed)
	}
	if s.Family == Map {
		f.entries = entriesDigest(plan.MapLines(viewText(content)))
	}
	f.findings = found.list
	return f, content
}

// checkShape finds contradictions between the fields. Secrets have no mark for
// empty content: theirs is simply empty.
func (f *findings) checkShape(s *StoredChild) {
	if s.Path == "" && s.Kind != KindSecret {
		f.damaged(ReasonPathMissing, "path is empty")
	}
	switch {
	case s.Empty && s.Compressed:
		f.damaged(ReasonEmptyMismatch, "empty and compressed are both set")
	case s.Empty && s.Text != "":
		f.damaged(ReasonEmptyMismatch, "empty is set beside content of %d bytes", len(s.Text))
	case !s.Empty && s.Text == "" && s.Kind != KindSecret:
		f.damaged(ReasonEmptyMismatch, "content is absent and empty is not set")
	}
}

// entriesDigest finds differences between the entries of maps; each text has its length
// before it. It is no evidence: that is the content's own digest.
func entriesDigest(entries iter.Seq[plan.MapEntry]) uint64 {
	h := xxhash.New()
	var length [8]byte
	for entry := range entries {
		for _, text := range [...]string{entry.Key, entry.Value} {
			binary.BigEndian.PutUint64(length[:], uint64(len(text)))
			// A hash in memory never fails to take bytes.
			_, _ = h.Write(length[:])
			_, _ = h.WriteString(text)
		}
	}
	return h.Sum64()
}
