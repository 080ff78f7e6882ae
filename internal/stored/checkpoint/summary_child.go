package checkpoint

import (
	"encoding/binary"
	"iter"
	"slices"
	"strings"
	"unique"

	"github.com/cespare/xxhash/v2"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// SummarizeChild decodes a child, runs the checks that need only this object, and returns its
// summary. Problems are recorded in the summary and reported by VerifySummary.
func SummarizeChild(s *StoredChild) *ChildSummary {
	summary, _ := readChild(s, nil)
	summary.attrs = unique.Make(summary.attrs.Value()) // children with equal attributes share one copy
	return summary
}

// readChild is like SummarizeChild but also returns the content, or nil if it cannot be decoded.
// The caller must not modify the content.
func readChild(s *StoredChild, budget *Budget) (*ChildSummary, []byte) {
	summary := &ChildSummary{
		Name: strings.Clone(s.Name), UID: strings.Clone(s.UID), ResourceVersion: strings.Clone(s.ResourceVersion),
		Terminating: s.Terminating,
		attrs:       newChildAttributes(s),
		owners:      s.nonControllerOwners(),
	}
	found := findings{object: objectName{s.Kind, s.Name}, list: slices.Clone(s.Problems)}
	found.checkShape(s)

	// The summary identifies a secret file by its seal, because a plain checksum would allow guessing the content.
	sealed := s.Family.IsSealed()
	summary.Checksum = s.Checksum
	if sealed {
		summary.Checksum = sealPrefix + s.Seal
	}

	content, err := decodeNoCopy(s.Text, s.Compressed, budget)
	if err != nil {
		found.unreadable(CauseContentUnreadable, "content", err)
		summary.Checksum = strings.Clone(summary.Checksum)
		summary.findings = found.list
		return summary, nil
	}

	sum := NewSum(content)
	summary.Sum = &sum
	summary.blobs = findBlobs(content)
	computed := sum.FileChecksum()
	summary.checksumMatches = summary.Checksum == computed
	summary.Checksum = reuseOrClone(summary.Checksum, computed)
	modified := s.Checksum != computed
	switch {
	case modified && sealed:
		// Omit the digest and size. Users who can read verdicts may lack permission to read
		// Secrets, and could use them to guess short content.
		found.damaged(CauseChecksumMismatch, "the content does not match data.checksum")
	case modified:
		found.mismatch(CauseChecksumMismatch, "checksum", s.Checksum, computed)
	}

	if isSalted(s.Seal) && s.Seal != SaltedSeal(content) {
		found.damaged(CauseSealMismatch, "the content does not match its seal")
	}
	if s.Family == Map {
		summary.entries = entriesDigest(plan.MapLines(unsafeString(content)))
	}

	summary.findings = found.list
	return summary, content
}

// checkShape reports fields of a child that contradict each other. Secrets have no spec.empty
// flag, so they may simply have empty content.
func (f *findings) checkShape(s *StoredChild) {
	if s.Path == "" && s.Kind != KindSecret {
		f.damaged(CausePathMissing, "spec.path is empty")
	}

	switch {
	case s.Empty && s.Compressed:
		f.damaged(CauseEmptyMismatch, "spec.empty and spec.compressed are both set")
	case s.Empty && s.Text != "":
		f.damaged(CauseEmptyMismatch, "spec.empty is set, but there are %d bytes of content", len(s.Text))
	case !s.Empty && s.Text == "" && s.Kind != KindSecret:
		f.damaged(CauseEmptyMismatch, "there is no content, but spec.empty is not set")
	}
}

// entriesDigest hashes the length-prefixed keys and values of a map, so that entries can be
// compared without keeping them. It is not cryptographic. The SHA-256 of the content provides that
// protection.
func entriesDigest(entries iter.Seq[plan.MapEntry]) uint64 {
	h := xxhash.New()
	var length [8]byte
	for entry := range entries {
		for _, text := range [...]string{entry.Key, entry.Value} {
			binary.BigEndian.PutUint64(length[:], uint64(len(text)))
			// Writes to a hash never fail.
			_, _ = h.Write(length[:])
			_, _ = h.WriteString(text)
		}
	}
	return h.Sum64()
}
