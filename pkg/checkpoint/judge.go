package checkpoint

import (
	"slices"
	"strings"
)

// Input is everything a verdict depends on.
type Input struct {
	Template   Template
	Checkpoint *CheckpointFacts
	// Child looks a referenced object up in the checkpoint's namespace.
	Child func(kind, name string) (*ChildFacts, Presence)
	// Pointer is the promoted pointer that names the checkpoint; nil without one.
	Pointer *Pointer
	// ContentChecksum tells the content checksum of the bytes with this evidence,
	// remembered from a stream. Nil, or not known, leaves the verdict Unknown.
	ContentChecksum func(evidence string) (checksum string, known bool)
}

// judge is one judgement in progress.
type judge struct {
	Input
	// Verdict is what was found so far.
	Verdict
	// before are findings on content and children, after those on identity: a
	// changed payload tells what changed before it tells that the name no longer fits.
	before, after findings
	items         []item
	// partDamaged tells that the bytes or the declaration of some part have failed
	// a check of their own. What binds the parts together then fails too, which
	// would tell nothing new.
	partDamaged bool
}

// Judge computes the verdict on one checkpoint. It never stops at the first
// finding, and leaves out only findings that repeat another: where a part is
// damaged, evidence, set ID and content checksum of the whole differ by necessity.
func Judge(in Input) Verdict {
	return (&judge{Input: in}).judge()
}

func (j *judge) judge() Verdict {
	f := j.Checkpoint
	j.Verdict = Verdict{Checksum: f.Checksum, ConfigurationPath: f.Path, Configuration: f.Configuration, PlanID: f.PlanID}
	j.before = findings{object: f.object, list: slices.Clone(f.list)}
	j.after.object = f.object
	j.partDamaged = worstOf(f.list) == Damaged
	j.judgeReferences()
	j.judgeArtifacts()
	j.judgeWhole()
	j.judgeBlobs()
	if slices.ContainsFunc(f.Descriptors, func(d Descriptor) bool { return d.Family.IsKeyed() }) {
		j.after.note(ReasonSealUnverifiable, "secret files have a keyed digest, which cannot be recomputed: only their checksums were compared")
	}
	j.judgeIdentity()
	j.judgeReceipt()

	j.Findings, j.Artifacts = j.before.list, slices.Grow(j.Artifacts, len(j.items))
	for i := range j.items {
		j.Findings = append(j.Findings, j.items[i].list...)
		j.Artifacts = append(j.Artifacts, j.items[i].verdict())
	}
	j.Findings = append(j.Findings, j.after.list...)
	j.State, j.Reason, j.Message = summaryOf(j.Findings)
	return j.Verdict
}

// judgeWhole compares what binds configuration, plan and artifacts together, unless
// some of it cannot be read.
func (j *judge) judgeWhole() {
	f := j.Checkpoint
	sums, size, complete := j.sums()
	if size > MaxTotal {
		j.after.damaged(ReasonTooLarge, "configuration and artifacts are %d bytes together, the bound is %d", size, MaxTotal)
	}
	if !complete {
		return
	}
	j.Evidence = Evidence(*f.Configuration, f.planJSON, sums)
	switch {
	case j.partDamaged:
	case f.StoredEvidence != "" && f.StoredEvidence != j.Evidence:
		j.after.mismatch(ReasonEvidenceMismatch, "spec.retainedPlan: evidence", f.StoredEvidence, j.Evidence)
	default:
		j.judgeSetIdentity()
		j.judgeContentChecksum()
	}
}

// sums are the artifacts' sums in walk order, and whether all are known.
func (j *judge) sums() (sums []DescribedSum, size int64, complete bool) {
	sums = make([]DescribedSum, 0, len(j.items))
	complete = j.Checkpoint.readable && j.Configuration != nil
	if j.Configuration != nil {
		size = j.Configuration.Size
	}
	for i := range j.items {
		it := &j.items[i]
		known := it.child != nil && it.child.Sum != nil
		if known {
			size += it.child.Sum.Size
		}
		switch {
		case !it.declared:
		case !known:
			complete = false
		case it.Family.IsKeyed():
			sums = append(sums, DescribedSum{Descriptor: it.Descriptor, Sum: Summarize([]byte(it.Seal))})
		default:
			sums = append(sums, DescribedSum{Descriptor: it.Descriptor, Sum: *it.child.Sum})
		}
	}
	return sums, size, complete
}

