package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
)

// ConditionReady is True if the proxies run the template's current generation, and changes are
// deployed. It needs no proxy if none is desired. Only a leader updates it, so use the
// DeploymentIntent for monitoring.
const ConditionReady = "Ready"

// ConditionReconciling is True while Ready is not True and the template is not Stalled. Otherwise
// it is absent.
const ConditionReconciling = "Reconciling"

// ConditionStalled is True if the current generation has been rejected for 10 seconds, and neither
// the controllers nor the proxies are being rolled out. Otherwise it is absent.
const ConditionStalled = "Stalled"

// ConditionValidated is True if the newest template renders and passes HAProxy's configuration check.
// It is False otherwise, even while the last known good template is used instead.
const ConditionValidated = "Validated"

// ConditionHTTPResources is True if the latest content of all httpResources has been fetched
// and is in use. It is set only on templates that have httpResources.
const ConditionHTTPResources = "HTTPResourcesCurrent"

// ConditionInputsAccepted is True if the latest revision of every watched object and HTTP
// resource is in use. Otherwise, its message lists the inputs that are held, for example
// because HAProxy rejected them, or because they would take a path offline.
const ConditionInputsAccepted = "InputsAccepted"

// ConditionCapacityAvailable is True if the fleet has room for the new routes of every
// namespace. Its message has the usage.
const ConditionCapacityAvailable = "CapacityAvailable"

// ConditionRetained is True if the configuration that the pods last acknowledged is stored as a
// checkpoint, from which new pods can be started. While the leader publishes nothing, it describes the
// configuration that the intent names.
const ConditionRetained = "Retained"

// ConditionLeaderElected is True once a controller has become the template's leader, and False
// while controllers run but cannot become it.
const ConditionLeaderElected = "LeaderElected"

// ConditionConflictFree is False while HAPTIC's CRDs are installed or a HAPTIC controller runs in
// the template's namespace.
const ConditionConflictFree = "ConflictFree"

// ConditionInputsStored is False if part of the last known good inputs could not be stored, or could
// not be restored by a new leader.
const ConditionInputsStored = "InputsStored"

// HAProxyTemplateConfig defines which resources to watch, how to render an HAProxy configuration from
// them, and which pods to deploy it to. Stored configurations and checkpoints are trusted only if they
// belong to this object's UID.
//
// +genclient
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=htplcfg;haptpl,scope=Namespaced
// +kubebuilder:metadata:annotations="haproxy-haptic.org/schema-revision=5"
// +kubebuilder:printcolumn:name="Ready",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].status`
// +kubebuilder:printcolumn:name="Validated",type=string,JSONPath=`.status.conditions[?(@.type=="Validated")].status`
// +kubebuilder:printcolumn:name="Reason",type=string,JSONPath=`.status.conditions[?(@.type=="Ready")].reason`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
type HAProxyTemplateConfig struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec defines the templates, their inputs and the target pods.
	Spec HAProxyTemplateConfigSpec `json:"spec"`
	// status says whether the fleet runs the template.
	// +kubebuilder:default={"observedGeneration":-1}
	// +optional
	Status HAProxyTemplateConfigStatus `json:"status,omitempty"`
}

// A CEL rule that a stored template can violate must accept an unchanged value, with optionalOldSelf. Otherwise that
// value blocks pins and status writes: Kubernetes never forgives an evaluation error, such as duration('7d'), and
// version 1.30 forgives no failed rule when the status is written.

