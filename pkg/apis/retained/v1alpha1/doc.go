// Package v1alpha1 defines the read-only kinds RetainedCheckpoint, DeploymentIntent, ChangeRecord and ServedRoute.
// These objects are computed from stored objects and Leases and are never stored themselves. They contain no file content
// or private keys.
//
// +k8s:deepcopy-gen=package
// +k8s:openapi-gen=true
// +k8s:openapi-model-package=org.haproxy-haptic.retained.v1alpha1
// +groupName=retained.haproxy-haptic.org
// +groupGoName=Retained
package v1alpha1
