package checkpoint

import (
	"bytes"
	"encoding/binary"
	"slices"
	"strings"
)

// blobDirectory with 64 hex digits behind it names a blob, whose bytes are not in
// Kubernetes: pods have them, and the source they came from.
const blobDirectory = "/var/lib/haptic/blobs/"

const (
	blobDigits = 64
	// maxBlobs bounds what is kept of one value. One blob is enough to know that
	// Kubernetes does not hold everything.
	maxBlobs = 64
)

// blobsIn are the digests of the blobs that content names, each once.
func blobsIn(content []byte) (found []string) {
	for i := skipToDigits(content, 0); i < len(content); i = skipToDigits(content, i) {
		start, end := i, i+1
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

// skipToDigits is the position of a digit in or before the next run of 64, or the end. All
// content passes through here, so that only some of it is looked at: wherever 64 digits
// stand, two words of 8 bytes at this stride are all digits. Those have one of two bits,
// letters up to f the other.
func skipToDigits(content []byte, from int) int {
	const words, stride, bits = 16, blobDigits - 16, 0x4040404040404040
	rest := content[from:]
	for ; len(rest) > stride; rest = rest[stride:] {
		a, b := binary.LittleEndian.Uint64(rest), binary.LittleEndian.Uint64(rest[8:])
		if (a^a<<2)&(b^b<<2)&bits == bits && isHexDigit(byte(a)) {
			break
		}
	}
	if len(rest) >= words && isHexDigit(rest[0]) {
		return len(content) - len(rest)
	}
	return len(content)
}

func isHexDigit(c byte) bool { return '0' <= c && c <= '9' || 'a' <= c && c <= 'f' }

// judgeBlobs collects the blobs that the checkpoint names.
func (j *judge) judgeBlobs() {
	j.Blobs = slices.Clone(j.Checkpoint.blobs)
	for i := range j.items {
		if child := j.items[i].child; child != nil {
			j.Blobs = append(j.Blobs, child.blobs...)
		}
	}
	slices.Sort(j.Blobs)
	if j.Blobs = slices.Compact(j.Blobs); len(j.Blobs) > 0 {
		j.after.note(ReasonBlobReferences, "the bytes of these blobs are not in Kubernetes: %s", shown(strings.Join(j.Blobs, " ")))
	}
}
