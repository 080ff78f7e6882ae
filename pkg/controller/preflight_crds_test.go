package controller

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/google/go-cmp/cmp"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/client-go/kubernetes"

	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// preserveUnknown is the schema extension that disables pruning.
const preserveUnknown = "x-kubernetes-preserve-unknown-fields"

// holdfastOpenAPI returns the resources and the OpenAPI document of Holdfast's CRDs.
func holdfastOpenAPI(t *testing.T) (served []metav1.APIResource, document []byte) {
	t.Helper()
	client := kubernetes.NewForConfigOrDie(fakeapi.New(fakeapi.Options{}).Config(fakeapi.Admin)).Discovery()
	list, err := client.ServerResourcesForGroupVersion("haproxy-haptic.org/v1alpha1")
	if err != nil {
		t.Fatal(err)
	}
	document, err = client.RESTClient().Get().AbsPath("/openapi/v3/apis/haproxy-haptic.org/v1alpha1").DoRaw(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return list.APIResources, document
}

// schemaOf returns a kind's schema in a document. The caller may modify it.
func schemaOf(document map[string]any, kind string) map[string]any {
	schemas := document["components"].(map[string]any)["schemas"].(map[string]any)
	return schemas["org.haproxy-haptic.v1alpha1."+kind].(map[string]any)
}

// prune makes parts of a kind prune unknown fields, like HAPTIC's CRDs.
func prune(document map[string]any, kind string, parts ...string) {
	schema := schemaOf(document, kind)
	for _, part := range parts {
		if part == "root" {
			delete(schema, preserveUnknown)
			continue
		}
		delete(schema["properties"].(map[string]any)[part].(map[string]any), preserveUnknown)
	}
}

// AsHAPTIC makes all five kinds look like HAPTIC's.
func AsHAPTIC(document map[string]any) {
	for _, kind := range []string{"HAProxyCfg", "HAProxyCRTListFile", "HAProxyGeneralFile", "HAProxyMapFile", "HAProxyTemplateConfig"} {
		prune(document, kind, "root", "spec", "status")
	}
}

// edited returns a modified copy of a document.
func edited(t *testing.T, document []byte, edit func(map[string]any)) []byte {
	t.Helper()
	tree := map[string]any{}
	err := json.Unmarshal(document, &tree)
	if err == nil {
		edit(tree)
		document, err = json.Marshal(tree)
	}
	if err != nil {
		t.Fatal(err)
	}
	return document
}

// libraryKind returns a kind that only HAPTIC defines.
func libraryKind(keep bool) (metav1.APIResource, func(map[string]any)) {
	resource := metav1.APIResource{Name: "haproxytemplatelibraries", Kind: "HAProxyTemplateLibrary", Namespaced: true}
	return resource, func(document map[string]any) {
		schemas := document["components"].(map[string]any)["schemas"].(map[string]any)
		schemas["org.haproxy-haptic.v1alpha1.HAProxyTemplateLibrary"] = map[string]any{
			preserveUnknown: keep,
			"properties":    map[string]any{"spec": map[string]any{preserveUnknown: keep}},
			"x-kubernetes-group-version-kind": []any{
				map[string]any{"group": "haproxy-haptic.org", "version": "v1alpha1", "kind": "HAProxyTemplateLibrary"},
			},
		}
	}
}

func TestCheckCRDSchemas(t *testing.T) {
	served, own := holdfastOpenAPI(t)
	foreignKind, addForeign := libraryKind(false)
	newerKind, addNewer := libraryKind(true)
	tests := []struct {
		name string
		more []metav1.APIResource
		edit func(map[string]any)
		// dropping lists the CRDs that the refusal names. It is empty if no refusal is expected.
		dropping string
		// pending means that a retryable error is expected.
		pending bool
	}{
		{name: "Holdfast's CRDs", edit: func(map[string]any) {}},
		{
			name: "all CRDs are HAPTIC's", edit: AsHAPTIC,
			dropping: "haproxycfgs.haproxy-haptic.org, haproxycrtlistfiles.haproxy-haptic.org, " +
				"haproxygeneralfiles.haproxy-haptic.org, haproxymapfiles.haproxy-haptic.org, " +
				"haproxytemplateconfigs.haproxy-haptic.org",
		},
		{
			name:     "one of HAPTIC's CRDs remains",
			edit:     func(d map[string]any) { prune(d, "HAProxyMapFile", "root", "spec", "status") },
			dropping: "haproxymapfiles.haproxy-haptic.org",
		},
		{name: "the root is enough", edit: func(d map[string]any) { prune(d, "HAProxyCfg", "spec", "status") }},
		{
			name: "a HAPTIC-only CRD alongside Holdfast's", more: []metav1.APIResource{foreignKind}, edit: addForeign,
			dropping: "haproxytemplatelibraries.haproxy-haptic.org",
		},
		{name: "a CRD of a newer Holdfast release", more: []metav1.APIResource{newerKind}, edit: addNewer},
		{name: "a CRD without a schema yet", more: []metav1.APIResource{newerKind}, edit: func(map[string]any) {}, pending: true},
		{
			name: "a refusal does not wait for missing schemas", more: []metav1.APIResource{newerKind},
			edit:     func(d map[string]any) { prune(d, "HAProxyCfg", "root", "status") },
			dropping: "haproxycfgs.haproxy-haptic.org",
		},
		{
			name: "schemas of other versions are ignored",
			edit: func(d map[string]any) {
				schemaOf(d, "HAProxyCfg")["x-kubernetes-group-version-kind"].([]any)[0].(map[string]any)["version"] = "v1"
			},
			pending: true,
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			err := checkCRDSchemas(append(served, tc.more...), edited(t, own, tc.edit))
			var refused *RefusalError
			if errors.As(err, &refused) != (tc.dropping != "") || (err == nil) != (tc.dropping == "" && !tc.pending) {
				t.Fatalf("checkCRDSchemas() = %v", err)
			}
			if tc.dropping != "" {
				want := "refused to start: the CRDs " + tc.dropping +
					" prune unknown fields at the root and in status, like HAPTIC's CRDs, but Holdfast's CRDs preserve them; " + remedyInstallation
				if diff := cmp.Diff(want, err.Error()); diff != "" {
					t.Errorf("error message (-want +got):\n%s", diff)
				}
			}
		})
	}
	t.Run("the response is not JSON", func(t *testing.T) {
		err := checkCRDSchemas(served, []byte("<html>"))
		var refused *RefusalError
		if err == nil || errors.As(err, &refused) {
			t.Errorf("checkCRDSchemas() = %v, want a retryable error", err)
		}
	})
}

func FuzzCheckCRDSchemas(f *testing.F) {
	f.Add([]byte(`{"components":{"schemas":{"a":{"x-kubernetes-group-version-kind":[{"group":"haproxy-haptic.org","version":"v1alpha1","kind":"HAProxyCfg"}],"properties":{"spec":null}}}}}`))
	f.Add([]byte(`{"components":null}`))
	served := []metav1.APIResource{{Name: "haproxycfgs", Kind: "HAProxyCfg"}}
	f.Fuzz(func(t *testing.T, document []byte) {
		first := checkCRDSchemas(served, document)
		second := checkCRDSchemas(served, document)
		if (first == nil) != (second == nil) || first != nil && first.Error() != second.Error() {
			t.Errorf("checkCRDSchemas() = %v, then %v", first, second)
		}
	})
}
