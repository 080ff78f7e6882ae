package issuer

import (
	"slices"
	"strings"
	"testing"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	dynamicfake "k8s.io/client-go/dynamic/fake"
	"k8s.io/client-go/kubernetes/fake"
	clienttesting "k8s.io/client-go/testing"
)

func TestRegistrar_FollowsInstallationLifecycle(t *testing.T) {
	const namespace = "holdfast-system"
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: namespace}}
	binding := &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: ownerName, UID: "one"}}
	server := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: apiServerDeployment}, Status: appsv1.DeploymentStatus{AvailableReplicas: 1}}
	kube := fake.NewClientset(ns, binding, server)
	stored := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": map[string]any{"name": apiServiceName, "uid": "restored"},
		"spec": map[string]any{"caBundle": "Yg=="}, // the caBundle is current, but the owner reference is missing
	}}
	services := dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), map[schema.GroupVersionResource]string{apiServices: "APIServiceList"}, stored)
	services.PrependReactor("patch", "apiservices", func(clienttesting.Action) (bool, runtime.Object, error) { return true, stored, nil })
	r := &registrar{kube: kube, apiServices: services.Resource(apiServices), namespace: namespace}
	checkSync := func(when string, want ...string) {
		t.Helper()
		services.ClearActions()
		kube.ClearActions()
		if err := r.sync(t.Context(), []byte("b")); err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		if read := kube.Actions(); len(read) != 2 {
			t.Errorf("%s: got requests %v, want one read each of the owner and the Deployment", when, read)
		}
		var did []string
		for _, a := range services.Actions() {
			did = append(did, a.GetVerb())
		}
		if !slices.Equal(did, want) {
			t.Errorf("%s: %v, want %v", when, did, want)
		}
	}
	checkSync("after a restore without owner references", "get", "patch")
	if err := services.Tracker().Delete(apiServices, "", apiServiceName); err != nil {
		t.Fatal(err)
	}
	checkSync("after manual deletion", "get")
	binding = binding.DeepCopy()
	binding.UID = "two"
	if err := kube.Tracker().Update(rbacv1.SchemeGroupVersion.WithResource("clusterrolebindings"), binding, ""); err != nil {
		t.Fatal(err)
	}
	checkSync("after its owner was deleted and recreated", "get", "patch")
	ns = ns.DeepCopy()
	ns.DeletionTimestamp = &metav1.Time{Time: time.Now()}
	if err := kube.Tracker().Update(corev1.SchemeGroupVersion.WithResource("namespaces"), ns, ""); err != nil {
		t.Fatal(err)
	}
	services.ClearActions()
	k := &reconciler{secrets: kube.CoreV1().Secrets(namespace), registrar: r, caSecret: "lost"}
	if err := k.reconcile(t.Context()); err != nil || len(services.Actions()) != 1 || services.Actions()[0].GetVerb() != "delete" {
		t.Errorf("terminating namespace without a CA Secret: error %v, requests %v; want one delete", err, services.Actions())
	}
}

// With a higher priority or another Service, the APIService could capture requests for other APIs.
func TestRegistrar_RestoresEditedSpec(t *testing.T) {
	for field, value := range map[string]any{
		"groupPriorityMinimum": int64(20000), "versionPriority": int64(1000), "insecureSkipTLSVerify": true, "caBundle": "eA==",
		"service": nil, "service.name": "other", "service.namespace": "other", "service.port": int64(8443),
		"version": "v1alpha1", // unchanged
	} {
		t.Run(field, func(t *testing.T) {
			binding := &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: ownerName, UID: "one"}}
			r := &registrar{kube: fake.NewClientset(binding), namespace: "holdfast-system"}
			stored, err := r.desired([]byte("b"))
			if err != nil {
				t.Fatal(err)
			}
			stored.SetOwnerReferences([]metav1.OwnerReference{{UID: binding.UID}})
			if err := unstructured.SetNestedField(stored.Object, value, strings.Split("spec."+field, ".")...); err != nil {
				t.Fatal(err)
			}
			services := dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), map[schema.GroupVersionResource]string{apiServices: "APIServiceList"}, stored)
			applied := false
			services.PrependReactor("patch", "apiservices", func(clienttesting.Action) (bool, runtime.Object, error) {
				applied = true
				return true, stored, nil
			})
			r.apiServices = services.Resource(apiServices)
			if err := r.sync(t.Context(), []byte("b")); err != nil || applied != (field != "version") {
				t.Errorf("sync() = %v, applied = %t", err, applied)
			}
		})
	}
}

func TestReconcile_ToleratesIssuerClockAhead(t *testing.T) {
	for _, ahead := range []time.Duration{3 * time.Hour, 61 * day} {
		h := newHarness(t)
		h.reconcile(ahead, "") // initial certificates
		h.checkMutualTrust(0)
		h = newHarness(t)
		h.reconcile(0, "")
		h.reconcile(certificateLifetime-renewBefore+ahead, "") // renewal
		h.checkMutualTrust(certificateLifetime - renewBefore)
	}
}
