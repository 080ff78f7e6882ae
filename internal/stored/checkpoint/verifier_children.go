package checkpoint

import (
	"slices"
	"strings"
)

// artifactPair becomes one entry of Verification.Artifacts. It normally has both a declared artifact and
// a referenced child, but either can be missing.
type artifactPair struct {
	Descriptor
	declared bool
	// ref is nil if there is no reference. child is also nil if the referenced object is not
	// available.
	ref   *Reference
	child *ChildSummary
	// shared is true if the template owns the child or should own it. That applies to every child
	// that is not marked as belonging to a single checkpoint.
	shared bool
	// The messages of these findings name the child, or the checkpoint if there is no reference.
	findings
}

func (pair *artifactPair) verdict() ArtifactVerdict {
	v := ArtifactVerdict{Descriptor: pair.Descriptor, Shared: pair.shared}
	v.State, v.Cause, v.Message = primaryFinding(pair.list)
	v.Reason = v.Cause.Reason()
	if pair.ref != nil {
		v.Kind = pair.ref.Kind
		v.Object = pair.ref.Name
	}
	if pair.child == nil {
		return v
	}

	v.UID = pair.child.UID
	if pair.child.Sum == nil {
		return v
	}
	if pair.child.family().IsSealed() {
		v.Checksum = pair.child.Checksum
		return v
	}

	v.Size = new(pair.child.Sum.Size)
	v.Checksum = pair.child.fileChecksum()
	return v
}

// checkReferences validates the reference lists and looks up each child once. It starts a pair for
// each valid reference. checkArtifacts later adds the artifact.
func (v *verifier) checkReferences() {
	refs := v.Checkpoint.References
	if refs == nil {
		if v.Pointer == nil {
			v.leadingFindings.unknown(CauseUncommitted, "status.auxiliaryFiles is absent: publication is in progress or was interrupted")
		} else {
			v.leadingFindings.damaged(CauseReferencesMissing, "status.auxiliaryFiles is absent although the checkpoint is promoted")
		}
		return
	}

	v.checkSetIDAnnotation(refs)
	for _, list := range refs.Unsupported {
		v.leadingFindings.unknown(CauseUnsupportedFamily, "status.auxiliaryFiles: unknown list %s, probably from a newer release", quote(list))
	}

	if len(refs.Lists) > MaxFiles {
		v.leadingFindings.damaged(CauseTooManyFiles, "status.auxiliaryFiles: more than %d references", MaxFiles)
	}

	seen := make(map[objectName]bool, len(refs.Lists))
	v.pairs = make([]artifactPair, 0, len(refs.Lists))
	for i := range refs.Lists[:min(len(refs.Lists), MaxFiles)] {
		ref := &refs.Lists[i]
		object := objectName{ref.Kind, ref.Name}
		if v.checkReference(ref, object, seen[object]) {
			seen[object] = true
			pair := artifactPair{ref: ref, findings: findings{object: object}}
			v.lookUpChild(&pair)
			v.pairs = append(v.pairs, pair)
		}
	}
}

// checkSetIDAnnotation compares the set ID annotation with the set ID in the status. Before
// promotion, a difference only means that the references are not committed yet.
func (v *verifier) checkSetIDAnnotation(refs *References) {
	annotated := v.Checkpoint.SetIDAnnotation
	switch {
	case refs.SetID != annotated && v.Pointer == nil:
		v.leadingFindings.unknown(CauseUncommitted, "status.auxiliaryFiles.setID: expected %s from the annotation, found %s",
			quote(annotated), quote(refs.SetID))
	case refs.SetID != annotated:
		v.leadingFindings.mismatch(CauseSetIDMismatch, "status.auxiliaryFiles.setID compared with the annotation", annotated, refs.SetID)
	case !strings.HasPrefix(refs.SetID, setIDPrefix):
		v.leadingFindings.unknown(CauseUnsupportedSetID, "status.auxiliaryFiles.setID: expected prefix %s, found %s", quote(setIDPrefix),
			quote(refs.SetID))
	}
}

// checkReference validates a reference and reports whether its child should be looked up. It
// returns false for a duplicate, whose child was already looked up.
func (v *verifier) checkReference(ref *Reference, named objectName, repeated bool) bool {
	switch {
	case ref.Name == "":
		v.leadingFindings.damaged(CauseReferenceInvalid, "status.auxiliaryFiles: a %s reference has no name", ref.List)
	case ref.Kind != ref.List.Kind():
		v.leadingFindings.damaged(CauseReferenceInvalid, "status.auxiliaryFiles: reference to %s: expected kind %s, found %s",
			named, quote(ref.List.Kind()), quote(ref.Kind))
	case ref.Namespace != v.Checkpoint.Namespace:
		v.leadingFindings.damaged(CauseReferenceInvalid, "status.auxiliaryFiles: reference to %s: expected namespace %s, found %s",
			named, quote(v.Checkpoint.Namespace), quote(ref.Namespace))
	case repeated:
		v.leadingFindings.damaged(CauseDuplicateReference, "status.auxiliaryFiles: %s is referenced twice", named)
	default:
		return true
	}
	return false
}

