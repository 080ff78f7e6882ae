package issuer

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/validation/field"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	clienttesting "k8s.io/client-go/testing"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestSetup_AppliesObjectsInOrder(t *testing.T) {
	const stream = `
---
apiVersion: apiextensions.k8s.io/v1
kind: CustomResourceDefinition
metadata: {name: crd}
---
{apiVersion: v1, kind: Namespace, metadata: {name: existing}}
---
{apiVersion: v1, kind: Namespace, metadata: {name: missing}}
---
{apiVersion: haproxy-haptic.org/v1alpha1, kind: HAProxyTemplateConfig, metadata: {namespace: missing, name: edge}}
`
	for _, tc := range []struct {
		name string
		// failOnce has the error of the first attempt to apply an object, by name.
		failOnce map[string]error
		want     []string
		wantErr  string
	}{
		{name: "an existing namespace is not written", want: []string{"crd", "missing", "edge"}},
		{
			name:     "the template waits for its CRD",
			failOnce: map[string]error{"edge": apierrors.NewNotFound(templates.GroupResource(), "")},
			want:     []string{"crd", "missing", "edge", "edge"},
		},
		{
			name:     "the previous schema requires a field",
			failOnce: map[string]error{"edge": missingField("haproxyConfig")},
			want:     []string{"crd", "missing", "edge", "edge"},
		},
		{
			name:     "the previous schema lacks a field",
			failOnce: map[string]error{"edge": apierrors.NewInternalError(errors.New(".spec.ingress: field not declared in schema"))},
			want:     []string{"crd", "missing", "edge", "edge"},
		},
		{
			name:     "a foreign CRD stops the setup",
			failOnce: map[string]error{"crd": apierrors.NewConflict(crds.GroupResource(), "crd", errors.New("conflict with helm"))},
			want:     []string{"crd"},
			wantErr:  "--set mode=audit",
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				client := dynamicfake.NewSimpleDynamicClient(runtime.NewScheme(),
					&unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Namespace", "metadata": map[string]any{"name": "existing"}}})
				var got []string
				client.PrependReactor("patch", "*", func(action clienttesting.Action) (bool, runtime.Object, error) {
					name := action.(clienttesting.PatchAction).GetName()
					got = append(got, name)
					err := tc.failOnce[name]
					delete(tc.failOnce, name)
					return true, &unstructured.Unstructured{}, err
				})
				err := applyAll(t.Context(), client, strings.NewReader(stream))
				if (err == nil) != (tc.wantErr == "") || err != nil && !strings.Contains(err.Error(), tc.wantErr) {
					t.Errorf("error = %v, want %q", err, tc.wantErr)
				}
				if diff := cmp.Diff(tc.want, got); diff != "" {
					t.Errorf("applied objects (-want +got):\n%s", diff)
				}
			})
		})
	}
}

func TestSetup_AddsOnlyLabelsToExistingNamespace(t *testing.T) {
	namespaceWith := func(labels map[string]any) *unstructured.Unstructured {
		return &unstructured.Unstructured{Object: map[string]any{"apiVersion": "v1", "kind": "Namespace", "metadata": map[string]any{"name": "edge", "labels": labels}}}
	}
	client := dynamicfake.NewSimpleDynamicClient(runtime.NewScheme(), namespaceWith(map[string]any{"team": "a", "gate": "disabled"}))

	const stream = "{apiVersion: v1, kind: Namespace, metadata: {name: edge, labels: {gate: enabled}, annotations: {a: b}}}"
	if err := applyAll(t.Context(), client, strings.NewReader(stream)); err != nil {
		t.Fatal(err)
	}

	got, err := client.Tracker().Get(namespaces, "", "edge")
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(namespaceWith(map[string]any{"team": "a", "gate": "enabled"}), got); diff != "" {
		t.Errorf("namespace (-want +got):\n%s", diff)
	}
}

func missingField(name string) error {
	return apierrors.NewInvalid(schema.GroupKind{Kind: "HAProxyTemplateConfig"}, "edge", field.ErrorList{field.Required(field.NewPath("spec", name), "")})
}

func TestSetup_ReportsInvalidTemplateAfterSchemaDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := dynamicfake.NewSimpleDynamicClient(runtime.NewScheme())
		client.PrependReactor("patch", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
			return true, nil, missingField("ingress")
		})
		began := time.Now()
		err := applyAll(t.Context(), client, strings.NewReader("{apiVersion: haproxy-haptic.org/v1alpha1, kind: HAProxyTemplateConfig, metadata: {name: edge}}"))
		if took := time.Since(began); !apierrors.IsInvalid(err) || took != schemaDelay {
			t.Errorf("error = %v after %s, want the invalid field after %s", err, took, schemaDelay)
		}
	})
}

func TestSetup_NeverDowngradesCRD(t *testing.T) {
	crdAt := func(revision string) *unstructured.Unstructured {
		crd := &unstructured.Unstructured{}
		crd.SetName("crd")
		crd.SetAnnotations(map[string]string{v1alpha1.AnnotationSchemaRevision: revision})
		return crd
	}
	for name, tc := range map[string]struct {
		installed   string
		readErr     error
		wantApplied bool
	}{
		"no revision":      {wantApplied: true},
		"earlier revision": {installed: "8", wantApplied: true},
		"same revision":    {installed: "9", wantApplied: true},
		"later revision":   {installed: "10"},
		"unreadable":       {readErr: errors.New("unavailable")},
	} {
		t.Run(name, func(t *testing.T) {
			client := dynamicfake.NewSimpleDynamicClient(runtime.NewScheme())
			client.PrependReactor("get", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
				return true, crdAt(tc.installed), tc.readErr
			})
			applied := false
			client.PrependReactor("patch", "*", func(clienttesting.Action) (bool, runtime.Object, error) {
				applied = true
				return true, &unstructured.Unstructured{}, nil
			})

			err := applyCRD(t.Context(), client, crdAt("9"))
			if applied != tc.wantApplied || !errors.Is(err, tc.readErr) {
				t.Errorf("applied = %t with error %v, want %t with %v", applied, err, tc.wantApplied, tc.readErr)
			}
		})
	}
}