// HAProxyTemplateConfigSpec defines the templates, their inputs and the target pods.
//
// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="has(self.ingress) != has(self.haproxyConfig) || oldSelf.hasValue() && oldSelf.value() == self",message="set exactly one of ingress and haproxyConfig; ingress: {} serves Ingresses with the default settings"
// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="!has(self.ingress) || !has(self.templatingSettings) || !has(self.templatingSettings.extraContext) || oldSelf.hasValue() && oldSelf.value() == self",message="templatingSettings.extraContext is only for custom templates; move the settings to ingress"
type HAProxyTemplateConfigSpec struct {
	// ingress serves Ingresses with the template that is built into the controller. "ingress: {}" is a
	// working fleet. The spec's maps, files, snippets, watches and probes are added to those of the
	// built-in template, and must have other names. Set either this field or haproxyConfig.
	// +optional
	Ingress *IngressConfig `json:"ingress,omitempty"`
	// podSelector selects the HAProxy pods that receive the configuration. They must be in the
	// same namespace as this object. Defaults to the label app.kubernetes.io/name: holdfast-proxy.
	// After the template is created, it can only be changed to that default.
	// +optional
	// +kubebuilder:default={}
	PodSelector PodSelector `json:"podSelector"`
	// watchedResources are the Kubernetes resources that templates can read, keyed by the name
	// that templates use for them.
	// +optional
	WatchedResources map[string]WatchedResource `json:"watchedResources,omitempty"`
	// httpResources are documents that the controller fetches over HTTP, keyed by the name that
	// templates use for them.
	// +optional
	// +kubebuilder:validation:MaxProperties=32
	HTTPResources map[string]HTTPResource `json:"httpResources,omitempty"`
	// templateSnippets are reusable templates that other templates can include by name.
	// +optional
	TemplateSnippets map[string]Template `json:"templateSnippets,omitempty"`
	// maps are the templates of HAProxy map files, keyed by file name.
	// +optional
	Maps map[string]Template `json:"maps,omitempty"`
	// files are the templates of general files such as error pages, keyed by file name.
	// +optional
	Files map[string]Template `json:"files,omitempty"`
	// sslCertificates are the templates of PEM files that contain a certificate and its private
	// key, keyed by file name.
	// +optional
	SSLCertificates map[string]Template `json:"sslCertificates,omitempty"`
	// haproxyConfig is the template of the main HAProxy configuration file, for a custom template.
	// Set either this field or ingress.
	// +optional
	HAProxyConfig Template `json:"haproxyConfig,omitzero"`
	// templatingSettings provides additional values to a custom template.
	// +optional
	TemplatingSettings TemplatingSettings `json:"templatingSettings,omitempty"`
	// controller configures leader election and how configurations are stored.
	// +optional
	Controller ControllerSettings `json:"controller,omitempty"`
	// dataplane configures how configurations are deployed to the HAProxy pods.
	// +optional
	Dataplane DataplaneSettings `json:"dataplane,omitempty"`
	// recovery configures what the controller does when the newest inputs are invalid.
	// +optional
	Recovery RecoverySettings `json:"recovery,omitzero"`
	// rollout configures how a change to this template is tested on one pod, the canary, before
	// the other pods receive it.
	// +optional
	Rollout Rollout `json:"rollout,omitzero"`

	// Problems describes the unknown and unusable fields that HAProxyTemplateConfig.UnmarshalJSON found. A spec that
	// has any is incomplete, and must not be rendered.
	Problems []string `json:"-"`
}

// Rollout configures how a template change is tested on the canary pod.
type Rollout struct {
	// probes are requests that the canary pod sends to itself just before and just after it loads the
	// configuration from a changed template. If a probe passes before and fails afterwards, the pod
	// restores its previous configuration and the change is rejected. A probe that already failed before
	// the change is ignored.
	// +optional
	// +listType=map
	// +listMapKey=name
	// +kubebuilder:validation:MaxItems=16
	Probes []RolloutProbe `json:"probes,omitempty"`
	// ignoreTraffic skips the canary's observation of real traffic. Without it, a changed template is
	// rejected if HAProxy refuses more than half of the traffic that it forwarded before. Set it for an
	// intended restriction, and remove it afterwards. The probes still run.
	// +optional
	IgnoreTraffic bool `json:"ignoreTraffic,omitempty"`
	// maxRemovedPercent is how far a changed template may lower the number of routes, of backends with
	// servers, or of TLS names, compared with the last known good template for the same objects. A
	// template that removes more is refused. One removal is always allowed, unless it is the last. Only
	// counts are compared, so renaming backends or map keys removes nothing. The default is 30. The limit
	// does not apply in strict mode.
	// +optional
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=100
	MaxRemovedPercent *int32 `json:"maxRemovedPercent,omitempty"`
}

// DefaultMaxRemovedPercent applies if Rollout.MaxRemovedPercent is not set.
const DefaultMaxRemovedPercent = 30

