package fakeapi

import (
	"fmt"
	"maps"
	"net/http"
	"strings"
	"unicode"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	metavalidation "k8s.io/apimachinery/pkg/apis/meta/v1/validation"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/client-go/applyconfigurations"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/structured-merge-diff/v6/fieldpath"
	"sigs.k8s.io/yaml"
)

// noopConverter is an object converter and defaulter that does nothing. Every kind is served in
// only one version, and this package sets each object's type itself.
type noopConverter struct{}

func (noopConverter) Convert(_, _, _ any) error { return fmt.Errorf("conversion is not supported") }

func (noopConverter) ConvertToVersion(in runtime.Object, _ runtime.GroupVersioner) (runtime.Object, error) {
	return in, nil
}

func (noopConverter) ConvertFieldLabel(_ schema.GroupVersionKind, label, value string) (string, string, error) {
	return label, value, nil
}

func (noopConverter) Default(runtime.Object) {}

// creator creates empty objects of one kind.
type creator func() runtime.Object

func (c creator) New(schema.GroupVersionKind) (runtime.Object, error) { return c(), nil }

// resetter is a strategy that lists the fields that it resets.
type resetter interface {
	GetResetFields() map[fieldpath.APIVersion]*fieldpath.Set
}

// manageFields creates the kind's field managers: one for the resource and one for its status.
func manageFields(k *kind, converter managedfields.TypeConverter) error {
	k.managers = map[string]*managedfields.FieldManager{}
	parts := map[string]any{"": k.strategy}
	if k.hasStatus {
		parts["status"] = k.statusStrategy
	}
	for subresource, strategy := range parts {
		var reset map[fieldpath.APIVersion]fieldpath.Filter
		if r, ok := strategy.(resetter); ok {
			reset = fieldpath.NewExcludeFilterSetMap(r.GetResetFields())
		}
		build := managedfields.NewDefaultFieldManager
		if k.custom() {
			build = managedfields.NewDefaultCRDFieldManager
		}
		manager, err := build(converter, noopConverter{}, noopConverter{}, creator(k.empty), k.gvk, k.gvk.GroupVersion(), subresource, reset)
		if err != nil {
			return fmt.Errorf("managing fields of %s: %w", k.gvk, err)
		}
		k.managers[subresource] = manager
	}
	return nil
}

func builtInConverter() managedfields.TypeConverter {
	return applyconfigurations.NewTypeConverter(scheme.Scheme)
}

// managerOf returns the field manager of a request: the fieldManager parameter or, by default, the
// first part of the user agent.
func managerOf(r *request) string {
	if name := r.query.Get("fieldManager"); name != "" {
		return name
	}
	name, _, _ := strings.Cut(r.userAgent, "/")
	kept := strings.Builder{}
	length := 0
	for _, char := range name {
		if length += len(string(char)); length > metavalidation.FieldManagerMaxLength {
			break
		}
		if unicode.IsPrint(char) {
			kept.WriteRune(char)
		}
	}
	return kept.String()
}

// checkOptions validates the options of a write like kube-apiserver.
func checkOptions(r *request) error {
	var kind string
	var errs field.ErrorList
	manager := r.query.Get("fieldManager")
	switch r.Verb {
	case "create":
		kind = "CreateOptions"
		errs = metavalidation.ValidateCreateOptions(&metav1.CreateOptions{FieldManager: manager})
	case "update":
		kind = "UpdateOptions"
		errs = metavalidation.ValidateUpdateOptions(&metav1.UpdateOptions{FieldManager: manager})
	case "patch", "apply":
		options := &metav1.PatchOptions{FieldManager: manager}
		if text := r.query.Get("force"); text != "" {
			force := text == "true" || text == "1"
			options.Force = &force
		}
		kind = "PatchOptions"
		errs = metavalidation.ValidatePatchOptions(options, types.PatchType(r.mediaType))
	}
	if len(errs) > 0 {
		return apierrors.NewInvalid(schema.GroupKind{Group: metav1.GroupName, Kind: kind}, "", errs)
	}
	return nil
}

// track updates the managedFields of next with the request's changes relative to live.
func (s *Server) track(r *request, live, next runtime.Object) error {
	if s.options.TrackFromApply {
		before := live.(metav1.Object)
		after := next.(metav1.Object)
		if len(before.GetManagedFields()) == 0 {
			after.SetManagedFields(nil)
			return nil
		}
	}
	if trackRenewal(r, live, next) {
		return nil
	}
	tracked := r.kind.managers[r.Subresource].UpdateNoErrors(live, next, managerOf(r))
	if tracked != next {
		return fmt.Errorf("the field manager replaced a %T", next)
	}
	return nil
}

