package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// HAProxyCfg stores a rendered HAProxy configuration. It is written by the controller and has one of
// three roles: the current configuration of a template, a render that HAProxy rejected, or a
// checkpoint. A checkpoint is a configuration that a pod acknowledged and from which new pods can be
// started. It has spec.retainedPlan and the label haproxy-haptic.org/retained-for.
//
// +genclient
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=hpcfg,scope=Namespaced
// +kubebuilder:metadata:annotations="haproxy-haptic.org/schema-revision=2"
// +kubebuilder:printcolumn:name="Checksum",type=string,JSONPath=`.spec.checksum`
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:pruning:PreserveUnknownFields
type HAProxyCfg struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec holds the path and content of the configuration file.
	Spec HAProxyCfgSpec `json:"spec"`
	// status references the auxiliary files and lists the pods that run the configuration. On a template's
	// current configuration, it also references the checkpoints.
	// +optional
	Status HAProxyCfgStatus `json:"status,omitempty"`
}

// HAProxyCfgSpec holds a rendered configuration file.
//
// +kubebuilder:pruning:PreserveUnknownFields
type HAProxyCfgSpec struct {
	// path is the path of the configuration file.
	// +kubebuilder:validation:MinLength=1
	Path string `json:"path"`
	// content is the text of the configuration. If compressed is true, it is zstd-compressed and
	// base64-encoded.
	// +kubebuilder:validation:MinLength=1
	Content string `json:"content"`
	// checksum is the content checksum, which covers the configuration and its auxiliary files. It
	// has 16 lower-case hex digits.
	// +kubebuilder:validation:MinLength=1
	Checksum string `json:"checksum"`
	// compressed is true if content is zstd-compressed and base64-encoded.
	// +optional
	Compressed bool `json:"compressed,omitempty"`
	// retainedPlan is the encoded plan of the configuration, with the descriptors of its auxiliary
	// files. It is set only on checkpoints.
	// +optional
	RetainedPlan string `json:"retainedPlan,omitempty"`
}

