package checkpoint

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/intern"
)

// A checkpoint describes its content several times: in the plan, in the payload's lists of backends and artifacts, and
// in the configuration itself. The checks in this file record a finding wherever those disagree. They need no child objects.

// checkBackends verifies the digests of each backend in the plan, against both its record and the
// body and comment lines stored in the payload.
func (c *CheckpointSummary) checkBackends(p *payload) {
	declared := p.decoded.Plan.Backends
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		backend := declared[name]
		c.checkKey(CauseBackendsMismatch, "backends", name, backend.Name)
		if !p.decoded.VerifyRecordDigest(name) {
			c.damaged(CauseBackendRecordMismatch, "spec.retainedPlan: the record of backend %s does not match its recordDigest %s",
				quote(name), quote(backend.RecordDigest))
		}

		text, ok := p.inner.Backends[name]
		if !ok {
			c.damaged(CauseBackendsMismatch, "spec.retainedPlan: backend %s is in the plan, but its body and comments are missing", quote(name))
			continue
		}

		c.checkDigest(CauseBackendTextMismatch, "body of backend", name, backend.BodyDigest, plan.LinesDigest(text.Body))
		c.checkDigest(CauseBackendTextMismatch, "comments of backend", name, backend.CommentsDigest, plan.LinesDigest(text.Comments))
	}

	for _, name := range slices.Sorted(maps.Keys(p.inner.Backends)) {
		if _, ok := declared[name]; !ok {
			c.damaged(CauseBackendsMismatch, "spec.retainedPlan: backend %s is not in the plan", quote(name))
		}
	}
}

// checkKey verifies that a map key in the plan equals the name or path in its value.
func (c *CheckpointSummary) checkKey(cause Cause, field, key, own string) {
	if own != key {
		c.damaged(cause, "spec.retainedPlan: plan.%s: entry %s is stored under the key %s", field, quote(own), quote(key))
	}
}

func (c *CheckpointSummary) checkDigest(cause Cause, what, name, expected, found string) {
	if expected != found {
		c.damaged(cause, "spec.retainedPlan: %s %s: expected digest %s, found %s", what, quote(name), quote(expected), quote(found))
	}
}

// checkPlanFiles checks plan.files. It also fills c.files, with which the verifier later compares the content of the children.
func (c *CheckpointSummary) checkPlanFiles(p *plan.Plan) {
	artifacts := make(map[string]*Descriptor, len(c.Descriptors))
	for i := range c.Descriptors {
		if artifact := &c.Descriptors[i]; artifacts[artifact.RuntimePath] == nil && artifact.RuntimePath != plan.ConfigPath {
			artifacts[artifact.RuntimePath] = artifact
		}
	}

	// 1. Each listed file must be the configuration or a declared artifact.
	seen := make(map[string]bool, len(p.Files))
	mapFiles := map[string]bool{} // map files that need an entry in plan.maps
	c.files = make([]planFile, 0, len(p.Files))
	for i := range p.Files {
		file := &p.Files[i]
		artifact := artifacts[file.Path] // the first artifact, if several have this path
		kept := newPlanFile(file, artifact)
		if m, ok := p.Maps[file.Path]; ok && !seen[file.Path] && !p.OmitsMapEntries() {
			kept.entries = entriesDigest(slices.Values(m.Entries))
		}

		c.files = append(c.files, kept)
		if seen[file.Path] {
			c.damaged(CausePlanFilesMismatch, "plan file %s is listed twice", quote(file.Path))
		} else {
			c.checkFileIsDeclared(file, artifact)
		}

		seen[file.Path] = true
		if needsMapEntries(file, artifact) {
			mapFiles[file.Path] = true
		}
	}

	slices.SortStableFunc(c.files, func(a, b planFile) int { return strings.Compare(a.path, b.path) })

	// 2. The configuration and each artifact must be listed.
	if !seen[plan.ConfigPath] {
		c.damaged(CausePlanFilesMismatch, "the plan does not list the configuration file")
	}

	for _, artifact := range c.Descriptors {
		if !seen[artifact.RuntimePath] {
			c.damaged(CausePlanFilesMismatch, "artifact %s is not listed in the plan", quote(artifact.RuntimePath))
		}
	}

	// 3. The list must agree with plan.maps, and with the configuration's size and digest.
	c.checkMaps(p, mapFiles)
	if file, ok := c.planFileAt(plan.ConfigPath); ok && c.Configuration != nil {
		c.checkPlanFile("spec.content", file, c.Configuration)
	}
}

