package checkpoint

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"path"
	"strconv"
	"strings"
)

// Kubernetes length limits for object names and label values.
const (
	maxNameLength  = 253
	maxLabelLength = 63
)

const retainedInfix = "-retained-"

// OrdinaryName returns the name of a template's ordinary output: the HAProxyCfg that holds its
// current output and is not a checkpoint.
func OrdinaryName(template string) string {
	return stableName(template, "-haproxycfg", template)
}

// CheckpointName returns the name of the checkpoint with the given content checksum and
// spec.retainedPlan. The payload is hashed as stored, so the same payload compressed differently
// has a different name.
func CheckpointName(template, checksum, retainedPlan string) string {
	return checkpointNameFor(template, payloadDigest(checksum, retainedPlan))
}

func checkpointNameFor(template, digest string) string {
	return stableName(template, "-haproxycfg"+retainedInfix+digest, template)
}

// maxViewStem limits the readable part of a view's name, so that "kubectl get" fits in 120 columns.
const maxViewStem = 13

// ViewName returns the name of the RetainedCheckpoint that shows the HAProxyCfg named storedName:
// the start of the template's name, and 64 bits of the SHA-256 of storedName.
//
// Anyone who can create a HAProxyCfg can choose its name. The whole name is therefore always
// hashed, even if it is short or already ends in a digest. Otherwise a forged object could copy the
// part that the view keeps, and take the name of a real checkpoint.
func ViewName(storedName string) string {
	template, _, _ := strings.Cut(storedName, "-haproxycfg"+retainedInfix)
	return cmp.Or(cleanStem(template, maxViewStem), "checkpoint") + "-" + hashPrefix(storedName, 8)
}

// payloadDigest returns the hex digest at the end of a checkpoint's name.
func payloadDigest(checksum, retainedPlan string) string {
	return hexDigest([]byte(checksum+"\x00"), unsafeBytes(retainedPlan))
}

// hexDigest returns the hex SHA-256 of the concatenated parts.
func hexDigest(parts ...[]byte) string {
	h := sha256.New()
	for _, part := range parts {
		// Writes to a hash never fail.
		_, _ = h.Write(part)
	}
	var sum [sha256.Size]byte
	var text [2 * sha256.Size]byte
	return string(hex.AppendEncode(text[:0], h.Sum(sum[:0])))
}

// RetainedStateLeaseName returns the name of the Lease that holds a template's intent.
func RetainedStateLeaseName(template string) string {
	return stableName(template, "-retained-state", template)
}

// ReportLeaseSuffix ends the name of every report Lease.
const ReportLeaseSuffix = "-report"

// ReportLeaseName returns the name of the Lease that holds the leader's report about a template's fleet.
func ReportLeaseName(template string) string {
	return stableName(template, ReportLeaseSuffix, template)
}

// RecoveryLeaseSuffix ends the name of every recovery Lease.
const RecoveryLeaseSuffix = "-recovery"

// RecoveryLeaseName returns the name of the Lease that holds the recovery controller's report while no controller leads.
func RecoveryLeaseName(template string) string {
	return stableName(template, RecoveryLeaseSuffix, template)
}

// LabelValue returns name if it is a valid label value, and a hash of it otherwise.
func LabelValue(name string) string {
	if isLabelValue(name) {
		return name
	}
	return "haptic-" + hashPrefix(name, 8)
}

// stableName returns base+suffix if that is a valid object name, and disambiguatedName otherwise.
func stableName(base, suffix, id string) string {
	if name := base + suffix; isDNS1123Subdomain(name) {
		return name
	}
	return disambiguatedName(base, suffix, id)
}

