package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// DeploymentIntent shows whether a template's HAProxy fleet works: which configuration it should run,
// whether its proxies run that configuration, and whether it can be recovered from a checkpoint. It is
// read-only. There is one for each HAProxyTemplateConfig.
//
// +genclient
// +genclient:onlyVerbs=get,list,watch
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type DeploymentIntent struct {
	metav1.TypeMeta `json:",inline"`
	// metadata has the name, labels, generation and creation time of the template. The UID differs from the
	// template's. The labels of deployment tools, such as Helm, are omitted.
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// status is computed from the template, its Leases, its proxy pods and its checkpoints.
	Status DeploymentIntentStatus `json:"status,omitempty"`
}

// Condition types of a DeploymentIntent. It also uses ConditionRecoverable.
const (
	// ConditionReady is True if Rendering and Serving are True, and the proxies run the template's
	// current generation. Held objects do not make it False. It is also True while the proxies run
	// a pinned checkpoint.
	ConditionReady = "Ready"
	// ConditionRendering is True if the leader turns changes into deployments, and no change has
	// waited for more than 30 seconds. A held change does not wait.
	ConditionRendering = "Rendering"
	// ConditionServing is True if at least one proxy is Ready, and no Ready proxy has been behind
	// the intent or its endpoints for more than 30 seconds.
	ConditionServing = "Serving"
	// ConditionRehearsed is True if the leader's dry run showed that it could start a replacement pod from
	// a checkpoint if rendering failed. It is Unknown without a leader, and until a successful dry run has
	// been repeated for a new configuration or term.
	ConditionRehearsed = "Rehearsed"
	// ConditionPublished is True if all files that the template's current (non-checkpoint) HAProxyCfg
	// references exist and pass verification (ADR-0031). It does not affect the Recoverable condition.
	ConditionPublished = "Published"
)

// RecoveryState says whether a fleet can be recovered.
// +enum
type RecoveryState string

const (
	// IntentRecoverable means that replacement pods would start if rendering failed now.
	IntentRecoverable RecoveryState = "Recoverable"
	// IntentRecovering means that rendering fails and replacement pods are started from the
	// checkpoint.
	IntentRecovering RecoveryState = "Recovering"
	// IntentUnrecoverable means that replacement pods would not start if rendering failed now.
	IntentUnrecoverable RecoveryState = "Unrecoverable"
	// IntentPending means that the checkpoint of a new configuration is being written, and is not late.
	// Until it is stored, the Recoverable condition is False.
	IntentPending RecoveryState = "Pending"
	// IntentUnknown means that data needed to determine the state could not be read.
	IntentUnknown RecoveryState = "Unknown"
)

