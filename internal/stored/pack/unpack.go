package pack

import (
	"errors"
	"fmt"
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
		verdict.AddUnsupported(fmt.Sprintf("%s/%s: cannot be unpacked, probably because a newer release wrote it: %v", checkpoint.KindCfg, b.Checkpoint.Name, err))
	}
	return verdict, output
}

// Unpack reverses Pack for the stored form of an output. The result has stored as its Packed, and shares its memory. A
// stored form that is not packed is returned as it is. An error never quotes a pack.
func Unpack(stored *checkpoint.Output) (*checkpoint.Output, error) {
	if !isPacked(stored) {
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

// UnpackRecords is like Unpack, for readers without access to Secrets. Of the artifacts' contents, it needs only the
// records file. The packed certificates are missing from the result's artifacts and plan, and their paths are returned
// instead. The result must not be deployed.
func UnpackRecords(stored *checkpoint.Output) (o *checkpoint.Output, certificates []string, err error) {
	if !isPacked(stored) {
		return stored, nil, nil
	}
	// A packed plan has a single section, whose name is sectionPrefix followed by the ID of the unpacked plan.
	sections := stored.Plan.Sections
	if len(sections) != 1 || !strings.HasPrefix(sections[0].Name, sectionPrefix) {
		return nil, nil, errors.New("the packed form has an unknown version")
	}
	o = &checkpoint.Output{
		ConfigurationPath: stored.ConfigurationPath,
		Configuration:     stored.Configuration,
		Backends:          map[string]checkpoint.BackendText{},
		Artifacts:         slices.DeleteFunc(slices.Clone(stored.Artifacts), func(a checkpoint.Artifact) bool { return IsInternal(a.Path) }),
		Packed:            stored,
		Plan: &plan.Plan{
			SchemaVersion: stored.Plan.SchemaVersion,
			ID:            strings.TrimPrefix(sections[0].Name, sectionPrefix),
			Backends:      map[string]plan.Backend{},
			Profiles:      map[string]plan.Profile{},
			Maps:          stored.Plan.Maps,
			CRTLists:      stored.Plan.CRTLists,
			Files:         slices.DeleteFunc(slices.Clone(stored.Plan.Files), func(f plan.File) bool { return IsInternal(f.Path) }),
		},
	}
	certificates, err = decodeRecords(internalFiles(stored)[RecordsPath].Content, o)
	if err != nil {
		return nil, nil, fmt.Errorf("decoding %s: %w", RecordsPath, err)
	}
	return o, certificates, nil
}

func isPacked(stored *checkpoint.Output) bool {
	return slices.ContainsFunc(stored.Plan.Files, func(f plan.File) bool { return f.Path == RecordsPath })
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
