package docs

import (
	"cmp"
	"go/ast"
	"go/token"
	"maps"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/test/framework/reference"
)

// metricOwners assigns each metric to a binary, by the prefix of its name.
var metricOwners = []struct {
	binary   string
	prefixes []string
}{
	{"holdfast-controller", []string{"holdfast_controller_", "holdfast_recovery_", "haptic_"}},
	{"holdfast-agent", []string{"holdfast_agent_"}},
	{"holdfast-apiserver", []string{"holdfast_apiserver_"}},
	{"holdfast-issuer", []string{"holdfast_issuer_"}},
}

func TestReference_Metrics(t *testing.T) {
	remaining := declaredMetrics(t)
	var text string
	for _, owner := range metricOwners {
		var rows [][]string
		for _, name := range slices.Sorted(maps.Keys(remaining)) {
			if m := remaining[name]; hasAnyPrefix(name, owner.prefixes) {
				rows = append(rows, []string{reference.Code(name), m.kind, reference.Code(m.labels...), reference.Sentence(m.help)})
				delete(remaining, name)
			}
		}
		text += "## " + owner.binary + "\n\n" + reference.Table([]string{"Metric", "Type", "Labels", "Description"}, rows)
	}
	for name := range remaining {
		t.Errorf("metric %s belongs to no binary; add its prefix to metricOwners", name)
	}
	reference.Check(t, "../../docs/reference/metrics.md", "metrics", text)
}

func hasAnyPrefix(s string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(s, prefix) })
}

// metric describes a Prometheus metric.
type metric struct {
	kind, help string
	labels     []string
}

// declaredMetrics returns all metrics of all binaries by name. It reads the source instead of a
// registry, so that it also finds metrics that are only registered under some condition, or by a
// constructor that no test knows about. It fails the test if it cannot evaluate a declaration.
func declaredMetrics(t *testing.T) map[string]metric {
	t.Helper()
	finder := metricFinder{found: map[string]metric{}, unresolved: map[*ast.CallExpr]bool{}}
	packages := map[string]scope{}
	for _, file := range sources(t) {
		dir := path.Dir(file.path)
		if packages[dir] == nil {
			packages[dir] = scope{}
		}
		for _, decl := range file.Decls {
			packages[dir].declare(decl)
		}
	}

	// A function whose metrics depend on its parameters is evaluated wherever it is called.
	helpers := scope{}
	places := map[*ast.CallExpr]string{}
	for _, file := range sources(t) {
		for _, decl := range file.Decls {
			finder.walk(decl, maps.Clone(packages[path.Dir(file.path)]))
			for call := range finder.unresolved {
				if places[call] != "" {
					continue
				}
				places[call] = file.path
				if f, ok := decl.(*ast.FuncDecl); ok {
					helpers[f.Name.Name] = function{f.Type, f.Body, packages[path.Dir(file.path)]}
				}
			}
		}
	}
	for _, file := range sources(t) {
		ast.Inspect(file.File, func(n ast.Node) bool {
			if call, ok := n.(*ast.CallExpr); ok {
				if f, ok := helpers[lastName(call.Fun)].(function); ok {
					finder.walk(f.body, f.bind(call, packages[path.Dir(file.path)]))
				}
			}
			return true
		})
	}
	for call, unresolved := range finder.unresolved {
		if unresolved {
			t.Errorf("%s: cannot evaluate a call of %s; a metric needs a constant name, help text and labels", places[call], lastName(call.Fun))
		}
	}
	return finder.found
}

// metricConstructor matches the constructors of client_golang and component-base.
var metricConstructor = regexp.MustCompile(`^New(?:(Counter|Gauge|Histogram|Summary|Untyped)(Vec|Func)?|Desc)$`)

// metricFinder collects the metrics that calls of constructors declare.
type metricFinder struct {
	found map[string]metric
	// unresolved has the calls that could not be evaluated at first. The value becomes false once
	// a caller has supplied the missing arguments.
	unresolved map[*ast.CallExpr]bool
}

// walk finds the constructor calls below node. It follows calls of local functions.
func (f metricFinder) walk(node ast.Node, s scope) {
	ast.Inspect(node, func(n ast.Node) bool {
		if s.declare(n) {
			return false
		}
		call, ok := n.(*ast.CallExpr)
		if !ok {
			return true
		}
		if local, ok := s.eval(call.Fun).(function); ok {
			f.walk(local.body, local.bind(call, s))
		} else if match := metricConstructor.FindStringSubmatch(lastName(call.Fun)); match != nil && len(call.Args) > 0 {
			f.add(call, s, strings.ToLower(match[1]), match[2] == "Vec")
		}
		return true
	})
}

