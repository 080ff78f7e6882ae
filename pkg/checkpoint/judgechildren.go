package checkpoint

import (
	"slices"
	"strings"
)

// item is one row of the verdict: a declared artifact, a referenced object, or
// normally both.
type item struct {
	Descriptor
	declared bool
	// ref and child are nil without a reference, or where the object is not known.
	ref   *Reference
	child *ChildFacts
	// shared tells that the template owns the child, or ought to: every child that
	// does not claim to be a checkpoint's.
	shared bool
	// findings are on the object, or on the checkpoint where there is none.
	findings
}

func (it *item) verdict() ArtifactVerdict {
	v := ArtifactVerdict{Descriptor: it.Descriptor, Shared: it.shared}
	v.State, v.Reason, v.Message = summaryOf(it.list)
	if it.ref != nil {
		v.Kind, v.Object = it.ref.Kind, it.ref.Name
	}
	if it.child != nil {
		v.UID = it.child.UID
		switch {
		case it.child.Sum == nil:
		case it.child.family().IsKeyed():
			v.Checksum = it.child.Checksum
		default:
			v.Size, v.Checksum = new(it.child.Sum.Size), it.child.fileChecksum()
		}
	}
	return v
}

// judgeReferences checks the reference lists and looks every child up once. Each
// sound reference becomes an item; judgeArtifacts finds out what it stores.
func (j *judge) judgeReferences() {
	refs := j.Checkpoint.References
	if refs == nil {
		if j.Pointer == nil {
			j.before.unknown(ReasonUncommitted, "status.auxiliaryFiles is absent: publication is in progress or was interrupted")
		} else {
			j.before.damaged(ReasonReferencesMissing, "status.auxiliaryFiles is absent, and a pointer names the checkpoint")
		}
		return
	}
	j.judgeSetIDs(refs)
	for _, list := range refs.Unsupported {
		j.before.unknown(ReasonUnsupportedFamily, "status.auxiliaryFiles: list %s is of a later release", shown(list))
	}
	if len(refs.Lists) > MaxFiles {
		j.before.damaged(ReasonTooManyFiles, "status.auxiliaryFiles: more than %d references", MaxFiles)
	}
	seen := make(map[objectName]bool, len(refs.Lists))
	j.items = make([]item, 0, len(refs.Lists))
	for i := range refs.Lists[:min(len(refs.Lists), MaxFiles)] {
		ref := &refs.Lists[i]
		object := objectName{ref.Kind, ref.Name}
		if j.checkReference(ref, object, seen[object]) {
			seen[object] = true
			it := item{ref: ref, findings: findings{object: object}}
			j.lookUp(&it)
			j.items = append(j.items, it)
		}
	}
}

// judgeSetIDs compares annotation and committed set ID. Before promotion a
// difference only says that the commit is still to come.
func (j *judge) judgeSetIDs(refs *References) {
	annotated := j.Checkpoint.SetIDAnnotation
	switch {
	case refs.SetID != annotated && j.Pointer == nil:
		j.before.unknown(ReasonUncommitted, "status.auxiliaryFiles.setID: expected %s as annotated, found %s", shown(annotated), shown(refs.SetID))
	case refs.SetID != annotated:
		j.before.mismatch(ReasonSetIDMismatch, "status.auxiliaryFiles.setID as annotated", annotated, refs.SetID)
	case !strings.HasPrefix(refs.SetID, setIDPrefix):
		j.before.unknown(ReasonUnsupportedSetID, "status.auxiliaryFiles.setID: expected prefix %s, found %s", shown(setIDPrefix), shown(refs.SetID))
	}
}

// checkReference tells whether a reference can be followed. One that is repeated
// was followed already.
func (j *judge) checkReference(ref *Reference, named objectName, repeated bool) bool {
	switch {
	case ref.Name == "":
		j.before.damaged(ReasonReferenceInvalid, "status.auxiliaryFiles: a %s reference has no name", ref.List)
	case ref.Kind != ref.List.Kind():
		j.before.damaged(ReasonReferenceInvalid, "status.auxiliaryFiles: reference to %s: expected kind %s, found %s",
			named, shown(ref.List.Kind()), shown(ref.Kind))
	case ref.Namespace != j.Checkpoint.Namespace:
		j.before.damaged(ReasonReferenceInvalid, "status.auxiliaryFiles: reference to %s: expected namespace %s, found %s",
			named, shown(j.Checkpoint.Namespace), shown(ref.Namespace))
	case repeated:
		j.before.damaged(ReasonDuplicateReference, "status.auxiliaryFiles: %s is referenced twice", named)
	default:
		return true
	}
	return false
}

