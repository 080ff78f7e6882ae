package ingressfeed

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

var gatewayAPI = schema.GroupVersion{Group: "gateway.networking.k8s.io", Version: "v1"}

// gatewayClient returns the client for a store of the Gateway API. A typed client would drop unknown fields, which are part
// of a route's digest.
func (w *watchStore) gatewayClient() dynamic.NamespaceableResourceInterface {
	return w.feed.dynamic.Resource(gatewayAPI.WithResource(w.resource))
}

// readGatewayAPI sets the fields that describe a GatewayClass, a Gateway or a route.
func (o *object) readGatewayAPI(source *unstructured.Unstructured) {
	switch source.GetKind() {
	case gateway.KindClass:
		controller, _, _ := unstructured.NestedString(source.Object, "spec", "controllerName")
		o.isForeign = !strings.HasPrefix(controller, controllerName+"/")
	case model.KindGateway:
		o.class, _, _ = unstructured.NestedString(source.Object, "spec", "gatewayClassName")
	case model.KindHTTPRoute, model.KindGRPCRoute:
		o.Name = model.Object{Kind: source.GetKind(), Name: o.Name}.RowName()
		o.Labels = inventory.ViewLabels(source.GetLabels())
		decoded, err := gateway.Decode(source.Object)
		if err != nil {
			return // no fleet serves this revision
		}

		route := decoded.(*gateway.Route)
		o.digest = route.Declaration().Digest
		for _, ref := range route.ParentRefs {
			if parent := gateway.ParentOf(o.Namespace, ref); parent.Name != "" {
				o.parents = append(o.parents, key{Namespace: parent.Namespace, Name: parent.Name})
			}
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
		if fl.gatewayAPI != nil {
			return true
		}
	}
	return false
}

// selectsParent reports whether a fleet serves one of the Gateways of a route, which may be nil. The caller must hold f.mu.
func (f *Feed) selectsParent(fl *fleet, route *object) bool {
	if route == nil || fl.gatewayAPI == nil {
		return false
	}

	return slices.ContainsFunc(route.parents, func(k key) bool {
		parent := f.gateways.objects[k]
		hasClass := parent != nil && parent.class == fl.gatewayAPI.Class
		return hasClass && fl.watches(k.Namespace) && fl.gatewayAPI.Selects(k.Namespace, k.Name)
	})
}

// explainMissingParent is explainMissingFleet for a route. The caller must hold f.mu.
func (f *Feed) explainMissingParent(route *object) views.IngressSummary {
	mayBeForeign := len(route.parents) == 0 || f.gateways.objects == nil || f.gatewayClasses.objects == nil
	for _, k := range route.parents {
		var class *object
		if parent := f.gateways.objects[k]; parent != nil {
			class = f.gatewayClasses.objects[key{Name: parent.class}]
		}
		if class != nil && !class.isForeign {
			return views.IngressSummary{
				State: views.IngressUnknown, Reason: served.ReasonFleetUnknown,
				Message: "no fleet selects the Gateway, has a readable checkpoint and may report on this namespace; ask the operator to check spec.ingress.gatewayAPI and --ingress-fleets",
			}
		}
		mayBeForeign = mayBeForeign || class != nil
	}

	if mayBeForeign {
		return views.IngressSummary{}
	}
	return views.IngressSummary{
		State: views.IngressClosed, Reason: string(model.ReasonNotAttached), Message: "the Gateway or its GatewayClass does not exist; check the name and the namespace in spec.parentRefs",
	}
}
