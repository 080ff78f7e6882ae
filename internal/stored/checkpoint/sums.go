package checkpoint

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Sum holds the size in bytes and the digests of some content. It is sufficient for every check
// except the content checksum, which hashes all bytes of an output in sequence.
type Sum struct {
	Size       int64
	SHA256     [sha256.Size]byte
	PlanDigest string
}

// NewSum returns the size and digests of b.
func NewSum(b []byte) Sum {
	return Sum{Size: int64(len(b)), SHA256: sha256.Sum256(b), PlanDigest: plan.Digest(b)}
}

// FileChecksum returns "sha256:" followed by the SHA-256 as 64 hex digits.
func (s Sum) FileChecksum() string { return fileChecksum(s.SHA256) }

func fileChecksum(sum [sha256.Size]byte) string {
	text := make([]byte, 0, len(checksumPrefix)+2*sha256.Size)
	return string(hex.AppendEncode(append(text, checksumPrefix...), sum[:]))
}

const checksumPrefix = "sha256:"

// FileChecksum returns "sha256:" followed by the SHA-256 of b as 64 lowercase hex digits. b must
// be the uncompressed content.
func FileChecksum(b []byte) string {
	return fileChecksum(sha256.Sum256(b))
}

// evidenceVersion is the first field that Evidence hashes.
const evidenceVersion = "holdfast-evidence-v1"

// ArtifactSum is an artifact whose content is replaced by its Sum.
type ArtifactSum struct {
	Descriptor
	Sum
}

// Evidence returns one SHA-256 that covers the configuration, the plan JSON and the artifacts. The
// package comment describes the encoding. artifacts must be in canonical order.
func Evidence(configuration Sum, planJSON Sum, artifacts []ArtifactSum) string {
	f := make(evidenceEncoder, 0, 256*(1+len(artifacts))) // estimated size
	f.text(evidenceVersion)
	f.content(configuration)
	f.content(planJSON)
	f.number(uint64(len(artifacts)))
	for i := range artifacts {
		a := &artifacts[i]
		reload := byte(0)
		if a.ReloadOnChange {
			reload = 1
		}

		f.bytes([]byte{byte(a.Family)})
		f.text(a.Name)
		f.text(a.Path)
		f.text(a.RuntimePath)
		f.bytes([]byte{reload})
		f.content(a.Sum)
	}
	return FileChecksum(f)
}

// evidenceEncoder appends length-prefixed fields, so that different field lists never have the
// same encoding.
type evidenceEncoder []byte

func (f *evidenceEncoder) bytes(field []byte) {
	*f = append(binary.BigEndian.AppendUint64(*f, uint64(len(field))), field...)
}

func (f *evidenceEncoder) text(field string) { f.bytes(unsafeBytes(field)) }

func (f *evidenceEncoder) number(n uint64) { f.bytes(binary.BigEndian.AppendUint64(nil, n)) }

// content appends the size and the SHA-256, so that evidence can be computed without the content
// itself.
func (f *evidenceEncoder) content(s Sum) {
	f.number(uint64(s.Size))
	f.bytes(s.SHA256[:])
}
