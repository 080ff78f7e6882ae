package routefeed

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/client-go/dynamic"

	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// gatewayClient returns the client for a store of the Gateway API. A typed client would drop unknown fields, which are part
// of a route's digest.
func (w *watchStore) gatewayClient() dynamic.NamespaceableResourceInterface {
	kind, _ := model.GatewayKind(w.kind)
	return w.feed.dynamic.Resource(kind.GroupVersionResource())
}

// readGatewayAPI sets the fields that describe a GatewayClass, a Gateway, a ListenerSet or a route.
func (o *watchedObject) readGatewayAPI(source *unstructured.Unstructured) {
	switch kind := source.GetKind(); {
	case kind == model.KindClass:
		controller, _, _ := unstructured.NestedString(source.Object, "spec", "controllerName")
		o.isForeign = !strings.HasPrefix(controller, controllerName+"/")
	case model.RoleOf(kind) == model.RoleGateways:
		o.link = gateway.LinkOf(source.Object)
	case model.RoleOf(kind) == model.RoleRoutes:
		o.Labels = inventory.ViewLabels(source.GetLabels())
		decoded, err := gateway.Decode(source.Object)
		if err != nil {
			return // no fleet serves this revision
		}

		route := decoded.(*gateway.Route)
		declaration := route.Declaration()
		o.digest = declaration.Digest
		o.generationDigest = declaration.GenerationDigest
		o.link = route.Link()
		for _, host := range route.Hostnames() {
			o.addHost(host)
		}
	}
}

// mayServeGateways reports whether a fleet has the setting gatewayAPI, or unknown settings.
func (f *Feed) mayServeGateways() bool { return len(f.Unread()) > 0 || f.servesGateways() }

// servesGateways reports whether a fleet has the setting gatewayAPI.
func (f *Feed) servesGateways() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, fl := range f.fleets {
		if fl.scope.GatewayAPI != nil {
			return true
		}
	}
	return false
}

// gatewayOf returns the Gateway that a parent is or belongs to, or nil. The caller must hold f.mu.
func (f *Feed) gatewayOf(parent model.Object) *watchedObject {
	if set := f.listenerSets.objects[parent]; set != nil && len(set.link.Parents) > 0 {
		parent = set.link.Parents[0]
	}
	return f.gateways.objects[parent]
}

// syncChildren updates the views of the routes that name a parent. The caller must hold f.mu.
func (f *Feed) syncChildren(parent model.Object) {
	for _, source := range f.sources {
		for name, route := range source.objects {
			if slices.Contains(route.link.Parents, parent) {
				f.sync(name)
			}
		}
	}
}

// selectsParent reports whether a fleet serves one of the Gateways of a route. The caller must hold f.mu.
func (f *Feed) selectsParent(fl *fleet, route *watchedObject) bool {
	parents := gateway.Parents{Config: fl.scope.GatewayAPI, Namespaces: fl.scope.Namespaces}
	return slices.ContainsFunc(route.link.Parents, func(k model.Object) bool {
		parent := f.gatewayOf(k)
		return parent != nil && parents.Includes(parent.link)
	})
}

// explainMissingParent is explainMissingFleet for a route. The caller must hold f.mu.
func (f *Feed) explainMissingParent(route *watchedObject) (_ views.RouteSummary, mayBeForeign bool) {
	mayBeForeign = len(route.link.Parents) == 0 || !f.gateways.isReadable() || !f.gatewayClasses.isReadable()
	for _, k := range route.link.Parents {
		parent := f.gatewayOf(k)
		if parent == nil {
			mayBeForeign = mayBeForeign || k.Kind == model.KindListenerSet && !f.listenerSets.isReadable()
			continue
		}

		class := f.gatewayClasses.get(metav1.NamespaceNone, parent.link.Class)
		if class == nil {
			continue
		}
		if !class.isForeign {
			return views.RouteSummary{
				State: views.RouteUnknown, Reason: served.ReasonFleetUnknown,
				Message: "no fleet selects the Gateway, has a readable checkpoint and may report on this namespace; ask the operator to check spec.ingress.gatewayAPI and --route-fleets",
			}, false
		}

		mayBeForeign = true
	}

	return views.RouteSummary{
		State: views.RouteUnavailable, Reason: string(model.ReasonNotAttached),
		Message: "the route's parent or its GatewayClass does not exist; check the name and the namespace in spec.parentRefs",
	}, mayBeForeign
}
