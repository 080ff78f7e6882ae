package checkpoint

import "slices"

// A checkpoint lists its files twice: the payload declares them (artifacts), and the status references the objects that
// store them (children). This file joins the two lists into artifactPairs, and reports where they disagree.

// unpaired takes the place of the index in v.pairs for an artifact that has no child.
const unpaired = -1

// artifactKey is a map key made of a family, or a group of families, and a path or name.
type artifactKey struct {
	group Family
	path  string
}

// checkArtifacts matches the declared artifacts with the referenced children and checks each pair.
// Afterwards v.pairs has one pair per artifact in canonical order, followed by one pair per child that
// matches no artifact.
func (v *verifier) checkArtifacts() {
	summary := v.Checkpoint
	if len(summary.Descriptors) == 0 && !summary.planReadable {
		// The payload's artifact list could not be decoded, so take each file's family, name and
		// path from the object that stores it.
		for i := range v.pairs {
			v.pairs[i].describeFromChild()
		}
		return
	}

	matched, taken := v.matchChildren()
	pairs := make([]artifactPair, 0, len(summary.Descriptors))
	for d, i := range matched {
		pair := artifactPair{findings: findings{object: summary.object}}
		if i != unpaired {
			pair = v.pairs[i]
		}

		pair.Descriptor = summary.Descriptors[d]
		pair.declared = true
		v.checkArtifact(&pair)
		v.partDamaged = v.partDamaged || pair.hasContentDamage()
		pairs = append(pairs, pair)
	}

	for i, pair := range v.pairs {
		if !taken[i] {
			pair.describeFromChild()
			v.reportUndeclaredChild(&pair)
			pairs = append(pairs, pair)
		}
	}

	v.pairs = pairs
}

// describeFromChild sets the file's family, name and path from the object that stores it. It is
// used when the payload does not declare the file.
func (pair *artifactPair) describeFromChild() {
	if pair.child == nil {
		pair.Family = pair.ref.List
		return
	}
	pair.Descriptor = Descriptor{Family: pair.child.family(), Name: pair.child.fileName(), Path: pair.child.path()}
}

// hasContentDamage reports whether the file has damage other than a wrong owner or a pending
// deletion.
func (pair *artifactPair) hasContentDamage() bool {
	return slices.ContainsFunc(pair.list, func(f Finding) bool {
		return f.State == Damaged && f.Cause != CauseOwnerMismatch && f.Cause != CauseTerminating
	})
}

// matchChildren pairs the declared artifacts with the referenced children, which checkReferences has put into v.pairs.
// matched has the index in v.pairs for each descriptor, or unpaired. taken marks the children that have an artifact.
// Each pass considers only what is still unpaired:
//
//  1. The same path and family. This pairs everything in an intact checkpoint.
//  2. The same path and reference list, which finds a child with the wrong family.
//  3. The same position. See matchByPosition.
func (v *verifier) matchChildren() (matched []int, taken []bool) {
	descriptors := v.Checkpoint.Descriptors
	matched = slices.Repeat([]int{unpaired}, len(descriptors))
	taken = make([]bool, len(v.pairs))
	v.matchByPath(matched, taken, func(f Family) Family { return f })
	if slices.Contains(matched, unpaired) {
		v.matchByPath(matched, taken, Family.ReferenceList)
		v.matchByPosition(matched, taken)
	}
	return matched, taken
}

// matchByPath updates matched and taken. It pairs each unpaired artifact with the first free child that has the same path,
// and whose family is in the same group.
func (v *verifier) matchByPath(matched []int, taken []bool, group func(Family) Family) {
	byPath := make(map[artifactKey]int, len(v.pairs))
	for i, pair := range slices.Backward(v.pairs) {
		if pair.child != nil && !taken[i] {
			byPath[artifactKey{group(pair.child.family()), pair.child.path()}] = i
		}
	}

	for d, descriptor := range v.Checkpoint.Descriptors {
		key := artifactKey{group(descriptor.Family), descriptor.Path}
		if i, ok := byPath[key]; ok && matched[d] == unpaired {
			matched[d] = i
			taken[i] = true
			delete(byPath, key)
		}
	}
}

// matchByPosition updates matched and taken for each reference list that has as many unmatched children as unmatched
// artifacts. It pairs them in order, since both are sorted the same way. A child that is missing or has a wrong path is
// then reported on the artifact that it should store.
func (v *verifier) matchByPosition(matched []int, taken []bool) {
	descriptors := v.Checkpoint.Descriptors
	unmatched := make(map[Family][]int)
	for d, i := range matched {
		if i == unpaired {
			list := descriptors[d].Family.ReferenceList()
			unmatched[list] = append(unmatched[list], d)
		}
	}

	for list, artifacts := range unmatched {
		var objects []int
		for i := range v.pairs {
			if !taken[i] && v.pairs[i].ref.List == list {
				objects = append(objects, i)
			}
		}

		if len(artifacts) != len(objects) {
			continue
		}

		slices.SortStableFunc(artifacts, func(a, b int) int { return compareChecksumOrder(descriptors[a], descriptors[b]) })
		for n, d := range artifacts {
			matched[d] = objects[n]
			taken[objects[n]] = true
		}
	}
}

