package fakeapi

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"runtime"

	"k8s.io/apiextensions-apiserver/pkg/apis/apiextensions"
	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/defaulting"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/objectmeta"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/schema/pruning"
	"k8s.io/apiextensions-apiserver/pkg/apiserver/validation"
	"k8s.io/apiextensions-apiserver/pkg/controller/openapi/builder"
	"k8s.io/apiextensions-apiserver/pkg/registry/customresource"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	kuberuntime "k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"sigs.k8s.io/yaml"
)

// customKinds returns a kind for every CRD in the manifests, using kube-apiserver's strategy for
// custom resources.
func customKinds() ([]*kind, error) {
	_, self, _, ok := runtime.Caller(0)
	if !ok {
		return nil, errors.New("cannot determine the path of the source file")
	}
	files, err := filepath.Glob(filepath.Join(filepath.Dir(self), "../../../manifests/base/crd/*_*.yaml"))
	if err != nil || len(files) == 0 {
		return nil, fmt.Errorf("no CRD manifests found relative to %s: %w", self, err)
	}
	var all []*kind
	for _, file := range files {
		crd, err := readCRD(file)
		if err != nil {
			return nil, err
		}
		for i := range crd.Spec.Versions {
			k, err := customKind(crd, &crd.Spec.Versions[i])
			if err != nil {
				return nil, fmt.Errorf("serving %s: %w", file, err)
			}
			all = append(all, k)
		}
	}
	return all, nil
}

func readCRD(file string) (*apiextensionsv1.CustomResourceDefinition, error) {
	raw, err := os.ReadFile(file)
	if err != nil {
		return nil, err
	}
	crd := &apiextensionsv1.CustomResourceDefinition{}
	if err := yaml.UnmarshalStrict(raw, crd); err != nil {
		return nil, fmt.Errorf("reading %s: %w", file, err)
	}
	return crd, nil
}

func customKind(crd *apiextensionsv1.CustomResourceDefinition, version *apiextensionsv1.CustomResourceDefinitionVersion) (*kind, error) {
	internal := &apiextensions.CustomResourceValidation{}
	if err := apiextensionsv1.Convert_v1_CustomResourceValidation_To_apiextensions_CustomResourceValidation(version.Schema, internal, nil); err != nil {
		return nil, err
	}
	schemaOf, err := structural.NewStructural(internal.OpenAPIV3Schema)
	if err != nil {
		return nil, err
	}
	validator, err := newSchemaValidator(internal.OpenAPIV3Schema)
	if err != nil {
		return nil, err
	}
	names := crd.Spec.Names
	namespaced := crd.Spec.Scope == apiextensionsv1.NamespaceScoped
	k := &kind{
		gvr: schema.GroupVersionResource{Group: crd.Spec.Group, Version: version.Name, Resource: names.Plural},
		gvk: schema.GroupVersionKind{Group: crd.Spec.Group, Version: version.Name, Kind: names.Kind},
		api: metav1.APIResource{
			Name: names.Plural, SingularName: names.Singular, Namespaced: namespaced, Kind: names.Kind,
			ShortNames: names.ShortNames, Categories: names.Categories,
		},
	}
	k.keyPrefix = "/registry/" + crd.Spec.Group + "/" + names.Plural + "/"
	k.empty = emptyCustom(k.gvk)
	k.schema = schemaOf
	k.decode = func(body []byte, old *storedObject) (kuberuntime.Object, error) { return decodeCustom(k, body, old) }
	var status *apiextensions.CustomResourceSubresourceStatus
	var statusValidator validation.SchemaValidator
	if version.Subresources != nil && version.Subresources.Status != nil {
		k.hasStatus = true
		status = &apiextensions.CustomResourceSubresourceStatus{}
		if part, ok := internal.OpenAPIV3Schema.Properties["status"]; ok {
			if statusValidator, err = newSchemaValidator(&part); err != nil {
				return nil, err
			}
		}
	}
	made := customresource.NewStrategy(typer{}, namespaced, k.gvk, validator, statusValidator, schemaOf, status, nil, version.SelectableFields)
	k.strategy = made
	k.statusStrategy = customresource.NewStatusStrategy(made)
	k.openAPI, err = builder.BuildOpenAPIV3(crd, version.Name, builder.Options{})
	if err != nil {
		return nil, fmt.Errorf("building the OpenAPI schema of %s: %w", crd.Name, err)
	}
	// The converter learns from the OpenAPI schema which lists are maps and which fields are
	// atomic.
	converter, err := managedfields.NewTypeConverter(k.openAPI.Components.Schemas, crd.Spec.PreserveUnknownFields)
	if err != nil {
		return nil, err
	}
	return k, manageFields(k, converter)
}