// lookUpChild fetches the referenced child and runs the checks that do not need its artifact.
func (v *verifier) lookUpChild(pair *artifactPair) {
	child, presence := v.Child(pair.ref.Kind, pair.ref.Name)
	cause, message := presence.cause()
	switch presence {
	case Present:
		pair.child = child
		v.checkChild(pair)
	case Missing:
		pair.damaged(cause, "%s", message)
	default:
		pair.unknown(cause, "%s", message)
	}
}

func (v *verifier) checkChild(pair *artifactPair) {
	child := pair.child
	pair.list = slices.Clone(child.findings)
	if child.family().ReferenceList() != pair.ref.List {
		pair.damaged(CauseFamilyMismatch, "the object stores family %s but is referenced in the list for family %s", child.family(), pair.ref.List)
	}
	if child.Terminating {
		pair.damaged(CauseTerminating, "the object is being deleted")
	}
	v.checkChildOwner(pair)
	v.checkChildName(pair)
}

// checkChildOwner accepts the same two kinds of ownership as HAPTIC's loader:
//   - A shared child has the template's UID in its retained-for label, and the template as its
//     controller owner.
//   - A child of a single checkpoint, as HAPTIC 0.5 wrote them, names the checkpoint in its
//     runtime-config label and in any of its owner references.
func (v *verifier) checkChildOwner(pair *artifactPair) {
	summary := v.Checkpoint
	attrs := pair.child.attrs.Value()
	hasTemplateLabel := attrs.retainedFor == v.Template.UID
	templateProblem := v.Template.OwnerProblem(attrs.owner, attrs.namespace)
	pair.shared = hasTemplateLabel && templateProblem == ""
	if pair.shared {
		return
	}

	checkpointLabel := LabelValue(summary.Name)
	want := expectedOwner{KindCfg, summary.Namespace, summary.Name, summary.UID}
	ownedByCheckpoint := slices.ContainsFunc(append([]Owner{attrs.owner}, pair.child.owners...), func(o Owner) bool {
		return ownerProblem(o, attrs.namespace, want) == ""
	})
	if ownedByCheckpoint && attrs.runtimeConfig == checkpointLabel {
		return
	}

	// The child is invalid. Describe the problem in terms of the kind of ownership that it
	// resembles most. For example, a child with the template's label but no owner is a shared child that lost its owner.
	namesCheckpoint := attrs.runtimeConfig == checkpointLabel || attrs.owner.Kind == KindCfg
	pair.shared = hasTemplateLabel || !namesCheckpoint
	switch {
	case pair.shared && templateProblem != "":
		pair.damaged(CauseOwnerMismatch, "%s", templateProblem)
	case pair.shared:
		pair.mismatch(CauseChildLabelMismatch, "label retained-for", v.Template.UID, attrs.retainedFor)
	case !ownedByCheckpoint:
		pair.damaged(CauseOwnerMismatch, "%s", controllerProblem(attrs.owner, attrs.namespace, want))
	default:
		pair.mismatch(CauseChildLabelMismatch, "label runtime-config", checkpointLabel, attrs.runtimeConfig)
	}
}

// checkChildName verifies that the name ends with the content digest, followed by the suffix for
// shared children or the checkpoint's own suffix.
func (v *verifier) checkChildName(pair *artifactPair) {
	child := pair.child
	if child.Sum == nil || !child.family().Valid() || child.lacksSeal() {
		return
	}

	tail := sharedSuffix
	if at := strings.LastIndex(v.Checkpoint.Name, retainedInfix); at >= 0 && !pair.shared {
		tail = v.Checkpoint.Name[at:]
	}

	name, hasTail := strings.CutSuffix(child.Name, tail)
	suffix := func(checksum string) string {
		return ContentSuffix(child.Kind(), child.path(), checksum, child.family().IsCA())
	}

	// Accept a name that matches either the declared or the computed checksum. A difference
	// between the two has already been reported.
	if hasTail && strings.HasSuffix(name, suffix(child.Checksum)) {
		return
	}

	computed := child.Checksum
	if !child.family().IsSealed() {
		computed = child.fileChecksum()
	}
	if !hasTail || !strings.HasSuffix(name, suffix(computed)) {
		pair.damaged(CauseChildNameMismatch, "metadata.name: expected suffix %s", quote(suffix(computed)+tail))
	}
}
