package fakeapi

import (
	"context"
	"errors"
	"slices"
	"strings"

	apiextensionsv1 "k8s.io/apiextensions-apiserver/pkg/apis/apiextensions/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/client-go/dynamic"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

var crdResource = apiextensionsv1.SchemeGroupVersion.WithResource("customresourcedefinitions")

// policyResource is served while a CRD with its name exists.
var policyResource = schema.GroupVersionResource{Group: "gateway.envoyproxy.io", Version: "v1alpha1", Resource: "securitypolicies"}

// newerPolicyResource is served only while that CRD lists its version. It shares no objects with policyResource.
var newerPolicyResource = policyResource.GroupResource().WithVersion("v1")

// olderTLSPolicyResource is like newerPolicyResource, for BackendTLSPolicy.
var olderTLSPolicyResource = schema.GroupVersionResource{Group: model.GatewayGroup, Version: "v1alpha3", Resource: "backendtlspolicies"}

// schemalessKinds returns the kinds of the Gateway API, and CustomResourceDefinition.
func schemalessKinds() (all []*kind, err error) {
	type description struct {
		kind  string
		gvr   schema.GroupVersionResource
		scope apiextensionsv1.ResourceScope
	}
	schemaless := []description{
		{"CustomResourceDefinition", crdResource, apiextensionsv1.ClusterScoped},
		{"SecurityPolicy", policyResource, apiextensionsv1.NamespaceScoped},
		{"SecurityPolicy", newerPolicyResource, apiextensionsv1.NamespaceScoped},
		{model.KindBackendTLSPolicy, olderTLSPolicyResource, apiextensionsv1.NamespaceScoped},
	}
	for _, k := range model.GatewayKinds {
		scope := apiextensionsv1.NamespaceScoped
		if k.Name == model.KindClass {
			scope = apiextensionsv1.ClusterScoped
		}
		schemaless = append(schemaless, description{k.Name, k.GroupVersionResource(), scope})
	}

	for _, described := range schemaless {
		anything := apiextensionsv1.JSONSchemaProps{Type: "object", XPreserveUnknownFields: new(true)}
		version := apiextensionsv1.CustomResourceDefinitionVersion{
			Name: described.gvr.Version, Served: true, Storage: true,
			Subresources: &apiextensionsv1.CustomResourceSubresources{Status: &apiextensionsv1.CustomResourceSubresourceStatus{}},
			Schema: &apiextensionsv1.CustomResourceValidation{OpenAPIV3Schema: &apiextensionsv1.JSONSchemaProps{
				Type: "object", Properties: map[string]apiextensionsv1.JSONSchemaProps{"spec": anything, "status": anything},
			}},
		}
		k, err := customKind(&apiextensionsv1.CustomResourceDefinition{Spec: apiextensionsv1.CustomResourceDefinitionSpec{
			Group: described.gvr.Group, Scope: described.scope, Versions: []apiextensionsv1.CustomResourceDefinitionVersion{version},
			Names: apiextensionsv1.CustomResourceDefinitionNames{
				Kind: described.kind, ListKind: described.kind + "List", Plural: described.gvr.Resource, Singular: strings.ToLower(described.kind),
			},
		}}, &version)
		if err != nil {
			return nil, err
		}
		all = append(all, k)
	}
	return all, nil
}

// InstallGatewayAPI creates the missing CRDs of the Gateway API, without which its kinds are not served.
func (s *Server) InstallGatewayAPI() error {
	client := dynamic.NewForConfigOrDie(s.Config(Admin)).Resource(crdResource)
	for _, k := range s.kinds.all {
		if k.gvr.Group != model.GatewayGroup {
			continue
		}
		crd := s.kinds.byGVR[crdResource].empty().(*unstructured.Unstructured)
		crd.SetName(k.gvr.GroupResource().String())
		if _, err := client.Apply(context.Background(), crd.GetName(), crd, metav1.ApplyOptions{FieldManager: Admin}); err != nil {
			return err
		}
	}
	return nil
}

// crdOf returns the CRD without which a kind is not served, or nil. The caller must hold the server's lock.
func (s *Server) crdOf(k *kind) (_ *storedObject, isNeeded bool) {
	isNeeded = k.gvr.Group == model.GatewayGroup || k.gvr.Group == policyResource.Group
	return s.tables[s.kinds.byGVR[crdResource]].objects[objectKey{name: k.gvr.GroupResource().String()}], isNeeded
}

// isInstalled reports whether a kind is served. If its CRD lists versions, the kind's must be among them. The caller must
// hold the server's lock.
func (s *Server) isInstalled(k *kind) bool {
	crd, isNeeded := s.crdOf(k)
	if !isNeeded || crd == nil {
		return !isNeeded
	}

	list, _, _ := unstructured.NestedFieldNoCopy(crd.object.(*unstructured.Unstructured).Object, "spec", "versions")
	versions, _ := list.([]any)
	if len(versions) == 0 {
		return k.gvr != newerPolicyResource && k.gvr != olderTLSPolicyResource
	}
	return slices.ContainsFunc(versions, func(version any) bool { return version.(map[string]any)["name"] == k.gvr.Version })
}

// uninstall ends the watches of the kinds that are no longer served, and drops the objects of those whose CRD is gone.
func (s *Server) uninstall() {
	for k, t := range s.tables {
		if s.isInstalled(k) {
			continue
		}
		for w := range t.watches {
			w.cancel(errors.New("the CRD was deleted or changed"))
		}
		if crd, _ := s.crdOf(k); crd == nil {
			s.tables[k] = newTable(s.version)
		}
	}
}
