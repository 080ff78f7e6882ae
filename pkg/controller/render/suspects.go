package render

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"text/template/parse"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/ingress"
)

// KindDocument is the kind under which an ObjectRef names a fetched document.
const KindDocument = "httpResource"

// ObjectRef names an input of a render: a watched object, or a document.
type ObjectRef = ingress.Object

// refOf names a value that looks like an object of the API. It is empty for others.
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

// objects are what a failure right now may come from: the innermost object that is
// being walked, and what the innermost snippet read last.
func (r *run) objects() []ObjectRef {
	var out []ObjectRef
	for _, at := range slices.Backward(r.walking) {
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

// Suspects names the inputs from which a line of an output's file may come, or all of
// a file that is refused as a whole, as certificates are. It may find none, and others
// than the right ones.
func (r *Renderer) Suspects(s Snapshot, output *checkpoint.Output, file string, line int) []ObjectRef {
	text, word := "", path.Base(file)
	if file == output.ConfigurationPath {
		text, word = lineOf(string(output.Configuration), line), backendAt(output, line)
	}
	for _, a := range output.Artifacts {
		if a.RuntimePath != file {
			continue
		}
		if text = string(a.Content); line > 0 {
			text = lineOf(text, line)
			word, _, _ = strings.Cut(strings.TrimPrefix(text, certsDir), " ")
		}
	}
	if routes, err := r.decide(s); err == nil {
		if found := routes.Origins(word); len(found) > 0 {
			return found
		}
	}
	return s.holding(text)
}

// backendAt is the backend that a line of the configuration belongs to, or empty.
func backendAt(output *checkpoint.Output, line int) string {
	rest := output.Configuration
	for _, section := range output.Plan.Sections {
		lines := bytes.Count(rest[:section.Length], []byte("\n"))
		if line <= lines {
			return section.Name
		}
		rest, line = rest[section.Length:], line-lines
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

// maxSuspectBytes bounds the work of comparing a text with all inputs.
const maxSuspectBytes = 64 << 10

// minSuspectRow is the shortest line of a document that is recognised as a whole.
const minSuspectRow = 4

// holding names the inputs that have most of a text, by length.
func (s Snapshot) holding(text string) []ObjectRef {
	text = text[:min(len(text), maxSuspectBytes)]
	p, found := newOverlap(text), make([]bool, len(text))
	// has counts the bytes of the text that others have too.
	has := func(others []string) (length int) {
		clear(found)
		for _, other := range others {
			p.shared(other, found)
		}
		end := 0
		for at := range found {
			if found[at] {
				length += at + pieceBytes - max(at, end)
				end = at + pieceBytes
			}
		}
		return length
	}
	lengths := map[ObjectRef]int{}
	for _, kind := range s {
		for _, o := range kind.Objects {
			ref := refOf(o.Object)
			lengths[ref] = max(lengths[ref], has(appendTexts(secretValues(o), o.Object)))
		}
	}
	for name, document := range s.Documents() {
		ref := ObjectRef{Kind: KindDocument, Name: name}
		for line := range strings.Lines(document) {
			if line = strings.TrimSpace(line); len(line) >= minSuspectRow && strings.Contains(text, line) {
				lengths[ref] = max(lengths[ref], len(line))
			}
		}
	}
	most := 1
	for _, length := range lengths {
		most = max(most, length)
	}
	maps.DeleteFunc(lengths, func(_ ObjectRef, length int) bool { return length < most })
	return slices.SortedFunc(maps.Keys(lengths), func(a, b ObjectRef) int { return strings.Compare(a.String(), b.String()) })
}

// appendTexts adds all texts in a value of JSON.
func appendTexts(out []string, value any) []string {
	switch v := value.(type) {
	case string:
		out = append(out, v)
	case []any:
		for _, each := range v {
			out = appendTexts(out, each)
		}
	case map[string]any:
		for _, each := range v {
			out = appendTexts(out, each)
		}
	}
	return out
}

// A place mark stands before each piece of a template that prints, in a second
// render that is made only when a line of the output is refused.
var placeMark = regexp.MustCompile("\x02([^\x02\x03:]+):(\\d+)\x03")

// Place is a line of a template.
type Place struct {
	Template string
	Line     int
}

func (p Place) String() string { return fmt.Sprintf("%s line %d", p.Template, p.Line) }

// Locate finds where a line of the rendered configuration comes from. It
// renders once more with marks and answers only if the marks changed nothing
// else, so a wrong place is never named.
func (r *Renderer) Locate(ctx context.Context, snapshot Snapshot, configuration []byte, line int) (Place, bool) {
	now := r.start(ctx, snapshot)
	for _, t := range now.set.Templates() {
		tree := t.Tree.Copy()
		markPlaces(tree, r.sources[tree.ParseName])
		template.Must(now.set.AddParseTree(t.Name(), tree))
	}
	now.collects = true
	text, err := now.file(configTemplate)
	if err != nil {
		return Place{}, false
	}
	tiles, err := now.tile(placeMark.ReplaceAll(text, nil))
	if err != nil || line < 1 || !bytes.Equal(tiles.text.Bytes(), configuration) {
		return Place{}, false
	}
	// A line comes from where its first word does. Backends have several lines.
	var last Place
	for piece := range bytes.Lines(text) {
		first := lastMark(beforeWords.Find(piece), last)
		last = lastMark(piece, last)
		lines := 1
		if name := markedBackend(placeMark.ReplaceAll(piece, nil)); name != "" {
			lines = strings.Count(now.backends[name].text, "\n")
		}
		if line -= lines; line <= 0 {
			return first, first.Template != ""
		}
	}
	return Place{}, false
}

// beforeWords are the marks before the first word of a line.
var beforeWords = regexp.MustCompile("^(?:\\s|\x02[^\x03]*\x03)*")

// lastMark is the last place that a text names, or else the one before it.
func lastMark(text []byte, before Place) Place {
	marks := placeMark.FindAllSubmatch(text, -1)
	if len(marks) == 0 {
		return before
	}
	found := marks[len(marks)-1]
	line, _ := strconv.Atoi(string(found[2])) // the pattern admits digits only
	return Place{Template: string(found[1]), Line: line}
}

// markPlaces puts marks into a template.
func markPlaces(tree *parse.Tree, source string) {
	mark := func(line int) parse.Node {
		return &parse.TextNode{NodeType: parse.NodeText, Text: fmt.Appendf(nil, "\x02%s:%d\x03", tree.ParseName, line)}
	}
	rewrite(tree.Root, func(node parse.Node) (out []parse.Node) {
		switch n := node.(type) {
		case *parse.ActionNode:
			out = append(out, mark(n.Line))
		case *parse.TemplateNode:
			out = append(out, mark(n.Line))
		case *parse.TextNode: // each line apart
			line := 1 + strings.Count(source[:n.Pos], "\n")
			for piece := range bytes.Lines(n.Text) {
				out = append(out, mark(line), &parse.TextNode{NodeType: parse.NodeText, Pos: n.Pos, Text: piece})
				line++
			}
			return out
		}
		return append(out, node)
	})
}

// placed turns a refusal of an output line into one of a template line where that
// is known.
func (r *Renderer) placed(ctx context.Context, snapshot Snapshot, configuration []byte, problem *Error) *Error {
	if place, ok := r.Locate(ctx, snapshot, configuration, problem.Line); ok {
		problem.Err = fmt.Errorf("rendered line %d: %w", problem.Line, problem.Err)
		problem.Template, problem.Line, problem.Output = place.Template, place.Line, false
	}
	return problem
}
