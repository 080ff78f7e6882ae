package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
)

// RetainedCheckpoint is a read-only view of a checkpoint: a stored HAProxy configuration, with its
// files, that a pod has run. It shows the checkpoint's files, whether they pass verification, and
// whether recovery would use the checkpoint. The config subresource returns the text of the
// configuration or, with ?path=, of an auxiliary file other than a certificate or CA bundle.
//
// +genclient
// +genclient:onlyVerbs=get,list,watch
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type RetainedCheckpoint struct {
	metav1.TypeMeta `json:",inline"`
	// metadata has the labels and creation time of the HAProxyCfg that stores the checkpoint. The
	// name is derived from that object's name, which is in status.storedName. The UID differs too.
	// The labels of deployment tools, such as Helm, are omitted.
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// status is computed from the stored objects.
	Status RetainedCheckpointStatus `json:"status,omitempty"`
}

// Condition types of a RetainedCheckpoint.
const (
	// ConditionVerified is True if all stored data matches its names and checksums.
	ConditionVerified = "Verified"
	// ConditionPromoted is True if status.retainedConfigs of the template's current HAProxyCfg has a
	// pointer to the checkpoint.
	ConditionPromoted = "Promoted"
	// ConditionAcknowledged is True if a receipt proves that an HAProxy worker ran the configuration
	// (ADR-0033).
	ConditionAcknowledged = "Acknowledged"
	// ConditionIntended is True if the checkpoint holds the configuration that the fleet should run.
	ConditionIntended = "Intended"
	// ConditionLoadable is True if the running HAPTIC would load the checkpoint. Its releases only load
	// their own format. Checkpoints that Holdfast wrote do not have this condition.
	ConditionLoadable = "Loadable"
	// ConditionRecoverable is True if recovery would select the checkpoint.
	ConditionRecoverable = "Recoverable"
)

// CheckpointState summarizes the conditions of a RetainedCheckpoint.
// +enum
type CheckpointState string

const (
	// CheckpointRecoverable means that recovery would start replacement pods from the checkpoint.
	CheckpointRecoverable CheckpointState = "Recoverable"
	// CheckpointSuperseded means that the checkpoint is intact, but the fleet should run another
	// configuration.
	CheckpointSuperseded CheckpointState = "Superseded"
	// CheckpointPending means that the checkpoint is new, and is still being stored or verified. That may
	// take the publish interval plus ten seconds.
	CheckpointPending CheckpointState = "Pending"
	// CheckpointUnrecoverable means that no damage was found, but recovery could not use the
	// checkpoint.
	CheckpointUnrecoverable CheckpointState = "Unrecoverable"
	// CheckpointDamaged means that stored data was modified or is missing.
	CheckpointDamaged CheckpointState = "Damaged"
	// CheckpointUnknown means that data needed to determine the state could not be read.
	CheckpointUnknown CheckpointState = "Unknown"
)

// Position is the place of a checkpoint in its template's list of checkpoint pointers.
// +enum
type Position string

const (
	// PositionNewest means that the first pointer references the checkpoint.
	PositionNewest Position = "Newest"
	// PositionPredecessor means that the second pointer references the checkpoint.
	PositionPredecessor Position = "Predecessor"
	// PositionRetained means that the third or a later pointer references the checkpoint.
	PositionRetained Position = "Retained"
	// PositionUnpromoted means that no pointer references the checkpoint.
	PositionUnpromoted Position = "Unpromoted"
)

