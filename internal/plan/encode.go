package plan

import (
	"bytes"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"iter"
	"maps"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/cespare/xxhash/v2"
)

// Digest returns the digest used in plans: the xxHash64 of b with seed 0, as 16 lowercase hex
// digits, most significant first.
func Digest(b []byte) string {
	return formatDigest(xxhash.Sum64(b))
}

// DigestString is like Digest for a string. It does not copy s.
func DigestString(s string) string {
	return formatDigest(xxhash.Sum64String(s))
}

// LinesDigest computes a backend's bodyDigest or commentsDigest. It hashes the lines joined by
// newlines, without a trailing newline. An empty list has the digest of the empty string.
func LinesDigest(lines []string) string {
	d := xxhash.New()
	for i, line := range lines {
		if i > 0 {
			// Writes to a hash never fail.
			_, _ = d.WriteString("\n")
		}
		_, _ = d.WriteString(line)
	}
	return formatDigest(d.Sum64())
}

func formatDigest(sum uint64) string {
	var digest [8]byte
	var text [16]byte
	binary.BigEndian.PutUint64(digest[:], sum)
	hex.Encode(text[:], digest[:])
	return string(text[:])
}

// ComputeID returns the ID that the plan should have, without modifying the plan. The ID does not
// cover the digest field of sealed files.
func (p *Plan) ComputeID() (string, error) {
	named := *p
	named.Files = slices.Clone(p.Files)
	for i := range named.Files {
		if named.Files[i].Seal != "" {
			named.Files[i].Digest = ""
		}
	}
	_, err := named.AssignID()
	return named.ID, err
}

// placeholderID has the length of an ID and is overwritten after encoding.
const placeholderID = "0000000000000000"

// IDFromJSON computes a plan's ID from its canonical encoding by hashing it with an empty id
// field. id is the value that the field currently has.
func IDFromJSON(canonical []byte, id string) string {
	return digestWithEmptyFields(canonical, "id", id)
}

// AssignID computes and sets the plan's ID and returns the canonical encoding, including that ID.
func (p *Plan) AssignID() ([]byte, error) {
	p.ID = placeholderID
	raw, err := p.Marshal()
	if err != nil {
		return nil, err
	}
	p.ID = fillInID(raw)
	return raw, nil
}

// fillInID overwrites placeholderID in a plan's encoding with the plan's ID, and returns that ID.
func fillInID(raw []byte) string {
	id := IDFromJSON(raw, placeholderID)
	copy(raw[bytes.Index(raw, []byte(placeholderID)):], id)
	return id
}

// ComputeRecordDigest returns the digest of the backend's canonical encoding with recordDigest and
// textDigest set to "".
func (b Backend) ComputeRecordDigest() (string, error) {
	b.RecordDigest = ""
	b.TextDigest = ""
	w := jsonWriter{json: make([]byte, 0, 512)}
	w.backend(&b)
	return Digest(w.take()), w.err
}

// MapEntries returns the entries of an HAProxy map file, as parsed by MapLines. It returns nil if
// there are none.
func MapEntries(content []byte) []MapEntry { return slices.Collect(MapLines(string(content))) }

// MapLines yields an entry for each line of an HAProxy map file that is neither blank nor a
// comment. The key ends at the first space or tab, and the value is the trimmed remainder. Order
// and duplicates are preserved. It does not allocate, because a file can have millions of short
// lines.
func MapLines(content string) iter.Seq[MapEntry] {
	return func(yield func(MapEntry) bool) {
		for line := range strings.SplitSeq(content, "\n") {
			line = strings.TrimSpace(line)
			if line == "" || line[0] == '#' {
				continue
			}
			entry := MapEntry{Key: line}
			if cut := strings.IndexAny(line, " \t"); cut >= 0 {
				entry = MapEntry{Key: line[:cut], Value: strings.TrimSpace(line[cut:])}
			}
			if !yield(entry) {
				return
			}
		}
	}
}

// Marshal returns the canonical encoding of the plan, including its current ID. The result is
// identical to that of encoding/json: fields in declaration order, sorted map keys and no
// whitespace. Types that occur thousands of times are encoded by hand, which is about four times
// faster and creates no garbage.
func (p *Plan) Marshal() ([]byte, error) {
	// Estimate the size to avoid growing the buffer repeatedly.
	size := 1<<10 + 128*(len(p.Sections)+len(p.Files))
	for name := range p.Backends {
		size += 256 + 2*len(name) + 80*len(p.Backends[name].Servers)
	}
	for _, m := range p.Maps {
		size += 64 * len(m.Entries)
	}
	w := jsonWriter{json: append(make([]byte, 0, size), '{')}
	w.number(`"schemaVersion":`, int64(p.SchemaVersion))
	w.text(`"id":`, p.ID)
	writeList(&w, `"sections":`, p.Sections, w.section)
	writeMap(&w, `"backends":`, p.Backends, w.backend)
	w.marshal(`"profiles":`, p.Profiles)
	writeMap(&w, `"maps":`, p.Maps, w.mapFile)
	if len(p.CRTLists) > 0 {
		w.marshal(`"crtLists":`, p.CRTLists)
	}
	writeList(&w, `"files":`, p.Files, w.file)
	w.end('}')
	return w.take(), w.err
}

// jsonWriter builds JSON. Every value is followed by a comma, and end removes the last one.
type jsonWriter struct {
	json []byte
	err  error
}

