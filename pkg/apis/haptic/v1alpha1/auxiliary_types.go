package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
)

// HAProxyMapFile stores a rendered HAProxy map file. It is written by the controller.
//
// +genclient
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=hpmap,scope=Namespaced
// +kubebuilder:metadata:annotations="haproxy-haptic.org/schema-revision=1"
// +kubebuilder:printcolumn:name="Map",type=string,JSONPath=`.spec.mapName`
// +kubebuilder:printcolumn:name="Path",type=string,JSONPath=`.spec.path`
// +kubebuilder:printcolumn:name="Checksum",type=string,JSONPath=`.spec.checksum`,priority=1
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:pruning:PreserveUnknownFields
type HAProxyMapFile struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec holds the path and content of the map file.
	Spec HAProxyMapFileSpec `json:"spec"`
	// status lists the pods that have the file.
	// +optional
	Status AuxiliaryFileStatus `json:"status,omitempty"`
}

// HAProxyMapFileSpec holds the path and content of a map file.
//
// +kubebuilder:pruning:PreserveUnknownFields
// +kubebuilder:validation:XValidation:rule="(has(self.entries) && size(self.entries) > 0) != (has(self.empty) && self.empty)",message="set either entries or empty: true"
// +kubebuilder:validation:XValidation:rule="!(has(self.empty) && self.empty) || (!(has(self.compressed) && self.compressed) && self.checksum == 'sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855')",message="an empty file is uncompressed and has the checksum of zero bytes"
type HAProxyMapFileSpec struct {
	// mapName is the base name of path.
	// +kubebuilder:validation:MinLength=1
	MapName string `json:"mapName"`
	// path is the path of the file, as the rendered configuration references it.
	// +kubebuilder:validation:MinLength=1
	Path string `json:"path"`
	// entries is the content of the file. If compressed is true, it is zstd-compressed and
	// base64-encoded.
	// +kubebuilder:validation:MinLength=1
	// +optional
	Entries string `json:"entries,omitempty"`
	// empty is true if the file has zero bytes. In that case entries is omitted.
	// +optional
	Empty bool `json:"empty,omitempty"`
	// checksum is the SHA-256 of the uncompressed content, as "sha256:" followed by 64 hex digits.
	// +kubebuilder:validation:MinLength=1
	Checksum string `json:"checksum"`
	// compressed is true if entries is zstd-compressed and base64-encoded.
	// +optional
	Compressed bool `json:"compressed,omitempty"`
}

// HAProxyMapFileList is a list of HAProxyMapFile objects.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type HAProxyMapFileList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []HAProxyMapFile `json:"items"`
}

// HAProxyGeneralFile stores a rendered auxiliary file that is not a map, crt-list or certificate,
// such as an error page. It is written by the controller.
//
// +genclient
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=hpgf,scope=Namespaced
// +kubebuilder:metadata:annotations="haproxy-haptic.org/schema-revision=1"
// +kubebuilder:printcolumn:name="File",type=string,JSONPath=`.spec.fileName`
// +kubebuilder:printcolumn:name="Path",type=string,JSONPath=`.spec.path`
// +kubebuilder:printcolumn:name="Checksum",type=string,JSONPath=`.spec.checksum`,priority=1
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:pruning:PreserveUnknownFields
type HAProxyGeneralFile struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec holds the path and content of the file.
	Spec HAProxyGeneralFileSpec `json:"spec"`
	// status lists the pods that have the file.
	// +optional
	Status AuxiliaryFileStatus `json:"status,omitempty"`
}

// HAProxyGeneralFileSpec holds the path and content of a general file.
//
// +kubebuilder:pruning:PreserveUnknownFields
// +kubebuilder:validation:XValidation:rule="(has(self.content) && size(self.content) > 0) != (has(self.empty) && self.empty)",message="set either content or empty: true"
// +kubebuilder:validation:XValidation:rule="!(has(self.empty) && self.empty) || (!(has(self.compressed) && self.compressed) && self.checksum == 'sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855')",message="an empty file is uncompressed and has the checksum of zero bytes"
type HAProxyGeneralFileSpec struct {
	// fileName is the logical name of the file. It identifies the file in the content checksum of
	// the HAProxyCfg.
	// +kubebuilder:validation:MinLength=1
	FileName string `json:"fileName"`
	// path is the full path of the file. The name of this object is derived from it.
	// +kubebuilder:validation:MinLength=1
	Path string `json:"path"`
	// content is the content of the file. If compressed is true, it is zstd-compressed and
	// base64-encoded.
	// +kubebuilder:validation:MinLength=1
	// +optional
	Content string `json:"content,omitempty"`
	// empty is true if the file has zero bytes. In that case content is omitted.
	// +optional
	Empty bool `json:"empty,omitempty"`
	// checksum is the SHA-256 of the uncompressed content, as "sha256:" followed by 64 hex digits.
	// +kubebuilder:validation:MinLength=1
	Checksum string `json:"checksum"`
	// compressed is true if content is zstd-compressed and base64-encoded.
	// +optional
	Compressed bool `json:"compressed,omitempty"`
	// caFile is true if the file is a CA bundle.
	// +optional
	CAFile bool `json:"caFile,omitempty"`
}

