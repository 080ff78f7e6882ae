package render

import (
	"maps"
	"regexp"
	"slices"
	"text/template/parse"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// unreferencedDelay is how long a new Service or Secret waits for an Ingress that names it, so that a new application is
// rendered once. It is then rendered anyway, so that it has been accepted when an Ingress switches to it later.
const unreferencedDelay = time.Second

// ChangeFilter decides which objects are inputs of a template, and postpones the changes that need no render yet.
//
// A watched resource keeps its previous objects until one of its changes is in scope. Then all of its changes appear
// together. That is what a slow watch does, so resourceVersions stay in order and no object seems to be deleted.
// It is not safe for concurrent use.
type ChangeFilter struct {
	// scope is nil if the templates can read any object.
	scope *routes.Scope
	// strict is true in strict mode. A backend may then list the endpoints of any Service, so all Services and
	// EndpointSlices are in scope.
	strict bool
	// ingresses are the Ingresses of the last call of Extend, and previous is the last result of Apply.
	ingresses []*unstructured.Unstructured
	previous  Snapshot
	// dueAt is the end of unreferencedDelay, or zero if no object waits for it.
	dueAt time.Time
}

// NewChangeFilter returns a filter for the snapshots that r renders.
func (r *Renderer) NewChangeFilter() *ChangeFilter {
	if r.readsObjects {
		return &ChangeFilter{}
	}
	return &ChangeFilter{scope: routes.NewScope(&r.ingress.Options), strict: r.spec.Recovery.Strict}
}

// Apply returns a snapshot that renders the same output as newest. accepted are the earlier revisions that stay in
// use for held Ingresses.
//
// For each watched resource, the first matching rule applies. An edit counts as a removal and an addition.
//
//  1. An added object is needed, or a removed one is in scope: use the newest objects.
//  2. No added object is in scope: keep the previous objects.
//  3. Otherwise there is a new Service or Secret that no Ingress names: keep the previous objects for unreferencedDelay.
func (f *ChangeFilter) Apply(newest Snapshot, accepted []*unstructured.Unstructured, now time.Time) Snapshot {
	if f.scope == nil {
		return newest
	}
	f.Extend(newest, accepted)
	out := maps.Clone(newest)
	dueAt := f.dueAt
	if dueAt.IsZero() {
		dueAt = now.Add(unreferencedDelay)
	}
	f.dueAt = time.Time{}
	for name, previous := range f.previous {
		removed, added := sliceutil.Diff(previous.Objects, newest[name].Objects)
		if slices.ContainsFunc(added, f.IsNeeded) || slices.ContainsFunc(removed, f.isInScope) {
			continue // rule 1: out already has the newest objects
		}
		if !slices.ContainsFunc(added, f.isInScope) {
			out[name] = previous
		} else if now.Before(dueAt) {
			out[name] = previous
			f.dueAt = dueAt
		}
	}
	f.previous = out
	return out
}

// DueAt returns when Apply must be called again, even if nothing changes. It is zero if there is no need.
func (f *ChangeFilter) DueAt() time.Time { return f.dueAt }

// IsNeeded reports whether a new object must be rendered at once.
func (f *ChangeFilter) IsNeeded(o *unstructured.Unstructured) bool {
	if f.scope == nil {
		return true
	}
	if !f.isInScope(o) {
		return false
	}
	name := ObjectRef{Kind: o.GetKind(), Namespace: o.GetNamespace(), Name: o.GetName()}
	needsReference := name.Kind == "Service" || name.Kind == "Secret"
	return f.strict || !needsReference || f.scope.MayBeReferenced(name)
}

// Extend adds the namespaces and references of the Ingresses in s and in accepted to the scope, if their class is served.
func (f *ChangeFilter) Extend(s Snapshot, accepted []*unstructured.Unstructured) {
	if f.scope == nil {
		return
	}
	ingresses := append(s.ObjectsOfKinds("Ingress"), accepted...)
	_, added := sliceutil.Diff(f.ingresses, ingresses)
	f.ingresses = ingresses
	for _, o := range added {
		if !f.isInScope(o) {
			continue
		}
		typed, _ := ToTyped(o) // the render reports a malformed object
		if i, ok := typed.(*networkingv1.Ingress); ok {
			f.scope.Add(i)
		}
	}
}

// isInScope reports whether an object can affect the output, judging by its kind and its class or namespace.
func (f *ChangeFilter) isInScope(o *unstructured.Unstructured) bool {
	if o.GetKind() == "EndpointSlice" {
		return f.strict
	}
	return f.Includes(GroupOf(o))
}

// Group identifies objects that enter the scope together: the Ingresses of a class, or the Services or the Secrets of
// a namespace. The zero value stands for all other kinds, which are always inputs.
type Group struct{ kind, name string }

// GroupOf returns the group of an object.
func GroupOf(o *unstructured.Unstructured) Group {
	switch kind := o.GetKind(); kind {
	case "Ingress":
		return Group{kind: kind, name: ClassOf(o)}
	case "Service", "Secret":
		return Group{kind: kind, name: o.GetNamespace()}
	}
	return Group{}
}

// Includes reports whether the objects of a group are inputs. The zero ChangeFilter includes all groups.
func (f *ChangeFilter) Includes(g Group) bool {
	if f.scope == nil {
		return true
	}
	switch g.kind {
	case "Ingress":
		return f.scope.HasClass(g.name)
	case "Service":
		return f.strict || f.scope.HasNamespace(g.name)
	case "Secret":
		return f.scope.HasNamespace(g.name)
	}
	return true
}

// objectFunctions matches the template functions that call renderState.watched.
var objectFunctions = regexp.MustCompile(`\b(lookup|omitted|resources?)\b`)

// mayReadObjects reports whether an action of a template mentions one of objectFunctions.
func mayReadObjects(node parse.Node) bool {
	if b := branchOf(node); b != nil {
		return mayReadObjects(b.Pipe) || mayReadObjects(b.List) || mayReadObjects(b.ElseList)
	}
	if list, ok := node.(*parse.ListNode); ok {
		return list != nil && slices.ContainsFunc(list.Nodes, mayReadObjects)
	}
	return node.Type() != parse.NodeText && objectFunctions.MatchString(node.String())
}

// ObjectsOfKinds returns the objects of some kinds, in the same order for equal snapshots.
func (s Snapshot) ObjectsOfKinds(kinds ...string) (out []*unstructured.Unstructured) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if objects := s[name].Objects; len(objects) > 0 && slices.Contains(kinds, objects[0].GetKind()) {
			out = append(out, objects...)
		}
	}
	return out
}
