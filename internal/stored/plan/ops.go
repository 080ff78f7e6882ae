package plan

import (
	"maps"
	"reflect"
	"slices"
)

// OperationKind is the type of an Operation.
type OperationKind string

// The kinds of runtime operations.
const (
	// OpServerAddress changes a server's address and port.
	OpServerAddress OperationKind = "server_address"
	// OpServerWeight changes a server's weight.
	OpServerWeight OperationKind = "server_weight"
	// OpServerState puts a server into maintenance or takes it out of maintenance.
	OpServerState OperationKind = "server_state"
	// OpServerAdd adds a server to an existing backend.
	OpServerAdd OperationKind = "server_add"
	// OpServerDelete removes a server. Its open requests finish.
	OpServerDelete OperationKind = "server_delete"
	// OpBackendAdd creates an empty backend from a named defaults section.
	OpBackendAdd OperationKind = "backend_add"
	// OpBackendDelete removes an empty backend.
	OpBackendDelete OperationKind = "backend_delete"
	// OpMapSet changes the value of all map entries with a key, keeping their position.
	OpMapSet OperationKind = "map_set"
	// OpMapAdd appends an entry to a map.
	OpMapAdd OperationKind = "map_add"
	// OpMapDelete removes all map entries with a key.
	OpMapDelete OperationKind = "map_delete"
	// OpMapReplace replaces all entries of a map with those in its new file.
	OpMapReplace OperationKind = "map_replace"
	// OpMapMerge is like OpMapReplace, but keeps the entries whose keys the file lacks. Each stays before
	// the entry that followed it.
	OpMapMerge OperationKind = "map_merge"
	// OpCertReplace replaces a certificate with its new file.
	OpCertReplace OperationKind = "cert_replace"
	// OpCertAdd loads a new certificate, which an OpCRTListUpdate or a server then puts to use.
	OpCertAdd OperationKind = "cert_add"
	// OpCertDelete unloads a certificate that is no longer used.
	OpCertDelete OperationKind = "cert_delete"
	// OpCRTListUpdate adds and deletes the lines in which a crt-list differs from its new file.
	OpCRTListUpdate OperationKind = "crt_list_update"
	// OpCAAdd loads a new CA file, or a revocation list if its name ends with .crl. A crt-list or a server then uses it.
	OpCAAdd OperationKind = "ca_add"
	// OpCADelete unloads a CA file or a revocation list that is no longer used.
	OpCADelete OperationKind = "ca_delete"
)

// OperationKinds returns all operation kinds in declaration order.
func OperationKinds() []OperationKind {
	return []OperationKind{
		OpServerAddress, OpServerWeight, OpServerState, OpServerAdd, OpServerDelete, OpBackendAdd, OpBackendDelete,
		OpMapSet, OpMapAdd, OpMapDelete, OpMapReplace, OpMapMerge, OpCertReplace, OpCertAdd, OpCertDelete, OpCRTListUpdate,
		OpCAAdd, OpCADelete,
	}
}

// MaxOperations limits the operations for one change. Larger changes use a reload.
// It is enough to replace 1,000 backends with 10,000 servers.
const MaxOperations = 25000

// Operation is one change to a running HAProxy worker, made through the runtime API. It never
// contains a whole file. The agent already has the new files, and this keeps private keys out of
// operations.
type Operation struct {
	Kind OperationKind `json:"kind"`

	// Fields for backend and server operations.
	Backend  string `json:"backend,omitempty"`
	Profile  string `json:"profile,omitempty"`
	Server   string `json:"server,omitempty"`
	Address  string `json:"address,omitempty"`
	Port     int64  `json:"port,omitempty"`
	Weight   *int64 `json:"weight,omitempty"`
	Disabled bool   `json:"disabled,omitempty"`

	// Fields for map and certificate operations. Key and Value describe a map entry.
	Path  string `json:"path,omitempty"`
	Key   string `json:"key,omitempty"`
	Value string `json:"value,omitempty"`
}

// DiffOperations returns the runtime operations that take an HAProxy worker from one plan to
// another, in the order they must be applied. The result is deterministic and may be empty. It
// returns false if the change needs a reload, because operations cannot express it or more than
// MaxOperations would be needed.
//
// A plan does not show which general files are crt-lists. crtLists names the files that may be
// updated as such; see FindCRTLists.
func DiffOperations(from, to *Plan, crtLists ...string) ([]Operation, bool) {
	if !hasCurrentSchema(from) || !hasCurrentSchema(to) {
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

// differ collects the operations for DiffOperations. Its methods return false if the change needs
// a reload.
type differ struct {
	from, to       *Plan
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
	return slices.EqualFunc(sharedSections(d.from.Sections, d.to), sharedSections(d.to.Sections, d.from), func(before, after Section) bool {
		sameBackend := before.Kind == SectionBackend && after.Kind == SectionBackend && before.Name == after.Name
		return sameBackend || before == after
	})
}

// blankLine is a separator between sections that has no effect.
var blankLine = Section{Kind: SectionCore, TextDigest: DigestString("\n"), Length: 1}

// sectionsMatchRecords reports whether every backend section was generated from its record. Any other
// section may contain settings that the record does not describe.
func sectionsMatchRecords(p *Plan) bool {
	return !slices.ContainsFunc(p.Sections, func(s Section) bool {
		return s.Kind == SectionBackend && p.Backends[s.Name].TextDigest != s.TextDigest
	})
}

// sharedSections returns sections without blank lines, the ClientStore, and the backends that other does not have.
func sharedSections(sections []Section, other *Plan) []Section {
	return slices.DeleteFunc(slices.Clone(sections), func(s Section) bool {
		if s.Kind != SectionBackend {
			return s == blankLine || s.IsClientStore()
		}
		_, exists := other.Backends[s.Name]
		return !exists
	})
}

func sameCRTList(before, after CRTList) bool { return reflect.DeepEqual(before, after) }

// diffFiles checks the files that diffCertificates left, and collects the changed maps.
func (d *differ) diffFiles(before, after map[string]File) bool {
	if !sectionsCoverConfig(d.from, before[ConfigPath]) || !sectionsCoverConfig(d.to, after[ConfigPath]) {
		return false
	}

	for path, file := range before {
		if _, exists := after[path]; !exists && loadedByWorker(file) {
			return false
		}
	}

	maps.DeleteFunc(after, func(path string, file File) bool { return before[path] == file })
	for _, path := range slices.Sorted(maps.Keys(after)) {
		if path != ConfigPath && !d.diffFile(before[path], after[path]) {
			return false
		}
	}
	return true
}

// diffFile checks one changed file, and returns false if it needs a reload. before is the zero File if the file is new.
func (d *differ) diffFile(before, after File) bool {
	switch {
	case !loadedByWorker(after):
		return before == File{} || !loadedByWorker(before)
	case before.Kind != after.Kind || before.ReloadOnChange || after.ReloadOnChange:
		return false
	case after.Kind == FileMap:
		d.changedMaps = append(d.changedMaps, after.Path)
		return true
	}
	return false
}

// loadedByWorker reports whether a worker keeps the file's content in memory from the time it was
// loaded.
func loadedByWorker(file File) bool { return file.Kind != FileGeneral || file.ReloadOnChange }

func byPath(files []File) map[string]File {
	found := make(map[string]File, len(files))
	for _, f := range files {
		found[f.Path] = f
	}
	return found
}

// sectionsCoverConfig reports whether the section lengths add up to the size of the configuration.
func sectionsCoverConfig(p *Plan, config File) bool {
	var length int64
	for _, s := range p.Sections {
		length += s.Length
	}
	return config.Kind == FileConfig && length == config.Size
}