// HAProxyGeneralFileList is a list of HAProxyGeneralFile objects.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type HAProxyGeneralFileList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []HAProxyGeneralFile `json:"items"`
}

// HAProxyCRTListFile stores a rendered HAProxy crt-list file. It is written by the controller.
//
// +genclient
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
// +kubebuilder:subresource:status
// +kubebuilder:resource:shortName=hpcl,scope=Namespaced
// +kubebuilder:metadata:annotations="haproxy-haptic.org/schema-revision=1"
// +kubebuilder:printcolumn:name="List",type=string,JSONPath=`.spec.listName`
// +kubebuilder:printcolumn:name="Path",type=string,JSONPath=`.spec.path`
// +kubebuilder:printcolumn:name="Checksum",type=string,JSONPath=`.spec.checksum`,priority=1
// +kubebuilder:printcolumn:name="Age",type=date,JSONPath=`.metadata.creationTimestamp`
// +kubebuilder:pruning:PreserveUnknownFields
type HAProxyCRTListFile struct {
	metav1.TypeMeta   `json:",inline"`
	metav1.ObjectMeta `json:"metadata,omitempty"`

	// spec holds the path and content of the crt-list.
	Spec HAProxyCRTListFileSpec `json:"spec"`
	// status lists the pods that have the file.
	// +optional
	Status AuxiliaryFileStatus `json:"status,omitempty"`
}

// HAProxyCRTListFileSpec holds the path and content of a crt-list.
//
// +kubebuilder:pruning:PreserveUnknownFields
// +kubebuilder:validation:XValidation:rule="(has(self.entries) && size(self.entries) > 0) != (has(self.empty) && self.empty)",message="set either entries or empty: true"
// +kubebuilder:validation:XValidation:rule="!(has(self.empty) && self.empty) || (!(has(self.compressed) && self.compressed) && self.checksum == 'sha256:e3b0c44298fc1c149afbf4c8996fb92427ae41e4649b934ca495991b7852b855')",message="an empty file is uncompressed and has the checksum of zero bytes"
type HAProxyCRTListFileSpec struct {
	// listName is the base name of path.
	// +kubebuilder:validation:MinLength=1
	ListName string `json:"listName"`
	// path is the path of the file, as the rendered configuration references it.
	// +kubebuilder:validation:MinLength=1
	Path string `json:"path"`
	// entries is the content of the file. If compressed is true, it is zstd-compressed and
	// base64-encoded.
	// +kubebuilder:validation:MinLength=1
	// +optional
	Entries string `json:"entries,omitempty"`
	// empty is true if the file has zero bytes. In that case entries is omitted.
	// +optional
	Empty bool `json:"empty,omitempty"`
	// checksum is the SHA-256 of the uncompressed content, as "sha256:" followed by 64 hex digits.
	// +kubebuilder:validation:MinLength=1
	Checksum string `json:"checksum"`
	// compressed is true if entries is zstd-compressed and base64-encoded.
	// +optional
	Compressed bool `json:"compressed,omitempty"`
}

// HAProxyCRTListFileList is a list of HAProxyCRTListFile objects.
//
// +k8s:deepcopy-gen:interfaces=k8s.io/apimachinery/pkg/runtime.Object
// +kubebuilder:object:root=true
type HAProxyCRTListFileList struct {
	metav1.TypeMeta `json:",inline"`
	metav1.ListMeta `json:"metadata,omitempty"`
	Items           []HAProxyCRTListFile `json:"items"`
}

// AuxiliaryFileStatus is the observed state of a map, general or crt-list file.
//
// +kubebuilder:pruning:PreserveUnknownFields
type AuxiliaryFileStatus struct {
	// deployedToPods has one entry for each pod that has the file.
	// +optional
	// +listType=map
	// +listMapKey=podName
	DeployedToPods []PodDeploymentStatus `json:"deployedToPods,omitempty"`
	// observedGeneration is the metadata.generation that the controller last processed.
	// +optional
	ObservedGeneration int64 `json:"observedGeneration,omitempty"`
	// conditions are the latest observations of the object's state.
	// +optional
	// +listType=map
	// +listMapKey=type
	Conditions []metav1.Condition `json:"conditions,omitempty"`
}
