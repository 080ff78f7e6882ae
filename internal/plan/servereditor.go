package plan

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
)

// ServerEditor derives plans and configurations that differ from an original only in their servers. It prints and
// encodes the changed backends, and copies the bytes of everything else. It is safe for concurrent use.
type ServerEditor struct {
	original Edited
	spans    recordSpans
	backends map[string]backendPosition
}

// Edited is a plan with its canonical encoding and the configuration that it describes.
type Edited struct {
	Plan                *Plan
	JSON, Configuration []byte
}

// span is a range of bytes. end is exclusive.
type span struct{ start, end int }

// recordSpans locates the parts of a plan's encoding. The backends are sorted by name.
type recordSpans struct {
	id                        span
	sections, backends, files []span
}

// backendPosition locates a backend. section and record are indexes into recordSpans, and text is its part of the
// configuration.
type backendPosition struct {
	section, record int
	text            span
}

// NewServerEditor indexes an original, which must not be modified afterwards. Its JSON may be nil. This takes about
// as long as encoding the plan.
func NewServerEditor(original Edited) (*ServerEditor, error) {
	p := original.Plan
	e := &ServerEditor{original: original, backends: make(map[string]backendPosition, len(p.Backends))}
	encoded, spans, err := p.marshal()
	if err != nil {
		return nil, err
	}
	e.spans = spans
	if !bytes.Equal(encoded, original.JSON) { // otherwise keep only one copy in memory
		e.original.JSON = encoded
	}

	names := slices.Sorted(maps.Keys(p.Backends))
	var text span
	for i, section := range p.Sections {
		if section.Length < 0 || section.Length > int64(len(original.Configuration)-text.end) {
			return nil, errors.New("the plan's sections do not match its configuration")
		}
		text = span{text.end, text.end + int(section.Length)}
		if record, exists := slices.BinarySearch(names, section.Name); exists && section.Kind == SectionBackend {
			e.backends[section.Name] = backendPosition{section: i, record: record, text: text}
		}
	}
	return e, nil
}

// Replace returns the original with new server lists, which are keyed by backend. It does not validate the servers.
// The result shares memory with the original and with the lists.
func (e *ServerEditor) Replace(servers map[string][]Server) (Edited, error) {
	p := *e.original.Plan
	p.Sections = slices.Clone(p.Sections)
	p.Backends = maps.Clone(p.Backends)
	p.Files = slices.Clone(p.Files)
	var texts, records []replacement

	// 1. Print and encode the changed backends.
	var w jsonWriter
	for name, list := range servers {
		at, exists := e.backends[name]
		if !exists {
			return Edited{}, errors.New("a changed backend does not exist")
		}
		backend := p.Backends[name]
		text, err := backend.replaceServers(e.original.Configuration[at.text.start:at.text.end], list)
		if err != nil {
			return Edited{}, fmt.Errorf("backend %q: %w", name, err)
		}
		p.Backends[name] = backend
		section := &p.Sections[at.section]
		section.Length = int64(len(text))
		section.TextDigest = backend.TextDigest
		texts = append(texts, replacement{at.text, text})
		w.section(section)
		records = append(records, replacement{e.spans.sections[at.section], w.take()})
		w.backend(&backend)
		records = append(records, replacement{e.spans.backends[at.record], w.take()})
	}

	// 2. Update the digests that cover them.
	configuration := splice(e.original.Configuration, texts)
	for i := range p.Files {
		if f := &p.Files[i]; f.Kind == FileConfig {
			f.Digest = Digest(configuration)
			f.Size = int64(len(configuration))
			w.file(f)
			records = append(records, replacement{e.spans.files[i], w.take()})
		}
	}
	w.text(`"id":`, placeholderID)
	records = append(records, replacement{e.spans.id, w.take()})
	encoded := splice(e.original.JSON, records)
	p.ID = fillInID(encoded)
	return Edited{Plan: &p, JSON: encoded, Configuration: configuration}, w.err
}

// replaceServers gives a backend its new servers and returns the new text of its section, which
// ends with the server lines.
func (b *Backend) replaceServers(text []byte, servers []Server) ([]byte, error) {
	head, ok := bytes.CutSuffix(text, appendServerLines(nil, b.Servers))
	if !ok {
		return nil, errors.New("its text does not end with its servers")
	}
	text = appendServerLines(slices.Clip(head), servers)
	b.Servers = servers
	b.TextDigest = Digest(text)
	b.Shape, b.ShapeReason = b.ComputeShape()
	var err error
	b.RecordDigest, err = b.ComputeRecordDigest()
	return text, err
}

func appendServerLines(text []byte, servers []Server) []byte {
	for i := range servers {
		text = append(text, servers[i].Line()...)
	}
	return text
}

// replacement is the new content of a span.
type replacement struct {
	span
	content []byte
}

// splice returns a copy of original with the replacements, which must not overlap.
func splice(original []byte, replacements []replacement) []byte {
	slices.SortFunc(replacements, func(a, b replacement) int { return cmp.Or(a.start-b.start, a.end-b.end) })
	pieces := make([][]byte, 0, 2*len(replacements)+1)
	copied := 0
	for _, r := range replacements {
		pieces = append(pieces, original[copied:r.start], r.content)
		copied = r.end
	}
	return bytes.Join(append(pieces, original[copied:]), nil)
}
