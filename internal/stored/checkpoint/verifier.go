package checkpoint

import (
	"slices"
	"strings"
)

// VerifyInput holds everything that VerifySummary needs.
type VerifyInput struct {
	Template   TemplateRef
	Checkpoint *CheckpointSummary
	// Child looks up a referenced object in the checkpoint's namespace.
	Child func(kind, name string) (*ChildSummary, Presence)
	// Pointer is the pointer to the checkpoint, or nil if the checkpoint is not promoted.
	Pointer *Pointer
	// ContentChecksum returns the cached result of StreamContentChecksum for the content with this
	// evidence, which is a digest of the configuration, the plan and the artifacts. If the function is nil
	// or has no result, the verdict is Unknown at best.
	ContentChecksum func(evidence string) (checksum string, known bool)
}

// verifier holds the state of one verification.
type verifier struct {
	VerifyInput
	// Verification is the result so far.
	Verification
	// leadingFindings are reported before the findings of the artifacts, and trailingFindings
	// after them. A modified payload thus reports the modification first, and the resulting name
	// mismatch last.
	leadingFindings, trailingFindings findings
	// pairs has each file that the checkpoint declares (artifact), together with the object that stores it (child).
	pairs []artifactPair
	// partDamaged is true if the configuration, the plan or an artifact failed its own checks. The
	// digests over all parts must then differ too, so they are not compared.
	partDamaged bool
}

// VerifySummary computes the verdict for one checkpoint from summaries. It reports all findings
// except redundant ones: if one part is damaged, it omits the inevitable mismatches of the
// evidence, set ID and content checksum.
func VerifySummary(in VerifyInput) Verification {
	return (&verifier{VerifyInput: in}).run()
}

// run runs all checks. The order of the first ones matters: checkReferences starts a pair for each child,
// checkArtifacts completes the pairs with the declared artifacts, and checkAggregates hashes the pairs.
func (v *verifier) run() Verification {
	summary := v.Checkpoint
	v.Verification = Verification{
		Checksum:          summary.Checksum,
		ConfigurationPath: summary.Path,
		Configuration:     summary.Configuration,
		PlanID:            summary.PlanID,
	}
	v.leadingFindings = findings{object: summary.object, list: slices.Clone(summary.list)}
	v.trailingFindings.object = summary.object
	v.partDamaged = worstState(summary.list) == Damaged
	v.checkReferences()
	v.checkArtifacts()
	v.checkAggregates()
	v.checkBlobs()
	v.noteUnverifiableSeals()
	v.checkIdentity()
	v.checkReceipt()

	v.collectFindings()
	return v.Verification
}

func (v *verifier) noteUnverifiableSeals() {
	hasKeyedSeal := func(d Descriptor) bool { return d.Family.IsSealed() && !isSalted(d.Seal) }
	if slices.ContainsFunc(v.Checkpoint.Descriptors, hasKeyedSeal) {
		v.trailingFindings.note(CauseSealUnverifiable, "the seals of secret files cannot be verified without the installation's HMAC key; only their checksums were verified")
	}
}

// collectFindings copies the findings of all checks to the verdict, which gets the state of the worst one.
func (v *verifier) collectFindings() {
	v.Artifacts = slices.Grow(v.Artifacts, len(v.pairs))
	v.Findings = v.leadingFindings.list
	for i := range v.pairs {
		v.Findings = append(v.Findings, v.pairs[i].list...)
		v.Artifacts = append(v.Artifacts, v.pairs[i].verdict())
	}
	v.Findings = append(v.Findings, v.trailingFindings.list...)
	v.State, v.Cause, v.Message = primaryFinding(v.Findings)
	v.Reason = v.Cause.Reason()
}

// checkAggregates checks the total size and the digests that cover several parts: evidence, set ID
// and content checksum. It skips the digests if any part could not be read.
func (v *verifier) checkAggregates() {
	summary := v.Checkpoint
	sums, size, complete := v.sums()
	if limit := summary.maxTotalBytes(); size > limit {
		v.trailingFindings.damaged(CauseTooLarge, "the configuration and artifacts total %d bytes, which exceeds the limit of %d", size, limit)
	}
	if !complete {
		return
	}

	v.Evidence = Evidence(*summary.Configuration, summary.planJSON, sums)
	if v.partDamaged {
		return
	}
	if summary.StoredEvidence != "" && summary.StoredEvidence != v.Evidence {
		v.trailingFindings.mismatch(CauseEvidenceMismatch, "spec.retainedPlan: evidence", summary.StoredEvidence, v.Evidence)
		return
	}

	v.detectSetIDForm()
	v.checkContentChecksum()
}