// DeploymentIntentStatus describes a fleet.
type DeploymentIntentStatus struct {
	// observedGeneration is the template's generation that the controller last reported on.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// ready is the status of the Ready condition, for field selectors: True, False or Unknown.
	Ready metav1.ConditionStatus `json:"ready"`
	// recoverable is the status of the Recoverable condition, for field selectors: True, False or Unknown.
	Recoverable metav1.ConditionStatus `json:"recoverable"`
	// recovery says whether the fleet can be recovered: Recoverable, Recovering, Pending, Unrecoverable
	// or Unknown.
	Recovery RecoveryState `json:"recovery"`
	// reason is a machine-readable code for the worst problem, or empty if there is none. The
	// condition or the warning with the same reason has the details.
	// +optional
	Reason string `json:"reason,omitempty"`
	// controller is the product that manages the fleet: Holdfast or HAPTIC. It is empty until a
	// controller has stored something.
	// +optional
	Controller ControllerProduct `json:"controller,omitempty"`
	// leader is the identity of the leading controller. It is empty if none leads.
	// +optional
	Leader string `json:"leader,omitempty"`
	// proxies describes the proxy pods. It is absent if they are not known.
	// +optional
	Proxies *Proxies `json:"proxies,omitempty"`
	// routing counts the routes and backends of the intended configuration. It can be 15 seconds old. It
	// is absent if no leader has reported it, as with HAPTIC.
	// +optional
	Routing *Routing `json:"routing,omitempty"`
	// held lists up to 50 inputs whose newest revision is not in use.
	// +optional
	// +listType=atomic
	Held []HeldChange `json:"held,omitempty"`
	// omittedHeld is the number of further inputs that held does not list.
	// +optional
	OmittedHeld int32 `json:"omittedHeld,omitempty"`
	// waiting names up to 50 changes that have neither taken effect nor been held, deletions first. It
	// is set only while Rendering is False and the leader knows which inputs are served.
	// +optional
	// +listType=atomic
	Waiting []string `json:"waiting,omitempty"`
	// omittedWaiting is the number of further changes that waiting does not list.
	// +optional
	OmittedWaiting int32 `json:"omittedWaiting,omitempty"`
	// warnings lists the problems that no condition reports, most severe first.
	// +optional
	// +listType=atomic
	Warnings []Warning `json:"warnings,omitempty"`
	// startFrom is where a new proxy would get its configuration now: FreshRender, ProvenInputs,
	// LastOutput or Checkpoint. It is empty if that is unknown, or if no new proxy would start.
	// +optional
	StartFrom OutputSource `json:"startFrom,omitempty"`
	// override is the value of the template's override annotation that would lift the current refusal by
	// the removal check or the canary. It is empty if there is no such refusal.
	// +optional
	Override string `json:"override,omitempty"`
	// pin describes the operator's pause or rollback. While it is present, no change is deployed.
	// +optional
	Pin *Pin `json:"pin,omitempty"`
	// template is the HAProxyTemplateConfig the intent belongs to.
	Template TemplateReference `json:"template"`
	// intent is the configuration that the fleet should run. It is absent if nothing has been deployed yet
	// or the intent record cannot be read.
	// +optional
	Intent *Intent `json:"intent,omitempty"`
	// source is the Lease from which the intent was read.
	// +optional
	Source *LeaseReference `json:"source,omitempty"`
	// checkpoint is the name of the RetainedCheckpoint that matches the intent. It is empty if
	// there is none.
	// +optional
	Checkpoint string `json:"checkpoint,omitempty"`
	// certificates describes the certificates of the checkpoint that matches the intent. While there
	// is none, it describes those of the newest promoted checkpoint. It is absent without either.
	// +optional
	Certificates *Certificates `json:"certificates,omitempty"`
	// active describes the recovery in progress. It is absent if there is none, or if the
	// controller does not record recoveries.
	// +optional
	Active *ActiveRecovery `json:"active,omitempty"`
	// canary is the running or rejected canary of the newest template revision. Its configuration is not
	// the intent.
	// +optional
	Canary *Canary `json:"canary,omitempty"`
	// ignoreTraffic is the template's spec.rollout.ignoreTraffic. While it is true, a canary does not
	// notice a template that locks visitors out.
	// +optional
	IgnoreTraffic bool `json:"ignoreTraffic,omitempty"`
	// rejectedCanaries lists the last five canaries that failed, newest first. They remain after
	// the template has been corrected.
	// +optional
	// +listType=atomic
	RejectedCanaries []Canary `json:"rejectedCanaries,omitempty"`
	// published is the last complete set of files of the template's current HAProxyCfg, the one that is
	// not a checkpoint. While the Published condition is not True, it describes an earlier state. It is
	// absent if the server has not seen a complete set since it started.
	// +optional
	Published *PublishedSet `json:"published,omitempty"`
	// ignoredPods lists up to 10 pods that the leader's last dry run of recovery ignored. They do not
	// block a recovery, although they are not known to run the intended configuration.
	// +optional
	// +listType=atomic
	IgnoredPods []IgnoredPod `json:"ignoredPods,omitempty"`
	// omittedIgnoredPods is the number of further pods that ignoredPods does not list.
	// +optional
	OmittedIgnoredPods int32 `json:"omittedIgnoredPods,omitempty"`
	// conditions are Ready, Rendering, Serving, Recoverable, Rehearsed and Published.
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// ControllerProduct is the product that manages a fleet.
// +enum
type ControllerProduct string

// Values of ControllerProduct.
const (
	// ControllerHoldfast means that Holdfast's controller manages the fleet.
	ControllerHoldfast ControllerProduct = "Holdfast"
	// ControllerHAPTIC means that HAPTIC manages the fleet, and Holdfast only verifies it.
	ControllerHAPTIC ControllerProduct = "HAPTIC"
)

// OutputSource says where a new proxy gets its configuration.
// +enum
type OutputSource string

// Values of OutputSource.
const (
	// SourceFreshRender means that the configuration is rendered from the newest inputs.
	SourceFreshRender OutputSource = "FreshRender"
	// SourceProvenInputs means that the configuration is rendered with an earlier revision of a held
	// input.
	SourceProvenInputs OutputSource = "ProvenInputs"
	// SourceLastOutput means the configuration that the leader rendered before rendering failed. It is lost when that
	// leader exits.
	SourceLastOutput OutputSource = "LastOutput"
	// SourceCheckpoint means that the configuration is read from a checkpoint.
	SourceCheckpoint OutputSource = "Checkpoint"
)

// IgnoredPod is a pod that does not block a recovery.
type IgnoredPod struct {
	// name is the name of the pod.
	Name string `json:"name"`
	// message says why the pod is ignored.
	Message string `json:"message"`
}

// Pin describes the pin annotation of a template.
type Pin struct {
	// value is the name of a checkpoint, or "current" for a pause.
	Value string `json:"value"`
	// reason is the operator's explanation, from the --reason flag of pause or rollback.
	// +optional
	Reason string `json:"reason,omitempty"`
	// state is Pending, Applied or Unusable. Applied means that every Ready proxy runs the checkpoint.
	State PinState `json:"state"`
	// message says what a pending pin waits for, or why the pin is unusable.
	// +optional
	Message string `json:"message,omitempty"`
}

// PinState says how far a pin has been applied.
// +enum
type PinState string

// Values of PinState.
const (
	// PinPending means that the checkpoint has not reached every Ready proxy yet.
	PinPending PinState = "Pending"
	// PinApplied means that every Ready proxy runs the checkpoint.
	PinApplied PinState = "Applied"
	// PinUnusable means that the checkpoint is missing or damaged, or that HAProxy rejects it.
	PinUnusable PinState = "Unusable"
)

// Proxies describes the pods that a template selects.
type Proxies struct {
	// ready is the number of Ready pods that are not terminating.
	Ready int32 `json:"ready"`
	// total is the number of pods that are not terminating.
	Total int32 `json:"total"`
	// pods lists up to 50 pods. Those with a problem come first.
	// +optional
	// +listType=atomic
	Pods []Proxy `json:"pods,omitempty"`
	// omittedPods is the number of further pods that are not listed.
	// +optional
	OmittedPods int32 `json:"omittedPods,omitempty"`
}

// Proxy describes one proxy pod.
type Proxy struct {
	// name is the name of the pod.
	Name string `json:"name"`
	// ready is true if the pod is Ready and not terminating.
	Ready bool `json:"ready"`
	// terminating is true if the pod is being deleted.
	// +optional
	Terminating bool `json:"terminating,omitempty"`
	// state says whether a Ready pod follows the intent: Current, Overdue, Canary or Unverified. It
	// is empty until the leader has reported on the pod.
	// +optional
	State ProxyState `json:"state,omitempty"`
	// checksum is the content checksum of the configuration that the pod runs. It can be 15 seconds old.
	// +optional
	Checksum string `json:"checksum,omitempty"`
	// recovered is true if the pod was started from a checkpoint and still runs it.
	// +optional
	Recovered bool `json:"recovered,omitempty"`
	// startError says why Kubernetes cannot start the pod.
	// +optional
	StartError string `json:"startError,omitempty"`
	// applyError says why the last attempt to apply a configuration to the pod failed.
	// +optional
	ApplyError string `json:"applyError,omitempty"`
}

// ProxyState says whether a pod follows the intent.
// +enum
type ProxyState string

// Values of ProxyState.
const (
	// ProxyCurrent means that the pod runs the intended configuration, or has been behind it for at most 30
	// seconds.
	ProxyCurrent ProxyState = "Current"
	// ProxyOverdue means that the pod has been behind the intent for more than 30 seconds.
	ProxyOverdue ProxyState = "Overdue"
	// ProxyCanary means that the pod is testing a configuration other than the intended one.
	ProxyCanary ProxyState = "Canary"
	// ProxyUnverified means that it is not known what the pod runs.
	ProxyUnverified ProxyState = "Unverified"
)

// Routing counts what a configuration serves. It does not include handwritten sections of a template.
type Routing struct {
	// routes is the number of map rows that refer to a backend.
	Routes int32 `json:"routes"`
	// backends is the number of backends, without those for redirects and closed routes.
	Backends int32 `json:"backends"`
	// backendsWithoutEndpoints is the number of backends that have no servers. Their routes respond
	// with 503.
	BackendsWithoutEndpoints int32 `json:"backendsWithoutEndpoints"`
}

// HeldChange is an input whose newest revision is not in use.
type HeldChange struct {
	// input identifies what is held.
	Input InputReference `json:"input"`
	// reason is a machine-readable code for the cause. The input's events have the details.
	Reason string `json:"reason"`
	// since is when the input was first held.
	Since metav1.Time `json:"since"`
	// earlierRevision is true if the last known good version is used, and false if the input is omitted.
	// +optional
	EarlierRevision bool `json:"earlierRevision,omitempty"`
}

// InputReference identifies an input from which the configuration is rendered.
type InputReference struct {
	// type is Template, Object or HTTPResource.
	Type InputType `json:"type"`
	// resource is the name under which the template watches an object, such as "ingresses". Other inputs have none.
	// +optional
	Resource string `json:"resource,omitempty"`
	// namespace is the namespace of the object, if it has one.
	// +optional
	Namespace string `json:"namespace,omitempty"`
	// name is the name of the object or of the HTTP resource. It is absent for the template.
	// +optional
	Name string `json:"name,omitempty"`
}

// String names the input as events do, for example "template" or "ingresses shop/web".
func (r InputReference) String() string {
	switch {
	case r.Type == InputTemplate:
		return "template"
	case r.Type == InputHTTPResource:
		return "httpResource " + r.Name
	case r.Namespace == "":
		return r.Resource + " " + r.Name
	}
	return r.Resource + " " + r.Namespace + "/" + r.Name
}

// InputType is the type of an input.
// +enum
type InputType string

// Values of InputType.
const (
	// InputTemplate is the fleet's HAProxyTemplateConfig.
	InputTemplate InputType = "Template"
	// InputObject is a Kubernetes object that the template watches.
	InputObject InputType = "Object"
	// InputHTTPResource is an entry of the template's spec.httpResources.
	InputHTTPResource InputType = "HTTPResource"
)

// Warning describes a problem that does not decide a condition.
type Warning struct {
	// reason is a machine-readable code.
	Reason string `json:"reason"`
	// message describes the problem.
	Message string `json:"message"`
}

// Intent identifies the configuration that the fleet should run.
type Intent struct {
	// planID identifies the plan, which describes the structure of the configuration.
	PlanID string `json:"planID"`
	// checksum is the content checksum of the configuration.
	Checksum string `json:"checksum"`
	// holder is the identity of the controller that recorded the intent. It is empty for intents
	// recorded by HAPTIC 0.5 and 0.6.
	// +optional
	Holder string `json:"holder,omitempty"`
	// epoch is the number of the leader term that recorded the intent.
	Epoch int64 `json:"epoch"`
	// claimFingerprint is the first 12 hex digits of the SHA-256 digest of the claim, the leader's
	// random writer token. It distinguishes claims without revealing the token.
	// +optional
	ClaimFingerprint string `json:"claimFingerprint,omitempty"`
}

// LeaseReference identifies a Lease in the same namespace.
type LeaseReference struct {
	// name is the name of the Lease.
	Name string `json:"name"`
	// role is LeaderElection or RetainedState.
	Role LeaseRole `json:"role"`
}

// LeaseRole is the purpose of a Lease.
// +enum
type LeaseRole string

// Values of LeaseRole.
const (
	// LeaseLeaderElection is the Lease with which the controllers elect a leader.
	LeaseLeaderElection LeaseRole = "LeaderElection"
	// LeaseRetainedState is the Lease that exists to store the intent.
	LeaseRetainedState LeaseRole = "RetainedState"
)

// ActiveRecovery describes a recovery in progress.
type ActiveRecovery struct {
	// checksum is the content checksum of the checkpoint from which replacement pods are started.
	Checksum string `json:"checksum"`
	// since is when the recovery started.
	Since metav1.Time `json:"since"`
}

// Canary describes the test of a new template revision on one pod.
type Canary struct {
	// state is Running or Rejected.
	State CanaryState `json:"state"`
	// generation is the template's metadata.generation when the canary started.
	Generation int64 `json:"generation"`
	// pod is the name of the pod that received the revision.
	// +optional
	Pod string `json:"pod,omitempty"`
	// since is when the canary started.
	Since metav1.Time `json:"since"`
	// reason says why the revision was rejected: ProbeFailed, TrafficRefused, LoadFailed or NoResult.
	// +optional
	Reason string `json:"reason,omitempty"`
	// probe is the name of the probe that failed, if the reason is ProbeFailed.
	// +optional
	Probe string `json:"probe,omitempty"`
	// message describes the canary in one sentence.
	Message string `json:"message"`
}

// CanaryState is the state of a canary.
// +enum
type CanaryState string

// Values of CanaryState. A canary that has passed is not recorded, because its configuration is the
// intent.
const (
	// CanaryRunning means that the result is not known yet.
	CanaryRunning CanaryState = "Running"
	// CanaryRejected means that the canary failed, so no other pod receives the revision.
	CanaryRejected CanaryState = "Rejected"
)

// PublishedSet describes a verified set of auxiliary files, such as maps and certificates.
type PublishedSet struct {
	// name is the name of the HAProxyCfg that references the files.
	Name string `json:"name"`
	// setID identifies the set. It is empty in the Legacy format.
	// +optional
	SetID string `json:"setID,omitempty"`
	// format tells how the files are bound to the set: ContentAddressed, or the older SetID or
	// Legacy.
	Format SetFormat `json:"format"`
	// files is the number of files in the set.
	Files int32 `json:"files"`
}

// SetFormat says how auxiliary files are bound to their set.
// +enum
type SetFormat string

// Values of SetFormat.
const (
	// FormatContentAddressed means that the files are named after their content.
	FormatContentAddressed SetFormat = "ContentAddressed"
	// FormatSetID means that each file carries the ID of the set.
	FormatSetID SetFormat = "SetID"
	// FormatLegacy means that the set has no ID.
	FormatLegacy SetFormat = "Legacy"
)

// HistoryOutcome is the result of deploying a configuration.
// +enum
type HistoryOutcome string

// Values of HistoryOutcome.
const (
	// OutcomeRetained means that a pod acknowledged the configuration and its checkpoint was promoted.
	OutcomeRetained HistoryOutcome = "Retained"
	// OutcomeAcknowledged means that a pod acknowledged the configuration, but no checkpoint was promoted.
	OutcomeAcknowledged HistoryOutcome = "Acknowledged"
	// OutcomeRefused means that pods rejected the configuration and none acknowledged it.
	OutcomeRefused HistoryOutcome = "Refused"
	// OutcomeReplaced means that a newer configuration replaced this one before any pod responded.
	OutcomeReplaced HistoryOutcome = "Replaced"
	// OutcomePending means that this is the newest configuration and no pod has acknowledged it yet.
	OutcomePending HistoryOutcome = "Pending"
	// OutcomeRecovery means that no configuration could be rendered, and pods were started from this
	// configuration's checkpoint.
	OutcomeRecovery HistoryOutcome = "Recovery"
)

// DeploymentIntentList is a list of DeploymentIntents.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type DeploymentIntentList struct {
	metav1.TypeMeta `json:",inline"`
	// metadata is the standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty"`
	// items are the DeploymentIntents, sorted by namespace and name.
	Items []DeploymentIntent `json:"items"`
}