// take returns the JSON without its last comma, and empties the writer.
func (w *jsonWriter) take() []byte {
	written := w.json[:len(w.json)-1]
	w.json = w.json[len(w.json):]
	return written
}

func (w *jsonWriter) begin(name string, bracket byte) {
	w.json = append(append(w.json, name...), bracket)
}

func (w *jsonWriter) end(bracket byte) {
	if last := len(w.json) - 1; w.json[last] == ',' {
		w.json = w.json[:last]
	}
	w.json = append(w.json, bracket, ',')
}

// text writes a string field. Strings that need escaping go through encoding/json, so that its
// escaping rules are not duplicated here.
func (w *jsonWriter) text(name, value string) {
	if !isUnescaped(value) {
		w.marshal(name, value)
		return
	}
	w.json = append(append(append(append(w.json, name...), '"'), value...), '"', ',')
}

// unescaped marks the bytes that encoding/json writes without escaping.
var unescaped = func() (table [256]bool) {
	for c := ' '; c < utf8.RuneSelf; c++ {
		table[c] = !strings.ContainsRune(`"\<>&`, c)
	}
	return table
}()

func isUnescaped(text string) bool {
	for i := range len(text) {
		if !unescaped[text[i]] {
			return false
		}
	}
	return true
}

func (w *jsonWriter) optional(name, value string) {
	if value != "" {
		w.text(name, value)
	}
}

func (w *jsonWriter) number(name string, value int64) {
	w.json = append(strconv.AppendInt(append(w.json, name...), value, 10), ',')
}

func (w *jsonWriter) flag(name string, value bool) {
	w.json = append(strconv.AppendBool(append(w.json, name...), value), ',')
}

// marshal writes a field with encoding/json. Use it for values that are rare.
func (w *jsonWriter) marshal(name string, value any) {
	raw, err := json.Marshal(value)
	if err != nil {
		w.err = fmt.Errorf("encoding a plan: %w", err)
	}
	w.json = append(append(append(w.json, name...), raw...), ',')
}

func writeList[T any](w *jsonWriter, name string, list []T, write func(*T)) {
	if list == nil {
		w.marshal(name, nil)
		return
	}
	w.begin(name, '[')
	for i := range list {
		write(&list[i])
	}
	w.end(']')
}

func writeMap[T any](w *jsonWriter, name string, all map[string]T, write func(*T)) {
	if all == nil {
		w.marshal(name, nil)
		return
	}
	w.begin(name, '{')
	var value T // escapes to the heap, so allocate it only once
	for _, key := range slices.Sorted(maps.Keys(all)) {
		value = all[key]
		w.text("", key)
		w.json[len(w.json)-1] = ':'
		write(&value)
	}
	w.end('}')
}

func (w *jsonWriter) section(s *Section) {
	w.begin("", '{')
	w.text(`"kind":`, s.Kind)
	w.text(`"name":`, s.Name)
	w.text(`"textDigest":`, s.TextDigest)
	w.number(`"length":`, s.Length)
	w.end('}')
}

func (w *jsonWriter) backend(b *Backend) {
	w.begin("", '{')
	w.text(`"name":`, b.Name)
	w.optional(`"profile":`, b.Profile)
	w.optional(`"mode":`, b.Mode)
	w.optional(`"guid":`, b.GUID)
	w.optional(`"balance":`, b.Balance)
	w.optional(`"hashType":`, b.HashType)
	w.text(`"shape":`, b.Shape)
	w.optional(`"shapeReason":`, b.ShapeReason)
	if len(b.Servers) > 0 {
		writeList(w, `"servers":`, b.Servers, w.server)
	}
	if len(b.DefaultServer) > 0 {
		w.marshal(`"defaultServer":`, b.DefaultServer)
	}
	w.text(`"bodyDigest":`, b.BodyDigest)
	w.text(`"commentsDigest":`, b.CommentsDigest)
	w.text(`"recordDigest":`, b.RecordDigest)
	w.text(`"textDigest":`, b.TextDigest)
	w.end('}')
}

func (w *jsonWriter) server(s *Server) {
	if s.Weight != nil || s.Disabled || s.GUID != "" || s.Comment != "" || len(s.Extra) > 0 || s.Template != 0 {
		w.marshal("", s)
		return
	}
	w.begin("", '{')
	w.text(`"name":`, s.Name)
	w.text(`"address":`, s.Address)
	w.number(`"port":`, s.Port)
	w.end('}')
}

func (w *jsonWriter) mapFile(m *Map) {
	w.begin("", '{')
	w.text(`"path":`, m.Path)
	w.flag(`"ordered":`, m.Ordered)
	if len(m.Entries) > 0 {
		writeList(w, `"entries":`, m.Entries, w.mapEntry)
	}
	w.end('}')
}

func (w *jsonWriter) mapEntry(e *MapEntry) {
	w.begin("", '{')
	w.text(`"key":`, e.Key)
	w.text(`"value":`, e.Value)
	w.end('}')
}

func (w *jsonWriter) file(f *File) {
	w.begin("", '{')
	w.text(`"path":`, f.Path)
	w.text(`"kind":`, f.Kind)
	w.flag(`"reloadOnChange":`, f.ReloadOnChange)
	w.text(`"digest":`, f.Digest)
	w.number(`"size":`, f.Size)
	w.optional(`"seal":`, f.Seal)
	w.end('}')
}
