package plan

import (
	"bytes"
	"slices"
	"strconv"

	"github.com/go-json-experiment/json/jsontext"
)

// decodeCanonical decodes an intact plan that has exactly the encoding of Marshal, which all known
// releases write. It returns nil for any other text, which is left to ReadJSON.
//
// The reader does not decide whether text is valid. Its result counts only if it encodes to the
// same bytes again, and checking the ID needs that encoding anyway.
func decodeCanonical(text []byte) *Plan {
	if len(text) > maxAgentPlanBytes {
		return nil // not worth the memory of decoding it twice
	}
	if _, err := CheckSize(text); err != nil {
		return nil
	}
	r := canonicalReader{rest: text}
	p := r.plan()
	if r.failed || p.SchemaVersion != SchemaVersion || max(len(p.Sections), len(p.Backends)) > MaxSections || len(p.Files) > MaxFiles {
		return nil
	}
	if slices.ContainsFunc(p.Files, func(f File) bool { return f.Seal != "" && f.Digest != "" }) {
		return nil // the ID does not cover such a digest
	}
	if encoded, err := p.AssignID(); err != nil || !bytes.Equal(encoded, text) {
		return nil
	}
	return p
}

// canonicalReader is the inverse of jsonWriter. Each method takes the text that precedes a value,
// and returns the zero value if the input does not continue with that text.
type canonicalReader struct {
	rest   []byte
	failed bool
}

// fail discards the input, which ends all loops.
func (r *canonicalReader) fail() {
	r.failed = true
	r.rest = nil
}

// skip consumes prefix and reports whether it was present.
func (r *canonicalReader) skip(prefix string) bool {
	if len(r.rest) < len(prefix) || string(r.rest[:len(prefix)]) != prefix {
		return false
	}
	r.rest = r.rest[len(prefix):]
	return true
}

func (r *canonicalReader) expect(prefix string) {
	if !r.skip(prefix) {
		r.fail()
	}
}

func (r *canonicalReader) text(name string) string {
	if !r.skip(name) {
		return ""
	}
	rest := r.rest
	escaped := false
	for i := 1; i < len(rest); i++ {
		switch rest[i] {
		case '\\':
			escaped = true
			i++
		case '"':
			r.rest = rest[i+1:]
			if escaped {
				return r.unquote(rest[:i+1])
			}
			return string(rest[1:i])
		}
	}
	r.fail()
	return ""
}

func (r *canonicalReader) unquote(quoted []byte) string {
	value, err := jsontext.AppendUnquote(nil, quoted)
	if err != nil {
		r.fail()
	}
	return string(value)
}

func (r *canonicalReader) number(name string) int64 {
	if !r.skip(name) {
		return 0
	}
	end := max(0, bytes.IndexAny(r.rest, ",}"))
	value, err := strconv.ParseInt(string(r.rest[:end]), 10, 64)
	r.rest = r.rest[end:]
	if err != nil {
		r.fail()
	}
	return value
}

func (r *canonicalReader) flag(name string) bool {
	return r.skip(name) && !r.skip("false") && r.skip("true")
}

func (r *canonicalReader) texts(name string) (list []string) {
	if !r.skip(name) {
		return nil
	}
	for more := r.skip("["); more; more = r.skip(",") {
		list = append(list, r.text(""))
	}
	r.expect("]")
	return list
}

// readList reads an array of objects. fields reads the text between the braces of one object.
func readList[T any](r *canonicalReader, name string, fields func() T) []T {
	if !r.skip(name) || r.skip("null") {
		return nil
	}
	list := []T{}
	r.expect("[")
	for r.skip("{") {
		if len(list) == cap(list) {
			list = slices.Grow(list, len(list)) // append grows long slices in many small steps
		}
		list = append(list, fields())
		r.expect("}")
		r.skip(",")
	}
	r.expect("]")
	return list
}

// readMap is like readList for an object of objects.
func readMap[T any](r *canonicalReader, name string, fields func() T) map[string]T {
	if !r.skip(name) || r.skip("null") {
		return nil
	}
	all := map[string]T{}
	r.expect("{")
	for !r.failed && !r.skip("}") {
		key := r.text("")
		r.expect(":{")
		all[key] = fields()
		r.expect("}")
		r.skip(",")
	}
	return all
}

