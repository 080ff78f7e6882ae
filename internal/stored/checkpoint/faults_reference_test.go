package checkpoint

import "testing"

func referenceFaults() []fault {
	return []fault{
		{
			name:   "a promoted checkpoint without references",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.References = nil },
			state:  Damaged, row: "every", causes: append([]Cause{CauseReferencesMissing}, repeat(CauseUncommitted, 7)...),
		},
		{
			name: "a checkpoint that is being published has no references yet",
			change: func(_ *testing.T, f *fixture) {
				f.checkpoint.References = nil
				f.pointer = nil
			},
			state: Unknown, row: "every", causes: repeat(CauseUncommitted, 8),
		},
		{
			name:   "the set ID annotation changed",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.SetIDAnnotation = "content-sha256:" + refHex("x") },
			state:  Damaged, causes: []Cause{CauseSetIDMismatch},
		},
		{
			name: "the set ID annotation is ahead of an unpromoted checkpoint's references",
			change: func(_ *testing.T, f *fixture) {
				f.checkpoint.SetIDAnnotation = "content-sha256:" + refHex("x")
				f.pointer = nil
			},
			state: Unknown, causes: []Cause{CauseUncommitted},
		},
		{
			name:   "the committed set ID changed",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.References.SetID = "content-sha256:" + refHex("x") },
			state:  Damaged, causes: []Cause{CauseSetIDMismatch},
		},
		{
			name:   "the annotation and the committed set ID changed to the same value",
			change: setID("content-sha256:" + refHex("x")),
			state:  Unknown, causes: []Cause{CauseUnsupportedSetID},
		},
		{
			name:   "the set ID has the form used before ADR-0031",
			change: setID("sha256:" + refHex("x")),
			state:  Unknown, causes: []Cause{CauseUnsupportedSetID},
		},
		{
			name:   "a reference is missing",
			change: func(t *testing.T, f *fixture) { dropReference(t, f, certificateRow) },
			state:  Damaged, row: certificateRow, causes: []Cause{CauseArtifactMissing},
		},
		{
			name:   "a reference is duplicated",
			change: func(t *testing.T, f *fixture) { addReference(f, *f.reference(t, mapRow)) },
			state:  Damaged, causes: []Cause{CauseDuplicateReference},
		},
		{
			name:   "a reference has a different kind",
			change: func(t *testing.T, f *fixture) { f.reference(t, certificateRow).Kind = "HAProxyMapFile" },
			state:  Damaged, row: certificateRow, causes: []Cause{CauseReferenceInvalid, CauseArtifactMissing},
		},
		{
			name:   "a reference has a different namespace",
			change: func(t *testing.T, f *fixture) { f.reference(t, mapRow).Namespace = "elsewhere" },
			state:  Damaged, row: mapRow, causes: []Cause{CauseReferenceInvalid, CauseArtifactMissing},
		},
		{
			name:   "a reference has no namespace",
			change: func(t *testing.T, f *fixture) { f.reference(t, mapRow).Namespace = "" },
			state:  Damaged, row: mapRow, causes: []Cause{CauseReferenceInvalid, CauseArtifactMissing},
		},
		{
			name:   "a reference has no name",
			change: func(t *testing.T, f *fixture) { f.reference(t, mapRow).Name = "" },
			state:  Damaged, row: mapRow, causes: []Cause{CauseReferenceInvalid, CauseArtifactMissing},
		},
		{
			name:   "a reference names a nonexistent object",
			change: func(t *testing.T, f *fixture) { f.reference(t, certificateRow).Name = "nothing" },
			state:  Damaged, row: certificateRow, causes: []Cause{CauseChildMissing},
		},
		{
			name:   "there is an unknown reference list",
			change: func(_ *testing.T, f *fixture) { f.checkpoint.References.Unsupported = []string{"secretMaps"} },
			state:  Unknown, causes: []Cause{CauseUnsupportedFamily},
		},
		{
			name: "a child is only referenced in an unknown list",
			change: func(t *testing.T, f *fixture) {
				dropReference(t, f, certificateRow)
				f.checkpoint.References.Unsupported = []string{"keyedCertificates"}
			},
			state: Unknown, row: certificateRow, causes: []Cause{CauseUnsupportedFamily, CauseUnsupportedFamily},
		},
		{
			name: "the set ID covers an unknown list",
			change: func(t *testing.T, f *fixture) {
				setID("content-sha256:"+refHex("x"))(t, f)
				f.checkpoint.References.Unsupported = []string{"secretMaps"}
			},
			state: Unknown, causes: []Cause{CauseUnsupportedFamily},
		},
		{
			name: "an undeclared child is referenced",
			change: func(t *testing.T, f *fixture) {
				f.files = append(f.files, refFile{family: 3, name: "x.pem", path: "/x.pem", runtime: "x.pem", content: "x"})
				f.addChild(t, f.files[7])
				f.files = f.files[:7]
			},
			state: Damaged, row: "x.pem", causes: []Cause{CauseUndeclaredChild},
		},
		{
			name: "the order of references does not matter",
			change: func(_ *testing.T, f *fixture) {
				l := f.checkpoint.References.Lists
				l[0], l[1], l[2], l[6] = l[1], l[0], l[6], l[2]
			},
			state: Verified,
		},
		{
			name: "too many references",
			change: func(t *testing.T, f *fixture) {
				for len(f.checkpoint.References.Lists) <= MaxFiles {
					addReference(f, *f.reference(t, mapRow))
				}
			},
			state: Damaged, causes: append([]Cause{CauseTooManyFiles}, repeat(CauseDuplicateReference, maxFindings-1)...),
		},
	}
}

func setID(id string) func(*testing.T, *fixture) {
	return func(_ *testing.T, f *fixture) {
		f.checkpoint.SetIDAnnotation = id
		f.checkpoint.References.SetID = id
	}
}

func addReference(f *fixture, ref Reference) {
	f.checkpoint.References.Lists = append(f.checkpoint.References.Lists, ref)
}

func dropReference(t *testing.T, f *fixture, runtime string) {
	t.Helper()
	name := f.reference(t, runtime).Name
	var left []Reference
	for _, ref := range f.checkpoint.References.Lists {
		if ref.Name != name {
			left = append(left, ref)
		}
	}
	f.checkpoint.References.Lists = left
}
