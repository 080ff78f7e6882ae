package render

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"text/template"
	"text/template/parse"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	utiljson "k8s.io/apimachinery/pkg/util/json"
	"k8s.io/client-go/util/jsonpath"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/ingress"
)

// Directories of an output's files, relative to the set.
const (
	mapsDir  = "maps/"
	filesDir = "files/"
	certsDir = ingress.CertificateDir
)

// configTemplate is the name under which errors speak of the main template.
const configTemplate = "haproxyConfig"

// reservedValue is the one top-level value that extraContext cannot set.
const reservedValue = "template"

// Renderer is a template object, understood. It is used by one goroutine, and gives the
// same for the same whatever it rendered before.
type Renderer struct {
	set     *template.Template
	context map[string]any
	// files are the declared ones, by path, which is the name of their template too.
	files map[string]checkpoint.Family
	// sources are the texts by template name, for finding lines.
	sources map[string]string
	spec    v1alpha1.HAProxyTemplateConfigSpec
	// paths are the parsed indexBy expressions, by watched resource.
	paths map[string][]*jsonpath.JSONPath
	// ingress are the options of the function of that name, and typed what it reads.
	ingress ingress.Decider
	typed   map[*unstructured.Unstructured]any
	// last are the backends of the last output.
	last map[string]*emitted
}

// Compile parses everything once. Its errors cannot be cured by data.
func Compile(template *v1alpha1.HAProxyTemplateConfig) (*Renderer, error) {
	spec := &template.Spec
	r := &Renderer{files: map[string]checkpoint.Family{}, spec: template.Spec}
	var err error
	if r.context, err = topLevel(template); err != nil {
		return nil, err
	}
	if r.ingress.Options, err = ingressOptions(r.context); err != nil {
		return nil, err
	}
	if r.paths, err = checkResources(spec.WatchedResources); err != nil {
		return nil, err
	}
	r.sources = map[string]string{configTemplate: spec.HAProxyConfig.Template}
	for _, group := range []struct {
		dir       string
		family    checkpoint.Family
		templates map[string]v1alpha1.Template
	}{
		{mapsDir, checkpoint.Map, spec.Maps},
		{filesDir, checkpoint.General, spec.Files},
		{certsDir, checkpoint.Certificate, spec.SSLCertificates},
	} {
		for _, name := range slices.Sorted(maps.Keys(group.templates)) {
			path := group.dir + name
			if err := checkFileName(path, name); err != nil {
				return nil, invalid(path, "%w", err)
			}
			r.sources[path] = group.templates[name].Template
			r.files[path] = group.family
		}
	}
	if len(r.files) >= api.MaxFiles {
		return nil, tooLarge("%d files exceed the limit of %d", len(r.files)+1, api.MaxFiles)
	}
	for name, snippet := range spec.TemplateSnippets {
		if _, taken := r.sources[name]; taken {
			return nil, invalid(name, "the snippet has the name of a file")
		}
		r.sources[name] = snippet.Template
	}
	return r, r.parse()
}

// parse reads each source apart and refuses a name that is defined twice, which
// text/template would let the later one win.
func (r *Renderer) parse() error {
	declarations := fixedFunctions()
	maps.Copy(declarations, (&run{}).functions())
	r.set = template.New("").Option("missingkey=error").Funcs(declarations)
	definedIn := make(map[string]string)
	for _, name := range slices.Sorted(maps.Keys(r.sources)) {
		if strings.ContainsAny(name, ": \t\n\"") {
			return invalid("", "the snippet name %q must hold no space, colon or quote", name)
		}
		parsed, err := template.New(name).Funcs(declarations).Parse(r.sources[name])
		if err != nil {
			return templateError(ReasonTemplateInvalid, name, err)
		}
		for _, t := range parsed.Templates() {
			if other, ok := definedIn[t.Name()]; ok {
				return invalid(name, "%q is defined here and in %s", t.Name(), other)
			}
			if _, isSource := r.sources[t.Name()]; isSource && t.Name() != name {
				return invalid(name, "define %q would replace the template of that name", t.Name())
			}
			definedIn[t.Name()] = name
			watchElements(t.Tree)
			template.Must(r.set.AddParseTree(t.Name(), t.Tree))
		}
	}
	return nil
}