// add records the metric that a constructor call declares. kind is empty for NewDesc.
func (f metricFinder) add(call *ast.CallExpr, s scope, kind string, vector bool) {
	var name, help, labels any = nil, nil, []string{}
	if kind == "" {
		name = s.eval(call.Args[0])
		help = s.eval(call.Args[1])
		labels = s.eval(call.Args[2])
	} else if options, ok := s.eval(call.Args[0]).(scope); ok {
		name = metricName(options.field("Namespace"), options.field("Subsystem"), options["Name"])
		help = options["Help"]
		if vector {
			labels = s.eval(call.Args[1])
		}
	}
	nameText, _ := name.(string)
	helpText, _ := help.(string)
	labelNames, hasLabels := labels.([]string)
	_, known := f.unresolved[call]
	if nameText == "" || helpText == "" || !hasLabels {
		f.unresolved[call] = !known || f.unresolved[call]
		return
	}
	if known {
		f.unresolved[call] = false
	}
	if strings.HasSuffix(nameText, "_total") {
		kind = cmp.Or(kind, "counter")
	}
	f.found[nameText] = metric{cmp.Or(kind, "gauge"), helpText, labelNames}
}

// metricName joins the parts of a metric's name. It returns nil unless all of them are strings.
func metricName(namespace, subsystem, name any) any {
	a, okA := namespace.(string)
	b, okB := subsystem.(string)
	c, okC := name.(string)
	if !okA || !okB || !okC {
		return nil
	}
	return prometheus.BuildFQName(a, b, c)
}

// scope maps the names of constants, variables or struct fields to their values. A value is a
// string, a []string, a scope, a function, or nil if it is unknown.
type scope map[string]any

// function is a function with the scope in which it was declared.
type function struct {
	signature *ast.FuncType
	body      *ast.BlockStmt
	outer     scope
}

// bind returns the scope of the function's body for a call from the scope caller.
func (f function) bind(call *ast.CallExpr, caller scope) scope {
	inner := maps.Clone(f.outer)
	args := call.Args
	for _, field := range f.signature.Params.List {
		_, variadic := field.Type.(*ast.Ellipsis)
		for _, name := range field.Names {
			if variadic {
				inner[name.Name] = caller.list(args)
			} else if len(args) > 0 {
				inner[name.Name] = caller.eval(args[0])
				args = args[1:]
			}
		}
	}
	return inner
}

// declare records the names that node declares or assigns. It reports whether node defines a
// function with parameters, whose body can only be evaluated when it is called.
func (s scope) declare(node ast.Node) bool {
	switch node := node.(type) {
	case *ast.GenDecl:
		for _, spec := range node.Specs {
			if spec, ok := spec.(*ast.ValueSpec); ok && len(spec.Names) == len(spec.Values) {
				for i, name := range spec.Names {
					s[name.Name] = s.eval(spec.Values[i])
				}
			}
		}
	case *ast.AssignStmt:
		if name, ok := node.Lhs[0].(*ast.Ident); ok && node.Tok == token.DEFINE && len(node.Lhs) == 1 {
			if literal, ok := node.Rhs[0].(*ast.FuncLit); ok && literal.Type.Params.NumFields() > 0 {
				s[name.Name] = function{literal.Type, literal.Body, maps.Clone(s)}
				return true
			}
			s[name.Name] = s.eval(node.Rhs[0])
		}
	}
	return false
}

// field returns the value of a string field, which is "" if the literal omits it.
func (s scope) field(name string) any {
	if value, ok := s[name]; ok {
		return value
	}
	return ""
}

// eval returns the value of an expression, or nil if it is unknown.
func (s scope) eval(expr ast.Expr) any {
	if text, ok := stringLiteral(expr); ok {
		return text
	}
	switch expr := expr.(type) {
	case *ast.Ident:
		if expr.Name == "nil" {
			return []string{}
		}
		return s[expr.Name]
	case *ast.UnaryExpr:
		return s.eval(expr.X)
	case *ast.BinaryExpr:
		left, okLeft := s.eval(expr.X).(string)
		right, okRight := s.eval(expr.Y).(string)
		if okLeft && okRight {
			return left + right
		}
	case *ast.CompositeLit:
		if _, isSlice := expr.Type.(*ast.ArrayType); isSlice {
			return s.list(expr.Elts)
		}
		fields := scope{}
		for _, element := range expr.Elts {
			if pair, ok := element.(*ast.KeyValueExpr); ok {
				fields[lastName(pair.Key)] = s.eval(pair.Value)
			}
		}
		return fields
	case *ast.CallExpr:
		return s.call(expr)
	}
	return nil
}

// call evaluates BuildFQName, a conversion to an options type, or a function that only returns.
func (s scope) call(call *ast.CallExpr) any {
	if f, ok := s.eval(call.Fun).(function); ok && len(f.body.List) == 1 {
		if result, ok := f.body.List[0].(*ast.ReturnStmt); ok && len(result.Results) == 1 {
			return f.bind(call, s).eval(result.Results[0])
		}
	}
	switch name := lastName(call.Fun); {
	case name == "BuildFQName":
		return metricName(s.eval(call.Args[0]), s.eval(call.Args[1]), s.eval(call.Args[2]))
	case strings.HasSuffix(name, "Opts") && len(call.Args) == 1:
		return s.eval(call.Args[0])
	}
	return nil
}

// list returns the values of the expressions as a []string, or nil unless all are strings.
func (s scope) list(exprs []ast.Expr) any {
	values := []string{}
	for _, expr := range exprs {
		value, ok := s.eval(expr).(string)
		if !ok {
			return nil
		}
		values = append(values, value)
	}
	return values
}
