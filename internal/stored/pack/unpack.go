package pack

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// Restore verifies a checkpoint and returns its output as pods run it. The output is nil if the verdict is Damaged or
// some content could not be read. An intact checkpoint that cannot be unpacked is Unknown.
func Restore(b checkpoint.Bundle) (checkpoint.Verification, *checkpoint.Output) {
	verdict, stored := b.Verify()
	if stored == nil {
		return verdict, nil
	}
	output, err := Unpack(stored)
	if err != nil {
		verdict.AddUnsupported(fmt.Sprintf("%s/%s: cannot be unpacked, probably because a newer release wrote it: %v", checkpoint.KindCfg,
			b.Checkpoint.Name, err))
	}
	return verdict, output
}

// Unpack reverses Pack for the stored form of an output. The result has stored as its Packed, and shares its memory. A
// stored form that is not packed is returned as it is. An error never quotes a pack.
func Unpack(stored *checkpoint.Output) (*checkpoint.Output, error) {
	if !IsPacked(stored.Plan) {
		return stored, nil
	}

	o, paths, err := UnpackRecords(stored)
	if err != nil {
		return nil, err
	}

	contents, err := packedContents(stored, len(paths))
	if err != nil {
		return nil, err
	}

	for _, path := range paths {
		if contents[path] == nil {
			return nil, fmt.Errorf("no pack has the certificate %s", path)
		}

		o.Artifacts = append(o.Artifacts, checkpoint.NewArtifact(checkpoint.Certificate, path, contents[path]))
	}

	o.SortArtifacts()
	o.Plan.Files = o.PlanFiles()

	wantID := o.Plan.ID
	o.PlanJSON, err = o.Plan.AssignID()
	if err != nil {
		return nil, fmt.Errorf("encoding the plan: %w", err)
	}
	if o.Plan.ID != wantID {
		return nil, errors.New("the unpacked plan does not have its recorded ID")
	}
	if err := checkpoint.CheckPublishable(o); err != nil {
		return nil, err
	}
	return o, nil
}

// UnpackRecords is like Unpack, for readers without access to Secrets. It needs only the artifacts for which IsPartOfPlan is
// true. The packed certificates are missing from the result's artifacts and plan, and their paths are returned instead.
// The result must not be deployed.
func UnpackRecords(stored *checkpoint.Output) (o *checkpoint.Output, certificates []string, err error) {
	if !IsPacked(stored.Plan) {
		return stored, nil, nil
	}

	// A packed plan has a single section, whose name is sectionPrefix followed by the ID of the unpacked plan.
	sections := stored.Plan.Sections
	if len(sections) != 1 || !strings.HasPrefix(sections[0].Name, sectionPrefix) {
		return nil, nil, errors.New("the packed form has an unknown version")
	}

	joined := withoutChunks(stored)
	o = &checkpoint.Output{
		ConfigurationPath: stored.ConfigurationPath,
		Configuration:     stored.Configuration,
		Backends:          map[string]checkpoint.BackendText{},
		Artifacts: slices.DeleteFunc(slices.Clone(joined.Artifacts), func(a checkpoint.Artifact) bool {
			return IsInternal(a.Path)
		}),
		Packed: stored,
		Plan: &plan.Plan{
			SchemaVersion: plan.SchemaVersion,
			ID:            strings.TrimPrefix(sections[0].Name, sectionPrefix),
			Backends:      map[string]plan.Backend{},
			Profiles:      map[string]plan.Profile{},
			CRTLists:      stored.Plan.CRTLists,
			Files:         slices.DeleteFunc(slices.Clone(joined.Plan.Files), func(f plan.File) bool { return IsInternal(f.Path) }),
		},
	}
	o.Plan.Maps, err = mapsWithEntries(joined)
	if err != nil {
		return nil, nil, err
	}

	certificates, err = decodeRecords(internalFiles(joined)[RecordsPath].Content, o)
	if err != nil {
		return nil, nil, fmt.Errorf("decoding %s: %w", RecordsPath, err)
	}
	return o, certificates, nil
}

// IsPacked reports whether a stored plan is that of a packed form.
func IsPacked(stored *plan.Plan) bool {
	return stored.OmitsMapEntries() || slices.ContainsFunc(stored.Files, func(f plan.File) bool { return f.Path == RecordsPath })
}

// IsPartOfPlan reports whether a file has content that a packed plan omits, or is a chunk, from which the digest of the
// whole file follows. No such file is stored in a Secret.
func IsPartOfPlan(stored *plan.Plan, file checkpoint.Descriptor) bool {
	return file.Path == RecordsPath || IsChunk(file.Path) || (file.Family == checkpoint.Map && stored.OmitsMapEntries())
}

// mapsWithEntries returns the maps of the full plan.
func mapsWithEntries(stored *checkpoint.Output) (map[string]plan.Map, error) {
	if !stored.Plan.OmitsMapEntries() {
		return stored.Plan.Maps, nil
	}

	contents := map[string][]byte{}
	for _, a := range stored.Artifacts {
		if a.Family == checkpoint.Map {
			contents[a.RuntimePath] = a.Content
		}
	}

	full := maps.Clone(stored.Plan.Maps)
	limit := plan.LimitsFor(stored.Plan.IsChunked()).MapEntries()
	count := 0
	for _, path := range slices.Sorted(maps.Keys(full)) {
		content, found := contents[path]
		if !found {
			return nil, fmt.Errorf("the map file %q is missing", path)
		}

		m := plan.Map{Path: full[path].Path, Ordered: full[path].Ordered}
		for entry := range plan.MapLines(string(content)) {
			count++
			if count > limit {
				return nil, &plan.LimitError{What: "map entries", Limit: int64(limit)}
			}

			m.Entries = append(m.Entries, entry)
		}

		full[path] = m
	}
	return full, nil
}

// packedContents returns the files of all packs by path. It returns an error if there are more than limit.
func packedContents(stored *checkpoint.Output, limit int) (map[string][]byte, error) {
	contents := make(map[string][]byte, limit)
	count := 0
	for _, pack := range stored.Artifacts {
		if !IsPack(pack.Path) {
			continue
		}

		files, err := Certificates(pack.Content)
		if err != nil {
			return nil, fmt.Errorf("decoding %q: %w", pack.Path, err)
		}

		count += len(files)
		if count > limit {
			return nil, fmt.Errorf("the packs have files that %s does not list", RecordsPath)
		}

		for _, file := range files {
			contents[file.Path] = file.Content
		}
	}
	return contents, nil
}