// ProbeProtocol is the kind of request that a probe sends.
//
// +kubebuilder:validation:Enum=TCP;HTTP;HTTPS
type ProbeProtocol string

// The protocols of a probe.
const (
	ProbeProtocolTCP   ProbeProtocol = "TCP"
	ProbeProtocolHTTP  ProbeProtocol = "HTTP"
	ProbeProtocolHTTPS ProbeProtocol = "HTTPS"
)

// RolloutProbe is a request to a port of the canary pod. It cannot be sent to any other address.
//
// +kubebuilder:validation:XValidation:rule="self.protocol != 'TCP' || !(has(self.host) || has(self.path) || has(self.expectedStatus))",message="host, path and expectedStatus must not be set for a TCP probe"
type RolloutProbe struct {
	// name identifies the probe in conditions, events and logs. It must be a DNS label.
	// +kubebuilder:validation:MaxLength=63
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?$`
	Name string `json:"name"`
	// protocol is the kind of request. A TCP probe passes if the port accepts a connection. HTTP
	// and HTTPS probes send a GET request and check the status code. They do not follow redirects,
	// and HTTPS probes do not verify the certificate.
	Protocol ProbeProtocol `json:"protocol"`
	// port is the port on which HAProxy listens in the pod, not the port of a Service.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=65535
	Port int32 `json:"port"`
	// host is sent as the Host header and as the TLS server name (SNI). It must be a lower-case
	// DNS name without a port, and it is never resolved. By default, the Host header is the pod's
	// address and no server name is sent.
	// +optional
	// +kubebuilder:validation:MaxLength=253
	// +kubebuilder:validation:Pattern=`^[a-z0-9]([-a-z0-9]*[a-z0-9])?(\.[a-z0-9]([-a-z0-9]*[a-z0-9])?)*$`
	Host string `json:"host,omitempty"`
	// path is the URL-encoded path of the request, optionally followed by a query. It must start
	// with a slash. Defaults to "/".
	// +optional
	// +kubebuilder:validation:MaxLength=256
	// +kubebuilder:validation:Pattern=`^/([-A-Za-z0-9._~!$&()*+,;=:@/?]|%[0-9A-Fa-f][0-9A-Fa-f])*$`
	Path string `json:"path,omitempty"`
	// expectedStatus is the status code that the response must have. By default, any code from
	// 200 to 399 passes.
	// +optional
	// +kubebuilder:validation:Minimum=200
	// +kubebuilder:validation:Maximum=599
	ExpectedStatus int32 `json:"expectedStatus,omitempty"`
}

// RecoverySettings configures what the controller does when the newest inputs are invalid.
type RecoverySettings struct {
	// strict disables the use of an earlier template and of stored HTTP content.
	// While the newest inputs cannot be rendered, the proxies then receive no changes, not even
	// endpoint changes, and new proxies start from the checkpoint. Invalid objects are
	// held in both modes. Defaults to false.
	// +optional
	Strict bool `json:"strict,omitempty"`
}

// PodSelector selects pods by their labels.
type PodSelector struct {
	// matchLabels are the labels that a pod must have to be selected. All of them must match.
	// +optional
	// +kubebuilder:default={"app.kubernetes.io/name":"holdfast-proxy"}
	// +kubebuilder:validation:MinProperties=1
	// +kubebuilder:validation:XValidation:rule="self == oldSelf || self == {'app.kubernetes.io/name': 'holdfast-proxy'}",message="cannot be changed, because new proxies would get no configuration; keep it, or remove podSelector to select app.kubernetes.io/name: holdfast-proxy"
	MatchLabels map[string]string `json:"matchLabels"`
}

// WatchedResource selects Kubernetes objects that templates can read. The controller needs RBAC
// permission to list and watch them.
type WatchedResource struct {
	// apiVersion is the API group and version of the resource, such as networking.k8s.io/v1.
	// +kubebuilder:validation:MinLength=1
	APIVersion string `json:"apiVersion"`
	// resources is the plural resource name, such as ingresses.
	// +kubebuilder:validation:MinLength=1
	Resources string `json:"resources"`
	// namespaces are the namespaces to watch. Defaults to the namespace of the
	// HAProxyTemplateConfig. Use ["*"] to watch all namespaces.
	// +optional
	// +listType=atomic
	Namespaces []string `json:"namespaces,omitempty"`
	// labelSelector restricts the watch to objects with matching labels, such as expose=yes.
	// +optional
	LabelSelector string `json:"labelSelector,omitempty"`
	// fieldSelector restricts the watch to objects with matching fields, such as
	// type=kubernetes.io/tls. The resource must support the fields.
	// +optional
	FieldSelector string `json:"fieldSelector,omitempty"`
	// indexBy is a list of JSONPath expressions. The lookup template function finds objects by the
	// values of these expressions, in this order.
	// +optional
	// +listType=atomic
	IndexBy []string `json:"indexBy,omitempty"`
}

// HTTPResource is a document that the controller fetches periodically. New content takes effect once a
// configuration rendered from it has passed HAProxy's configuration check. Until then, and while the
// document cannot be fetched, the last accepted content stays in use.
type HTTPResource struct {
	// url is the http or https URL of the document. Its query is never shown in logs, events or conditions.
	// +kubebuilder:validation:XValidation:rule="!self.matches('^[^/]*//[^/?#]*@')",message="must not contain a user or password, because auditors can read the template; set HTTP_RESOURCE_CREDENTIALS on the controller instead"
	// +kubebuilder:validation:Pattern=`^https?://`
	// +kubebuilder:validation:MaxLength=2048
	URL string `json:"url"`
	// interval is the time between fetches. Defaults to 60s.
	// It must be between 1s and 720h.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$') && duration(self) >= duration('1s') && duration(self) <= duration('720h')",message="must be between 1s and 720h, with the unit ms, s, m or h, such as 5m, or 24h for a day"
	Interval *metav1.Duration `json:"interval,omitempty"`
	// critical makes rendering fail until the document has been fetched once. If false, the
	// document is treated as empty until then.
	// +optional
	Critical bool `json:"critical,omitempty"`
	// retain stores the last accepted content in a Secret, so that a new leader can render while
	// the URL is unreachable. Set it to false if outdated content is worse than no new
	// configuration. Defaults to true.
	// +optional
	Retain *bool `json:"retain,omitempty"`
	// timeout is the time limit for one fetch, including redirects. Defaults to 5s.
	// It must be between 100ms and 1m.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$') && duration(self) >= duration('100ms') && duration(self) <= duration('1m')",message="must be between 100ms and 1m, with the unit ms, s, m or h, such as 5s"
	Timeout *metav1.Duration `json:"timeout,omitempty"`
	// maxBytes is the maximum size of the document. A larger response is rejected. Defaults to
	// 1048576 (1 MiB).
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=8388608
	// +optional
	MaxBytes *int64 `json:"maxBytes,omitempty"`
	// minBytes is the minimum size of the document. A smaller response is rejected.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=8388608
	// +optional
	MinBytes *int64 `json:"minBytes,omitempty"`
	// allowEmpty accepts a response that is empty or contains only whitespace. By default such a
	// response is rejected.
	// +optional
	AllowEmpty bool `json:"allowEmpty,omitempty"`
	// maxLossPercent rejects a response that is more than this percentage smaller than the last
	// accepted content. If unset, the document may shrink by any amount.
	// +kubebuilder:validation:Minimum=1
	// +kubebuilder:validation:Maximum=99
	// +optional
	MaxLossPercent *int32 `json:"maxLossPercent,omitempty"`
	// acceptAfter is how long a response that violates maxLossPercent must stay unchanged,
	// ignoring comment lines, before it is accepted anyway. Defaults to 1h.
	// It must be between 0s and 8760h.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$') && duration(self) >= duration('0s') && duration(self) <= duration('8760h')",message="must be between 0s and 8760h, with the unit ms, s, m or h, such as 1h, or 24h for a day"
	AcceptAfter *metav1.Duration `json:"acceptAfter,omitempty"`
	// allowRedirectsTo lists the hosts, other than the host of url, to which the server may
	// redirect. Redirects to loopback and link-local addresses are never followed.
	// +optional
	// +listType=set
	// +kubebuilder:validation:MaxItems=16
	AllowRedirectsTo []string `json:"allowRedirectsTo,omitempty"`
}