// HAProxyCfgStatus is the observed state of an HAProxyCfg.
//
// +kubebuilder:pruning:PreserveUnknownFields
type HAProxyCfgStatus struct {
	// retainedConfigs references the committed checkpoints, newest first. It is used only on a template's
	// current configuration.
	// +optional
	// +listType=atomic
	RetainedConfigs []RetainedConfigReference `json:"retainedConfigs,omitempty"`
	// deployedToPods has one entry for each pod that runs the configuration. A checkpoint has
	// exactly one entry: the receipt of the pod that acknowledged it.
	// +optional
	// +listType=map
	// +listMapKey=podName
	DeployedToPods []PodDeploymentStatus `json:"deployedToPods,omitempty"`
	// auxiliaryFiles references the objects that store the configuration's auxiliary files.
	// +optional
	AuxiliaryFiles *AuxiliaryFileReferences `json:"auxiliaryFiles,omitempty"`
	// validationError is HAProxy's error message. It is set only on rejected renders.
	// +optional
	ValidationError string `json:"validationError,omitempty"`
	// observedGeneration is the metadata.generation that the controller last processed.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// conditions are the latest observations of the object's state.
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// RetainedConfigReference references a checkpoint.
type RetainedConfigReference struct {
	// name is the name of the checkpoint's HAProxyCfg.
	Name string `json:"name"`
	// uid is the UID of the checkpoint's HAProxyCfg.
	UID types.UID `json:"uid"`
	// checksum is the expected spec.checksum of the checkpoint.
	Checksum string `json:"checksum"`
	// replacedAt is when the checkpoint stopped being the newest one.
	// It is not recorded in strict mode.
	// +optional
	ReplacedAt *metav1.Time `json:"replacedAt,omitempty"`
	// change names what changed since the checkpoint that this one replaced, in at most 100 bytes.
	// It is only displayed, and is not recorded in strict mode.
	// +optional
	Change string `json:"change,omitempty"`
}

// AuxiliaryFileReferences references the committed set of auxiliary files of an HAProxyCfg. Each
// list is in publication order.
//
// +kubebuilder:pruning:PreserveUnknownFields
type AuxiliaryFileReferences struct {
	// setID identifies this set of files. It equals the HAProxyCfg's
	// haproxy-haptic.org/auxiliary-set-id annotation.
	// +optional
	SetID string `json:"setID,omitempty"`
	// mapFiles references HAProxyMapFile objects.
	// +optional
	// +listType=atomic
	MapFiles []FileReference `json:"mapFiles,omitempty"`
	// sslCertificates references Secrets that each hold a certificate and its private key.
	// +optional
	// +listType=atomic
	SSLCertificates []FileReference `json:"sslCertificates,omitempty"`
	// sslCaFiles references Secrets that each hold a CA bundle.
	// +optional
	// +listType=atomic
	SSLCaFiles []FileReference `json:"sslCaFiles,omitempty"`
	// generalFiles references HAProxyGeneralFile objects.
	// +optional
	// +listType=atomic
	GeneralFiles []FileReference `json:"generalFiles,omitempty"`
	// crtListFiles references HAProxyCRTListFile objects.
	// +optional
	// +listType=atomic
	CRTListFiles []FileReference `json:"crtListFiles,omitempty"`
	// secretFiles references Secrets that each hold a file whose content is stored only in that
	// Secret.
	// +optional
	// +listType=atomic
	SecretFiles []FileReference `json:"secretFiles,omitempty"`

	// Unsupported holds the sorted names of unknown, non-empty list fields, which a newer release
	// wrote. UnmarshalJSON sets it. It is never serialized.
	// +listType=atomic
	Unsupported []string `json:"-"`
}

// FileReference references the object that stores an auxiliary file.
type FileReference struct {
	// kind is the kind of the object.
	Kind string `json:"kind"`
	// name is the name of the object.
	Name string `json:"name"`
	// namespace is the namespace of the object. It must equal that of the HAProxyCfg.
	// +optional
	Namespace string `json:"namespace,omitempty"`
}

// Values of PodDeploymentStatus.Mode.
const (
	ModeReload    = "reload"
	ModeRuntime   = "runtime"
	ModeFileOnly  = "file_only"
	ModeNoop      = "noop"
	ModeScheduled = "scheduled"
	ModeRejected  = "rejected"
)

// PodDeploymentStatus describes the deployment of a configuration or file to one pod. On a
// checkpoint it is the receipt (ADR-0033): a historical record, which does not imply that the pod
// still exists or still runs the configuration.
type PodDeploymentStatus struct {
	// podName is the name of the pod. It is the key of the list.
	PodName string `json:"podName"`
	// podUID is the UID of the pod. It distinguishes pods that had the same name.
	// +optional
	PodUID string `json:"podUID,omitempty"`
	// podRuntimeID identifies one run of the proxy container. It changes when the container
	// restarts.
	// +optional
	PodRuntimeID string `json:"podRuntimeID,omitempty"`
	// checksum is the spec.checksum of the configuration or file that was sent to the pod.
	// +optional
	Checksum string `json:"checksum,omitempty"`
	// appliedPlanID is the ID of the last plan that the pod accepted.
	// +optional
	AppliedPlanID string `json:"appliedPlanID,omitempty"`
	// runningPlanID is the ID of the plan that the HAProxy worker loaded when it started.
	// +optional
	RunningPlanID string `json:"runningPlanID,omitempty"`
	// workerOpsPlanID is the ID of the plan that the HAProxy worker reached through runtime API
	// operations.
	// +optional
	WorkerOpsPlanID string `json:"workerOpsPlanID,omitempty"`
	// mode is how the pod applied the configuration.
	// +kubebuilder:validation:Enum=runtime;file_only;reload;scheduled;noop;rejected
	// +optional
	Mode string `json:"mode,omitempty"`
	// reasons explains why that mode was chosen.
	// +kubebuilder:validation:MaxItems=8
	// +optional
	// +listType=atomic
	Reasons []string `json:"reasons,omitempty"`
	// lastError is the error message of the last failed deployment.
	// +optional
	LastError string `json:"lastError,omitempty"`
	// consecutiveErrors is the number of failed deployments since the last successful one.
	// +kubebuilder:validation:Minimum=0
	// +optional
	ConsecutiveErrors int `json:"consecutiveErrors,omitempty"`
}

// HAProxyCfgList is a list of HAProxyCfg objects.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type HAProxyCfgList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []HAProxyCfg `json:"items"`
}
