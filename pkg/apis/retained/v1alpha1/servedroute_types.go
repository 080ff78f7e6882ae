package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// ServedRoute is a read-only view of what the fleets serve for an Ingress or a route of the Gateway API, and of who can
// reach it. Paths and access come from the map rows of a verified checkpoint, and not from annotations. It never has the
// value of a match or of a header.
//
// +genclient
// +genclient:onlyVerbs=get,list,watch
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type ServedRoute struct {
	metav1.TypeMeta `json:",inline"`
	// metadata has the namespace and the labels of the object. The name is "shop" for the Ingress shop. Other kinds add
	// a prefix, as in "httproute:shop".
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// status is computed by the server.
	Status ServedRouteStatus `json:"status,omitempty"`
}

// Condition types of a ServedRoute.
const (
	// ConditionServed is True if every fleet of an object serves its current revision as declared.
	ConditionServed = "Served"
	// ConditionPending is True if an edit or the deletion of an object has not taken effect yet. It is Unknown if the
	// server cannot watch the objects of its kind.
	ConditionPending = "Pending"
)

// RouteState says what became of an object or of one of its paths.
// +enum
type RouteState string

// Values of RouteState.
const (
	// RouteServed means that it works as declared.
	RouteServed RouteState = "Served"
	// RouteDegraded means that it is served only in part, or not entirely as declared.
	RouteDegraded RouteState = "Degraded"
	// RouteUnavailable means that no path works, for example because its Service has no endpoints, or no Gateway admits it.
	// A redirect counts as working.
	RouteUnavailable RouteState = "Unavailable"
	// RouteClosed means that every path refuses all clients, usually because a protection cannot be applied.
	RouteClosed RouteState = "Closed"
	// RoutePending means that its current revision is not served yet. The routes are those of the served revision.
	RoutePending RouteState = "Pending"
	// RouteRemoving means that it was deleted, but a fleet still has its routes.
	RouteRemoving RouteState = "Removing"
	// RouteUnknown means that no verified checkpoint says what is served.
	RouteUnknown RouteState = "Unknown"
)

// Access says who can reach a path.
// +enum
type Access string

// Values of Access.
const (
	// AccessPublic means that anonymous clients from a large part of the internet are admitted.
	AccessPublic Access = "Public"
	// AccessUnknown means that the server cannot tell what the proxies enforce. The path may be public.
	AccessUnknown Access = "Unknown"
	// AccessRestricted means that anonymous clients are admitted only from some networks.
	AccessRestricted Access = "Restricted"
	// AccessAuthenticated means that the credentials of every client are checked. The check need not be sound.
	AccessAuthenticated Access = "Authenticated"
	// AccessNone means that no client is admitted.
	AccessNone Access = "None"
)

