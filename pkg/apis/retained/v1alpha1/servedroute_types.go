package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// These kinds must have exactly the fields of ServedIngress, because the server and the plugin convert between them.

// ServedHTTPRoute is a read-only view of what the fleets serve for an HTTPRoute, and of who can reach it. It never
// has the value of a condition or of a header.
//
// +genclient
// +genclient:onlyVerbs=get,list,watch
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type ServedHTTPRoute struct {
	metav1.TypeMeta `json:",inline"`
	// metadata has the name and the namespace of the HTTPRoute.
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// status is computed by the server. In the descriptions of its fields, "Ingress" stands for the HTTPRoute.
	Status ServedIngressStatus `json:"status,omitempty"`
}

// ServedHTTPRouteList is a list of ServedHTTPRoutes.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type ServedHTTPRouteList struct {
	metav1.TypeMeta `json:",inline"`
	// metadata is the standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty"`
	// items are the ServedHTTPRoutes, sorted by namespace and name.
	Items []ServedHTTPRoute `json:"items"`
}

// ServedGRPCRoute is a read-only view of what the fleets serve for a GRPCRoute, and of who can reach it. It never
// has the value of a condition or of a header.
//
// +genclient
// +genclient:onlyVerbs=get,list,watch
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type ServedGRPCRoute struct {
	metav1.TypeMeta `json:",inline"`
	// metadata has the name and the namespace of the GRPCRoute.
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// status is computed by the server. In the descriptions of its fields, "Ingress" stands for the GRPCRoute.
	Status ServedIngressStatus `json:"status,omitempty"`
}

// ServedGRPCRouteList is a list of ServedGRPCRoutes.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type ServedGRPCRouteList struct {
	metav1.TypeMeta `json:",inline"`
	// metadata is the standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty"`
	// items are the ServedGRPCRoutes, sorted by namespace and name.
	Items []ServedGRPCRoute `json:"items"`
}