// sums returns the sums of the artifacts in canonical order, the total size including the
// configuration, and whether every part could be read.
func (v *verifier) sums() (sums []ArtifactSum, size int64, complete bool) {
	sums = make([]ArtifactSum, 0, len(v.pairs))
	complete = v.Checkpoint.planReadable && v.Configuration != nil
	if v.Configuration != nil {
		size = v.Configuration.Size
	}

	for i := range v.pairs {
		pair := &v.pairs[i]
		known := pair.child != nil && pair.child.Sum != nil
		if known {
			size += pair.child.Sum.Size
		}
		if !pair.declared {
			continue
		}

		switch {
		case !known:
			complete = false
		case pair.Family.IsSealed():
			sums = append(sums, ArtifactSum{Descriptor: pair.Descriptor, Sum: NewSum([]byte(pair.Seal))})
		default:
			sums = append(sums, ArtifactSum{Descriptor: pair.Descriptor, Sum: *pair.child.Sum})
		}
	}
	return sums, size, complete
}

// detectSetIDForm finds the version of the algorithm (the form) that yields the stored set ID, which
// is a digest of the auxiliary files. If there is none,
// either a newer release wrote the set ID or it was modified. No known HAPTIC release loads such a
// checkpoint.
func (v *verifier) detectSetIDForm() {
	refs := v.Checkpoint.References
	if refs == nil || len(refs.Unsupported) > 0 || !strings.HasPrefix(refs.SetID, setIDPrefix) {
		return
	}

	checksums := make([]string, 0, len(v.pairs))
	for i := range v.pairs {
		if pair := &v.pairs[i]; pair.declared {
			checksums = append(checksums, pair.child.fileChecksum())
		}
	}

	v.SetIDs = newFileSet(v.Checkpoint.Descriptors, checksums).ids()
	v.SetIDForm = v.SetIDs[refs.SetID]
	if v.SetIDForm == 0 && refs.SetID == v.Checkpoint.SetIDAnnotation {
		v.trailingFindings.unknown(CauseUnsupportedSetID,
			"status.auxiliaryFiles.setID: %s does not match the files in any known form; it was modified or written by a newer release", quote(refs.SetID))
	}
}

func (v *verifier) checkContentChecksum() {
	checksum := ""
	known := false
	if v.ContentChecksum != nil {
		checksum, known = v.ContentChecksum(v.Evidence)
	}

	switch {
	case !known:
		v.trailingFindings.unknown(CauseVerifying, "spec.checksum: the content checksum has not been computed yet")
	case checksum != v.Checksum:
		v.trailingFindings.mismatch(CauseContentChecksumMismatch, "spec.checksum", v.Checksum, checksum)
	}
}

// checkIdentity checks the name, pointer, owner, deletion state and labels of the checkpoint.
func (v *verifier) checkIdentity() {
	summary := v.Checkpoint
	t := v.Template
	if summary.nameDigest != "" {
		if name := checkpointNameFor(t.Name, summary.nameDigest); name != summary.Name {
			v.trailingFindings.mismatch(CauseNameMismatch, "metadata.name", name, summary.Name)
		}
	}
	if p := v.Pointer; p != nil {
		if p.Name != summary.Name {
			v.trailingFindings.mismatch(CausePointerMismatch, "name in the pointer", summary.Name, p.Name)
		}
		if p.UID == "" || p.UID != summary.UID {
			v.trailingFindings.mismatch(CausePointerMismatch, "uid in the pointer", summary.UID, p.UID)
		}
		if p.Checksum != summary.Checksum {
			v.trailingFindings.mismatch(CausePointerMismatch, "checksum in the pointer", summary.Checksum, p.Checksum)
		}
	}
	if problem := t.OwnerProblem(summary.controller(), summary.Namespace); problem != "" {
		v.trailingFindings.damaged(CauseOwnerMismatch, "%s", problem)
	}
	if summary.Terminating {
		v.trailingFindings.damaged(CauseTerminating, "the object is being deleted")
	}
	if summary.TemplateLabel != t.Name && summary.TemplateLabel != LabelValue(t.Name) {
		v.trailingFindings.note(CauseLabelMismatch, "label template-config: expected %s, found %s", quote(t.Name),
			quote(summary.TemplateLabel))
	}
	if summary.RetainedFor != t.UID {
		v.trailingFindings.note(CauseLabelMismatch, "label retained-for: expected %s, found %s", quote(t.UID), quote(summary.RetainedFor))
	}
}

// checkReceipt looks for a receipt. A missing receipt is only a note, because whether the data is
// intact is independent of whether a worker ran it.
func (v *verifier) checkReceipt() {
	entries := v.Checkpoint.Receipts
	for i := range entries {
		if entries[i].Confirms(v.Checksum, v.PlanID) {
			v.Receipt = &entries[i]
			v.Acknowledged = true
			return
		}
	}

	switch len(entries) {
	case 0:
		v.trailingFindings.note(CauseReceiptMissing, "status.deployedToPods is empty")
	case 1:
		v.trailingFindings.note(CauseReceiptMissing, "status.deployedToPods: the entry of pod %s is not a valid receipt: %s",
			quote(entries[0].PodName), entries[0].whyNotReceipt(v.Checksum, v.PlanID))
	default:
		v.trailingFindings.note(CauseReceiptMissing, "status.deployedToPods: none of the %d entries is a valid receipt", len(entries))
	}
}
