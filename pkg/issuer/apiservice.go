package issuer

import (
	"context"
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"
	"sigs.k8s.io/yaml"
)

//go:embed apiservice.yaml
var apiServiceYAML []byte

// The kind has no client in the libraries that are used elsewhere.
var apiServices = schema.GroupVersionResource{Group: "apiregistration.k8s.io", Version: "v1", Resource: "apiservices"}

const (
	apiServiceName = "v1alpha1.retained.haproxy-haptic.org"
	// apiServer is the Deployment behind it.
	apiServer = "holdfast-apiserver"
	// ownerName is the ClusterRoleBinding that permits all this. The APIService belongs to
	// it, so that the cluster deletes it when an installation is deleted in any order.
	ownerName = "holdfast-issuer"
	// injectAnnotation has cert-manager keep the bundle.
	injectAnnotation = "cert-manager.io/inject-ca-from"
)

// registrar creates, keeps and deletes the APIService.
type registrar struct {
	kube        kubernetes.Interface
	apiServices dynamic.ResourceInterface
	namespace   string
	// answered is whether the API server was available the last time.
	answered bool
	// owner is the UID that the owner of the APIService had the last time.
	owner types.UID
}

// isEnding reports that the namespace was deleted. Kubernetes deletes what is in it 5 s later.
func (r *registrar) isEnding(ctx context.Context) bool {
	home, err := r.kube.CoreV1().Namespaces().Get(ctx, r.namespace, metav1.GetOptions{})
	return err == nil && home.DeletionTimestamp != nil
}

// keep sets the bundle, and creates the APIService when the API server begins to answer.
// One that was deleted since stays so: that is how uninstalling begins.
func (r *registrar) keep(ctx context.Context, bundle []byte) error {
	if err := r.readOwner(ctx); err != nil {
		return err
	}
	answers, err := r.answers(ctx)
	if err != nil {
		return err
	}
	present, err := r.apiServices.Get(ctx, apiServiceName, metav1.GetOptions{})
	switch {
	case err == nil:
		// Restores drop owner references.
		isOurs := slices.ContainsFunc(present.GetOwnerReferences(), func(o metav1.OwnerReference) bool { return o.UID == r.owner })
		if encoded, _, _ := unstructured.NestedString(present.Object, "spec", "caBundle"); !isOurs || encoded != base64.StdEncoding.EncodeToString(bundle) {
			err = r.apply(ctx, present.GetUID(), bundle, "")
		}
	case !apierrors.IsNotFound(err):
		err = fmt.Errorf("reading the APIService: %w", err)
	case answers && !r.answered:
		err = r.apply(ctx, "", bundle, "")
	default:
		err = nil
	}
	if err == nil {
		r.answered = answers
	}
	return err
}

// answers reports whether a pod of the API server is ready.
func (r *registrar) answers(ctx context.Context) (bool, error) {
	found, err := r.kube.AppsV1().Deployments(r.namespace).Get(ctx, apiServer, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading the Deployment of the API server: %w", err)
	}
	return found.Status.AvailableReplicas > 0, nil
}

// apply writes the APIService. With the UID of the one that was read it creates none. It
// is server-side apply because a right to create can be confined to a name there alone.
func (r *registrar) apply(ctx context.Context, uid types.UID, bundle []byte, injectFrom string) error {
	var service unstructured.Unstructured
	if err := yaml.Unmarshal(apiServiceYAML, &service.Object); err != nil {
		return fmt.Errorf("reading our own APIService: %w", err)
	}
	service.SetUID(uid)
	service.SetOwnerReferences([]metav1.OwnerReference{{APIVersion: "rbac.authorization.k8s.io/v1", Kind: "ClusterRoleBinding", Name: ownerName, UID: r.owner}})
	if injectFrom != "" {
		service.SetAnnotations(map[string]string{injectAnnotation: injectFrom})
	}
	err := errors.Join(
		unstructured.SetNestedField(service.Object, r.namespace, "spec", "service", "namespace"),
		unstructured.SetNestedField(service.Object, base64.StdEncoding.EncodeToString(bundle), "spec", "caBundle"))
	if err != nil {
		return fmt.Errorf("completing our own APIService: %w", err)
	}
	if _, err := r.apiServices.Apply(ctx, apiServiceName, &service, metav1.ApplyOptions{FieldManager: fieldManager, Force: true}); err != nil {
		return fmt.Errorf("applying the APIService: %w", err)
	}
	klog.FromContext(ctx).Info("Applied the APIService", "apiService", klog.KRef("", apiServiceName), "created", uid == "")
	return nil
}

// readOwner finds out whose the APIService is to be. It comes before apply.
func (r *registrar) readOwner(ctx context.Context) error {
	owner, err := r.kube.RbacV1().ClusterRoleBindings().Get(ctx, ownerName, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("reading the owner of the APIService: %w", err)
	}
	if owner.UID != r.owner { // with the earlier one the cluster deletes what belonged to it
		r.owner, r.answered = owner.UID, false
	}
	return nil
}

func (r *registrar) delete(ctx context.Context) error {
	if err := r.apiServices.Delete(ctx, apiServiceName, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("deleting the APIService: %w", err)
	}
	return nil
}

// Register waits until the API server answers, and applies the APIService with a bundle
// from a file. It is for a Job where others than this issuer keep the certificate: from
// the Certificate named by injectFrom, as NAMESPACE/NAME, cert-manager keeps the bundle.
func Register(ctx context.Context, place Place, bundleFile, injectFrom string) error {
	bundle, err := os.ReadFile(bundleFile)
	if err != nil {
		return fmt.Errorf("reading the bundle: %w", err)
	}
	r, err := newRegistrar(place)
	if err != nil {
		return err
	}
	if err := wait.PollUntilContextCancel(ctx, interval, true, r.answers); err != nil {
		return fmt.Errorf("waiting for the API server: %w", err)
	}
	if err := r.readOwner(ctx); err != nil {
		return err
	}
	return r.apply(ctx, "", bundle, injectFrom)
}

// Unregister deletes the APIService, which is the first step of uninstalling.
func Unregister(ctx context.Context, place Place) error {
	r, err := newRegistrar(place)
	if err != nil {
		return err
	}
	return r.delete(ctx)
}