// disambiguatedName returns a valid object name for any base. It joins the sanitized and truncated
// base, 48 bits of the hash of id, and suffix. The suffix must be valid in a name.
func disambiguatedName(base, suffix, id string) string {
	tail := "-" + hashPrefix(id, 6) + suffix
	maxLen := maxNameLength - len(tail)
	if maxLen < 1 {
		return "haptic-" + hexDigest([]byte(id))
	}
	stem := cleanStem(base, maxLen)
	if stem == "" {
		stem = "haptic"[:min(maxLen, len("haptic"))]
	}
	return stem + tail
}

// cleanStem lowercases base, replaces each run of characters other than ASCII letters and digits
// with one hyphen, and truncates the result to maxLen characters.
func cleanStem(base string, maxLen int) string {
	words := strings.FieldsFunc(strings.ToLower(base), func(r rune) bool { return !strings.ContainsRune(lowerAlnum, r) })
	stem := strings.Join(words, "-")
	return strings.TrimRight(stem[:min(maxLen, len(stem))], "-")
}

func hashPrefix(s string, bytes int) string { return hexDigest([]byte(s))[:2*bytes] }

const (
	lowerAlnum = "abcdefghijklmnopqrstuvwxyz0123456789"
	alnum      = lowerAlnum + "ABCDEFGHIJKLMNOPQRSTUVWXYZ"
)

// isMadeOf reports whether text consists only of letters and punctuation, and neither starts nor
// ends with punctuation.
func isMadeOf(text, letters, punctuation string) bool {
	return strings.Trim(text, letters+punctuation) == "" && strings.Trim(text, punctuation) == text
}

// isDNS1123Subdomain implements the Kubernetes validation of object names.
func isDNS1123Subdomain(name string) bool {
	for label := range strings.SplitSeq(name, ".") {
		if label == "" || !isMadeOf(label, lowerAlnum, "-") {
			return false
		}
	}
	return len(name) <= maxNameLength
}

// isLabelValue implements the Kubernetes validation of label values. The empty value is valid.
func isLabelValue(value string) bool {
	return len(value) <= maxLabelLength && isMadeOf(value, alnum, "-_.")
}

const contentInfix = "-content-"

// ContentSuffix returns the part of a child's name that binds it to its content. It is a digest of
// the kind, the full path, the file checksum or prefixed seal, and the CA flag.
func ContentSuffix(kind, path, identityChecksum string, ca bool) string {
	nul := []byte{0}
	return contentInfix + hexDigest([]byte(kind), nul, []byte(path), nul, []byte(identityChecksum), nul, []byte(strconv.FormatBool(ca)))
}

// ContentSuffix returns the content suffix for the artifact with the given file checksum.
func (d Descriptor) ContentSuffix(fileChecksum string) string {
	return ContentSuffix(d.Family.Kind(), d.Path, d.IdentityChecksum(fileChecksum), d.Family.IsCA())
}

// OrdinaryChildName returns the name of an object that stores a file of the ordinary
// (non-checkpoint) HAProxyCfg.
func OrdinaryChildName(d Descriptor, fileChecksum string, ownerName, ownerUID string) string {
	return childName(d, d.ContentSuffix(fileChecksum), ownerName, ownerUID)
}

// sharedSuffix ends the names of children that are shared between checkpoints.
const sharedSuffix = "-retained"

// SharedChildName returns the name of a child that the checkpoints of a template share.
func SharedChildName(d Descriptor, fileChecksum string, templateName, templateUID string) string {
	return childName(d, d.ContentSuffix(fileChecksum)+sharedSuffix, templateName, templateUID)
}

// childName joins a readable stem, a 48-bit hash of the owner and the file's identity, and suffix.
// The hash covers the owner's UID, so a recreated owner gets new children.
func childName(d Descriptor, suffix, ownerName, ownerUID string) string {
	base := path.Base(d.identity())
	stem := "haproxy-" + d.Family.info().stem + "-" + strings.TrimSuffix(base, path.Ext(base))
	return disambiguatedName(stem, suffix, strings.Join([]string{ownerName, ownerUID, d.identity()}, "\x00"))
}
