package render

import (
	"strings"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	gatewayv1 "sigs.k8s.io/gateway-api/apis/v1"

	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// Role says how the objects of a kind extend the scope. The objects of each role decide which objects of the later roles
// are inputs, so they are read in this order.
type Role int

// The roles. RoleRoutes includes Ingresses.
const (
	RoleGateways Role = iota
	RoleRoutes
	RoleGrants
	RoleOther
)

// Traits are what the watches and the queue know about a kind.
type Traits struct {
	Role Role
	// GivesAccess means that deleting an object revokes access.
	GivesAccess bool
	// UsesCapacity means that a change may be refused if the fleet is full.
	UsesCapacity bool
	// IgnoresStatus means that the status is a result of rendering, and no input.
	IgnoresStatus bool
	// Numerous means that a follower caches only the names of the objects.
	Numerous bool

	resource     string
	ofGatewayAPI bool
}

var kindTraits = map[string]Traits{
	model.KindIngress: {
		resource:      "ingresses",
		Role:          RoleRoutes,
		GivesAccess:   true,
		Numerous:      true,
		UsesCapacity:  true,
		IgnoresStatus: true,
	},
	model.KindHTTPRoute: {
		resource:      "httproutes",
		Role:          RoleRoutes,
		GivesAccess:   true,
		Numerous:      true,
		UsesCapacity:  true,
		IgnoresStatus: true,
		ofGatewayAPI:  true,
	},
	model.KindGRPCRoute: {
		resource:      "grpcroutes",
		Role:          RoleRoutes,
		GivesAccess:   true,
		Numerous:      true,
		UsesCapacity:  true,
		IgnoresStatus: true,
		ofGatewayAPI:  true,
	},
	model.KindGateway: {
		resource:      "gateways",
		Role:          RoleGateways,
		GivesAccess:   true,
		Numerous:      true,
		UsesCapacity:  true,
		IgnoresStatus: true,
		ofGatewayAPI:  true,
	},
	gateway.KindGrant: {resource: "referencegrants", Role: RoleGrants, GivesAccess: true, Numerous: true, ofGatewayAPI: true},
	"Secret":          {resource: "secrets", Role: RoleOther, GivesAccess: true, Numerous: true, UsesCapacity: true},
	"Service":         {resource: "services", Role: RoleOther, Numerous: true},
}

// TraitsOf returns the traits of an object's kind.
func TraitsOf(o *unstructured.Unstructured) Traits {
	traits, isKnown := kindTraits[o.GetKind()]
	isNamesake := traits.ofGatewayAPI && !IsGatewayAPI(o.GetAPIVersion()) // Istio also has a kind Gateway
	if !isKnown || isNamesake {
		return Traits{Role: RoleOther}
	}
	return traits
}

// TraitsOfResource returns the traits for a plural name, such as "ingresses".
func TraitsOfResource(resource string) Traits {
	for _, traits := range kindTraits {
		if traits.resource == resource {
			return traits
		}
	}
	return Traits{Role: RoleOther}
}

// IsGatewayAPI reports whether an apiVersion belongs to the Gateway API.
func IsGatewayAPI(apiVersion string) bool {
	return strings.HasPrefix(apiVersion, gatewayv1.GroupName+"/")
}
