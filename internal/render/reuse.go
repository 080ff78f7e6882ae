package render

import (
	"maps"
	"slices"
	"text/template/parse"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/ingress"
)

// Templates are pure functions of the data that they read, and the "backend" function prints only a placeholder. If
// nothing but servers has changed and no template can see them, executing the templates would print the same text
// again. The renderer then puts the new servers into the output of their last execution.

// maxEditedBackends is the number of changed backends above which the templates are executed again. Until then,
// every render repeats the edits since the last execution.
const maxEditedBackends = 256

// execution is a successful execution of the templates, with the data that they read.
type execution struct {
	editor    *checkpoint.Editor
	fileBytes int

	routes    *ingress.Result
	resources Snapshot
	documents map[string]string
}

// reuseExecution returns the output for a snapshot, or nil if the templates must be executed. It leaves all errors
// to that execution, which can locate them.
func (r *Renderer) reuseExecution(snapshot Snapshot, options Options) *Output {
	last := r.lastExecution
	if last == nil || !maps.Equal(last.documents, snapshot.Documents()) {
		return nil
	}
	for name, read := range last.resources {
		kind, watched := snapshot[name]
		if !watched || !read.equal(kind) {
			return nil
		}
	}
	routes, err := r.decideRoutes(snapshot, options)
	if err != nil {
		return nil
	}
	servers, ok := ingress.ChangedServers(last.routes, routes)
	if !ok || len(servers) > maxEditedBackends {
		return nil
	}
	output, err := last.editor.WithServers(servers)
	if err != nil || len(output.Configuration)+last.fileBytes > api.MaxApplyBytes {
		return nil
	}
	return &Output{Output: output, Report: routes.Report}
}

// routingFields are the fields and methods of ingress.Result that do not depend on endpoints.
var routingFields = []string{"Certificates", "Exact", "ExternalNetworks", "HasDefaultCertificate", "Hosts", "Map", "Prefixes", "Secure"}

// maySeeServers reports whether a template calls the "ingress" function other than to select one of routingFields
// or as "backend (ingress).Backends". It is true for syntax that it does not know.
func maySeeServers(node parse.Node) bool {
	if b := branchOf(node); b != nil {
		return maySeeServers(b.Pipe) || maySeeServers(b.List) || maySeeServers(b.ElseList)
	}
	switch n := node.(type) {
	case *parse.ListNode:
		return n != nil && slices.ContainsFunc(n.Nodes, maySeeServers)
	case *parse.ActionNode:
		return maySeeServers(n.Pipe)
	case *parse.TemplateNode:
		return maySeeServers(n.Pipe)
	case *parse.PipeNode:
		return n != nil && slices.ContainsFunc(n.Cmds, func(c *parse.CommandNode) bool { return maySeeServers(c) })
	case *parse.CommandNode:
		return slices.ContainsFunc(n.Args, maySeeServers) && n.String() != "backend (ingress).Backends"
	case *parse.ChainNode:
		selectsRouting := n.Node.String() == "ingress" && slices.Contains(routingFields, n.Field[0])
		return !selectsRouting && maySeeServers(n.Node)
	case *parse.IdentifierNode:
		return n.Ident == "ingress"
	case *parse.BoolNode, *parse.BreakNode, *parse.CommentNode, *parse.ContinueNode, *parse.DotNode, *parse.FieldNode,
		*parse.NilNode, *parse.NumberNode, *parse.StringNode, *parse.TextNode, *parse.VariableNode:
		return false
	}
	return true
}