// Template holds a Go template.
type Template struct {
	// template is the template text, in Go text/template syntax.
	// +kubebuilder:validation:MinLength=1
	Template string `json:"template"`
}

// TemplatingSettings provides additional values to the templates.
type TemplatingSettings struct {
	// extraContext is an arbitrary object whose fields become top-level template values. For
	// example, a field maxConnections is available as .maxConnections. The name "template" is
	// reserved.
	// +optional
	// +kubebuilder:pruning:PreserveUnknownFields
	// +kubebuilder:validation:Type=object
	ExtraContext *runtime.RawExtension `json:"extraContext,omitempty"`
}

// ControllerSettings configures the controller.
type ControllerSettings struct {
	// leaderElection configures leader election among the controller replicas.
	// +optional
	LeaderElection LeaderElectionSettings `json:"leaderElection,omitempty"`
	// configPublishing configures how configurations are stored in the cluster.
	// +optional
	ConfigPublishing ConfigPublishingSettings `json:"configPublishing,omitempty"`
}

// LeaderElectionSettings configures leader election.
//
// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || duration(has(self.leaseDuration) ? self.leaseDuration : '15s') >= duration(has(self.renewDeadline) ? self.renewDeadline : '10s') + duration('1s')",message="leaseDuration (default 15s) must be at least 1s longer than renewDeadline (default 10s); set both"
// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || duration(has(self.renewDeadline) ? self.renewDeadline : '10s') >= duration(has(self.retryPeriod) ? self.retryPeriod : '2s') + duration(has(self.retryPeriod) ? self.retryPeriod : '2s')",message="renewDeadline (default 10s) must be at least twice retryPeriod (default 2s); set both"
type LeaderElectionSettings struct {
	// enabled turns leader election on. Set it to false only if a single controller replica runs.
	// +kubebuilder:default=true
	// +optional
	Enabled *bool `json:"enabled,omitempty"`
	// leaseDuration is how long other replicas wait after the last renewal before they take over
	// the Lease. Defaults to 15s.
	// It must be between 5s and 5m, and at least 1s longer than renewDeadline.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$') && duration(self) >= duration('5s') && duration(self) <= duration('5m')",message="must be between 5s and 5m, with the unit ms, s, m or h, such as 15s"
	LeaseDuration *metav1.Duration `json:"leaseDuration,omitempty"`
	// renewDeadline is how long the leader keeps trying to renew the Lease before it stops
	// leading. Defaults to 10s.
	// It must be between 4s and 4m, and at least twice retryPeriod.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$') && duration(self) >= duration('4s') && duration(self) <= duration('4m')",message="must be between 4s and 4m, with the unit ms, s, m or h, such as 10s"
	RenewDeadline *metav1.Duration `json:"renewDeadline,omitempty"`
	// retryPeriod is the time between attempts to acquire or renew the Lease. Defaults to 2s.
	// It must be between 500ms and 1m.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$') && duration(self) >= duration('500ms') && duration(self) <= duration('1m')",message="must be between 500ms and 1m, with the unit ms, s, m or h, such as 2s"
	RetryPeriod *metav1.Duration `json:"retryPeriod,omitempty"`
}