// ServedRouteStatus has the worst state, the most open access and the first expiry of all fleets.
type ServedRouteStatus struct {
	// kind is the kind of the object: Ingress, or a kind of the Gateway API such as HTTPRoute.
	Kind         string `json:"kind"`
	RouteSummary `json:",inline"`
	// public is True if access is Public, Unknown if access is Unknown, and otherwise False. The field selector
	// status.public!=False therefore finds every object that may be public.
	Public metav1.ConditionStatus `json:"public"`
	// objectUID is the UID of the Ingress or the route.
	// +optional
	ObjectUID types.UID `json:"objectUID,omitempty"`
	// hosts lists the hosts and wildcards on which the object is served, and the first 64 that its current revision declares.
	// A route without hostnames has those of its listeners. * stands for all hosts. The list is sorted.
	// +optional
	// +listType=atomic
	Hosts []string `json:"hosts,omitempty"`
	// fleets lists the fleets that serve the object, its class or its Gateway, sorted by namespace and name.
	// +optional
	// +listType=atomic
	Fleets []RouteFleet `json:"fleets,omitempty"`
	// conditions are Served and Pending. The message of Served has the worst problem and its fix.
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// SetAccess sets Access and Public, which must agree.
func (s *ServedRouteStatus) SetAccess(access Access) {
	s.Access = access
	switch access {
	case AccessPublic:
		s.Public = metav1.ConditionTrue
	case AccessUnknown:
		s.Public = metav1.ConditionUnknown
	default:
		s.Public = metav1.ConditionFalse
	}
}

// Explanation returns the worst problem and its fix, or "" if there is no problem.
func (s *ServedRouteStatus) Explanation() string {
	if s.Message != "" {
		return s.Message
	}
	for _, c := range s.Conditions {
		if c.Type == ConditionServed {
			return c.Message
		}
	}
	return ""
}

// RouteSummary has the table columns of a ServedRoute.
type RouteSummary struct {
	// state is Served, Degraded, Unavailable, Closed, Pending, Removing or Unknown.
	State RouteState `json:"state"`
	// access is that of the most open path: Public, Unknown, Restricted, Authenticated or None, in that order.
	// Redirects count only if the object has no route to a Service.
	Access Access `json:"access"`
	// certificateNotAfter is when the first of the served certificates, backend CAs, client CAs and revocation lists expires.
	// +optional
	CertificateNotAfter *metav1.Time `json:"certificateNotAfter,omitempty"`
	// reason is a machine-readable code for the worst problem.
	// +optional
	Reason string `json:"reason,omitempty"`
	// message explains the reason. It is absent if the Served condition or a problem has the same text.
	// +optional
	Message string `json:"message,omitempty"`
}

// RouteFleet describes what one fleet serves for an object.
type RouteFleet struct {
	// namespace is the namespace of the fleet's template.
	Namespace string `json:"namespace"`
	// name is the name of the fleet's template.
	Name         string `json:"name"`
	RouteSummary `json:",inline"`
	// snippets is true if the operator has added HAProxy rules to the fleet's template, in spec.templateSnippets. They
	// are trusted not to change access. This field says nothing about the snippet annotations of the object.
	// +optional
	Snippets bool `json:"snippets,omitempty"`
	// routes lists the hosts and paths of the served revision.
	// +optional
	// +listType=atomic
	Routes []RoutePath `json:"routes,omitempty"`
	// omittedRoutes is the number of further routes. The state and the access include them.
	// +optional
	OmittedRoutes int32 `json:"omittedRoutes,omitempty"`
	// problems lists the problems of the served revision, worst first.
	// +optional
	// +listType=atomic
	Problems []RouteProblem `json:"problems,omitempty"`
	// omittedProblems is the number of further problems.
	// +optional
	OmittedProblems int32 `json:"omittedProblems,omitempty"`
}

// RoutePath describes what happens to the requests for one host and path. A route of the Gateway API has one
// for each scheme, match and backend.
type RoutePath struct {
	// scheme is that of the Gateway's listener: http or https. An Ingress has one only on a host with ssl-passthrough.
	// +optional
	Scheme string `json:"scheme,omitempty"`
	// host is the host name or wildcard. It is absent if the route matches all hosts.
	// +optional
	Host string `json:"host,omitempty"`
	// path is the path or the regular expression. It is absent for a default backend.
	// +optional
	Path string `json:"path,omitempty"`
	// pathType says how the path is matched.
	// +optional
	PathType PathType `json:"pathType,omitempty"`
	// matches names the further conditions that a request must meet, such as "method" or "header x-beta". Their values are
	// never shown, because they can be credentials. They do not count as protections.
	// +optional
	// +listType=atomic
	Matches []string `json:"matches,omitempty"`
	// weight is this backend's part of totalWeight. Both are absent unless a rule has several backends.
	// +optional
	Weight *int32 `json:"weight,omitempty"`
	// totalWeight is the sum of the weights of the rule's backends.
	// +optional
	TotalWeight int32 `json:"totalWeight,omitempty"`
	// rewrite is the path that the Service gets after a URLRewrite filter. A final {rest} stands for the part of the
	// request's path after the matched prefix.
	// +optional
	Rewrite string `json:"rewrite,omitempty"`
	// action is what the proxies do with a request.
	Action RouteAction `json:"action"`
	// service is the Service and port that receive the requests. A Service in another namespace is written as namespace/name.
	// +optional
	Service string `json:"service,omitempty"`
	// backendVerified is true if the proxies verify the certificates of the Service's pods, because of a BackendTLSPolicy
	// or the annotation proxy-ssl-verify.
	// +optional
	BackendVerified bool `json:"backendVerified,omitempty"`
	// backendClientCertificate is true if the proxies present the certificate of the annotation proxy-ssl-secret to those pods.
	// +optional
	BackendClientCertificate bool `json:"backendClientCertificate,omitempty"`
	// access says who can reach the path. An unserved path has the access of the route that takes its requests.
	Access Access `json:"access"`
	// protections lists the protections that have an effect: AllowList, DenyList, BasicAuth, ExternalAuth and ClientCertificate.
	// +optional
	// +listType=atomic
	Protections []Protection `json:"protections,omitempty"`
	// accessNote says how clients can skip a protection: through "satisfy: any", or by claiming another address.
	// +optional
	AccessNote string `json:"accessNote,omitempty"`
	// certificate is the host's certificate.
	// +optional
	Certificate *RouteCertificate `json:"certificate,omitempty"`
	// clientCA is the CA or revocation list for client certificates that expires first.
	// +optional
	ClientCA *RouteCertificate `json:"clientCA,omitempty"`
	// exempt is true if the path skips the fleet's default protections.
	// +optional
	Exempt bool `json:"exempt,omitempty"`
	// splits lists the other Services that get some of the requests. A canary Ingress has the routes of its main Ingress.
	// +optional
	// +listType=atomic
	Splits []RouteSplit `json:"splits,omitempty"`
}

// PathType says how the path of a route is matched.
// +enum
type PathType string

// Values of PathType.
const (
	// PathExact matches only the path itself.
	PathExact PathType = "Exact"
	// PathPrefix matches whole segments, so /a matches /a/b but not /ab.
	PathPrefix PathType = "Prefix"
	// PathStringPrefix matches characters, so /a also matches /ab.
	PathStringPrefix PathType = "StringPrefix"
	// PathRegularExpression matches a regular expression.
	PathRegularExpression PathType = "RegularExpression"
	// PathSnippet matches the requests of a snippet's directive. The path describes them, as in /app (snippet limit_except GET HEAD).
	PathSnippet PathType = "Snippet"
	// PathDefaultBackend matches the requests that no other path matches.
	PathDefaultBackend PathType = "DefaultBackend"
)

// RouteAction is what the proxies do with a request.
// +enum
type RouteAction string

// Values of RouteAction.
const (
	// ActionForward sends the request to a Service.
	ActionForward RouteAction = "Forward"
	// ActionPassthrough sends the TLS connection to a Service without decrypting it. Access ignores what the pods check.
	ActionPassthrough RouteAction = "Passthrough"
	// ActionRedirect responds with a redirect.
	ActionRedirect RouteAction = "Redirect"
	// ActionRespond responds with a fixed text.
	ActionRespond RouteAction = "Respond"
	// ActionClose refuses the request.
	ActionClose RouteAction = "Close"
	// ActionNotServed means that the path has no route. Another route may take its requests.
	ActionNotServed RouteAction = "NotServed"
)

// LeadsToService reports whether the action is Forward or Passthrough.
func (a RouteAction) LeadsToService() bool { return a == ActionForward || a == ActionPassthrough }

// Protection is a check that restricts access to a route.
// +enum
type Protection string

// Values of Protection.
const (
	// ProtectionAllowList admits only some client addresses.
	ProtectionAllowList Protection = "AllowList"
	// ProtectionDenyList refuses some client addresses.
	ProtectionDenyList Protection = "DenyList"
	// ProtectionBasicAuth checks a user name and a password.
	ProtectionBasicAuth Protection = "BasicAuth"
	// ProtectionExternalAuth asks an authentication server.
	ProtectionExternalAuth Protection = "ExternalAuth"
	// ProtectionClientCertificate requires a TLS client certificate.
	ProtectionClientCertificate Protection = "ClientCertificate"
)

// RouteSplit is a canary Ingress or the Service in the annotation default-backend. It has the access of its route.
type RouteSplit struct {
	// ingress is the name of the Ingress that declares the split.
	Ingress string `json:"ingress"`
	// service is the Service and port. It gets requests only while it has endpoints.
	Service string `json:"service"`
	// requests describes which requests it gets, such as "header X-Canary, 30 of 100".
	Requests string `json:"requests"`
}

// RouteCertificate describes a served certificate, a client CA or a revocation list. It has no DNS names, because they may be another tenant's.
type RouteCertificate struct {
	// notAfter is when the certificate expires.
	NotAfter metav1.Time `json:"notAfter"`
	// fingerprint is the SHA-256 digest of the DER-encoded certificate, as 64 hex digits.
	Fingerprint string `json:"fingerprint"`
}

// RouteProblem is one problem of an object.
type RouteProblem struct {
	// reason is a machine-readable code for the problem.
	Reason string `json:"reason"`
	// field is the field or annotation that has the problem.
	// +optional
	Field string `json:"field,omitempty"`
	// message describes the problem. For the worst problem, the message and the fix are in the Served condition instead.
	// +optional
	Message string `json:"message,omitempty"`
	// fix says how to solve it.
	// +optional
	Fix string `json:"fix,omitempty"`
}

// ServedRouteList is a list of ServedRoutes.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type ServedRouteList struct {
	metav1.TypeMeta `json:",inline"`
	// metadata is the standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty"`
	// items are the ServedRoutes, sorted by namespace and name.
	Items []ServedRoute `json:"items"`
}