// typer returns the kind that an unstructured object declares.
type typer struct{}

func (typer) ObjectKinds(object kuberuntime.Object) ([]schema.GroupVersionKind, bool, error) {
	return []schema.GroupVersionKind{object.GetObjectKind().GroupVersionKind()}, false, nil
}

func (typer) Recognizes(schema.GroupVersionKind) bool { return true }

// decodeCustom decodes a request body like kube-apiserver: it applies defaults and then prunes
// unknown fields.
func decodeCustom(k *kind, body []byte, old *storedObject) (kuberuntime.Object, error) {
	tree, err := decodeTree(body)
	if err != nil {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("the object provided is unrecognized (must be of type %s): %v", k.gvk.Kind, err))
	}
	if name, _ := tree["kind"].(string); name == "" {
		return nil, apierrors.NewBadRequest(fmt.Sprintf("the object provided is unrecognized (must be of type %s): %v (%s)",
			k.gvk.Kind, kuberuntime.NewMissingKindErr(string(body)), summary(body)))
	}
	u := &unstructured.Unstructured{Object: tree}
	if version, _ := tree["apiVersion"].(string); version != k.gvk.GroupVersion().String() {
		return nil, wrongVersion(k, version)
	}
	return u, coerce(u, k.schema, old)
}

// coerce applies defaults, prunes the fields that are not in the schema and rejects malformed
// metadata. It skips managedFields, which the field manager rewrites in every request.
func coerce(u *unstructured.Unstructured, s *structural.Structural, old *storedObject) error {
	defer detachManagedFields(u)()
	defaulting.PruneNonNullableNullsWithoutDefaults(u.Object, s)
	defaulting.Default(u.Object, s)
	pruning.Prune(u.Object, s, true)
	defaulting.PruneNonNullableNullsWithoutDefaults(u.Object, s)
	if err := objectmeta.Coerce(nil, u.Object, s, false, false); err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	if old != nil && reflect.DeepEqual(metadataOf(u), metadataOf(withoutManagedFields(old.object))) {
		return nil // Stored metadata is already well-formed.
	}
	objectMeta, found, err := objectmeta.GetObjectMeta(u.Object, false)
	if err != nil {
		return apierrors.NewBadRequest(err.Error())
	}
	if !found {
		return nil
	}
	return objectmeta.SetObjectMeta(u.Object, objectMeta)
}

func wrongVersion(k *kind, sent string) error {
	return apierrors.NewBadRequest(fmt.Sprintf("the API version in the data (%s) does not match the expected API version (%s)", sent, k.gvk.GroupVersion()))
}

// summary truncates a body as kube-apiserver does in error messages.
func summary(body []byte) string {
	const most = 30
	if len(body) > most {
		return string(body[:most]) + " ..."
	}
	return string(body)
}

// checkType rejects an object whose kind differs from the kind in the request path.
func checkType(k *kind, sent schema.GroupVersionKind) error {
	if sent == k.gvk {
		return nil
	}
	if sent.GroupVersion() != k.gvk.GroupVersion() {
		return wrongVersion(k, sent.GroupVersion().String())
	}
	return apierrors.NewBadRequest(fmt.Sprintf("%s in version %q cannot be handled as a %s: converting (%s) to (%s): unknown conversion", sent.Kind, sent.Version, k.gvk.Kind, sent, k.gvk))
}
