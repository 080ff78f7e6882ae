package fakeapi

import (
	"bytes"
	"fmt"
	"slices"
	"sync"

	structural "k8s.io/apiextensions-apiserver/pkg/apiserver/schema"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/managedfields"
	"k8s.io/apiserver/pkg/registry/rest"
	"k8s.io/kube-openapi/pkg/spec3"
)

// strategy is the create and update logic of a resource.
type strategy interface {
	rest.RESTCreateStrategy
	rest.RESTUpdateStrategy
}

// kind is a served resource. It is shared by all servers in the process and is immutable after
// loading.
type kind struct {
	gvr schema.GroupVersionResource
	gvk schema.GroupVersionKind
	api metav1.APIResource
	// keyPrefix is the etcd key prefix. It appears in error messages.
	keyPrefix string
	hasStatus bool
	// returnsDeleted is true if a delete returns the object instead of a Status.
	returnsDeleted bool
	strategy       strategy
	statusStrategy rest.RESTUpdateStrategy
	empty          func() runtime.Object
	// decode decodes a new version of an object. old is the stored version, or nil.
	decode   func(body []byte, old *storedObject) (runtime.Object, error)
	managers map[string]*managedfields.FieldManager
	// schema is nil for built-in kinds.
	schema *structural.Structural
	// openAPI is the kind's OpenAPI document. It is nil for built-in kinds.
	openAPI    *spec3.OpenAPI
	fields     func(o *storedObject) fields.Set
	fieldNames map[string]bool
	listHead   []byte
	// itemHead is the JSON prefix with kind and apiVersion, which built-in objects omit inside a
	// list. It is nil for custom resources.
	itemHead []byte
}

func (k *kind) custom() bool { return k.itemHead == nil }

func (k *kind) path(namespace, name string) string {
	return k.keyPrefix + namespace + "/" + name
}

// initListHead computes the JSON prefix of a list response.
func (k *kind) initListHead() {
	if k.custom() {
		k.listHead = fmt.Appendf(nil, `{"apiVersion":%q,"kind":%q,"metadata":{"continue":"","resourceVersion":"`, k.gvk.GroupVersion(), k.gvk.Kind+"List")
	} else {
		k.listHead = fmt.Appendf(nil, `{"kind":%q,"apiVersion":%q,"metadata":{"resourceVersion":"`, k.gvk.Kind+"List", k.gvk.GroupVersion())
	}
}

func (k *kind) writeItem(body *bytes.Buffer, encoded []byte) {
	if k.itemHead != nil && bytes.HasPrefix(encoded, k.itemHead) {
		body.WriteByte('{')
		encoded = encoded[len(k.itemHead):]
	}
	body.Write(encoded)
}

func (k *kind) selectable(field string) bool {
	return field == "metadata.name" || field == "metadata.namespace" || k.fieldNames[field]
}

func (k *kind) unknownField(field string) string {
	if k.custom() {
		return "field label not supported: " + field
	}
	return fmt.Sprintf("%q is not a known field selector: only %q, %q", field, "metadata.name", "metadata.namespace")
}

func (k *kind) fieldsOf(o *storedObject) fields.Set {
	set := fields.Set{}
	if k.fields != nil {
		set = k.fields(o)
	}
	set["metadata.name"] = o.meta.GetName()
	set["metadata.namespace"] = o.meta.GetNamespace()
	return set
}

// bookmark encodes an object that has only a resourceVersion and the given annotations.
func (k *kind) bookmark(version string, annotations map[string]string) []byte {
	object := k.empty()
	accessor := object.(metav1.Object)
	accessor.SetResourceVersion(version)
	if annotations != nil {
		accessor.SetAnnotations(annotations)
	}
	encoded, err := marshal(object)
	if err != nil {
		panic(err)
	}
	return encoded
}

type kinds struct {
	all   []*kind
	byGVR map[schema.GroupVersionResource]*kind
	// openAPIDocs holds the encoded OpenAPI documents by group and version.
	openAPIDocs map[schema.GroupVersion][]byte
}

func (ks *kinds) find(group, version, resource string) *kind {
	return ks.byGVR[schema.GroupVersionResource{Group: group, Version: version, Resource: resource}]
}

// loadKinds reads the CRDs and builds all strategies. It runs once per process, because compiling
// the schemas is expensive.
var loadKinds = sync.OnceValue(func() *kinds {
	all, err := builtInKinds()
	if err != nil {
		panic(err)
	}
	custom, err := customKinds()
	if err != nil {
		panic(fmt.Errorf("loading the CRDs: %w", err))
	}
	schemaless, err := schemalessKinds()
	if err != nil {
		panic(err)
	}
	ks := &kinds{all: slices.Concat(all, custom, schemaless), byGVR: map[schema.GroupVersionResource]*kind{}}
	for _, k := range ks.all {
		k.initListHead()
		ks.byGVR[k.gvr] = k
	}
	ks.openAPIDocs, err = buildOpenAPI(custom)
	if err != nil {
		panic(fmt.Errorf("building OpenAPI documents for the CRDs: %w", err))
	}
	return ks
})

func emptyCustom(gvk schema.GroupVersionKind) func() runtime.Object {
	return func() runtime.Object {
		u := &unstructured.Unstructured{Object: map[string]any{"metadata": map[string]any{}}}
		u.SetGroupVersionKind(gvk)
		return u
	}
}