// ConfigPublishingSettings configures how configurations are stored in the cluster.
type ConfigPublishingSettings struct {
	// compressionThreshold is the size in bytes above which content is stored compressed. 0
	// disables compression. Defaults to 4096 (4 KiB).
	// +kubebuilder:validation:Minimum=0
	// +optional
	CompressionThreshold *int64 `json:"compressionThreshold,omitempty"`
	// earlierCheckpoints is how many replaced checkpoints are kept for rollbacks, in addition to
	// the previous one and those in use. 0 keeps none, as does strict mode. Defaults to 10.
	// +kubebuilder:validation:Minimum=0
	// +kubebuilder:validation:Maximum=16
	// +optional
	EarlierCheckpoints *int32 `json:"earlierCheckpoints,omitempty"`
	// earlierCheckpointsMaxAge is how long such a checkpoint, including its private keys, is kept
	// after it was replaced. 0s keeps none. Defaults to 24h.
	// It must be between 0s and 8760h.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$') && duration(self) >= duration('0s') && duration(self) <= duration('8760h')",message="must be between 0s and 8760h, with the unit ms, s, m or h, such as 168h for 7 days"
	EarlierCheckpointsMaxAge *metav1.Duration `json:"earlierCheckpointsMaxAge,omitempty"`
}