// newPlanFile returns the part of a plan's file that a summary keeps. It shares the path's memory with artifact, if any.
func newPlanFile(file *plan.File, artifact *Descriptor) planFile {
	if artifact == nil {
		return planFile{path: intern.String(file.Path), digest: file.Digest, size: file.Size}
	}
	return planFile{path: artifact.RuntimePath, digest: file.Digest, size: file.Size}
}

// needsMapEntries reports whether plan.maps must list a file. artifact may be nil.
func needsMapEntries(file *plan.File, artifact *Descriptor) bool {
	if artifact == nil {
		return file.Kind == plan.FileMap
	}
	return artifact.Family == Map // a sensitive map has the same kind, but no entries in the plan
}

// checkFileIsDeclared verifies that a plan's file is the configuration, or matches its artifact, which is nil if it has none.
func (c *CheckpointSummary) checkFileIsDeclared(file *plan.File, artifact *Descriptor) {
	switch {
	case file.Path == plan.ConfigPath:
		if file.Kind != plan.FileConfig {
			c.mismatch(CauseFileKindMismatch, "plan file "+plan.ConfigPath+": kind", plan.FileConfig, file.Kind)
		}
	case artifact == nil:
		c.damaged(CausePlanFilesMismatch, "plan file %s has no matching artifact", quote(file.Path))
	case artifact.Family.Valid():
		c.checkPlanArtifact(file, artifact)
	}
}

// checkPlanArtifact verifies that the plan and the payload's artifact list agree on a file's kind,
// its reload flag and, for a secret file, its seal (HMAC).
func (c *CheckpointSummary) checkPlanArtifact(file *plan.File, d *Descriptor) {
	where := func() string { return "plan file " + quote(file.Path) }
	switch {
	case file.Kind != d.Family.FileKind():
		c.mismatch(CauseFileKindMismatch, where()+": kind", d.Family.FileKind(), file.Kind)
	case file.Seal != d.Seal:
		c.mismatch(CauseSealMismatch, where()+": seal", d.Seal, file.Seal)
	case file.Seal != "" && file.Digest != "":
		c.damaged(CauseSealMismatch, "%s has both a digest and a seal", where())
	case file.ReloadOnChange != d.ReloadOnChange:
		c.mismatch(CauseReloadFlagMismatch, where()+": reloadOnChange", d.ReloadOnChange, file.ReloadOnChange)
	}
}

// checkMaps verifies that plan.maps has an entry for each path in mapFiles and for no other path.
// It consumes mapFiles. It also checks the keys of plan.crtLists.
func (c *CheckpointSummary) checkMaps(p *plan.Plan, mapFiles map[string]bool) {
	for _, key := range slices.Sorted(maps.Keys(p.Maps)) {
		c.checkKey(CauseMapsMismatch, "maps", key, p.Maps[key].Path)
		if !mapFiles[key] {
			c.damaged(CauseMapsMismatch, "spec.retainedPlan: plan.maps: %s is not a map file in plan.files", quote(key))
		}

		delete(mapFiles, key)
	}

	for _, path := range slices.Sorted(maps.Keys(mapFiles)) {
		c.damaged(CauseMapsMismatch, "spec.retainedPlan: plan.maps: the entries of %s are missing", quote(path))
	}

	for _, key := range slices.Sorted(maps.Keys(p.CRTLists)) {
		c.checkKey(CauseCRTListsMismatch, "crtLists", key, p.CRTLists[key].Path)
	}
}

