// Package v1alpha1 contains the custom resources of the haproxy-haptic.org API group: the template,
// the configurations rendered from it, and their auxiliary files.
//
// The JSON schema is shared with HAPTIC 0.5 and later. Rename a field or change its type only if
// HAPTIC's objects remain readable. The CRDs preserve unknown fields, and these types ignore them.
// The exception is a template, which is invalid if its root or its spec has an unknown field.
//
// +k8s:deepcopy-gen=package
// +groupName=haproxy-haptic.org
// +groupGoName=Haptic
package v1alpha1
