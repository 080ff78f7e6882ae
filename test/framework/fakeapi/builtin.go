package fakeapi

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	fastjson "github.com/go-json-experiment/json"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	discoveryv1 "k8s.io/api/discovery/v1"
	networkingv1 "k8s.io/api/networking/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	"k8s.io/apiserver/pkg/storage/names"
	"k8s.io/client-go/kubernetes/scheme"
	"sigs.k8s.io/json"
)

// builtIn describes a built-in Kubernetes resource. Its rules are only those that Holdfast depends
// on. See the package comment.
type builtIn struct {
	kind           string
	gvr            schema.GroupVersionResource
	singular       string
	shortNames     []string
	rules          rules
	status         *rules
	graceful       func(object runtime.Object, options *metav1.DeleteOptions) bool
	fields         func(o *storedObject) fields.Set
	createOnUpdate bool
	unconditional  bool
	returnsDeleted bool
	clusterScoped  bool
}

// rules are the kind-specific parts of a REST strategy. All but validate may be nil.
type rules struct {
	prepareCreate  func(object runtime.Object)
	prepareUpdate  func(object, old runtime.Object)
	validate       func(object runtime.Object) field.ErrorList
	validateUpdate func(object, old runtime.Object) field.ErrorList
}

// coreStrategy adapts a builtIn to the strategy interfaces of k8s.io/apiserver.
type coreStrategy struct {
	runtime.ObjectTyper
	names.NameGenerator
	of    builtIn
	rules rules
}

func (s coreStrategy) NamespaceScoped() bool                                          { return !s.of.clusterScoped }
func (coreStrategy) Canonicalize(runtime.Object)                                      {}
func (s coreStrategy) AllowCreateOnUpdate(context.Context) bool                       { return s.of.createOnUpdate }
func (s coreStrategy) AllowUnconditionalUpdate(context.Context) bool                  { return s.of.unconditional }
func (coreStrategy) WarningsOnCreate(context.Context, runtime.Object) []string        { return nil }
func (coreStrategy) WarningsOnUpdate(_ context.Context, _, _ runtime.Object) []string { return nil }

func (s coreStrategy) PrepareForCreate(_ context.Context, object runtime.Object) {
	if s.rules.prepareCreate != nil {
		s.rules.prepareCreate(object)
	}
}

func (s coreStrategy) PrepareForUpdate(_ context.Context, object, old runtime.Object) {
	if s.rules.prepareUpdate != nil {
		s.rules.prepareUpdate(object, old)
	}
}

func (s coreStrategy) Validate(_ context.Context, object runtime.Object) field.ErrorList {
	return s.rules.validate(object)
}

func (s coreStrategy) ValidateUpdate(_ context.Context, object, old runtime.Object) field.ErrorList {
	errs := s.rules.validate(object)
	if s.rules.validateUpdate != nil {
		errs = append(errs, s.rules.validateUpdate(object, old)...)
	}
	return errs
}

// gracefulStrategy adds graceful deletion, which Pods use.
type gracefulStrategy struct{ coreStrategy }

func (s gracefulStrategy) CheckGracefulDelete(_ context.Context, object runtime.Object, options *metav1.DeleteOptions) bool {
	return s.of.graceful(object, options)
}

