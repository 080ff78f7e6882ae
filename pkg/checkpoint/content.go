package checkpoint

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"hash"
	"slices"
	"strings"
)

// ContentChecksum names an output: the first 8 bytes, in hex, of one SHA-256
// over the configuration and every artifact's identity and content, without
// separators, a seal in place of the content where there is one. It is cut short
// and unframed by history; evidence is neither.
func ContentChecksum(configuration []byte, artifacts []Artifact) string {
	return newContentStream(configuration).checksumWith(slices.Clone(artifacts))
}

// StreamContentChecksum computes the content checksum of a checkpoint of which
// only facts are held, one artifact in memory at a time. Read is called in
// stream order, and not for files with a seal. An error of read ends the stream and
// is returned wrapped.
func StreamContentChecksum(facts *CheckpointFacts, configuration []byte, read func(d Descriptor) ([]byte, error)) (string, error) {
	order := slices.SortedStableFunc(slices.Values(facts.Descriptors), compareStreamed)
	stream := newContentStream(configuration)
	for _, d := range order {
		var content []byte
		if !d.Family.IsKeyed() {
			var err error
			if content, err = read(d); err != nil {
				return "", fmt.Errorf("streaming %s %s: %w", d.Family, d.Path, err)
			}
		}
		stream.add(d, content)
	}
	return stream.checksum(), nil
}

// contentStream is a content checksum in the course of being computed.
type contentStream struct {
	hash hash.Hash
}

func newContentStream(configuration []byte) contentStream {
	s := contentStream{hash: sha256.New()}
	// A hash in memory never fails to take bytes.
	_, _ = s.hash.Write(configuration)
	return s
}

// digest is the SHA-256 of what was streamed so far: at first, of the configuration,
// which therefore is read once for both.
func (s contentStream) digest() (sum [sha256.Size]byte) {
	s.hash.Sum(sum[:0])
	return sum
}

// checksumWith sorts the artifacts.
func (s contentStream) checksumWith(artifacts []Artifact) string {
	slices.SortStableFunc(artifacts, func(a, b Artifact) int { return compareStreamed(a.Descriptor, b.Descriptor) })
	for _, a := range artifacts {
		s.add(a.Descriptor, a.Content)
	}
	return s.checksum()
}

func (s contentStream) add(d Descriptor, content []byte) {
	_, _ = s.hash.Write(viewBytes(d.identity()))
	_, _ = s.hash.Write(d.hashed(content))
}

func (s contentStream) checksum() string {
	sum := s.digest()
	return hex.EncodeToString(sum[:8])
}

// streamGroup is the place of a family in the content checksum, where both
// families of general files form one group and come first.
func streamGroup(f Family) int {
	if f.NamedByFile() {
		return 0
	}
	return int(f)
}

func compareStreamed(a, b Descriptor) int {
	return cmp.Or(
		cmp.Compare(streamGroup(a.Family), streamGroup(b.Family)),
		strings.Compare(a.identity(), b.identity()),
		cmp.Compare(a.Family, b.Family),
		strings.Compare(a.Path, b.Path),
	)
}

// compareWalked is the walk order of a set: family, then name by bytes. Path
// decides between equals only so that the order is total.
func compareWalked(a, b Descriptor) int {
	return cmp.Or(
		cmp.Compare(a.Family, b.Family),
		strings.Compare(a.Name, b.Name),
		strings.Compare(a.Path, b.Path),
	)
}
