package runtimeops

import (
	"maps"
	"reflect"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// Diff returns the runtime operations that take an HAProxy worker from one plan to
// another, in the order they must be applied. The result is deterministic and may be empty. It
// returns false if the change needs a reload, because operations cannot express it or more than
// MaxOperations would be needed.
//
// A plan does not show which general files are crt-lists. crtLists names the files that may be
// updated as such; see FindCRTLists.
func Diff(from, to *plan.Plan, crtLists ...string) ([]Operation, bool) {
	if !from.HasCurrentSchema() || !to.HasCurrentSchema() {
		return nil, false
	}

	d := differ{from: from, to: to, crtLists: crtLists}
	before := byPath(from.Files)
	after := byPath(to.Files)
	if len(before) != len(from.Files) || len(after) != len(to.Files) {
		return nil, false // A path is listed twice.
	}
	if !d.onlyBackendsDiffer() {
		return nil, false
	}

	// A route's certificate and backend must exist before a map sends requests to it.
	if !d.diffCertificates(before, after) || !d.diffBackends() {
		return nil, false
	}
	if !d.diffFiles(before, after) || !d.diffMaps() {
		return nil, false
	}

	// A backend is removed only after the maps have stopped using it. Until then it can get servers, which need its files.
	if !d.removeBackends() || !d.add(d.backendUnloads...) {
		return nil, false
	}
	return d.ops, true
}

// differ collects the operations for Diff. Its methods return false if the change needs
// a reload.
type differ struct {
	from, to       *plan.Plan
	changedMaps    []string
	crtLists       []string
	ops            []Operation
	backendUnloads []Operation
}

// add appends operations. It returns false if they would exceed MaxOperations.
func (d *differ) add(ops ...Operation) bool {
	if len(d.ops)+len(ops) > MaxOperations {
		return false
	}
	d.ops = append(d.ops, ops...)
	return true
}

// onlyBackendsDiffer reports whether the configurations differ at most in backend sections that
// were generated from records, the entries of Plan.Backends. Changing any other text requires a reload.
func (d *differ) onlyBackendsDiffer() bool {
	if !sectionsMatchRecords(d.from) || !sectionsMatchRecords(d.to) {
		return false
	}
	if !maps.Equal(d.from.Profiles, d.to.Profiles) || !maps.EqualFunc(d.from.CRTLists, d.to.CRTLists, sameCRTList) {
		return false
	}

	from, to := sliceutil.Trim(d.from.Sections, d.to.Sections)
	return slices.EqualFunc(sharedSections(from, d.to), sharedSections(to, d.from), func(before, after plan.Section) bool {
		sameBackend := before.Kind == plan.SectionBackend && after.Kind == plan.SectionBackend && before.Name == after.Name
		return sameBackend || before == after
	})
}

// blankLine is a separator between sections that has no effect.
var blankLine = plan.Section{Kind: plan.SectionCore, TextDigest: plan.DigestString("\n"), Length: 1}

// sectionsMatchRecords reports whether every backend section was generated from its record. Any other
// section may contain settings that the record does not describe.
func sectionsMatchRecords(p *plan.Plan) bool {
	return !slices.ContainsFunc(p.Sections, func(s plan.Section) bool {
		return s.Kind == plan.SectionBackend && p.Backends[s.Name].TextDigest != s.TextDigest
	})
}

// sharedSections returns sections without blank lines, the ClientStore, and the backends that other does not have.
func sharedSections(sections []plan.Section, other *plan.Plan) []plan.Section {
	return slices.DeleteFunc(slices.Clone(sections), func(s plan.Section) bool {
		if s.Kind != plan.SectionBackend {
			return s == blankLine || s.IsClientStore()
		}
		_, exists := other.Backends[s.Name]
		return !exists
	})
}

func sameCRTList(before, after plan.CRTList) bool { return reflect.DeepEqual(before, after) }

// diffFiles checks the files that diffCertificates left, and collects the changed maps.
func (d *differ) diffFiles(before, after map[string]plan.File) bool {
	if !sectionsCoverConfig(d.from, before[plan.ConfigPath]) || !sectionsCoverConfig(d.to, after[plan.ConfigPath]) {
		return false
	}

	for path, file := range before {
		if _, exists := after[path]; !exists && loadedByWorker(file) {
			return false
		}
	}

	maps.DeleteFunc(after, func(path string, file plan.File) bool { return before[path] == file })
	for _, path := range slices.Sorted(maps.Keys(after)) {
		if path != plan.ConfigPath && !d.diffFile(before[path], after[path]) {
			return false
		}
	}
	return true
}

// diffFile checks one changed file, and returns false if it needs a reload. before is the zero File if the file is new.
func (d *differ) diffFile(before, after plan.File) bool {
	switch {
	case !loadedByWorker(after):
		return before == plan.File{} || !loadedByWorker(before)
	case before.Kind != after.Kind || before.ReloadOnChange || after.ReloadOnChange:
		return false
	case after.Kind == plan.FileMap:
		d.changedMaps = append(d.changedMaps, after.Path)
		return true
	}
	return false
}

// loadedByWorker reports whether a worker keeps the file's content in memory from the time it was
// loaded.
func loadedByWorker(file plan.File) bool { return file.Kind != plan.FileGeneral || file.ReloadOnChange }

func byPath(files []plan.File) map[string]plan.File {
	found := make(map[string]plan.File, len(files))
	for _, f := range files {
		found[f.Path] = f
	}
	return found
}

// sectionsCoverConfig reports whether the section lengths add up to the size of the configuration.
func sectionsCoverConfig(p *plan.Plan, config plan.File) bool {
	var length int64
	for _, s := range p.Sections {
		length += s.Length
	}
	return config.Kind == plan.FileConfig && length == config.Size
}