func (r *canonicalReader) plan() *Plan {
	r.expect("{")
	p := &Plan{
		SchemaVersion: int(r.number(`"schemaVersion":`)),
		ID:            r.text(`,"id":`),
		Sections:      readList(r, `,"sections":`, r.section),
		Backends:      readMap(r, `,"backends":`, r.backend),
		Profiles:      readMap(r, `,"profiles":`, r.profile),
		Maps:          readMap(r, `,"maps":`, r.mapFile),
		CRTLists:      readMap(r, `,"crtLists":`, r.crtList),
		Files:         readList(r, `,"files":`, r.file),
	}
	r.expect("}")
	return p
}

// firstText reads the first field of an object, which is always present. Requiring it keeps a list
// of empty objects from being decoded twice.
func (r *canonicalReader) firstText(name string) string {
	r.expect(name)
	return r.text("")
}

func (r *canonicalReader) weight() *int64 {
	if !r.skip(`,"weight":`) {
		return nil
	}
	return new(r.number(""))
}

func (r *canonicalReader) section() Section {
	return Section{
		Kind:       r.firstText(`"kind":`),
		Name:       r.text(`,"name":`),
		TextDigest: r.text(`,"textDigest":`),
		Length:     r.number(`,"length":`),
	}
}

func (r *canonicalReader) backend() Backend {
	return Backend{
		Name:           r.firstText(`"name":`),
		Profile:        r.text(`,"profile":`),
		Mode:           r.text(`,"mode":`),
		GUID:           r.text(`,"guid":`),
		Balance:        r.text(`,"balance":`),
		HashType:       r.text(`,"hashType":`),
		Shape:          r.text(`,"shape":`),
		ShapeReason:    r.text(`,"shapeReason":`),
		Servers:        readList(r, `,"servers":`, r.server),
		DefaultServer:  readList(r, `,"defaultServer":`, r.keyword),
		BodyDigest:     r.text(`,"bodyDigest":`),
		CommentsDigest: r.text(`,"commentsDigest":`),
		RecordDigest:   r.text(`,"recordDigest":`),
		TextDigest:     r.text(`,"textDigest":`),
	}
}

func (r *canonicalReader) server() Server {
	return Server{
		Name:     r.firstText(`"name":`),
		Address:  r.text(`,"address":`),
		Port:     r.number(`,"port":`),
		Weight:   r.weight(),
		Disabled: r.flag(`,"disabled":`),
		GUID:     r.text(`,"guid":`),
		Comment:  r.text(`,"comment":`),
		Extra:    readList(r, `,"extra":`, r.keyword),
		Template: r.number(`,"template":`),
	}
}

func (r *canonicalReader) keyword() Keyword {
	return Keyword{
		Name: r.firstText(`"name":`),
		Args: r.texts(`,"args":`),
	}
}

func (r *canonicalReader) profile() Profile {
	return Profile{
		Name:       r.firstText(`"name":`),
		BodyDigest: r.text(`,"bodyDigest":`),
		HasRules:   r.flag(`,"hasRules":`),
	}
}

func (r *canonicalReader) mapFile() Map {
	return Map{
		Path:    r.firstText(`"path":`),
		Ordered: r.flag(`,"ordered":`),
		Entries: readList(r, `,"entries":`, r.mapEntry),
	}
}

func (r *canonicalReader) mapEntry() MapEntry {
	return MapEntry{
		Key:   r.firstText(`"key":`),
		Value: r.text(`,"value":`),
	}
}

func (r *canonicalReader) crtList() CRTList {
	return CRTList{
		Path:    r.firstText(`"path":`),
		Entries: readList(r, `,"entries":`, r.crtListEntry),
	}
}

func (r *canonicalReader) crtListEntry() CRTListEntry {
	return CRTListEntry{
		Cert:       r.firstText(`"cert":`),
		Options:    readList(r, `,"options":`, r.keyword),
		SNIFilters: r.texts(`,"sniFilters":`),
	}
}

func (r *canonicalReader) file() File {
	return File{
		Path:           r.firstText(`"path":`),
		Kind:           r.text(`,"kind":`),
		ReloadOnChange: r.flag(`,"reloadOnChange":`),
		Digest:         r.text(`,"digest":`),
		Size:           r.number(`,"size":`),
		Seal:           r.text(`,"seal":`),
	}
}