// RetainedCheckpointStatus describes the content and the verification result of a checkpoint.
type RetainedCheckpointStatus struct {
	// state summarizes the conditions: Recoverable, Superseded, Pending, Unrecoverable, Damaged or Unknown.
	State CheckpointState `json:"state"`
	// reason is a machine-readable code that explains the state. It is empty if the state is
	// Recoverable, Superseded or Pending. The condition with the same reason has the details.
	// A Superseded checkpoint has the reason FleetRecoverable while recovery would rebuild its successor from it.
	// +optional
	Reason string `json:"reason,omitempty"`
	// verified is the status of the Verified condition, for field selectors: True, False or Unknown.
	Verified metav1.ConditionStatus `json:"verified"`
	// recoverable is the status of the Recoverable condition, for field selectors: True, False or Unknown.
	Recoverable metav1.ConditionStatus `json:"recoverable"`
	// storedName is the name of the HAProxyCfg that stores the checkpoint.
	StoredName string `json:"storedName"`
	// template is the HAProxyTemplateConfig the checkpoint belongs to.
	Template TemplateReference `json:"template"`
	// checksum is the content checksum of the configuration and files, as 16 hex digits.
	Checksum string `json:"checksum"`
	// planID identifies the plan, which describes the structure of the configuration. It is empty if the
	// stored plan cannot be read.
	// +optional
	PlanID string `json:"planID,omitempty"`
	// evidence is a SHA-256 digest of the configuration, plan and files. The server computes it
	// and, if the checkpoint has a stored value, compares the two.
	// +optional
	Evidence string `json:"evidence,omitempty"`
	// loadedBy lists the HAPTIC releases that can load the checkpoint. A release only loads
	// checkpoints whose set ID (the digest of the auxiliary files) has that release's format. It is empty if
	// Holdfast wrote the checkpoint.
	// +optional
	LoadedBy string `json:"loadedBy,omitempty"`
	// blobs are the SHA-256 digests of content that the configuration needs but that is not stored in
	// Kubernetes. A replacement pod can start only while a running pod or the original source still has
	// this content.
	// +optional
	// +listType=atomic
	Blobs []string `json:"blobs,omitempty"`
	// position is the place of the checkpoint in the template's list of checkpoint pointers:
	// Newest, Predecessor, Retained or Unpromoted.
	Position Position `json:"position"`
	// change names what changed since the checkpoint that this one replaced, such as "web/shop and 2 more".
	// The leader reports it, and it is not verified. It is empty in strict mode and for HAPTIC.
	// +optional
	Change string `json:"change,omitempty"`
	// replacedAt is when another checkpoint became the newest. It is absent for the newest one, and
	// if the controller does not record the time.
	// +optional
	ReplacedAt *metav1.Time `json:"replacedAt,omitempty"`
	// pinned is true if the template's pin names this checkpoint.
	// +optional
	Pinned bool `json:"pinned,omitempty"`
	// routes is the number of map rows that refer to a backend, including a handwritten one.
	// +optional
	Routes int32 `json:"routes,omitempty"`
	// configuration describes the main configuration file.
	// +optional
	Configuration *ConfigurationSummary `json:"configuration,omitempty"`
	// certificates counts the certificates and lists the three that expire first. The files subresource
	// lists all. It is absent if the stored plan cannot be read.
	// +optional
	Certificates *Certificates `json:"certificates,omitempty"`

	// "kubectl describe" sorts fields by name, so the name of this long list must sort after
	// "conditions" and "state".

	// storedFiles are the auxiliary files, such as maps and certificates, that are not verified: at most
	// five, damaged ones first. The files subresource lists all files, in the checkpoint's order.
	// +optional
	// +listType=atomic
	StoredFiles []ArtifactStatus `json:"storedFiles,omitempty"`
	// omittedStoredFiles is the number of files that storedFiles does not list.
	// +optional
	OmittedStoredFiles int32 `json:"omittedStoredFiles,omitempty"`
	// omittedUnverifiedFiles is how many of the omitted files are Damaged or Unknown.
	// +optional
	OmittedUnverifiedFiles int32 `json:"omittedUnverifiedFiles,omitempty"`
	// receipt is the stored proof that a pod's HAProxy worker ran the configuration. The pod may no longer
	// exist.
	// +optional
	Receipt *Receipt `json:"receipt,omitempty"`
	// pods are the pods that report this checksum in the status of the template's current (non-checkpoint)
	// HAProxyCfg.
	// +optional
	// +listType=atomic
	Pods []PodReport `json:"pods,omitempty"`
	// conditions are Verified, Promoted, Acknowledged, Intended, Loadable and Recoverable.
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}

// TemplateReference identifies a HAProxyTemplateConfig in the same namespace.
type TemplateReference struct {
	// name is the name of the template.
	Name string `json:"name"`
	// uid is the UID of the template.
	UID types.UID `json:"uid"`
}

// ConfigurationSummary describes a configuration without its text.
type ConfigurationSummary struct {
	// path is the path of the configuration file.
	Path string `json:"path"`
	// size is the size of the configuration in bytes.
	Size int64 `json:"size"`
	// sha256 is the digest of the configuration: "sha256:" followed by 64 hex digits.
	SHA256 string `json:"sha256"`
}

// ArtifactStatus describes one auxiliary file without its content.
type ArtifactStatus struct {
	// family is the type of the file.
	Family FileFamily `json:"family"`
	// name is the file's logical name.
	Name string `json:"name"`
	// path is the path of the file.
	Path string `json:"path"`
	// size is the size of the content in bytes. It is absent if the content could not be read.
	// +optional
	Size *int64 `json:"size,omitempty"`
	// checksum is the SHA-256 digest of the currently stored content.
	// +optional
	Checksum string `json:"checksum,omitempty"`
	// object is the Kubernetes object that stores the file.
	// +optional
	Object *ObjectReference `json:"object,omitempty"`
	// shared is true if the template owns the object, so other checkpoints may also reference it.
	// +optional
	Shared bool `json:"shared,omitempty"`
	// verdict is the result of verifying the file: Verified, Damaged or Unknown.
	Verdict FileVerdict `json:"verdict"`
	// reason is a machine-readable code that explains the result.
	// +optional
	Reason string `json:"reason,omitempty"`
	// message names the affected object and field, and the expected and actual values.
	// +optional
	Message string `json:"message,omitempty"`
}

