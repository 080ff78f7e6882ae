package render

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
	"text/template/parse"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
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
	// gatewayAPI may be nil.
	gatewayAPI *v1alpha1.GatewayAPI
	// foreign has the NAMESPACE/NAME of the Gateways that exist, but are not the fleet's. watched has the namespaces in
	// which that is known.
	foreign, watched sets.Set[string]
	// extended has the objects of the last call of Extend for each role, and previous is the last result of Apply.
	extended [model.RoleOther][]*unstructured.Unstructured
	previous Snapshot
	// dueAt is the end of unreferencedDelay, or zero if no object waits for it.
	dueAt time.Time
}

// NewChangeFilter returns a filter for the snapshots that r renders.
func (r *Renderer) NewChangeFilter() *ChangeFilter {
	if r.readsObjects {
		return &ChangeFilter{}
	}
	return &ChangeFilter{
		scope:      routes.NewScope(&r.ingress.Options),
		strict:     r.spec.Recovery.Strict,
		gatewayAPI: r.ingress.Options.GatewayAPI,
	}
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

	for role := range model.RoleOther {
		f.Extend(role, newest, accepted)
	}

	out := maps.Clone(newest)
	dueAt := f.dueAt
	if dueAt.IsZero() {
		dueAt = now.Add(unreferencedDelay)
	}

	f.dueAt = time.Time{}
	for name, previous := range f.previous {
		removed, added := sliceutil.Diff(previous.Objects, newest[name].Objects)
		if slices.ContainsFunc(added, f.IsNeeded) || slices.ContainsFunc(removed, f.mayHaveBeenInput) {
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

// Extend adds the namespaces and references of the objects of one role in s and in accepted to the scope.
func (f *ChangeFilter) Extend(role model.Role, s Snapshot, accepted []*unstructured.Unstructured) {
	if f.scope == nil || role == model.RoleOther {
		return
	}

	hasRole := func(o *unstructured.Unstructured) bool { return TraitsOf(o).Role == role }
	objects := s.ObjectsOfKinds(hasRole)
	accepted, _ = sliceutil.Partition(accepted, hasRole)
	objects = append(objects, accepted...)
	_, added := sliceutil.Diff(f.extended[role], objects)
	f.extended[role] = objects
	for _, o := range added {
		if f.mayHaveBeenInput(o) {
			typed, _ := ToTyped(o) // the render reports a malformed object
			f.scope.Add(typed)
		}
	}
}

// SetGateways records the Gateways of all classes in the watched namespaces, which may be metav1.NamespaceAll. It must be
// called before the routes are read.
func (f *ChangeFilter) SetGateways(all []Group, watched []string) {
	f.watched = sets.New(watched...)
	f.foreign = sets.New[string]()
	for _, g := range all {
		if g.kind == model.KindGateway && !f.Includes(g) {
			f.foreign.Insert(g.namespace + "/" + g.name)
		}
	}
}

// isParentOfFleet reports whether the routes of the Gateway NAMESPACE/NAME are inputs. They are even while it is missing,
// so that they keep their hosts until it returns.
func (f *ChangeFilter) isParentOfFleet(parent string) bool {
	namespace, name, _ := strings.Cut(parent, "/")
	isWatched := f.watched == nil || f.watched.HasAny(metav1.NamespaceAll, namespace)
	return f.gatewayAPI != nil && f.gatewayAPI.Selects(namespace, name) && isWatched && !f.foreign.Has(parent)
}

// mayHaveBeenInput is like isInScope, but allows for a route whose Gateway has moved to another class.
func (f *ChangeFilter) mayHaveBeenInput(o *unstructured.Unstructured) bool {
	return TraitsOf(o).ofGatewayAPI || f.isInScope(o)
}

// isInScope reports whether an object can affect the output, judging by its kind and its class or namespace.
func (f *ChangeFilter) isInScope(o *unstructured.Unstructured) bool {
	if o.GetKind() == "EndpointSlice" {
		return f.strict
	}
	return f.Includes(GroupOf(o))
}

// Group identifies objects that enter the scope together, such as the Ingresses of a class, or the Services of a
// namespace. The zero value stands for the kinds that are always inputs.
type Group struct {
	kind, class, namespace, name string
	// references are the parents of a route, or the namespaces that a grant trusts, separated by spaces.
	references string
}

// anyPolicy stands for all of gateway.PolicyKinds in a Group.
const anyPolicy = "Policy"

// GroupOf returns the group of an object.
func GroupOf(o *unstructured.Unstructured) Group {
	kind := o.GetKind()
	switch role := TraitsOf(o).Role; {
	case kind == model.KindIngress:
		return Group{kind: kind, class: ClassOf(o)}
	case kind == "Service", kind == "Secret":
		return Group{kind: kind, namespace: o.GetNamespace()}
	case gateway.IsPolicy(o.GroupVersionKind()):
		return Group{kind: anyPolicy, namespace: o.GetNamespace()}
	case kind == "Namespace":
		return Group{kind: kind, namespace: o.GetName()}
	case role == model.RoleGateways:
		class, _, _ := unstructured.NestedString(o.Object, "spec", "gatewayClassName")
		return Group{kind: kind, class: class, namespace: o.GetNamespace(), name: o.GetName()}
	case role == model.RoleRoutes:
		return Group{kind: kind, references: referencesIn(o, "parentRefs")}
	case role == model.RoleGrants:
		return Group{kind: kind, references: referencesIn(o, "from")}
	}
	return Group{}
}

// referencesIn returns NAMESPACE/NAME or NAMESPACE for each item of a list in the spec.
func referencesIn(o *unstructured.Unstructured, field string) string {
	var references []string
	list, _, _ := unstructured.NestedFieldNoCopy(o.Object, "spec", field)
	items, _ := list.([]any)
	for _, item := range items {
		fields, _ := item.(map[string]any)
		namespace, _ := fields["namespace"].(string)
		namespace = cmp.Or(namespace, o.GetNamespace())
		kind, _ := fields["kind"].(string)
		switch name, isParent := fields["name"].(string); {
		case !isParent:
			references = append(references, namespace)
		case kind == "" || kind == model.KindGateway: // a mesh's routes have a Service as their parent
			references = append(references, namespace+"/"+name)
		}
	}
	return strings.Join(references, " ")
}

// Includes reports whether the objects of a group are inputs. The zero ChangeFilter includes all groups.
func (f *ChangeFilter) Includes(g Group) bool {
	if f.scope == nil {
		return true
	}

	switch role := model.RoleOf(g.kind); {
	case g.kind == model.KindIngress:
		return f.scope.HasClass(g.class)
	case role == model.RoleGateways:
		return f.gatewayAPI != nil && f.gatewayAPI.Class == g.class && f.gatewayAPI.Selects(g.namespace, g.name)
	case role == model.RoleRoutes:
		return slices.ContainsFunc(strings.Fields(g.references), f.isParentOfFleet)
	case role == model.RoleGrants:
		return slices.ContainsFunc(strings.Fields(g.references), f.scope.HasGrantee)
	}

	switch g.kind {
	case "Namespace":
		return f.gatewayAPI == nil || f.scope.HasNamespace(g.namespace)
	case "Service":
		return f.strict || f.scope.HasNamespace(g.namespace)
	case "Secret", anyPolicy:
		return f.scope.HasNamespace(g.namespace)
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

// ObjectsOfKinds returns the objects of some kinds, in the same order for equal snapshots. It tests one object of
// each resource.
func (s Snapshot) ObjectsOfKinds(hasKind func(*unstructured.Unstructured) bool) (out []*unstructured.Unstructured) {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		if objects := s[name].Objects; len(objects) > 0 && hasKind(objects[0]) {
			out = append(out, objects...)
		}
	}
	return out
}
