package render

import (
	"context"
	"fmt"
	"slices"
	"strconv"
	"text/template/parse"
)

// text/template has no hooks into a running template, so this file inserts function calls into the parsed templates.

const (
	// maxIncludeDepth stops templates that include themselves.
	maxIncludeDepth = 64

	// Names of the template functions whose calls instrumentTree inserts.
	enterFunction   = "holdfastEnter"
	leaveFunction   = "holdfastLeave"
	descendFunction = "holdfastDescend"
	ascendFunction  = "holdfastAscend"
)

// instrumentTree inserts calls that record the current value of every range and with action, so
// that an error can name the watched object being processed. It also inserts calls that count the
// nesting depth of template actions. The calls print nothing.
//
// For example, {{range .items}}BODY{{end}} in the template "main" becomes the following. The mark "main#1" pairs the calls.
//
//	{{range .items}}{{holdfastEnter "main#1" .}}BODY{{end}}{{holdfastLeave "main#1"}}
func instrumentTree(tree *parse.Tree) {
	marks := 0
	rewriteNodes(tree.Root, func(node parse.Node) []parse.Node {
		if n, ok := node.(*parse.TemplateNode); ok {
			return []parse.Node{newCallNode(tree, n.Pos, n.Line, descendFunction), n, newCallNode(tree, n.Pos, n.Line, ascendFunction)}
		}

		b := branchOf(node)
		if b == nil || b.NodeType == parse.NodeIf {
			return []parse.Node{node}
		}

		marks++
		name := fmt.Sprintf("%s#%d", tree.Name, marks)
		mark := &parse.StringNode{NodeType: parse.NodeString, Pos: b.Pos, Quoted: strconv.Quote(name), Text: name}
		enter := newCallNode(tree, b.Pos, b.Line, enterFunction, mark, &parse.DotNode{NodeType: parse.NodeDot, Pos: b.Pos})
		b.List.Nodes = slices.Insert(b.List.Nodes, 0, enter)
		return []parse.Node{node, newCallNode(tree, b.Pos, b.Line, leaveFunction, mark)}
	})
}

// rewriteNodes replaces each node in l and in its nested lists with the nodes that replace returns
// for it.
func rewriteNodes(l *parse.ListNode, replace func(parse.Node) []parse.Node) {
	if l == nil {
		return
	}

	var nodes []parse.Node
	for _, node := range l.Nodes {
		if b := branchOf(node); b != nil {
			rewriteNodes(b.List, replace)
			rewriteNodes(b.ElseList, replace)
		}

		nodes = append(nodes, replace(node)...)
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

// newCallNode returns a node that calls a template function at the given source position.
func newCallNode(tree *parse.Tree, at parse.Pos, line int, function string, args ...parse.Node) parse.Node {
	args = append([]parse.Node{parse.NewIdentifier(function).SetTree(tree).SetPos(at)}, args...)
	command := &parse.CommandNode{NodeType: parse.NodeCommand, Pos: at, Args: args}
	pipe := &parse.PipeNode{NodeType: parse.NodePipe, Pos: at, Line: line, Cmds: []*parse.CommandNode{command}}
	return &parse.ActionNode{NodeType: parse.NodeAction, Pos: at, Line: line, Pipe: pipe}
}

// descend and ascend track the nesting depth of templates. Like enter and leave, they return "" because a template
// prints the result of each call.
func (r *renderState) descend() (string, error) {
	r.includeDepth++
	if r.includeDepth > maxIncludeDepth {
		return "", fmt.Errorf("templates are nested deeper than %d", maxIncludeDepth)
	}
	return "", nil
}

func (r *renderState) ascend() string {
	r.includeDepth--
	return ""
}

// activeBlock is a {{range}} or {{with}} action that is being executed.
type activeBlock struct {
	// mark identifies the action, as in "main#1".
	mark string
	// object is the action's current value, if that is a Kubernetes object.
	object ObjectRef
}

// enter records the current value of a range or with action. It also checks the deadline, which
// stops loops that print nothing.
func (r *renderState) enter(mark string, value any) (string, error) {
	if err := context.Cause(r.ctx); err != nil {
		return "", err
	}
	r.leave(mark) // ends the previous iteration, if any
	r.activeBlocks = append(r.activeBlocks, activeBlock{mark: mark, object: refOf(value)})
	return "", nil
}

// leave pops the block with the given mark and all blocks above it. The mark is absent if the
// range was empty.
func (r *renderState) leave(mark string) string {
	for i, at := range slices.Backward(r.activeBlocks) {
		if at.mark == mark {
			r.activeBlocks = r.activeBlocks[:i]
			break
		}
	}
	return ""
}