// apply implements server-side apply. It creates a missing object, unless the request is for a
// subresource.
func (s *Server) apply(r *request) (apiResponse, error) {
	old := s.find(r)
	if old == nil && r.Subresource != "" {
		return apiResponse{}, notFound(r)
	}
	live := r.kind.empty()
	if old != nil {
		live = old.object.DeepCopyObject()
	}
	applied, err := decodeApplied(r.Object)
	if err != nil {
		return apiResponse{}, apierrors.NewBadRequest(fmt.Sprintf("error decoding patch: %v", err))
	}
	force := r.query.Get("force") == "true" || r.query.Get("force") == "1"
	merged, err := r.kind.managers[r.Subresource].Apply(live, applied, managerOf(r), force)
	if err != nil {
		return apiResponse{}, err
	}
	next, err := normalize(r.kind, merged, old)
	if err != nil {
		return apiResponse{}, err
	}
	accessor, err := meta.Accessor(next)
	if err != nil {
		return apiResponse{}, err
	}
	return s.storeApplied(r, old, next, accessor)
}

// decodeApplied decodes the body of an apply, which is YAML and usually also JSON.
func decodeApplied(body []byte) (*unstructured.Unstructured, error) {
	tree, err := decodeTree(body)
	if err != nil {
		if body, err = yaml.YAMLToJSON(body); err == nil {
			tree, err = decodeTree(body)
		}
	}
	return &unstructured.Unstructured{Object: tree}, err
}

// normalize converts the result of an apply to the kind's Go type, and applies defaulting and
// pruning.
func normalize(k *kind, merged runtime.Object, old *storedObject) (runtime.Object, error) {
	if k.custom() {
		return merged, coerce(merged.(*unstructured.Unstructured), k.schema, old)
	}
	encoded, err := marshal(merged)
	if err != nil {
		return nil, err
	}
	return k.decode(encoded, old)
}

func (s *Server) storeApplied(r *request, old *storedObject, next runtime.Object, accessor metav1.Object) (apiResponse, error) {
	if old == nil && accessor.GetUID() != "" {
		return apiResponse{}, apierrors.NewConflict(r.kind.gvr.GroupResource(), r.Name,
			fmt.Errorf("uid mismatch: the provided object specified uid %s, and no existing object was found", accessor.GetUID()))
	}
	if err := rest.EnsureObjectNamespaceMatchesRequestNamespace(r.Namespace, accessor); err != nil {
		return apiResponse{}, err
	}
	if err := checkName(r, accessor); err != nil {
		return apiResponse{}, err
	}
	if old != nil {
		return s.finishUpdate(r, old, next)
	}
	s.fillSystemFields(accessor)
	o, err := s.finishCreate(r, next, accessor)
	if err != nil {
		return apiResponse{}, err
	}
	return objectResponse(http.StatusCreated, o), nil
}

// metadataOf returns the metadata of a custom resource, and nil for any other object.
func metadataOf(object runtime.Object) map[string]any {
	u, ok := object.(*unstructured.Unstructured)
	if !ok {
		return nil
	}
	metadata, _ := u.Object["metadata"].(map[string]any)
	return metadata
}

// detachManagedFields removes the managedFields of a custom resource until reattach is called.
// Kubernetes libraries convert them on every access to the metadata, which would otherwise take
// much of the time of a write.
func detachManagedFields(object runtime.Object) (reattach func()) {
	entries, ok := metadataOf(object)["managedFields"].([]any)
	if !ok {
		return func() {}
	}
	delete(metadataOf(object), "managedFields")
	return func() {
		if metadata := metadataOf(object); metadata != nil {
			metadata["managedFields"] = entries
		}
	}
}

// withoutManagedFields is like detachManagedFields for an object that must not be modified. The
// result shares its content with the object.
func withoutManagedFields(object runtime.Object) runtime.Object {
	metadata := metadataOf(object)
	if metadata["managedFields"] == nil {
		return object
	}
	tree := maps.Clone(treeOf(object))
	metadata = maps.Clone(metadata)
	delete(metadata, "managedFields")
	tree["metadata"] = metadata
	return &unstructured.Unstructured{Object: tree}
}
