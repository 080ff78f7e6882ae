package v1alpha1

import (
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// GroupName is the API group of the custom resources.
const GroupName = "haproxy-haptic.org"

// SchemeGroupVersion is the group and the only version of the custom resources.
var SchemeGroupVersion = schema.GroupVersion{Group: GroupName, Version: "v1alpha1"}

// Kind returns the group-qualified GroupKind for a kind.
func Kind(kind string) schema.GroupKind {
	return SchemeGroupVersion.WithKind(kind).GroupKind()
}

// Resource returns the group-qualified GroupResource for a resource.
func Resource(resource string) schema.GroupResource {
	return SchemeGroupVersion.WithResource(resource).GroupResource()
}

// AddToScheme registers the kinds of this group.
func AddToScheme(scheme *runtime.Scheme) error {
	scheme.AddKnownTypes(SchemeGroupVersion,
		&HAProxyTemplateConfig{}, &HAProxyTemplateConfigList{},
		&HAProxyCfg{}, &HAProxyCfgList{},
		&HAProxyMapFile{}, &HAProxyMapFileList{},
		&HAProxyGeneralFile{}, &HAProxyGeneralFileList{},
		&HAProxyCRTListFile{}, &HAProxyCRTListFileList{},
	)
	metav1.AddToGroupVersion(scheme, SchemeGroupVersion)
	return nil
}
