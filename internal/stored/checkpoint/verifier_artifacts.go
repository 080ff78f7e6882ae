package checkpoint

import "slices"

// A checkpoint lists its files twice: the payload declares them (artifacts), and the status references the objects that
// store them (children). This file pairs the two lists in artifactRows, and reports where they disagree.

// unpaired is the row index of an artifact that has no child.
const unpaired = -1

// artifactKey is a map key made of a family, or a group of families, and a path or name.
type artifactKey struct {
	group Family
	path  string
}

// checkArtifacts matches the declared artifacts with the referenced children and checks each pair.
// Afterwards v.rows has one row per artifact in canonical order, followed by one row per child that
// matches no artifact.
func (v *verifier) checkArtifacts() {
	summary := v.Checkpoint
	if len(summary.Descriptors) == 0 && !summary.planReadable {
		// The payload's artifact list could not be decoded, so take each file's family, name and
		// path from the object that stores it.
		for i := range v.rows {
			v.rows[i].describeFromChild()
		}
		return
	}

	matched, taken := v.matchChildren()
	rows := make([]artifactRow, 0, len(summary.Descriptors))
	for d, i := range matched {
		row := artifactRow{findings: findings{object: summary.object}}
		if i != unpaired {
			row = v.rows[i]
		}

		row.Descriptor = summary.Descriptors[d]
		row.declared = true
		v.checkArtifact(&row)
		v.partDamaged = v.partDamaged || row.hasContentDamage()
		rows = append(rows, row)
	}

	for i, row := range v.rows {
		if !taken[i] {
			row.describeFromChild()
			v.reportUndeclaredChild(&row)
			rows = append(rows, row)
		}
	}

	v.rows = rows
}

// describeFromChild sets the file's family, name and path from the object that stores it. It is
// used when the payload does not declare the file.
func (row *artifactRow) describeFromChild() {
	if row.child == nil {
		row.Family = row.ref.List
		return
	}
	row.Descriptor = Descriptor{Family: row.child.family(), Name: row.child.fileName(), Path: row.child.path()}
}

// hasContentDamage reports whether the file has damage other than a wrong owner or a pending
// deletion.
func (row *artifactRow) hasContentDamage() bool {
	return slices.ContainsFunc(row.list, func(f Finding) bool {
		return f.State == Damaged && f.Cause != CauseOwnerMismatch && f.Cause != CauseTerminating
	})
}

// matchChildren pairs the declared artifacts with the rows of the referenced children. matched has the row index for each
// descriptor, or unpaired, and taken marks the paired rows. Each pass considers only what is still unpaired:
//
//  1. The same path and family. This pairs everything in an intact checkpoint.
//  2. The same path and reference list, which finds a child with the wrong family.
//  3. The same position. See matchByPosition.
func (v *verifier) matchChildren() (matched []int, taken []bool) {
	descriptors := v.Checkpoint.Descriptors
	matched = slices.Repeat([]int{unpaired}, len(descriptors))
	taken = make([]bool, len(v.rows))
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
	byPath := make(map[artifactKey]int, len(v.rows))
	for i, row := range slices.Backward(v.rows) {
		if row.child != nil && !taken[i] {
			byPath[artifactKey{group(row.child.family()), row.child.path()}] = i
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
		for i := range v.rows {
			if !taken[i] && v.rows[i].ref.List == list {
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
func (v *verifier) checkArtifact(row *artifactRow) {
	d := row.Descriptor
	child := row.child
	if !d.Family.Valid() {
		row.unknown(CauseUnsupportedFamily, "artifact %s has an unknown family, probably from a newer release", quote(d.Path))
		return
	}
	if child == nil {
		v.reportMissingChild(row)
		return
	}
	if child.path() != d.Path && child.path() != "" {
		cause := CausePathMismatch
		if v.hasDuplicateChild(child) {
			cause = CauseDuplicateArtifact
		}

		row.mismatch(cause, "path", d.Path, child.path())
	}
	if child.family() != d.Family && child.family().ReferenceList() == row.ref.List {
		row.mismatch(CauseFamilyMismatch, "family", d.Family.String(), child.family().String())
	}
	if d.Family.IsSealed() && child.family().IsSealed() {
		if seal := sealPrefix + d.Seal; child.Checksum != seal && !child.lacksSeal() {
			row.mismatch(CauseSealMismatch, "seal", seal, child.Checksum)
		}
		if reads := child.attrs.Value().haproxyReads; reads != d.ReloadOnChange && child.family() == d.Family {
			row.mismatch(CauseReloadFlagMismatch, "label marks the file as read by HAProxy", d.ReloadOnChange, reads)
		}
	}
	if d.Family.NamedByFile() && child.fileName() != d.Name {
		row.mismatch(CauseFileNameMismatch, "spec.fileName", d.Name, child.fileName())
	}
	if file, ok := v.Checkpoint.planFileAt(d.RuntimePath); ok && child.Sum != nil {
		row.checkContent(file)
	}
}

// reportMissingChild reports an artifact without a child. If the row has a reference, lookUpChild
// has already reported the cause. The state is Unknown if the references are not committed yet, or
// if an unknown reference list could hold the child.
func (v *verifier) reportMissingChild(row *artifactRow) {
	if row.ref != nil {
		return
	}

	refs := v.Checkpoint.References
	switch {
	case refs == nil:
		row.unknown(CauseUncommitted, "artifact %s: the references have not been committed yet", quote(row.Path))
	case len(refs.Unsupported) > 0:
		row.unknown(CauseUnsupportedFamily, "artifact %s of family %s: its object may be in an unknown reference list from a newer release",
			quote(row.Path), row.Family)
	default:
		row.damaged(CauseArtifactMissing, "artifact %s of family %s: no referenced object stores it", quote(row.Path), row.Family)
	}
}

// checkContent compares the child's content with its plan entry.
func (row *artifactRow) checkContent(file planFile) {
	child := row.child
	if row.Family.IsSealed() {
		if file.size != child.Sum.Size {
			row.damaged(CausePlanDigestMismatch, "content: size does not match the plan")
		}
		return
	}
	if !row.checkPlanFile("content", file, child.Sum) {
		return
	}

	bothHaveEntries := row.Family == Map && child.family() == Map && file.entries != 0
	if bothHaveEntries && file.entries != child.entries {
		row.damaged(CauseMapEntriesMismatch, "content: map entries do not match the plan")
	}
}

// hasDuplicateChild reports whether another referenced child has the same family and path.
func (v *verifier) hasDuplicateChild(child *ChildSummary) bool {
	return slices.ContainsFunc(v.rows, func(row artifactRow) bool {
		isOther := row.child != nil && row.child != child
		return isOther && row.child.path() == child.path() && row.child.family() == child.family()
	})
}

// reportUndeclaredChild reports a child that matches no artifact. The state is Unknown if an
// artifact of an unknown family has the child's path.
func (v *verifier) reportUndeclaredChild(row *artifactRow) {
	child := row.child
	if child == nil {
		return
	}

	switch {
	case v.hasDuplicateChild(child):
		row.damaged(CauseDuplicateArtifact, "path: another referenced object also stores %s", quote(child.path()))
	case slices.ContainsFunc(v.Checkpoint.Descriptors, func(d Descriptor) bool { return !d.Family.Valid() && d.Path == child.path() }):
		row.unknown(CauseUnsupportedFamily, "the object stores an artifact of an unknown family, probably from a newer release")
	default:
		row.damaged(CauseUndeclaredChild, "no artifact is declared with path %s", quote(child.path()))
	}
}