// checkPlanFile verifies the size and digest of content against its plan entry and reports whether
// both match.
func (f *findings) checkPlanFile(field string, file planFile, sum *Sum) bool {
	switch {
	case file.size != sum.Size:
		f.mismatch(CausePlanDigestMismatch, field+": size in the plan", file.size, sum.Size)
	case file.digest != sum.PlanDigest:
		f.mismatch(CausePlanDigestMismatch, field+": digest in the plan", file.digest, sum.PlanDigest)
	default:
		return true
	}
	return false
}

// checkSections verifies that the plan's sections cover the configuration exactly, and that
// backend and profile sections match their plan entries. It stops at a length that is out of
// range, because all later offsets would be wrong. It continues after a wrong digest.
func (c *CheckpointSummary) checkSections(p *plan.Plan, configuration []byte) {
	rest := configuration
	backends := make(map[string]bool, len(p.Backends))
	profiles := map[string]bool{}
	for i, s := range p.Sections {
		if s.Length < 0 || s.Length > int64(len(rest)) {
			c.damaged(CauseSectionMismatch, "section %d %s: length is %d, but %d bytes of the configuration remain",
				i, quote(s.Name), s.Length, len(rest))
			return
		}

		text := rest[:s.Length]
		rest = rest[s.Length:]
		digest := plan.Digest(text)
		if digest != s.TextDigest {
			c.damaged(CauseSectionMismatch, "section %d %s: expected digest %s, found %s",
				i, quote(s.Name), quote(s.TextDigest), quote(digest))
		}

		switch s.Kind {
		case plan.SectionCore:
		case plan.SectionBackend:
			c.checkSectionUnique(s, backends)
			if backend, ok := p.Backends[s.Name]; !ok {
				c.damaged(CauseBackendsMismatch, "section %d: backend %s is not in the plan", i, quote(s.Name))
			} else {
				c.checkDigest(CauseBackendTextMismatch, "section of backend", s.Name, backend.TextDigest, s.TextDigest)
			}
		case plan.SectionProfile:
			c.checkSectionUnique(s, profiles)
			if profile, ok := p.Profiles[s.Name]; !ok {
				c.damaged(CauseProfilesMismatch, "section %d: profile %s is not in the plan", i, quote(s.Name))
			} else if digest == s.TextDigest {
				_, body, _ := bytes.Cut(text, []byte("\n"))
				c.checkDigest(CauseProfileTextMismatch, "body of profile", s.Name, profile.BodyDigest, plan.Digest(body))
			}
		default:
			c.damaged(CauseSectionKindMismatch, "section %d %s has unknown kind %s", i, quote(s.Name), quote(s.Kind))
		}
	}

	if len(rest) > 0 {
		c.damaged(CauseSectionMismatch, "the last %d bytes of the configuration are not covered by any section", len(rest))
	}

	c.checkUnused(p, backends, profiles)
}

// checkSectionUnique reports a section whose name is already in seen, and adds the name.
func (c *CheckpointSummary) checkSectionUnique(s plan.Section, seen map[string]bool) {
	if seen[s.Name] {
		c.damaged(CauseDuplicateSection, "two %s sections are named %s", s.Kind, quote(s.Name))
	}
	seen[s.Name] = true
}

// checkUnused reports backends and profiles in the plan that have no section.
func (c *CheckpointSummary) checkUnused(p *plan.Plan, backends, profiles map[string]bool) {
	for _, name := range slices.Sorted(maps.Keys(p.Backends)) {
		if !backends[name] {
			c.damaged(CauseBackendsMismatch, "backend %s of the plan has no section", quote(name))
		}
	}

	for _, name := range slices.Sorted(maps.Keys(p.Profiles)) {
		c.checkKey(CauseProfilesMismatch, "profiles", name, p.Profiles[name].Name)
		if !profiles[name] {
			c.damaged(CauseProfilesMismatch, "profile %s of the plan has no section", quote(name))
		}
	}
}
