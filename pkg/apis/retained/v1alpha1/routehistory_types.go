package v1alpha1

import metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

// AllRoutes replaces the name of a ServedRoute in a request for the history of its whole namespace. No object can have that name.
const AllRoutes = "-"

// RouteHistory is what the history subresource of a ServedRoute returns: the part of the change logs that names the
// object or its Services. It has nothing about other namespaces, so it is not signed.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type RouteHistory struct {
	metav1.TypeMeta `json:",inline"`
	// metadata has the namespace and the name of the ServedRoute, which need not exist anymore. The name "-" stands for
	// the whole namespace.
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// changes lists up to 500 changes since the namespace was created, newest first.
	// +optional
	// +listType=atomic
	Changes []RouteChange `json:"changes,omitempty"`
	// gaps lists up to 50 periods in which changes may be missing, by their end, newest first.
	// +optional
	// +listType=atomic
	Gaps []RouteHistoryGap `json:"gaps,omitempty"`
}

// RouteChange is one namespace's part of a ChangeRecord. It has either causes or weakened.
type RouteChange struct {
	// time is when the change happened.
	Time metav1.Time `json:"time"`
	// fleet is the namespace and the name of the fleet's template, such as "edge/web".
	Fleet string `json:"fleet"`
	// outcome is how far the deployment had got when it was recorded.
	// +optional
	Outcome HistoryOutcome `json:"outcome,omitempty"`
	// causes lists the namespace's objects that changed together with the configuration.
	// +optional
	// +listType=atomic
	Causes []ChangedObject `json:"causes,omitempty"`
	// weakened lists the namespace's losses of protection. They have no fieldManager, which could be another tenant's.
	// +optional
	// +listType=atomic
	Weakened []WeakenedRoute `json:"weakened,omitempty"`
}

// RouteHistoryGap is a period in which a site may have changed, although the history lists no such change.
type RouteHistoryGap struct {
	Period `json:",inline"`
	// reason is FleetChanged, RolledBack, Pinned, OtherObjectChanged, NotListed, NotRecorded, Pruned or Damaged.
	Reason string `json:"reason"`
	// message explains the reason.
	Message string `json:"message"`
}
