package checkpoint

import (
	"slices"
	"strings"
)

// SetFormat identifies the rules that tie the file objects (children) of an ordinary output to its
// committed set, the list of files in status.auxiliaryFiles (ADR-0031). Newer formats have higher
// values.
type SetFormat uint8

const (
	// FormatLegacy has no set ID. All children must have the same set ID annotation, or none.
	FormatLegacy SetFormat = iota
	// FormatSetID has a set ID that every child repeats in an annotation.
	FormatSetID
	// FormatContent has a digest of each child's content in the child's name.
	FormatContent
)

// String returns the name that the aggregated API shows for the format.
func (f SetFormat) String() string {
	return [...]string{FormatLegacy: "Legacy", FormatSetID: "SetID", FormatContent: "ContentAddressed"}[f]
}

// FormatOf returns the format of the set with the given ID.
func FormatOf(setID string) SetFormat {
	switch {
	case setID == "":
		return FormatLegacy
	case strings.HasPrefix(setID, "content-"): // any digest, so that a future one is not a downgrade
		return FormatContent
	}
	return FormatSetID
}

// PublishedChild holds the properties of a child that a reader of the ordinary output needs. For a
// Secret, they depend only on its metadata. The zero value describes an object without the
// runtime-config label.
type PublishedChild struct {
	// list identifies the reference list to which the child belongs.
	list                 Family
	runtimeConfig, setID string
	terminating          bool
	// malformed is a finding that rejects the child in every format. modified is a finding that
	// rejects it in FormatContent. Each is zero if there is none.
	malformed, modified Finding
}

// SummarizePublishedChild runs the checks that need only this object. summary must be the result
// of SummarizeChild(s). It returns nil if the object has no runtime-config label, as is the case
// for the children that checkpoints share.
func SummarizePublishedChild(s *StoredChild, summary *ChildSummary) *PublishedChild {
	if s.RuntimeConfig == "" {
		return nil
	}

	attrs := summary.attrs.Value() // its strings are shared between children
	c := &PublishedChild{runtimeConfig: attrs.runtimeConfig, setID: truncate(s.SetIDAnnotation), terminating: s.Terminating}
	family := s.LabeledFamily
	checksum := s.ChecksumAnnotation
	source := "the path and checksum annotations"
	if s.Kind != KindSecret {
		family = s.Family
		checksum = s.Checksum
		source = "the path and content"
		c.malformed, c.modified = splitFindings(summary.findings)
	}

	c.list = family.ReferenceList()

	// Search the whole name for the digest, because a publisher may append a suffix after it.
	digest := ContentSuffix(s.Kind, s.Path, checksum, family.IsCA())
	nameHasDigest := strings.Contains(s.Name+"-", digest+"-")
	if c.modified == (Finding{}) && !nameHasDigest {
		found := findings{object: objectName{s.Kind, s.Name}}
		found.damaged(CauseChildNameMismatch, "the digest in metadata.name does not match %s", source)
		c.modified = found.list[0]
	}
	return c
}

// splitFindings returns the first checksum mismatch as modified, and the first other finding as malformed.
func splitFindings(list []Finding) (malformed, modified Finding) {
	for _, f := range slices.Backward(list) {
		if f.Cause == CauseChecksumMismatch {
			modified = f
		} else {
			malformed = f
		}
	}
	return malformed, modified
}

// PublishedSet is the committed set of an ordinary output: its status.auxiliaryFiles.
type PublishedSet struct {
	References
	namespace, name string
	// replacing is true if the publisher has started to write a set with another ID.
	replacing bool
}

// NewPublishedSet returns a bounded copy of the committed set of an ordinary output. It returns
// nil if no set is committed.
func NewPublishedSet(s *StoredCheckpoint) *PublishedSet {
	if s.References == nil {
		return nil
	}
	set := &PublishedSet{
		References: *s.References.clone(s.Namespace, ""), namespace: s.Namespace, name: s.Name,
		replacing: s.SetIDAnnotation != s.References.SetID,
	}
	set.SetID = truncate(set.SetID)
	return set
}

// ChildReader gives PublishedSet.Verify access to the children.
type ChildReader interface {
	// Child returns the named object, or nil if it is not available.
	Child(kind, name string) *PublishedChild
	// Absence explains why an object is not available, or is not the version that the set needs.
	// It returns Pending if the reader may have seen the object and the set at different times.
	Absence(kind, name string) Presence
}

