package v1alpha1

import (
	"net/url"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/conversion"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
)

// GroupName is the API group of the views. It differs from the group of the CRDs, because an
// APIService takes over a whole group version and would hide CRDs in it.
const GroupName = "retained.haproxy-haptic.org"

// SchemeGroupVersion is the group and version of the kinds in this package.
var SchemeGroupVersion = schema.GroupVersion{Group: GroupName, Version: "v1alpha1"}

// Resource returns the group-qualified name of a resource.
func Resource(resource string) schema.GroupResource {
	return SchemeGroupVersion.WithResource(resource).GroupResource()
}

// AddToScheme registers the kinds and their conversions with a scheme.
func AddToScheme(scheme *runtime.Scheme) error {
	scheme.AddKnownTypes(SchemeGroupVersion,
		&RetainedCheckpoint{}, &RetainedCheckpointList{},
		&DeploymentIntent{}, &DeploymentIntentList{},
		&ChangeRecord{}, &ChangeRecordList{},
		&ServedRoute{}, &ServedRouteList{}, &RouteHistory{},
		&RetainedCheckpointConfigOptions{},
	)
	metav1.AddToGroupVersion(scheme, SchemeGroupVersion)
	return addConversions(scheme)
}

func addConversions(scheme *runtime.Scheme) error {
	for kind, fields := range selectableFields {
		if err := scheme.AddFieldLabelConversionFunc(SchemeGroupVersion.WithKind(kind), fields.validate); err != nil {
			return err
		}
	}
	return scheme.AddConversionFunc((*url.Values)(nil), (*RetainedCheckpointConfigOptions)(nil),
		func(in, out any, _ conversion.Scope) error {
			out.(*RetainedCheckpointConfigOptions).Path = in.(*url.Values).Get("path")
			return nil
		})
}
