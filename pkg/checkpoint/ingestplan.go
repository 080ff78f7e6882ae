package checkpoint

import (
	"bytes"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/pkg/intern"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// checkBackends compares the plan's records with their digests and with the lines
// that the payload holds beside the plan.
func (f *CheckpointFacts) checkBackends(p *payload) {
	declared := p.decoded.Plan.Backends
	for _, name := range slices.Sorted(maps.Keys(declared)) {
		backend := declared[name]
		f.checkKey(ReasonBackendsMismatch, "backends", name, backend.Name)
		// Only Holdfast writes evidence, and only its 0.1 digested records in another form.
		if !p.decoded.RecordHolds(name, p.outer.Evidence != "") {
			f.damaged(ReasonBackendRecordMismatch, "spec.retainedPlan: the record of backend %s does not hash to %s",
				shown(name), shown(backend.RecordDigest))
		}
		text, ok := p.inner.Backends[name]
		if !ok {
			f.damaged(ReasonBackendsMismatch, "spec.retainedPlan: backend %s of the plan has no text", shown(name))
			continue
		}
		f.checkDigest(ReasonBackendTextMismatch, "body of backend", name, backend.BodyDigest, plan.LinesDigest(text.Body))
		f.checkDigest(ReasonBackendTextMismatch, "comments of backend", name, backend.CommentsDigest, plan.LinesDigest(text.Comments))
	}
	for _, name := range slices.Sorted(maps.Keys(p.inner.Backends)) {
		if _, ok := declared[name]; !ok {
			f.damaged(ReasonBackendsMismatch, "spec.retainedPlan: backend %s is not in the plan", shown(name))
		}
	}
}

// checkKey compares the key of an entry of the plan with what the entry calls itself.
func (f *CheckpointFacts) checkKey(reason Reason, member, key, own string) {
	if own != key {
		f.damaged(reason, "spec.retainedPlan: plan.%s: %s stands under the key %s", member, shown(own), shown(key))
	}
}

func (f *CheckpointFacts) checkDigest(reason Reason, what, name, expected, found string) {
	if expected != found {
		f.damaged(reason, "spec.retainedPlan: %s %s: expected digest %s, found %s", what, shown(name), shown(expected), shown(found))
	}
}

// checkPlanFiles compares the plan's files with configuration and artifacts, the
// plan's maps with its files, and the configuration's own entry with its bytes.
func (f *CheckpointFacts) checkPlanFiles(p *plan.Plan) {
	artifacts := make(map[string]*Descriptor, len(f.Descriptors))
	for i := range f.Descriptors {
		if d := &f.Descriptors[i]; artifacts[d.RuntimePath] == nil && d.RuntimePath != plan.ConfigPath {
			artifacts[d.RuntimePath] = d
		}
	}
	seen := make(map[string]bool, len(p.Files))
	unlisted := map[string]bool{} // maps for which no entries were seen yet
	f.files = make([]planFile, 0, len(p.Files))
	for i := range p.Files {
		file := &p.Files[i]
		d := artifacts[file.Path] // the first, where several claim the path
		kept := planFile{digest: file.Digest, size: file.Size}
		if d != nil {
			kept.path = d.RuntimePath
		} else {
			kept.path = intern.Text(file.Path)
		}
		if m, ok := p.Maps[file.Path]; ok && !seen[file.Path] {
			kept.entries = entriesDigest(slices.Values(m.Entries))
		}
		f.files = append(f.files, kept)
		switch {
		case seen[file.Path]:
			f.damaged(ReasonPlanFilesMismatch, "plan file %s occurs twice", shown(file.Path))
		case file.Path == plan.ConfigPath:
			if file.Kind != plan.FileConfig {
				f.mismatch(ReasonFileKindMismatch, "plan file "+plan.ConfigPath+": kind", plan.FileConfig, file.Kind)
			}
		case d == nil:
			f.damaged(ReasonPlanFilesMismatch, "plan file %s is no artifact", shown(file.Path))
		case d.Family.Valid():
			f.checkPlanArtifact(file, d)
		}
		seen[file.Path] = true
		if d != nil && d.Family == Map || d == nil && file.Kind == plan.FileMap {
			unlisted[file.Path] = true
		}
	}
	slices.SortStableFunc(f.files, func(a, b planFile) int { return strings.Compare(a.path, b.path) })
	if !seen[plan.ConfigPath] {
		f.damaged(ReasonPlanFilesMismatch, "the plan has no file for the configuration")
	}
	for _, d := range f.Descriptors {
		if !seen[d.RuntimePath] {
			f.damaged(ReasonPlanFilesMismatch, "artifact %s is not among the plan's files", shown(d.RuntimePath))
		}
	}
	f.checkMaps(p, unlisted)
	if file, ok := f.planFileAt(plan.ConfigPath); ok && f.Configuration != nil {
		f.checkPlanFile("spec.content", file, f.Configuration)
	}
}

// checkPlanArtifact compares what plan and artifact say about one file.
func (f *CheckpointFacts) checkPlanArtifact(file *plan.File, d *Descriptor) {
	where := func() string { return "plan file " + shown(file.Path) }
	switch {
	case file.Kind != d.Family.FileKind():
		f.mismatch(ReasonFileKindMismatch, where()+": kind", d.Family.FileKind(), file.Kind)
	case file.Seal != d.Seal:
		f.mismatch(ReasonSealMismatch, where()+": seal", d.Seal, file.Seal)
	case file.Seal != "" && file.Digest != "":
		f.damaged(ReasonSealMismatch, "%s has a digest beside its seal", where())
	case file.ReloadOnChange != d.ReloadOnChange:
		f.mismatch(ReasonReloadFlagMismatch, where()+": reloadOnChange", d.ReloadOnChange, file.ReloadOnChange)
	}
}

// checkMaps requires entries for each of the unlisted files, and for nothing else.
func (f *CheckpointFacts) checkMaps(p *plan.Plan, unlisted map[string]bool) {
	for _, key := range slices.Sorted(maps.Keys(p.Maps)) {
		f.checkKey(ReasonMapsMismatch, "maps", key, p.Maps[key].Path)
		if !unlisted[key] {
			f.damaged(ReasonMapsMismatch, "spec.retainedPlan: plan.maps: %s is no map among the plan's files", shown(key))
		}
		delete(unlisted, key)
	}
	for _, path := range slices.Sorted(maps.Keys(unlisted)) {
		f.damaged(ReasonMapsMismatch, "spec.retainedPlan: plan.maps: the entries of %s are missing", shown(path))
	}
	for _, key := range slices.Sorted(maps.Keys(p.CRTLists)) {
		f.checkKey(ReasonCRTListsMismatch, "crtLists", key, p.CRTLists[key].Path)
	}
}

// checkPlanFile compares content with what the plan says about it and tells
// whether they agree.
func (f *findings) checkPlanFile(field string, file planFile, sum *Sum) bool {
	switch {
	case file.size != sum.Size:
		f.mismatch(ReasonPlanDigestMismatch, field+": size in the plan", file.size, sum.Size)
	case file.digest != sum.PlanDigest:
		f.mismatch(ReasonPlanDigestMismatch, field+": digest in the plan", file.digest, sum.PlanDigest)
	default:
		return true
	}
	return false
}

// checkSections walks the sections over the configuration, and compares those of
// backends and profiles with what the plan says of them. A wrong length ends the
// walk, since all that follows is displaced; a wrong digest does not.
func (f *CheckpointFacts) checkSections(p *plan.Plan, configuration []byte) {
	rest := configuration
	backends, profiles := make(map[string]bool, len(p.Backends)), map[string]bool{}
	for i, s := range p.Sections {
		if s.Length < 0 || s.Length > int64(len(rest)) {
			f.damaged(ReasonSectionMismatch, "section %d %s: length is %d, %d bytes are left",
				i, shown(s.Name), s.Length, len(rest))
			return
		}
		text := rest[:s.Length]
		rest = rest[s.Length:]
		digest := plan.Digest(text)
		if digest != s.TextDigest {
			f.damaged(ReasonSectionMismatch, "section %d %s: expected digest %s, found %s",
				i, shown(s.Name), shown(s.TextDigest), shown(digest))
		}
		switch s.Kind {
		case plan.SectionCore:
		case plan.SectionBackend:
			f.checkSection(s, backends)
			if backend, ok := p.Backends[s.Name]; !ok {
				f.damaged(ReasonBackendsMismatch, "section %d: backend %s is not in the plan", i, shown(s.Name))
			} else {
				f.checkDigest(ReasonBackendTextMismatch, "section of backend", s.Name, backend.TextDigest, s.TextDigest)
			}
		case plan.SectionProfile:
			f.checkSection(s, profiles)
			if profile, ok := p.Profiles[s.Name]; !ok {
				f.damaged(ReasonProfilesMismatch, "section %d: profile %s is not in the plan", i, shown(s.Name))
			} else if digest == s.TextDigest {
				_, body, _ := bytes.Cut(text, []byte("\n"))
				f.checkDigest(ReasonProfileTextMismatch, "body of profile", s.Name, profile.BodyDigest, plan.Digest(body))
			}
		default:
			f.damaged(ReasonSectionKindMismatch, "section %d %s is of the unknown kind %s", i, shown(s.Name), shown(s.Kind))
		}
	}
	if len(rest) > 0 {
		f.damaged(ReasonSectionMismatch, "%d bytes of the configuration are in no section", len(rest))
	}
	f.checkUnused(p, backends, profiles)
}

// checkSection remembers a section's name, which only one of its kind can have.
func (f *CheckpointFacts) checkSection(s plan.Section, seen map[string]bool) {
	if seen[s.Name] {
		f.damaged(ReasonDuplicateSection, "two %s sections are called %s", s.Kind, shown(s.Name))
	}
	seen[s.Name] = true
}

// checkUnused finds backends and profiles of the plan that have no section.
func (f *CheckpointFacts) checkUnused(p *plan.Plan, backends, profiles map[string]bool) {
	for _, name := range slices.Sorted(maps.Keys(p.Backends)) {
		if !backends[name] {
			f.damaged(ReasonBackendsMismatch, "backend %s of the plan has no section", shown(name))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(p.Profiles)) {
		f.checkKey(ReasonProfilesMismatch, "profiles", name, p.Profiles[name].Name)
		if !profiles[name] {
			f.damaged(ReasonProfilesMismatch, "profile %s of the plan has no section", shown(name))
		}
	}
}
