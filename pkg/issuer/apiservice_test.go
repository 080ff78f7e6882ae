package issuer

import (
	"slices"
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

func TestP68cTheAPIServiceFollowsItsInstallation(t *testing.T) {
	const home = "holdfast-system"
	ns := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: home}}
	binding := &rbacv1.ClusterRoleBinding{ObjectMeta: metav1.ObjectMeta{Name: ownerName, UID: "one"}}
	server := &appsv1.Deployment{ObjectMeta: metav1.ObjectMeta{Namespace: home, Name: apiServer}, Status: appsv1.DeploymentStatus{AvailableReplicas: 1}}
	kube := fake.NewClientset(ns, binding, server)
	stored := &unstructured.Unstructured{Object: map[string]any{
		"apiVersion": "apiregistration.k8s.io/v1", "kind": "APIService", "metadata": map[string]any{"name": apiServiceName, "uid": "restored"},
		"spec": map[string]any{"caBundle": "Yg=="}, // as kept, and without an owner
	}}
	services := dynamicfake.NewSimpleDynamicClientWithCustomListKinds(runtime.NewScheme(), map[schema.GroupVersionResource]string{apiServices: "APIServiceList"}, stored)
	services.PrependReactor("patch", "apiservices", func(clienttesting.Action) (bool, runtime.Object, error) { return true, stored, nil })
	r := &registrar{kube: kube, apiServices: services.Resource(apiServices), namespace: home}
	pass := func(when string, want ...string) {
		t.Helper()
		services.ClearActions()
		kube.ClearActions()
		if err := r.keep(t.Context(), []byte("b")); err != nil {
			t.Fatalf("%s: %v", when, err)
		}
		if read := kube.Actions(); len(read) != 2 {
			t.Errorf("%s: %v, want one read each of the owner and the Deployment", when, read)
		}
		var did []string
		for _, a := range services.Actions() {
			did = append(did, a.GetVerb())
		}
		if !slices.Equal(did, want) {
			t.Errorf("%s: %v, want %v", when, did, want)
		}
	}
	pass("after a restore without owner references", "get", "patch")
	if err := services.Tracker().Delete(apiServices, "", apiServiceName); err != nil {
		t.Fatal(err)
	}
	pass("deleted by hand", "get")
	binding = binding.DeepCopy()
	binding.UID = "two"
	if err := kube.Tracker().Update(rbacv1.SchemeGroupVersion.WithResource("clusterrolebindings"), binding, ""); err != nil {
		t.Fatal(err)
	}
	pass("deleted with its owner, which was made again", "get", "patch")
	ns = ns.DeepCopy()
	ns.DeletionTimestamp = &metav1.Time{Time: time.Now()}
	if err := kube.Tracker().Update(corev1.SchemeGroupVersion.WithResource("namespaces"), ns, ""); err != nil {
		t.Fatal(err)
	}
	services.ClearActions()
	k := &keeper{secrets: kube.CoreV1().Secrets(home), registrar: r, authority: "lost"}
	if err := k.pass(t.Context()); err != nil || len(services.Actions()) != 1 || services.Actions()[0].GetVerb() != "delete" {
		t.Errorf("while the namespace is deleted, without an authority: %v with %v, want a deletion", err, services.Actions())
	}
}

func TestP48bAnIssuerWhoseClockIsAheadBreaksNothing(t *testing.T) {
	for _, ahead := range []time.Duration{3 * time.Hour, 61 * day} {
		b := newBench(t)
		b.pass(ahead, "") // the first certificates
		b.agree(0)
		b = newBench(t)
		b.pass(0, "")
		b.pass(certificateLifetime-renewBefore+ahead, "") // a renewal
		b.agree(certificateLifetime - renewBefore)
	}
}
