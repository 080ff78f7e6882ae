package checkpoint

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
)

// blobDirectory followed by 64 hex digits is a reference to a blob. Blobs are not stored in
// Kubernetes. They exist only in pods and at the source they were downloaded from.
const blobDirectory = "/var/lib/haptic/blobs/"

const (
	blobDigits = 64
	// maxBlobs limits the blob digests recorded per file. One is enough to show that the
	// checkpoint depends on data outside Kubernetes.
	maxBlobs = 64
)

// findBlobs returns the distinct digests of the blobs that content refers to.
func findBlobs(content []byte) (found []string) {
	for i := skipToDigits(content, 0); i < len(content); i = skipToDigits(content, i) {
		// i can be in the middle of a run of hex digits, so find both of its ends.
		start := i
		end := i + 1
		for start > 0 && isHexDigit(content[start-1]) {
			start--
		}

		for end < len(content) && isHexDigit(content[end]) {
			end++
		}

		if end-start == blobDigits && bytes.HasSuffix(content[:start], []byte(blobDirectory)) {
			if digest := string(content[start:end]); len(found) < maxBlobs && !slices.Contains(found, digest) {
				found = append(found, digest)
			}
		}

		i = end
	}
	return found
}

// skipToDigits returns the index of a hex digit in or before the next run of 64 hex digits, or
// len(content) if there is none.
//
// All content passes through this function, so it only samples 16 of every 48 bytes. Any run of 64
// digits covers one whole sample. A bit test rejects most samples at once: 0-9 have bit 0x10 set,
// a-f have bit 0x40 set, and no hex digit has both.
func skipToDigits(content []byte, from int) int {
	const (
		sampleBytes = 16
		stride      = blobDigits - sampleBytes
		bits        = 0x4040404040404040 // bit 0x40 of each byte
	)
	rest := content[from:]
	for ; len(rest) > stride; rest = rest[stride:] {
		a := binary.LittleEndian.Uint64(rest)
		b := binary.LittleEndian.Uint64(rest[8:])
		// The shift moves bit 0x10 of each byte to 0x40, so the XOR sets 0x40 if exactly one of the two is set.
		if (a^a<<2)&(b^b<<2)&bits == bits && isHexDigit(byte(a)) {
			break
		}
	}

	if len(rest) >= sampleBytes && isHexDigit(rest[0]) {
		return len(content) - len(rest)
	}
	return len(content)
}

func isHexDigit(c byte) bool { return ('0' <= c && c <= '9') || ('a' <= c && c <= 'f') }

// checkBlobs records the blobs that the configuration and the artifacts refer to.
func (v *verifier) checkBlobs() {
	v.Blobs = slices.Clone(v.Checkpoint.blobs)
	for i := range v.pairs {
		if child := v.pairs[i].child; child != nil {
			v.Blobs = append(v.Blobs, child.blobs...)
		}
	}

	slices.Sort(v.Blobs)
	v.Blobs = slices.Compact(v.Blobs)
	if len(v.Blobs) > 0 {
		v.trailingFindings.note(CauseBlobReferences, "the checkpoint refers to blobs that are not stored in Kubernetes: %s",
			quote(strings.Join(v.Blobs, " ")))
	}
}
