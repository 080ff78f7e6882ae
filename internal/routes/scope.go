package routes

import (
	"slices"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// maxScopeSize bounds the memory of a Scope. A set that has reached this size is treated as including everything.
const maxScopeSize = 100_000

// Scope is a superset of the objects that can affect a Result. Its namespaces and references never shrink, because
// an earlier revision of an Ingress or a route may still be served.
//
// Suppose that a tenant attaches large routes to a ListenerSet of another class, and then deletes that set. A route
// whose set is missing belongs to no class, so this fleet takes it on. The leader has ignored these routes so far, and
// checks them against the namespace's limit like new ones.
//
// Objects of other classes still add to a leader's peak memory.
type Scope struct {
	options    *parse.Options
	namespaces sets.Set[string]
	// grantees are the namespaces of the Gateways and their routes.
	grantees sets.Set[string]
	// referenced has the Services and Secrets that the options or an added object have named.
	referenced sets.Set[model.Object]
}

// NewScope returns the scope of the objects that the options name.
func NewScope(options *parse.Options) *Scope {
	s := &Scope{options: options, namespaces: sets.New[string](), grantees: sets.New[string](), referenced: sets.New[model.Object]()}
	for _, o := range options.NamedObjects() {
		s.namespaces.Insert(o.Namespace)
		s.reference(o)
	}
	return s
}

// Add adds the objects that an Ingress, a Gateway, a route or a policy may use, or that a grant offers. Another namespace enters
// the scope only through its grant, so a tenant cannot make the controller store a stranger's objects.
func (s *Scope) Add(object any) {
	if s.includesAllNamespaces() {
		return
	}

	switch o := object.(type) {
	case *networkingv1.Ingress:
		s.addReferrer(o.Namespace, parse.ReferencesOf(o, s.options))
	case *gateway.BackendTLSPolicy: // it is an input only if its namespace is already in scope
		for _, source := range o.References(s.options).All() {
			s.reference(source)
		}
	case gateway.Referrer:
		s.grantees.Insert(o.Link().Namespace)
		s.addReferrer(o.Link().Namespace, o.References(s.options))
	case *gateway.Grant:
		s.namespaces.Insert(o.Namespace)
	}
}

func (s *Scope) addReferrer(namespace string, references parse.References) {
	s.namespaces.Insert(namespace)
	for _, o := range references.All() {
		s.reference(o)
	}
}

func (s *Scope) reference(o model.Object) {
	if len(s.referenced) < maxScopeSize {
		s.referenced.Insert(o)
	}
}

// MayBeReferenced returns false for a Service or Secret that neither the options nor an added object have named.
func (s *Scope) MayBeReferenced(o model.Object) bool {
	return s.includesAllNamespaces() || len(s.referenced) >= maxScopeSize || s.referenced.Has(o)
}

func (s *Scope) includesAllNamespaces() bool { return len(s.namespaces) >= maxScopeSize }

// HasClass reports whether an Ingress of a class may be served. That is true without a class, because a served class
// can become the default.
func (s *Scope) HasClass(class string) bool {
	return class == "" || slices.Contains(s.options.Classes(), class)
}

// HasGrantee reports whether the grants to a namespace are in scope.
func (s *Scope) HasGrantee(namespace string) bool {
	return s.includesAllNamespaces() || s.grantees.Has(namespace)
}

// HasNamespace reports whether the Services and Secrets of a namespace are in scope. That includes unused ones, so
// that they are already in the base when a route switches to them.
func (s *Scope) HasNamespace(namespace string) bool {
	return s.includesAllNamespaces() || s.namespaces.Has(namespace)
}
