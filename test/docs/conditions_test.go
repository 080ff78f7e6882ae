package docs

import (
	"cmp"
	"go/ast"
	"go/token"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/reference"
)

// conditionPart is a generated part of conditions.md.
type conditionPart struct {
	name, column string
	// constants matches "PATH NAME" of the constants that belong to the part.
	constants string
	// grouped gives each const block a heading, which is the first sentence of its comment.
	grouped bool
}

// conditionParts assigns each constant to the first part that matches it.
var conditionParts = []conditionPart{
	{name: "template conditions", column: "Condition", constants: `^pkg/apis/haptic/.* Condition`},
	{name: "checkpoint conditions", column: "Condition", constants: `^pkg/apis/retained/.*/retainedcheckpoint_types.go Condition`},
	{name: "Ingress conditions", column: "Condition", constants: `^pkg/apis/retained/.*/servedroute_types.go Condition`},
	{name: "intent conditions", column: "Condition", constants: `^pkg/apis/retained/.* Condition`},
	{name: "Ingress events", column: "Reason", constants: `^internal/routes/|^pkg/controller/status/problems.go`},
	{name: "ServedRoute reasons", column: "Reason", constants: `^internal/views/served/`},
	{name: "events", column: "Reason", constants: ` [eE]vent`},
	{name: "template reasons", column: "Reason", constants: `^internal/render/|^pkg/controller/`},
	{name: "canary reasons", column: "Reason", constants: `^internal/stored/fencing/canary.go`},
	{name: "verification reasons", column: "Reason", constants: `^internal/stored/checkpoint/reasons.go`, grouped: true},
	{name: "view reasons", column: "Reason", constants: `^internal/stored/fleetstatus/`, grouped: true},
	{name: "change log reasons", column: "Reason", constants: `^internal/(changelog|apiserver/recorder)/`},
	{name: "plugin reasons", column: "Reason", constants: `^internal/cli/`},
}

func TestReference_Conditions(t *testing.T) {
	remaining := conditionConstants(t)
	documented := map[string]bool{}
	for _, part := range conditionParts {
		var members []conditionConstant
		pattern := regexp.MustCompile(part.constants)
		remaining = slices.DeleteFunc(remaining, func(c conditionConstant) bool {
			matches := pattern.MatchString(c.path + " " + c.name)
			// The plugin repeats some of the controller's reasons.
			if matches && (!strings.HasPrefix(c.path, "internal/cli/") || !documented[c.value]) {
				members = append(members, c)
				documented[c.value] = true
			}
			return matches
		})
		reference.Check(t, "../../docs/reference/conditions.md", part.name, part.format(t, members))
	}
	for _, c := range remaining {
		t.Errorf("%s: %s belongs to no part of conditions.md; extend conditionParts", c.path, c.name)
	}
}

// format returns the tables of the part.
func (p conditionPart) format(t *testing.T, members []conditionConstant) string {
	t.Helper()
	var groups []string
	rows := map[string][][]string{}
	for _, c := range members {
		lead := regexp.MustCompile(`^` + c.name + `(?::| means that| is)? `).FindString(c.comment)
		if lead == "" {
			t.Errorf("%s: %s needs a comment for conditions.md, such as \"%[2]s means that ...\"", c.path, c.name)
		}
		group := ""
		if p.grouped {
			group = c.blockComment
		}
		if rows[group] == nil {
			groups = append(groups, group)
		}
		// "X means that A, or that B" becomes "A, or B".
		meaning := strings.ReplaceAll(strings.TrimPrefix(c.comment, lead), ", or that ", ", or ")
		rows[group] = append(rows[group], []string{reference.Code(c.value), reference.Sentence(meaning)})
	}
	var text string
	slices.SortStableFunc(groups, func(a, b string) int { return min(len(a), 1) - min(len(b), 1) }) // no heading comes first
	for _, group := range groups {
		if heading, rest, _ := strings.Cut(group, ". "); rest != "" {
			text += "### " + heading + "\n\n" + reference.Sentence(rest) + "\n\n"
		} else if heading != "" {
			text += "### " + strings.TrimSuffix(heading, ".") + "\n\n"
		}
		slices.SortStableFunc(rows[group], func(a, b []string) int { return cmp.Compare(a[0], b[0]) })
		text += reference.Table([]string{p.column, "Meaning"}, rows[group])
	}
	return text
}

// conditionConstant is a constant for a condition type or a reason.
type conditionConstant struct {
	path, name, value     string
	comment, blockComment string
}

var (
	conditionName = regexp.MustCompile(`^(?:Condition|[rR]eason|[eE]vent)[A-Z]`)
	upperCamel    = regexp.MustCompile(`^[A-Z][A-Za-z0-9]+$`)
)

// conditionConstants returns the constants whose name or type marks them as a condition type or a
// reason, and whose value has the form that Kubernetes uses for these.
func conditionConstants(t *testing.T) []conditionConstant {
	t.Helper()
	comment := func(group *ast.CommentGroup) string { return strings.Join(strings.Fields(group.Text()), " ") }
	var found []conditionConstant
	for _, file := range sources(t) {
		for _, decl := range file.Decls {
			block, ok := decl.(*ast.GenDecl)
			if !ok || block.Tok != token.CONST {
				continue
			}
			for _, spec := range block.Specs {
				spec := spec.(*ast.ValueSpec)
				name := spec.Names[0].Name
				if len(spec.Values) != 1 || !conditionName.MatchString(name) && !strings.HasSuffix(lastName(spec.Type), "Reason") {
					continue
				}
				c := conditionConstant{path: file.path, name: name, comment: comment(spec.Doc), blockComment: comment(block.Doc)}
				if !block.Lparen.IsValid() {
					c.comment = c.blockComment
					c.blockComment = ""
				}
				c.value = constantValue(t, spec.Values[0])
				if upperCamel.MatchString(c.value) {
					found = append(found, c)
				}
			}
		}
	}
	return found
}

// constantValue returns the value of a string literal, or of a conversion such as
// string(fleetstatus.ReasonNoLeader). It returns "" for other expressions.
func constantValue(t *testing.T, expr ast.Expr) string {
	t.Helper()
	if conversion, ok := expr.(*ast.CallExpr); ok && len(conversion.Args) == 1 {
		expr = conversion.Args[0]
	}
	if selector, ok := expr.(*ast.SelectorExpr); ok {
		constants := scope{}
		for _, file := range sources(t) {
			if file.Name.Name == lastName(selector.X) {
				for _, decl := range file.Decls {
					constants.declare(decl)
				}
			}
		}
		value, _ := constants[selector.Sel.Name].(string)
		return value
	}
	value, _ := stringLiteral(expr)
	return value
}