// checkArtifact checks a declared artifact against its child and the plan.
func (v *verifier) checkArtifact(pair *artifactPair) {
	d := pair.Descriptor
	child := pair.child
	if !d.Family.Valid() {
		pair.unknown(CauseUnsupportedFamily, "artifact %s has an unknown family, probably from a newer release", quote(d.Path))
		return
	}
	if child == nil {
		v.reportMissingChild(pair)
		return
	}
	if child.path() != d.Path && child.path() != "" {
		cause := CausePathMismatch
		if v.hasDuplicateChild(child) {
			cause = CauseDuplicateArtifact
		}

		pair.mismatch(cause, "path", d.Path, child.path())
	}
	if child.family() != d.Family && child.family().ReferenceList() == pair.ref.List {
		pair.mismatch(CauseFamilyMismatch, "family", d.Family.String(), child.family().String())
	}
	if d.Family.IsSealed() && child.family().IsSealed() {
		if seal := sealPrefix + d.Seal; child.Checksum != seal && !child.lacksSeal() {
			pair.mismatch(CauseSealMismatch, "seal", seal, child.Checksum)
		}
		if reads := child.attrs.Value().haproxyReads; reads != d.ReloadOnChange && child.family() == d.Family {
			pair.mismatch(CauseReloadFlagMismatch, "label marks the file as read by HAProxy", d.ReloadOnChange, reads)
		}
	}
	if d.Family.NamedByFile() && child.fileName() != d.Name {
		pair.mismatch(CauseFileNameMismatch, "spec.fileName", d.Name, child.fileName())
	}
	if file, ok := v.Checkpoint.planFileAt(d.RuntimePath); ok && child.Sum != nil {
		pair.checkContent(file)
	}
}

// reportMissingChild reports an artifact without a child. If the pair has a reference, lookUpChild
// has already reported the cause. The state is Unknown if the references are not committed yet, or
// if an unknown reference list could hold the child.
func (v *verifier) reportMissingChild(pair *artifactPair) {
	if pair.ref != nil {
		return
	}

	refs := v.Checkpoint.References
	switch {
	case refs == nil:
		pair.unknown(CauseUncommitted, "artifact %s: the references have not been committed yet", quote(pair.Path))
	case len(refs.Unsupported) > 0:
		pair.unknown(CauseUnsupportedFamily, "artifact %s of family %s: its object may be in an unknown reference list from a newer release",
			quote(pair.Path), pair.Family)
	default:
		pair.damaged(CauseArtifactMissing, "artifact %s of family %s: no referenced object stores it", quote(pair.Path), pair.Family)
	}
}

// checkContent compares the child's content with its plan entry.
func (pair *artifactPair) checkContent(file planFile) {
	child := pair.child
	if pair.Family.IsSealed() {
		if file.size != child.Sum.Size {
			pair.damaged(CausePlanDigestMismatch, "content: size does not match the plan")
		}
		return
	}
	if !pair.checkPlanFile("content", file, child.Sum) {
		return
	}

	bothHaveEntries := pair.Family == Map && child.family() == Map && file.entries != 0
	if bothHaveEntries && file.entries != child.entries {
		pair.damaged(CauseMapEntriesMismatch, "content: map entries do not match the plan")
	}
}

// hasDuplicateChild reports whether another referenced child has the same family and path.
func (v *verifier) hasDuplicateChild(child *ChildSummary) bool {
	return slices.ContainsFunc(v.pairs, func(pair artifactPair) bool {
		isOther := pair.child != nil && pair.child != child
		return isOther && pair.child.path() == child.path() && pair.child.family() == child.family()
	})
}

// reportUndeclaredChild reports a child that matches no artifact. The state is Unknown if an
// artifact of an unknown family has the child's path.
func (v *verifier) reportUndeclaredChild(pair *artifactPair) {
	child := pair.child
	if child == nil {
		return
	}

	switch {
	case v.hasDuplicateChild(child):
		pair.damaged(CauseDuplicateArtifact, "path: another referenced object also stores %s", quote(child.path()))
	case slices.ContainsFunc(v.Checkpoint.Descriptors, func(d Descriptor) bool { return !d.Family.Valid() && d.Path == child.path() }):
		pair.unknown(CauseUnsupportedFamily, "the object stores an artifact of an unknown family, probably from a newer release")
	default:
		pair.damaged(CauseUndeclaredChild, "no artifact is declared with path %s", quote(child.path()))
	}
}
