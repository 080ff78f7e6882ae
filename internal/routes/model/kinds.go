package model

import (
	"slices"

	"k8s.io/apimachinery/pkg/runtime/schema"
)

// GatewayGroup is the API group of the Gateway API.
const GatewayGroup = "gateway.networking.k8s.io"

// The names of kinds. To ask whether an object is a route, use its Role.
const (
	KindIngress          = "Ingress"
	KindClass            = "GatewayClass"
	KindGateway          = "Gateway"
	KindListenerSet      = "ListenerSet"
	KindHTTPRoute        = "HTTPRoute"
	KindGRPCRoute        = "GRPCRoute"
	KindTLSRoute         = "TLSRoute"
	KindGrant            = "ReferenceGrant"
	KindBackendTLSPolicy = "BackendTLSPolicy"
	// KindUnknown stands for a kind that only another release knows. See ParseRowName.
	KindUnknown = "Object"
)

// Role says how the objects of a kind extend a fleet's inputs. The objects of each role decide which objects of the later
// roles are inputs, so they are read in this order.
type Role int

// The roles. RoleGateways includes ListenerSets, and RoleRoutes includes Ingresses.
// An object with RoleOther makes no other object an input.
const (
	RoleGateways Role = iota
	RoleRoutes
	RoleGrants
	RolePolicies
	RoleOther
)

// Kind describes a kind of the Gateway API.
type Kind struct {
	// Resource is the plural name, such as "httproutes". Version is the one in which Holdfast reads the objects.
	Name, Resource, Version string
	Role                    Role
	// HasStatus means that the leader writes the status.
	HasStatus bool
	// Optional means that a cluster may lack the CRD, or have one that does not serve Version.
	Optional bool
}

// GatewayKinds are the kinds of the Gateway API that Holdfast implements. The watches, the queue, the status writer, the
// views and the plugin all derive their lists from this table. It must not be modified.
var GatewayKinds = []Kind{
	{Name: KindClass, Resource: "gatewayclasses", Version: "v1", Role: RoleOther, HasStatus: true},
	{Name: KindGateway, Resource: "gateways", Version: "v1", Role: RoleGateways, HasStatus: true},
	{Name: KindListenerSet, Resource: "listenersets", Version: "v1", Role: RoleGateways, HasStatus: true, Optional: true},
	{Name: KindHTTPRoute, Resource: "httproutes", Version: "v1", Role: RoleRoutes, HasStatus: true},
	{Name: KindGRPCRoute, Resource: "grpcroutes", Version: "v1", Role: RoleRoutes, HasStatus: true, Optional: true},
	{Name: KindTLSRoute, Resource: "tlsroutes", Version: "v1", Role: RoleRoutes, HasStatus: true, Optional: true},
	{Name: KindGrant, Resource: "referencegrants", Version: "v1beta1", Role: RoleGrants},
	{Name: KindBackendTLSPolicy, Resource: "backendtlspolicies", Version: "v1", Role: RolePolicies, HasStatus: true, Optional: true},
}

// InputKinds are the GatewayKinds that a fleet renders. A GatewayClass only gets a status.
var InputKinds = slices.DeleteFunc(slices.Clone(GatewayKinds), func(k Kind) bool { return k.Name == KindClass })

// RouteKinds are the GatewayKinds that declare routes.
var RouteKinds = slices.DeleteFunc(slices.Clone(GatewayKinds), func(k Kind) bool { return k.Role != RoleRoutes })

// GatewayKind returns the row of GatewayKinds with a name. For any other name, the result has only RoleOther.
func GatewayKind(name string) (_ Kind, found bool) {
	for _, k := range GatewayKinds {
		if k.Name == name {
			return k, true
		}
	}
	return Kind{Role: RoleOther}, false
}

// WatchedKind returns the row of InputKinds with a WatchName.
func WatchedKind(watchName string) (_ Kind, found bool) {
	for _, k := range InputKinds {
		if k.WatchName() == watchName {
			return k, true
		}
	}
	return Kind{Role: RoleOther}, false
}

// RoleOf returns the role of a kind, given its name. That is RoleRoutes for an Ingress, and RoleOther for an unknown kind.
func RoleOf(name string) Role {
	if name == KindIngress {
		return RoleRoutes
	}

	kind, _ := GatewayKind(name)
	return kind.Role
}

// UsesBackendTLS reports whether a BackendTLSPolicy applies to the backends of a kind of route.
func UsesBackendTLS(name string) bool { return name == KindHTTPRoute || name == KindGRPCRoute }

// ConfigMapWatchName is the key in watchedResources under which the built-in template watches the ConfigMaps that
// policies and annotations name. Stored inputs have this key, so it must not change.
const ConfigMapWatchName = "holdfast.ca-configmaps"

// GroupVersionResource returns the resource for requests to the API server.
func (k Kind) GroupVersionResource() schema.GroupVersionResource {
	return schema.GroupVersionResource{Group: GatewayGroup, Version: k.Version, Resource: k.Resource}
}

// WatchName returns the key in watchedResources under which the built-in template watches one of InputKinds.
func (k Kind) WatchName() string { return "holdfast." + k.Resource }