func builtInKinds() ([]*kind, error) {
	core := func(resource string) schema.GroupVersionResource {
		return corev1.SchemeGroupVersion.WithResource(resource)
	}
	described := []builtIn{
		{
			kind: "Lease", gvr: coordinationv1.SchemeGroupVersion.WithResource("leases"), singular: "lease",
			rules: leaseRules, createOnUpdate: true,
		},
		{
			kind: "Pod", gvr: core("pods"), singular: "pod", shortNames: []string{"po"},
			rules: podRules, status: &podStatusRules, graceful: podGracePeriod, fields: podFields,
			unconditional: true, returnsDeleted: true,
		},
		{
			kind: "Secret", gvr: core("secrets"), singular: "secret",
			rules: secretRules, fields: secretFields, unconditional: true,
		},
		{
			kind: "ConfigMap", gvr: core("configmaps"), singular: "configmap", shortNames: []string{"cm"},
			rules: configMapRules, unconditional: true,
		},
		{
			kind: "Service", gvr: core("services"), singular: "service", shortNames: []string{"svc"},
			rules: rules{validate: validateMeta}, unconditional: true,
		},
		{
			kind: "EndpointSlice", gvr: discoveryv1.SchemeGroupVersion.WithResource("endpointslices"), singular: "endpointslice",
			rules: rules{validate: validateMeta}, unconditional: true,
		},
		{
			kind: "Ingress", gvr: networkingv1.SchemeGroupVersion.WithResource("ingresses"), singular: "ingress", shortNames: []string{"ing"},
			rules: ingressRules, status: &ingressStatusRules, unconditional: true,
		},
		{
			kind: "IngressClass", gvr: networkingv1.SchemeGroupVersion.WithResource("ingressclasses"), singular: "ingressclass",
			rules: rules{validate: validateClusterMeta}, unconditional: true, clusterScoped: true,
		},
		{
			kind: "Namespace", gvr: core("namespaces"), singular: "namespace", shortNames: []string{"ns"},
			rules: rules{validate: validateClusterMeta}, fields: namespaceFields, unconditional: true, clusterScoped: true,
		},
		{
			kind: "Event", gvr: core("events"), singular: "event", shortNames: []string{"ev"},
			rules: eventRules, fields: eventFields, createOnUpdate: true, unconditional: true,
		},
	}
	all := make([]*kind, 0, len(described))
	converter := builtInConverter()
	for _, d := range described {
		k := d.toKind()
		if err := manageFields(k, converter); err != nil {
			return nil, err
		}
		all = append(all, k)
	}
	return all, nil
}

func (d builtIn) toKind() *kind {
	gvk := d.gvr.GroupVersion().WithKind(d.kind)
	base := coreStrategy{ObjectTyper: scheme.Scheme, NameGenerator: names.SimpleNameGenerator, of: d, rules: d.rules}
	k := &kind{
		gvr: d.gvr, gvk: gvk, returnsDeleted: d.returnsDeleted, strategy: base, fields: d.fields,
		api: metav1.APIResource{
			Name: d.gvr.Resource, SingularName: d.singular, Namespaced: !d.clusterScoped, Kind: d.kind, ShortNames: d.shortNames,
		},
		keyPrefix: "/registry/" + d.gvr.Resource + "/",
		itemHead:  fmt.Appendf(nil, `{"kind":%q,"apiVersion":%q,`, gvk.Kind, gvk.GroupVersion()),
	}
	if d.graceful != nil {
		k.strategy = gracefulStrategy{base}
	}
	if d.status != nil {
		k.hasStatus = true
		k.statusStrategy = coreStrategy{ObjectTyper: scheme.Scheme, of: d, rules: *d.status}
	}
	k.empty = func() runtime.Object {
		object, err := scheme.Scheme.New(gvk)
		if err != nil {
			panic(fmt.Errorf("creating an empty %s: %w", gvk, err))
		}
		object.GetObjectKind().SetGroupVersionKind(gvk)
		return object
	}
	if d.fields != nil {
		k.fieldNames = map[string]bool{}
		for name := range d.fields(&storedObject{kind: k, object: k.empty()}) {
			k.fieldNames[name] = true
		}
	}
	k.decode = func(body []byte, _ *storedObject) (runtime.Object, error) { return decodeBuiltIn(k, body) }
	return k
}

// decodeBuiltIn decodes a request body and drops unknown fields. If the body has no kind, it uses
// the kind from the request path.
func decodeBuiltIn(k *kind, body []byte) (runtime.Object, error) {
	object := k.empty()
	if len(bytes.TrimSpace(body)) == 0 {
		return nil, apierrors.NewBadRequest(errors.New("EOF").Error())
	}
	// The faster decoder is stricter, so kube-apiserver's decoder has the last word.
	if fastjson.Unmarshal(body, object) != nil {
		object = k.empty()
		if err := json.UnmarshalCaseSensitivePreserveInts(body, object); err != nil {
			return nil, apierrors.NewBadRequest(fmt.Sprintf("%s in version %q cannot be handled as a %s: %v", k.gvk.Kind, k.gvk.Version, k.gvk.Kind, err))
		}
	}
	if err := checkType(k, object.GetObjectKind().GroupVersionKind()); err != nil {
		return nil, err
	}
	setDefaults(object)
	return object, nil
}