// FileFamily is the type of an auxiliary file.
// +enum
type FileFamily string

// Values of FileFamily.
const (
	// FamilyMap is a map file.
	FamilyMap FileFamily = "Map"
	// FamilyGeneral is a general file, such as an error page.
	FamilyGeneral FileFamily = "General"
	// FamilyCertificate is a certificate with its private key.
	FamilyCertificate FileFamily = "Certificate"
	// FamilyCA is a CA bundle that is stored in a Secret.
	FamilyCA FileFamily = "CA"
	// FamilyCRTList is a crt-list.
	FamilyCRTList FileFamily = "CRTList"
	// FamilyGeneralCA is a CA bundle that is stored as a general file.
	FamilyGeneralCA FileFamily = "GeneralCA"
	// FamilySecret is a general file that is stored in a Secret.
	FamilySecret FileFamily = "Secret"
	// FamilySensitiveMap is a map file that is stored in a Secret.
	FamilySensitiveMap FileFamily = "SensitiveMap"
	// FamilyUnknown is a family that this release does not know.
	FamilyUnknown FileFamily = "unknown"
)

// FileVerdict is the result of verifying a file.
// +enum
type FileVerdict string

// Values of FileVerdict.
const (
	// FileVerified means that the stored file matches the checkpoint.
	FileVerified FileVerdict = "Verified"
	// FileDamaged means that the file was modified or is missing.
	FileDamaged FileVerdict = "Damaged"
	// FileUnknown means that data needed to determine the state could not be read.
	FileUnknown FileVerdict = "Unknown"
)

// ObjectReference identifies a stored object in the same namespace.
type ObjectReference struct {
	// kind is the kind of the object.
	Kind string `json:"kind"`
	// name is the name of the object.
	Name string `json:"name"`
	// uid is the UID of the object.
	// +optional
	UID types.UID `json:"uid,omitempty"`
}

// Receipt is the stored proof that a pod's HAProxy worker ran a configuration.
type Receipt struct {
	// pod is the name of the pod that acknowledged the configuration.
	Pod string `json:"pod"`
	// podUID is the UID of the pod.
	PodUID string `json:"podUID"`
	// runtimeID identifies the instance of the pod's proxy container.
	RuntimeID string `json:"runtimeID"`
	// mode is how the configuration was applied, for example by a reload.
	Mode ApplyMode `json:"mode"`
}

// ApplyMode says how a pod applied a configuration. The values are spelled as in the stored receipt.
// +enum
type ApplyMode string

// Values of ApplyMode.
const (
	// ApplyReload means that HAProxy was reloaded.
	ApplyReload ApplyMode = "reload"
	// ApplyRuntime means that HAProxy was updated through its runtime API.
	ApplyRuntime ApplyMode = "runtime"
	// ApplyFileOnly means that only files had to be written.
	ApplyFileOnly ApplyMode = "file_only"
	// ApplyNoop means that nothing had to change.
	ApplyNoop ApplyMode = "noop"
)

// PodReport is a pod's entry in the status of the template's current (non-checkpoint) HAProxyCfg.
type PodReport struct {
	// name is the name of the pod.
	Name string `json:"name"`
	// uid is the UID of the pod.
	// +optional
	UID string `json:"uid,omitempty"`
	// runningPlanID identifies the plan with which the pod's HAProxy worker was started.
	// +optional
	RunningPlanID string `json:"runningPlanID,omitempty"`
}

// RetainedCheckpointList is a list of RetainedCheckpoints.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type RetainedCheckpointList struct {
	metav1.TypeMeta `json:",inline"`
	// metadata is the standard list metadata.
	metav1.ListMeta `json:"metadata,omitempty"`
	// items are the RetainedCheckpoints, sorted by namespace and name.
	Items []RetainedCheckpoint `json:"items"`
}

// RetainedCheckpointConfigOptions are the query parameters of the config subresource.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
type RetainedCheckpointConfigOptions struct {
	metav1.TypeMeta `json:",inline"`

	// path of the file to return. It defaults to the configuration, haproxy.cfg. Certificates and
	// CA bundles are never returned.
	// +optional
	Path string `json:"path,omitempty"`
}

// SwaggerDoc returns the descriptions of the query parameters. The API server library reads them
// from this method, not from the generated OpenAPI definitions.
func (RetainedCheckpointConfigOptions) SwaggerDoc() map[string]string {
	return map[string]string{
		"path": "path of the file to return. It defaults to the configuration, haproxy.cfg. Certificates and CA bundles are never returned.",
	}
}
