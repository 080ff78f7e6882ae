package render

import (
	"bytes"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
)

// KindDocument is the ObjectRef kind of a fetched document.
const KindDocument = "httpResource"

// ObjectRef identifies an input of a render: a watched object or a document.
type ObjectRef = model.Object

// refOf returns a reference to value if it looks like a Kubernetes object, and the zero ObjectRef
// otherwise.
func refOf(value any) ObjectRef {
	dict, _ := value.(map[string]any)
	meta, _ := dict["metadata"].(map[string]any)
	kind, _ := dict["kind"].(string)
	name, _ := meta["name"].(string)
	namespace, _ := meta["namespace"].(string)
	if kind == "" || name == "" {
		return ObjectRef{}
	}
	return ObjectRef{Kind: kind, Namespace: namespace, Name: name}
}

// currentObjects returns the inputs to blame for an error at this point of the render: the object
// of the innermost range or with action, and the input that the innermost snippet read last.
func (r *renderState) currentObjects() []ObjectRef {
	var out []ObjectRef
	for _, at := range slices.Backward(r.activeBlocks) {
		if at.object.Kind != "" {
			out = append(out, at.object)
			break
		}
	}

	if r.lastRead != (ObjectRef{}) && !slices.Contains(out, r.lastRead) {
		out = append(out, r.lastRead)
	}
	return out
}

// Suspects returns the inputs that may have produced a line of an output file. Lines count from 1;
// line 0 means the whole file, as for a rejected certificate. This is a heuristic: the result can
// be empty or wrong.
//
// It first asks package routes which objects produced the backend, row or file that the line belongs to. If there are
// none, it searches all inputs for the line's text.
func (r *Renderer) Suspects(s Snapshot, output *checkpoint.Output, file string, line int, options Options) []ObjectRef {
	text, generatedName := textAndNameAt(output, file, line)
	if routes, err := r.decideRoutes(s, options); err == nil {
		if found := routes.Origins(generatedName); len(found) > 0 {
			return found
		}
	}
	return s.likelySources(text)
}

// textAndNameAt returns the text at a place in an output, and the name that belongs to it: the enclosing backend in the
// configuration, the first word of a line in another file, or else the file's own name.
func textAndNameAt(output *checkpoint.Output, file string, line int) (text, generatedName string) {
	generatedName = path.Base(file)
	if file == output.ConfigurationPath {
		text = lineOf(string(output.Configuration), line)
		generatedName = sectionNameAt(output, line)
	}

	for _, a := range output.Artifacts {
		if a.RuntimePath != file {
			continue
		}
		if text = string(a.Content); line > 0 {
			text = lineOf(text, line)
			generatedName, _, _ = strings.Cut(strings.TrimPrefix(text, certsDir), " ")
		}
	}
	return text, generatedName
}

// sectionNameAt returns the name of the plan section that contains a line of the configuration, or ""
// if that section has no name.
func sectionNameAt(output *checkpoint.Output, line int) string {
	rest := output.Configuration
	for _, section := range output.Plan.Sections {
		lines := bytes.Count(rest[:section.Length], []byte("\n"))
		if line <= lines {
			return section.Name
		}
		rest = rest[section.Length:]
		line -= lines
	}
	return ""
}

func lineOf(text string, number int) string {
	for line := range strings.Lines(text) {
		if number--; number == 0 {
			return line
		}
	}
	return ""
}

// maxSuspectBytes limits the length of the text that is compared with all inputs.
const maxSuspectBytes = 64 << 10

// minSuspectLineBytes is the length of the shortest document line that counts as a match.
const minSuspectLineBytes = 4

// likelySources returns the inputs that share the most bytes with text.
//
// An object scores the bytes of text that occur in its strings, in runs of at least minMatchBytes. Documents often have
// shorter lines, such as addresses, so a document scores at least the length of its longest line that text contains.
func (s Snapshot) likelySources(text string) []ObjectRef {
	text = text[:min(len(text), maxSuspectBytes)]
	index := newSubstringIndex(text)
	found := make([]bool, len(text))
	lengths := map[ObjectRef]int{}
	for _, kind := range s {
		for _, o := range kind.Objects {
			ref := refOf(o.Object)
			lengths[ref] = max(lengths[ref], index.matchedBytes(appendStrings(secretValues(o), o.Object), found))
		}
	}

	for name, document := range s.Documents() {
		ref := ObjectRef{Kind: KindDocument, Name: name}
		for line := range strings.Lines(document) {
			if line = strings.TrimSpace(line); len(line) >= minSuspectLineBytes && strings.Contains(text, line) {
				lengths[ref] = max(lengths[ref], len(line))
			}
		}
	}

	// Keep the inputs with the highest count. Starting at 1 drops those without any match.
	most := 1
	for _, length := range lengths {
		most = max(most, length)
	}

	maps.DeleteFunc(lengths, func(_ ObjectRef, length int) bool { return length < most })
	return slices.SortedFunc(maps.Keys(lengths), func(a, b ObjectRef) int { return strings.Compare(a.String(), b.String()) })
}

// appendStrings appends all strings in a decoded JSON value.
func appendStrings(out []string, value any) []string {
	switch v := value.(type) {
	case string:
		out = append(out, v)
	case []any:
		for _, each := range v {
			out = appendStrings(out, each)
		}
	case map[string]any:
		for _, each := range v {
			out = appendStrings(out, each)
		}
	}
	return out
}

// minMatchBytes is the length of the shortest common substring that counts as a match. Shorter
// ones are too often ordinary words.
const minMatchBytes = 16

// substringIndex indexes all substrings of length minMatchBytes of a text, in order to find the
// ones that other texts contain too.
type substringIndex struct {
	// offsets are the start offsets of each substring.
	offsets map[string][]int
	// prefixes records the first two bytes of each substring, which avoids most map lookups.
	prefixes [1 << 16]bool
}

func newSubstringIndex(text string) *substringIndex {
	p := &substringIndex{offsets: make(map[string][]int, len(text))}
	for i := 0; i+minMatchBytes <= len(text); i++ {
		piece := text[i : i+minMatchBytes]
		p.offsets[piece] = append(p.offsets[piece], i)
		p.prefixes[int(text[i])<<8|int(text[i+1])] = true
	}
	return p
}

// matchedBytes counts the bytes of the indexed text that also occur in others. found is scratch space, with one element
// for each byte of that text.
func (p *substringIndex) matchedBytes(others []string, found []bool) (length int) {
	clear(found)
	for _, other := range others {
		p.markMatches(other, found)
	}

	// Each match covers minMatchBytes from its offset. Bytes in overlapping matches count once.
	end := 0
	for at := range found {
		if found[at] {
			length += at + minMatchBytes - max(at, end)
			end = at + minMatchBytes
		}
	}
	return length
}

// markMatches sets found[i] for each indexed substring at offset i that also occurs in other. All
// offsets of a substring are marked on its first match and skipped afterwards. Otherwise
// repetitive texts would take quadratic time.
func (p *substringIndex) markMatches(other string, found []bool) {
	for i := 0; i+minMatchBytes <= len(other); i++ {
		if !p.prefixes[int(other[i])<<8|int(other[i+1])] {
			continue
		}
		if places := p.offsets[other[i:i+minMatchBytes]]; len(places) > 0 && !found[places[0]] {
			for _, at := range places {
				found[at] = true
			}
		}
	}
}