// topLevel are the values that templates see at the top.
func topLevel(t *v1alpha1.HAProxyTemplateConfig) (map[string]any, error) {
	values := map[string]any{}
	if extra := t.Spec.TemplatingSettings.ExtraContext; extra != nil && len(extra.Raw) > 0 {
		if err := utiljson.Unmarshal(extra.Raw, &values); err != nil {
			return nil, invalid("", "templatingSettings.extraContext: %w", err)
		}
	}
	if _, taken := values[reservedValue]; taken {
		return nil, invalid("", "templatingSettings.extraContext: %q is set by the controller", reservedValue)
	}
	if values == nil { // extraContext: null
		values = map[string]any{}
	}
	values[reservedValue] = map[string]any{"name": t.Name, "namespace": t.Namespace}
	return values, nil
}

// checkFileName keeps one file one element of a path, the same on every system
// that stores it and the same word for HAProxy.
func checkFileName(path, name string) error {
	if err := api.ValidatePath(path); err != nil {
		return fmt.Errorf("file name %w", err)
	}
	if strings.ContainsAny(name, "/ \t\"'#$,;:()[]{}<>|*?&`") {
		return fmt.Errorf("file name %q may hold letters, digits and . _ - + = @ only", name)
	}
	return nil
}

// rewrite puts in place of each node of a list, and of the lists in it, what by makes
// of the node.
func rewrite(l *parse.ListNode, by func(parse.Node) []parse.Node) {
	if l == nil {
		return
	}
	var nodes []parse.Node
	for _, node := range l.Nodes {
		if b := branchOf(node); b != nil {
			rewrite(b.List, by)
			rewrite(b.ElseList, by)
		}
		nodes = append(nodes, by(node)...)
	}
	l.Nodes = nodes
}

func branchOf(node parse.Node) *parse.BranchNode {
	switch n := node.(type) {
	case *parse.IfNode:
		return &n.BranchNode
	case *parse.RangeNode:
		return &n.BranchNode
	case *parse.WithNode:
		return &n.BranchNode
	}
	return nil
}

// watchElements makes every range and with of a tree tell the render which
// value it walks, so that an error can name the watched object. Nothing is
// printed by it.
func watchElements(tree *parse.Tree) {
	marks := 0
	rewrite(tree.Root, func(node parse.Node) []parse.Node {
		if n, ok := node.(*parse.TemplateNode); ok {
			return []parse.Node{callOf(tree, n.Pos, n.Line, descendFunction), n, callOf(tree, n.Pos, n.Line, ascendFunction)}
		}
		b := branchOf(node)
		if b == nil || b.NodeType == parse.NodeIf {
			return []parse.Node{node}
		}
		marks++
		name := fmt.Sprintf("%s#%d", tree.Name, marks)
		mark := &parse.StringNode{NodeType: parse.NodeString, Pos: b.Pos, Quoted: strconv.Quote(name), Text: name}
		enter := callOf(tree, b.Pos, b.Line, enterFunction, mark, &parse.DotNode{NodeType: parse.NodeDot, Pos: b.Pos})
		b.List.Nodes = slices.Insert(b.List.Nodes, 0, enter)
		return []parse.Node{node, callOf(tree, b.Pos, b.Line, leaveFunction, mark)}
	})
}

// callOf calls a function, as if the template did at a place.
func callOf(tree *parse.Tree, at parse.Pos, line int, function string, args ...parse.Node) parse.Node {
	args = append([]parse.Node{parse.NewIdentifier(function).SetTree(tree).SetPos(at)}, args...)
	command := &parse.CommandNode{NodeType: parse.NodeCommand, Pos: at, Args: args}
	pipe := &parse.PipeNode{NodeType: parse.NodePipe, Pos: at, Line: line, Cmds: []*parse.CommandNode{command}}
	return &parse.ActionNode{NodeType: parse.NodeAction, Pos: at, Line: line, Pipe: pipe}
}
