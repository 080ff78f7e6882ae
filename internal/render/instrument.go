package render

import (
	"fmt"
	"slices"
	"strconv"
	"text/template/parse"
)

// text/template has no hooks into a running template, so this file inserts function calls into the parsed templates.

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

// newCallNode returns a node that calls a template function at the given source position.
func newCallNode(tree *parse.Tree, at parse.Pos, line int, function string, args ...parse.Node) parse.Node {
	args = append([]parse.Node{parse.NewIdentifier(function).SetTree(tree).SetPos(at)}, args...)
	command := &parse.CommandNode{NodeType: parse.NodeCommand, Pos: at, Args: args}
	pipe := &parse.PipeNode{NodeType: parse.NodePipe, Pos: at, Line: line, Cmds: []*parse.CommandNode{command}}
	return &parse.ActionNode{NodeType: parse.NodeAction, Pos: at, Line: line, Pipe: pipe}
}