// Verify applies the reader rules of ADR-0031 and returns the first finding with the worst state.
// One invalid child rejects the whole set. accepted is the newest format in which the reader has
// accepted a set. A set in an older format is rejected.
//
// The set ID is not recomputed, because it covers reload flags that only checkpoints store.
func (s *PublishedSet) Verify(accepted SetFormat, children ChildReader) Finding {
	v := publishedVerifier{set: s, format: FormatOf(s.SetID), children: children, findings: findings{object: objectName{KindCfg, s.name}}}
	switch {
	case v.format < accepted:
		v.damaged(CauseFormatDowngraded, "status.auxiliaryFiles has the format %s, but a set in the newer format %s was already accepted", v.format, accepted)
	case v.format == FormatContent && !strings.HasPrefix(s.SetID, setIDPrefix):
		v.unknown(CauseUnsupportedSetID, "status.auxiliaryFiles.setID: expected prefix %s, found %s", quote(setIDPrefix), quote(s.SetID))
	case len(s.Lists) > MaxFiles:
		v.damaged(CauseTooManyFiles, "status.auxiliaryFiles: more than %d references", MaxFiles)
	default:
		v.checkReferences()
	}

	state, cause, message := primaryFinding(v.list)
	return NewFinding(state, cause, message)
}

// publishedVerifier holds the state of one PublishedSet.Verify call.
type publishedVerifier struct {
	set      *PublishedSet
	format   SetFormat
	children ChildReader
	// first is the first child that was found. In FormatLegacy, the others must agree with it.
	first *PublishedChild
	findings
}

func (v *publishedVerifier) checkReferences() {
	for _, list := range v.set.Unsupported {
		v.unknown(CauseUnsupportedFamily, "status.auxiliaryFiles: unknown list %s, probably from a newer release", quote(list))
	}

	seen := make(map[objectName]bool, len(v.set.Lists))
	for _, ref := range v.set.Lists {
		v.object = objectName{ref.Kind, ref.Name}
		inOtherNamespace := ref.Namespace != "" && ref.Namespace != v.set.namespace
		switch {
		case ref.Name == "" || ref.Kind != ref.List.Kind() || inOtherNamespace:
			v.damaged(CauseReferenceInvalid, "the reference must name a %s in namespace %s", ref.List.Kind(), v.set.namespace)
		case seen[v.object]: // for example, as a certificate and as a CA bundle
			v.damaged(CauseDuplicateReference, "the object is referenced twice")
		default:
			v.checkChild(ref)
		}

		seen[v.object] = true
	}
}

// checkChild reports the first problem of a referenced child. The order of the cases matters: those after checkSetID apply
// only to FormatContent.
func (v *publishedVerifier) checkChild(ref Reference) {
	child := v.children.Child(ref.Kind, ref.Name)
	if child == nil {
		presence := v.children.Absence(ref.Kind, ref.Name)
		if cause, message := presence.cause(); presence == Missing {
			v.damaged(cause, "%s", message)
		} else {
			v.unknown(cause, "%s", message)
		}
		return
	}

	switch label := LabelValue(v.set.name); {
	case child.runtimeConfig != label:
		v.mismatch(CauseChildLabelMismatch, "label runtime-config", label, child.runtimeConfig)
	case child.terminating:
		v.damagedUnlessPending(CauseTerminating, "the object is being deleted")
	case child.malformed != Finding{}:
		v.list = append(v.list, child.malformed)
	case v.format != FormatContent:
		v.checkSetID(child)
	case child.list != ref.List:
		v.damaged(CauseFamilyMismatch, "the object is labeled as family %s but is referenced in the list for family %s", child.list, ref.List)
	case child.modified != Finding{}:
		v.list = append(v.list, child.modified)
	}
}

// checkSetID compares the child's set ID annotation with the expected set ID. In the older formats,
// only this annotation ties a child to its set.
func (v *publishedVerifier) checkSetID(child *PublishedChild) {
	if v.first == nil {
		v.first = child
	}

	want := v.set.SetID
	if v.format == FormatLegacy {
		want = v.first.setID
	}
	if child.setID == want {
		return
	}
	if v.set.replacing { // publishers of the older formats update children in place before they commit the set
		v.unknown(CauseUncommitted, "the object belongs to a set that is not committed yet")
	} else {
		v.damagedUnlessPending(CauseChildSetMismatch, "annotation auxiliary-set-id: expected "+quote(want)+", found "+quote(child.setID))
	}
}

// damagedUnlessPending reports a child that does not match the set as Damaged. It reports Unknown
// instead if the reader may have seen the child and the set at different times, because the child
// may then belong to a newer set.
func (v *publishedVerifier) damagedUnlessPending(cause Cause, message string) {
	if v.children.Absence(v.object.kind, v.object.name) == Pending {
		v.unknown(CauseVerifying, "%s", message)
	} else {
		v.damaged(cause, "%s", message)
	}
}