// judgeSetIdentity finds the form in which the set ID is that of the files. A set ID
// of no known form may be of a later release, or replaced: no known release loads
// the checkpoint.
func (j *judge) judgeSetIdentity() {
	refs := j.Checkpoint.References
	if refs == nil || len(refs.Unsupported) > 0 || !strings.HasPrefix(refs.SetID, setIDPrefix) {
		return
	}
	checksums := make([]string, 0, len(j.items))
	for i := range j.items {
		if it := &j.items[i]; it.declared {
			checksums = append(checksums, it.child.fileChecksum())
		}
	}
	j.SetIDs = newFileSet(j.Checkpoint.Descriptors, checksums).ids()
	if j.SetIDForm = j.SetIDs[refs.SetID]; j.SetIDForm == 0 && refs.SetID == j.Checkpoint.SetIDAnnotation {
		j.after.unknown(ReasonUnsupportedSetID,
			"status.auxiliaryFiles.setID: %s is of an unknown form: it was replaced, or a later release wrote it", shown(refs.SetID))
	}
}

func (j *judge) judgeContentChecksum() {
	checksum, known := "", false
	if j.ContentChecksum != nil {
		checksum, known = j.ContentChecksum(j.Evidence)
	}
	switch {
	case !known:
		j.after.unknown(ReasonVerifying, "spec.checksum: the content has not been read as a whole yet")
	case checksum != j.Checksum:
		j.after.mismatch(ReasonContentChecksumMismatch, "spec.checksum", j.Checksum, checksum)
	}
}

// judgeIdentity checks name, pointer, owner and labels of the checkpoint.
func (j *judge) judgeIdentity() {
	f, t := j.Checkpoint, j.Template
	if f.binding != "" {
		if name := checkpointNameFor(t.Name, f.binding); name != f.Name {
			j.after.mismatch(ReasonNameMismatch, "metadata.name", name, f.Name)
		}
	}
	if p := j.Pointer; p != nil {
		if p.Name != f.Name {
			j.after.mismatch(ReasonPointerMismatch, "name in the pointer", f.Name, p.Name)
		}
		if p.UID == "" || p.UID != f.UID {
			j.after.mismatch(ReasonPointerMismatch, "uid in the pointer", f.UID, p.UID)
		}
		if p.Checksum != f.Checksum {
			j.after.mismatch(ReasonPointerMismatch, "checksum in the pointer", f.Checksum, p.Checksum)
		}
	}
	if problem := t.OwnerProblem(f.controller(), f.Namespace); problem != "" {
		j.after.damaged(ReasonOwnerMismatch, "%s", problem)
	}
	if f.Terminating {
		j.after.damaged(ReasonTerminating, "the object is being deleted")
	}
	if f.TemplateLabel != t.Name && f.TemplateLabel != LabelValue(t.Name) {
		j.after.note(ReasonLabelMismatch, "label template-config: expected %s, found %s", shown(t.Name), shown(f.TemplateLabel))
	}
	if f.RetainedFor != t.UID {
		j.after.note(ReasonLabelMismatch, "label retained-for: expected %s, found %s", shown(t.UID), shown(f.RetainedFor))
	}
}

// judgeReceipt looks for a receipt. Its absence lowers no verdict: whether the
// bytes are sound and whether a worker ran them are two questions.
func (j *judge) judgeReceipt() {
	entries := j.Checkpoint.Receipts
	for i := range entries {
		if entries[i].Confirms(j.Checksum, j.PlanID) {
			j.Receipt, j.Acknowledged = &entries[i], true
			return
		}
	}
	switch len(entries) {
	case 0:
		j.after.note(ReasonReceiptMissing, "status.deployedToPods is empty")
	case 1:
		j.after.note(ReasonReceiptMissing, "status.deployedToPods: the entry of pod %s proves nothing: %s",
			shown(entries[0].PodName), entries[0].doubt(j.Checksum, j.PlanID))
	default:
		j.after.note(ReasonReceiptMissing, "status.deployedToPods: none of %d entries proves that a worker ran the output", len(entries))
	}
}
