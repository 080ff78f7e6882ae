package checkpoint

import (
	"cmp"
	"crypto/sha256"
	"encoding"
	"encoding/hex"
	"fmt"
	"hash"
	"slices"
	"strings"
)

// ContentChecksum returns the checksum that identifies an output: the first 8 bytes, in hex, of a
// SHA-256 over the configuration and each artifact's name or path and its content. A sealed artifact
// contributes its seal instead of its content. HAPTIC's format truncates the hash and does not
// delimit its inputs. The hash from the Evidence function has neither weakness.
func ContentChecksum(configuration []byte, artifacts []Artifact) string {
	return newContentHasher(configuration).checksumWith(artifacts)
}

// StreamContentChecksum computes the content checksum of a summarized checkpoint while holding one
// artifact in memory at a time. It calls read for each unsealed artifact in checksum order. If
// read fails, it stops and returns the wrapped error. Hashing resumes from the state that the summary
// saved after the configuration, so it fails if the configuration was unreadable then.
func StreamContentChecksum(summary *CheckpointSummary, read func(d Descriptor) ([]byte, error)) (string, error) {
	order := slices.SortedStableFunc(slices.Values(summary.Descriptors), compareChecksumOrder)
	hasher, err := resumeContentHasher(summary.hashState)
	if err != nil {
		return "", err
	}

	for _, d := range order {
		var content []byte
		if !d.Family.IsSealed() {
			if content, err = read(d); err != nil {
				return "", fmt.Errorf("reading %s file %s: %w", d.Family, d.Path, err)
			}
		}

		hasher.add(d, content)
	}
	return hasher.checksum(), nil
}

// contentHasher computes a content checksum incrementally.
type contentHasher struct {
	hash hash.Hash
}

func newContentHasher(configuration []byte) contentHasher {
	s := contentHasher{hash: sha256.New()}
	// Writes to a hash never fail.
	_, _ = s.hash.Write(configuration)
	return s
}

// state returns the internal state of the hash, about 100 bytes, for resumeContentHasher.
func (s contentHasher) state() []byte {
	state, _ := s.hash.(encoding.BinaryMarshaler).MarshalBinary() // SHA-256 returns no error
	return state
}

func resumeContentHasher(state []byte) (contentHasher, error) {
	s := contentHasher{hash: sha256.New()}
	if err := s.hash.(encoding.BinaryUnmarshaler).UnmarshalBinary(state); err != nil {
		return s, fmt.Errorf("resuming the hash of the configuration: %w", err)
	}
	return s, nil
}

// digest returns the SHA-256 of everything written so far. Before the first artifact is added,
// this is the digest of the configuration, which saves hashing it twice.
func (s contentHasher) digest() (sum [sha256.Size]byte) {
	s.hash.Sum(sum[:0])
	return sum
}

// checksumWith adds the artifacts in checksum order and returns the content checksum.
func (s contentHasher) checksumWith(artifacts []Artifact) string {
	order := make([]*Artifact, len(artifacts))
	for i := range artifacts {
		order[i] = &artifacts[i]
	}
	slices.SortStableFunc(order, func(a, b *Artifact) int { return compareChecksumOrder(a.Descriptor, b.Descriptor) })
	for _, a := range order {
		s.add(a.Descriptor, a.Content)
	}
	return s.checksum()
}

func (s contentHasher) add(d Descriptor, content []byte) {
	_, _ = s.hash.Write(unsafeBytes(d.identity()))
	_, _ = s.hash.Write(d.hashInput(content))
}

func (s contentHasher) checksum() string {
	sum := s.digest()
	return hex.EncodeToString(sum[:8])
}

// checksumGroup returns the position of a family in the content checksum. General and GeneralCA
// form one group, which comes first.
func checksumGroup(f Family) int {
	if f.NamedByFile() {
		return 0
	}
	return int(f)
}

func compareChecksumOrder(a, b Descriptor) int {
	return cmp.Or(
		cmp.Compare(checksumGroup(a.Family), checksumGroup(b.Family)),
		strings.Compare(a.identity(), b.identity()),
		cmp.Compare(a.Family, b.Family),
		strings.Compare(a.Path, b.Path),
	)
}

// compareCanonical defines the canonical order of artifacts: by family, then bytewise by name. The
// path breaks ties so that the order is total.
func compareCanonical(a, b Descriptor) int {
	return cmp.Or(
		cmp.Compare(a.Family, b.Family),
		strings.Compare(a.Name, b.Name),
		strings.Compare(a.Path, b.Path),
	)
}
