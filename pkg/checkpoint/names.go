package checkpoint

import (
	"crypto/sha256"
	"encoding/hex"
	"path"
	"strconv"
	"strings"
)

// Limits of names in Kubernetes.
const (
	maxNameLength  = 253
	maxLabelLength = 63
)

const retainedInfix = "-retained-"

// OrdinaryName is the name of a template's ordinary output.
func OrdinaryName(template string) string {
	return stableName(template, "-haproxycfg", template)
}

// CheckpointName is the name of the checkpoint with this content checksum and
// this spec.retainedPlan exactly as stored. Payloads that differ only in their
// compression have different names.
func CheckpointName(template, checksum, retainedPlan string) string {
	return checkpointNameFor(template, payloadBinding(checksum, retainedPlan))
}

func checkpointNameFor(template, binding string) string {
	return stableName(template, "-haproxycfg"+retainedInfix+binding, template)
}

// payloadBinding is the hex digest that ends a checkpoint's name.
func payloadBinding(checksum, retainedPlan string) string {
	return hexDigest([]byte(checksum+"\x00"), viewBytes(retainedPlan))
}

// hexDigest is SHA-256 of the parts, one after another.
func hexDigest(parts ...[]byte) string {
	h := sha256.New()
	for _, part := range parts {
		// A hash in memory never fails to take bytes.
		_, _ = h.Write(part)
	}
	var sum [sha256.Size]byte
	var text [2 * sha256.Size]byte
	return string(hex.AppendEncode(text[:0], h.Sum(sum[:0])))
}

// RetainedStateLeaseName is the name of the Lease that holds a template's intent.
func RetainedStateLeaseName(template string) string {
	return stableName(template, "-retained-state", template)
}

// LabelValue is a name as a label value: itself if that is legal, else a hash.
func LabelValue(name string) string {
	if isLabelValue(name) {
		return name
	}
	return "haptic-" + hashPrefix(name, 8)
}

// stableName is base followed by suffix where that is a legal name, else a
// disambiguated one.
func stableName(base, suffix, id string) string {
	if name := base + suffix; isDNS1123Subdomain(name) {
		return name
	}
	return disambiguatedName(base, suffix, id)
}

// disambiguatedName is a legal name for any base: a cleaned, shortened stem, 48
// bits of the hash of id, and suffix. The suffix must itself be legal.
func disambiguatedName(base, suffix, id string) string {
	tail := "-" + hashPrefix(id, 6) + suffix
	room := maxNameLength - len(tail)
	if room < 1 {
		return "haptic-" + hexDigest([]byte(id))
	}
	stem := cleanStem(base, room)
	if stem == "" {
		stem = "haptic"[:min(room, len("haptic"))]
	}
	return stem + tail
}

// cleanStem keeps the letters and digits of base in lower case and makes one
// hyphen of every run of anything else, within room characters.
func cleanStem(base string, room int) string {
	words := strings.FieldsFunc(strings.ToLower(base), func(r rune) bool { return !strings.ContainsRune(lowerAlnum, r) })
	stem := strings.Join(words, "-")
	return strings.TrimRight(stem[:min(room, len(stem))], "-")
}

func hashPrefix(s string, bytes int) string { return hexDigest([]byte(s))[:2*bytes] }

const (
	lowerAlnum = "abcdefghijklmnopqrstuvwxyz0123456789"
	alnum      = lowerAlnum + "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
)

// isMadeOf tells whether a text has letters and, but for its ends, punctuation alone.
func isMadeOf(text, letters, punctuation string) bool {
	return strings.Trim(text, letters+punctuation) == "" && strings.Trim(text, punctuation) == text
}

// isDNS1123Subdomain is the API server's rule for the names of objects.
func isDNS1123Subdomain(name string) bool {
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || !isMadeOf(label, lowerAlnum, "-") {
			return false
		}
	}
	return len(name) <= maxNameLength
}

// isLabelValue is the API server's rule for label values, the empty one included.
func isLabelValue(value string) bool {
	return len(value) <= maxLabelLength && isMadeOf(value, alnum, "-_.")
}

const contentInfix = "-content-"

// ContentSuffix is the part of a child's name that binds it to its content: a
// digest of kind, full path, identity checksum and CA role.
func ContentSuffix(kind, path, identityChecksum string, ca bool) string {
	nul := []byte{0}
	return contentInfix + hexDigest([]byte(kind), nul, []byte(path), nul, []byte(identityChecksum), nul, []byte(strconv.FormatBool(ca)))
}

// ContentSuffix is the content suffix of the artifact with this file checksum.
func (d Descriptor) ContentSuffix(fileChecksum string) string {
	return ContentSuffix(d.Family.Kind(), d.Path, d.identityChecksum(fileChecksum), d.Family.IsCA())
}

// OrdinaryChildName is the name of a child of an ordinary output.
func OrdinaryChildName(d Descriptor, fileChecksum string, ownerName, ownerUID string) string {
	return childName(d, d.ContentSuffix(fileChecksum), ownerName, ownerUID)
}

// sharedTail ends the names of children that checkpoints share.
const sharedTail = "-retained"

// SharedChildName is the name of a child that checkpoints of a template share.
func SharedChildName(d Descriptor, fileChecksum string, templateName, templateUID string) string {
	return childName(d, d.ContentSuffix(fileChecksum)+sharedTail, templateName, templateUID)
}

// childName is stem, 48 bits that scope the file to its owner's name and UID, and
// suffix. An owner that is recreated has new children.
func childName(d Descriptor, suffix, ownerName, ownerUID string) string {
	base := path.Base(d.identity())
	stem := "haproxy-" + d.Family.traits().stem + "-" + strings.TrimSuffix(base, path.Ext(base))
	return disambiguatedName(stem, suffix, strings.Join([]string{ownerName, ownerUID, d.identity()}, "\x00"))
}