// lookUp finds the referenced object and checks it for itself.
func (j *judge) lookUp(it *item) {
	child, presence := j.Child(it.ref.Kind, it.ref.Name)
	reason, message := presence.Reason()
	switch presence {
	case Present:
		it.child = child
		j.judgeChild(it)
	case Missing:
		it.damaged(reason, "%s", message)
	default:
		it.unknown(reason, "%s", message)
	}
}

func (j *judge) judgeChild(it *item) {
	child := it.child
	it.list = slices.Clone(child.findings)
	if child.family().List() != it.ref.List {
		it.damaged(ReasonFamilyMismatch, "it stores family %s and stands in the list of family %s", child.family(), it.ref.List)
	}
	if child.Terminating {
		it.damaged(ReasonTerminating, "the object is being deleted")
	}
	j.judgeChildOwner(it)
	j.judgeChildName(it)
}

// judgeChildOwner tells the two generations apart, as HAPTIC's loader does: children
// that checkpoints share are labelled for and owned by the template; those of one
// checkpoint, published before sharing, are labelled for it and owned by it in any way.
func (j *judge) judgeChildOwner(it *item) {
	f, role := j.Checkpoint, it.child.role.Value()
	labelled := role.retainedFor == j.Template.UID
	foreign := j.Template.OwnerProblem(role.owner, role.namespace)
	if it.shared = labelled && foreign == ""; it.shared {
		return
	}
	own, want := LabelValue(f.Name), expectedOwner{KindCfg, f.Namespace, f.Name, f.UID}
	owned := slices.ContainsFunc(append([]Owner{role.owner}, it.child.owners...), func(o Owner) bool { return ownerProblem(o, role.namespace, want) == "" })
	if owned && role.runtimeConfig == own {
		return
	}
	// It is refused. What it comes closest to tells what is wrong with it.
	it.shared = labelled || role.runtimeConfig != own && role.owner.Kind != KindCfg
	switch {
	case it.shared && foreign != "":
		it.damaged(ReasonOwnerMismatch, "%s", foreign)
	case it.shared:
		it.mismatch(ReasonChildLabelMismatch, "label retained-for", j.Template.UID, role.retainedFor)
	case !owned:
		it.damaged(ReasonOwnerMismatch, "%s", controllerProblem(role.owner, role.namespace, want))
	default:
		it.mismatch(ReasonChildLabelMismatch, "label runtime-config", own, role.runtimeConfig)
	}
}

// judgeChildName requires the digest of the content at the end of the name, before
// the tail of shared children or of the checkpoint's own. Holdfast 0.1 left out the
// first.
func (j *judge) judgeChildName(it *item) {
	child := it.child
	if child.Sum == nil || !child.family().Valid() || child.Checksum == sealPrefix {
		return
	}
	tail := sharedTail
	if at := strings.LastIndex(j.Checkpoint.Name, retainedInfix); at >= 0 && !it.shared {
		tail = j.Checkpoint.Name[at:]
	}
	name, hasTail := strings.CutSuffix(child.Name, tail)
	hasTail = hasTail || it.shared && j.Checkpoint.StoredEvidence != ""
	suffix := func(checksum string) string {
		return ContentSuffix(child.Kind(), child.path(), checksum, child.family().IsCA())
	}
	// A checksum that is wrong while the name is right has its finding already.
	if hasTail && strings.HasSuffix(name, suffix(child.Checksum)) {
		return
	}
	computed := child.Checksum
	if !child.family().IsKeyed() {
		computed = child.fileChecksum()
	}
	if !hasTail || !strings.HasSuffix(name, suffix(computed)) {
		it.damaged(ReasonChildNameMismatch, "metadata.name: expected %s at its end", shown(suffix(computed)+tail))
	}
}
