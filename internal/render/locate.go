package render

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"text/template"
	"text/template/parse"
)

// locationMark matches the marks that Locate inserts before each template node that prints. Normal
// renders have no such marks.
//
// A mark is "\x02TEMPLATE:LINE\x03". For example, "maxconn {{ .limit }}" in line 7 of the snippet "global" prints:
//
//	\x02global:7\x03maxconn \x02global:7\x031000
var locationMark = regexp.MustCompile("\x02([^\x02\x03:]+):(\\d+)\x03")

// Location is a line of a template or of a setting. Line is zero for a whole setting.
type Location struct {
	Template string
	Line     int
}

func (p Location) String() string {
	if p.Line == 0 {
		return p.Template
	}
	return fmt.Sprintf("%s line %d", p.Template, p.Line)
}

// Locate returns the template line or the setting that produced a line of the rendered configuration. It renders
// the snapshot again with location marks. It returns false if the result, without the marks,
// differs from configuration, so it never reports a wrong location.
func (r *Renderer) Locate(ctx context.Context, snapshot Snapshot, configuration []byte, line int, options Options) (Location, bool) {
	state := r.newRenderState(ctx, snapshot, options)
	for _, t := range state.templates.Templates() {
		tree := t.Tree.Copy()
		insertLocationMarks(tree, r.sources[tree.ParseName])
		template.Must(state.templates.AddParseTree(t.Name(), tree))
	}

	// A template that trims or splits the text of a snippet must not see its marks.
	state.templates.Funcs(template.FuncMap{
		includeWithMarks: state.include,
		"include": func(name string, data ...any) (string, error) {
			text, err := state.include(name, data...)
			plain := locationMark.ReplaceAllString(text, "")
			if name == rulesSnippet && plain != "" {
				return text, err // the built-in template prints the rules unchanged
			}
			return plain, err
		},
		"checkRules": func(rules string) string { return rules }, // they have passed without their marks
	})
	state.inMainConfig = true
	text, err := state.renderFile(configTemplate)
	if err != nil {
		return Location{}, false
	}

	assembled, err := state.assembleSections(locationMark.ReplaceAll(text, nil))
	if err != nil || line < 1 || !bytes.Equal(assembled.text.Bytes(), configuration) {
		return Location{}, false
	}

	location, ok := locationOfLine(text, line, state.backends)
	return r.userLocation(location), ok
}

// locationOfLine finds a line of the final configuration in text, which still has its marks and backend placeholders.
// A placeholder counts as all lines of its backend. The location is the last mark before the line's first word.
func locationOfLine(text []byte, line int, backends map[string]*backendSection) (Location, bool) {
	var last Location
	for piece := range bytes.Lines(text) {
		// A line without a leading mark continues at the last mark of the earlier lines.
		atFirstWord := lastMark(leadingMarks.Find(piece), last)
		last = lastMark(piece, last)
		lines := 1
		if name := placeholderName(locationMark.ReplaceAll(piece, nil)); name != "" {
			lines = strings.Count(backends[name].text, "\n")
		}
		if line -= lines; line <= 0 {
			return atFirstWord, atFirstWord.Template != ""
		}
	}
	return Location{}, false
}

// leadingMarks matches the whitespace and marks before the first word of a line.
var leadingMarks = regexp.MustCompile("^(?:\\s|\x02[^\x03]*\x03)*")

// lastMark returns the location of the last mark in text, or before if text has no mark.
func lastMark(text []byte, before Location) Location {
	marks := locationMark.FindAllSubmatch(text, -1)
	if len(marks) == 0 {
		return before
	}
	found := marks[len(marks)-1]
	line, _ := strconv.Atoi(string(found[2])) // the pattern matches only digits
	return Location{Template: string(found[1]), Line: line}
}

// insertLocationMarks inserts a location mark before each node that prints.
func insertLocationMarks(tree *parse.Tree, source string) {
	mark := func(line int) parse.Node {
		return &parse.TextNode{NodeType: parse.NodeText, Text: fmt.Appendf(nil, "\x02%s:%d\x03", tree.ParseName, line)}
	}
	rewriteNodes(tree.Root, func(node parse.Node) (out []parse.Node) {
		switch n := node.(type) {
		case *parse.ActionNode:
			keepMarksOfSnippet(n.Pipe)
			out = append(out, mark(n.Line))
		case *parse.TemplateNode:
			out = append(out, mark(n.Line))
		case *parse.TextNode: // mark each line separately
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

// includeWithMarks is the variant of the "include" function whose result keeps its location marks.
const includeWithMarks = "includeWithMarks"

// keepMarksOfSnippet makes a pipeline call includeWithMarks if it only prints a snippet, with or without indentation.
// The lines of any other snippet get the location of the action that prints them.
func keepMarksOfSnippet(pipe *parse.PipeNode) {
	function, ok := pipe.Cmds[0].Args[0].(*parse.IdentifierNode)
	if !ok || function.Ident != "include" || len(pipe.Decl) > 0 {
		return
	}
	for _, command := range pipe.Cmds[1:] {
		if name := command.Args[0].String(); name != "indent" && name != "nindent" {
			return
		}
	}
	function.Ident = includeWithMarks
}

// withTemplateLocation changes an error's location from a rendered line to the template line that
// produced it, if Locate finds one.
func (r *Renderer) withTemplateLocation(
	ctx context.Context, snapshot Snapshot, configuration []byte, problem *Error, options Options,
) *Error {
	if location, ok := r.Locate(ctx, snapshot, configuration, problem.Line, options); ok {
		problem.Err = fmt.Errorf("rendered line %d: %w", problem.Line, problem.Err)
		problem.Template = location.Template
		problem.Line = location.Line
		problem.Output = false
	}
	return problem
}