// DataplaneSettings configures how configurations are deployed to the HAProxy pods.
type DataplaneSettings struct {
	// minDeploymentInterval is the minimum time between two HAProxy reloads of a pod. Changes
	// that need no reload wait only for a pending reload, and streamed endpoints never wait. Defaults to 2s.
	// It must be between 100ms and 30s.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$') && duration(self) >= duration('100ms') && duration(self) <= duration('30s')",message="must be between 100ms and 30s, with the unit ms, s, m or h, such as 2s"
	MinDeploymentInterval *metav1.Duration `json:"minDeploymentInterval,omitempty"`
	// driftPreventionInterval is how often the controller verifies that each pod still runs the
	// desired configuration. Defaults to 60s.
	// It must be between 5s and 10m.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$') && duration(self) >= duration('5s') && duration(self) <= duration('10m')",message="must be between 5s and 10m, with the unit ms, s, m or h, such as 60s"
	DriftPreventionInterval *metav1.Duration `json:"driftPreventionInterval,omitempty"`
	// deploymentTimeout is the time limit for one deployment to one pod. Defaults to 30s.
	// It must be between 10s and 2m.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$') && duration(self) >= duration('10s') && duration(self) <= duration('2m')",message="must be between 10s and 2m, with the unit ms, s, m or h, such as 30s"
	DeploymentTimeout *metav1.Duration `json:"deploymentTimeout,omitempty"`
	// configPublishInterval is the minimum time between two writes of the configuration to its HAProxyCfg.
	// It is also the longest wait between two checkpoints, and in strict mode the fixed wait. Defaults to
	// 10s. It must be between 0s and 5m.
	// +optional
	// +kubebuilder:validation:Type=string
	// +kubebuilder:validation:MaxLength=32
	// +kubebuilder:validation:XValidation:optionalOldSelf=true,rule="oldSelf.hasValue() && oldSelf.value() == self || self.matches('^([0-9.]+(ms|s|m|h))+$') && duration(self) >= duration('0s') && duration(self) <= duration('5m')",message="must be between 0s and 5m, with the unit ms, s, m or h, such as 10s"
	ConfigPublishInterval *metav1.Duration `json:"configPublishInterval,omitempty"`
}

// HAProxyTemplateConfigStatus reports the result of the last render.
//
// +kubebuilder:pruning:PreserveUnknownFields
type HAProxyTemplateConfigStatus struct {
	// observedGeneration is the metadata.generation that the Ready condition is about. It is -1 until
	// a controller has seen the template, so that tools such as Helm and Flux wait for that.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// override is set while the removal check or the canary refuses a change that an operator may force.
	// To force it, set the annotation haproxy-haptic.org/override to this value. The Validated condition
	// says what would be lost.
	// +optional
	// +kubebuilder:validation:MaxLength=128
	// +kubebuilder:validation:Pattern=`^[0-9a-f,-]*$`
	Override string `json:"override,omitempty"`
	// library identifies the leader's built-in template, which the Ready condition is about. It is not set
	// for a custom template.
	// +optional
	Library LibraryStatus `json:"library,omitzero"`
	// conditions are the latest observations of the template's state. Ready, Reconciling and Stalled
	// summarize the others, and follow the conventions of kstatus.
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// LibraryStatus identifies the template that is built into a controller.
type LibraryStatus struct {
	// release is the version of the controller.
	// +optional
	Release string `json:"release,omitempty"`
	// digest identifies what the built-in template makes of the spec of observedGeneration. An upgrade
	// that changes it is tested like an edit of the template. It is empty if the built-in template refuses
	// the spec.
	// +optional
	Digest string `json:"digest,omitempty"`
}

// HAProxyTemplateConfigList is a list of HAProxyTemplateConfig objects.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type HAProxyTemplateConfigList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []HAProxyTemplateConfig `json:"items"`
}
