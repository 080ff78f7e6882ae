package issuer

import (
	"context"
	_ "embed"
	"encoding/base64"
	"errors"
	"fmt"
	"os"
	"reflect"
	"slices"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/util/backoff"
)

//go:embed apiservice.yaml
var apiServiceYAML []byte

// apiServices is the APIService resource. The issuer uses the dynamic client for it, because
// client-go has no typed client.
var apiServices = schema.GroupVersionResource{Group: "apiregistration.k8s.io", Version: "v1", Resource: "apiservices"}

const (
	apiServiceName = "v1alpha1.retained.haproxy-haptic.org"
	// apiServerDeployment is the name of the Deployment that backs the APIService.
	apiServerDeployment = "holdfast-apiserver"
	// ownerName is the issuer's ClusterRoleBinding. It owns the APIService, so the garbage
	// collector deletes the APIService regardless of the order in which Holdfast is uninstalled.
	ownerName = "holdfast-issuer"
	// injectAnnotation tells cert-manager to maintain the caBundle.
	injectAnnotation = "cert-manager.io/inject-ca-from"
	// unconfirmedAnnotation marks an APIService that has not been Available since its creation. It
	// is stored in the object, so that it survives a restart of the issuer.
	unconfirmedAnnotation = "retained.haproxy-haptic.org/unconfirmed"

	// confirmTimeout is how long a new APIService may stay unavailable before the issuer withdraws
	// (deletes) it.
	confirmTimeout = time.Minute
	// minRetryDelay and maxRetryDelay bound the backoff between deleting an unavailable APIService
	// and creating it again. The namespace controller retries at least once a minute, so blocked
	// namespace deletions can finish in between.
	minRetryDelay = 90 * time.Second
	maxRetryDelay = 5 * time.Minute
)

// registrar creates, updates and deletes the APIService.
//
// An unavailable APIService blocks the deletion of namespaces in the whole cluster, so a new one is on trial:
//
//  1. It is created with unconfirmedAnnotation, once the API server has an available replica.
//  2. If it becomes Available, it is confirmed: the annotation is removed, and later outages do not delete it.
//  3. If it does not within confirmTimeout, it is withdrawn (deleted), and step 1 is repeated at retryAt.
type registrar struct {
	kube        kubernetes.Interface
	apiServices dynamic.ResourceInterface
	namespace   string
	// wasAvailable is true if the API server was available at the last successful sync.
	wasAvailable bool
	// isServing is true if the APIService existed and was Available when it was last read.
	isServing bool
	// ownerUID is the UID of the APIService's owner when it was last read.
	ownerUID types.UID
	// injectFrom is the value of injectAnnotation, if cert-manager maintains the caBundle.
	injectFrom string

	// unconfirmedUID identifies the unconfirmed APIService, and unconfirmedSince is when this
	// process first saw it. The UID is empty if there is none.
	unconfirmedUID   types.UID
	unconfirmedSince time.Time
	// withdrawn explains the last withdrawal. It is nil once the APIService is confirmed.
	withdrawn error
	// retryAt is when to recreate a withdrawn APIService, or zero if no attempt is planned.
	retryAt time.Time
	// withdrawals counts the withdrawals since the APIService was last confirmed.
	withdrawals int
}

// isNamespaceTerminating reports whether the issuer's namespace is being deleted. The namespace
// controller starts deleting its contents 5 seconds later.
func (r *registrar) isNamespaceTerminating(ctx context.Context) bool {
	namespace, err := r.kube.CoreV1().Namespaces().Get(ctx, r.namespace, metav1.GetOptions{})
	return err == nil && namespace.DeletionTimestamp != nil
}

// sync creates the APIService when the API server becomes available, and keeps it up to date. If
// another client deletes the APIService, it is not recreated, because that is the first step of
// uninstalling.
//
// An APIService that never becomes Available is withdrawn and recreated later, with backoff. sync
// returns an error from the first withdrawal until the APIService is Available.
func (r *registrar) sync(ctx context.Context, bundle []byte) error {
	if err := r.readOwner(ctx); err != nil {
		return err
	}

	available, err := r.isAPIServerAvailable(ctx)
	if err != nil {
		return err
	}

	retryDue := !r.retryAt.IsZero() && !time.Now().Before(r.retryAt)
	mayCreate := available && (!r.wasAvailable || retryDue)
	existing, err := r.apiServices.Get(ctx, apiServiceName, metav1.GetOptions{})
	r.isServing = false
	switch {
	case err == nil:
		r.isServing, _ = availability(existing)
		err = r.syncExisting(ctx, existing, bundle)
	case apierrors.IsNotFound(err):
		err = r.syncAbsent(ctx, bundle, mayCreate)
	default:
		err = fmt.Errorf("reading the APIService: %w", err)
	}

	if err != nil {
		return err
	}

	r.wasAvailable = available
	return r.withdrawn
}

// syncAbsent creates an unconfirmed APIService if it may, and otherwise forgets the deleted one.
func (r *registrar) syncAbsent(ctx context.Context, bundle []byte, mayCreate bool) error {
	if mayCreate {
		return r.apply(ctx, "", bundle, true)
	}
	r.unconfirmedUID = ""
	if r.retryAt.IsZero() { // another client deleted it
		r.withdrawn = nil
	}
	return nil
}

// syncExisting confirms, withdraws or repairs the APIService.
func (r *registrar) syncExisting(ctx context.Context, existing *unstructured.Unstructured, bundle []byte) error {
	_, marked := existing.GetAnnotations()[unconfirmedAnnotation]
	available, cause := availability(existing)
	unconfirmed := marked && !available
	r.retryAt = time.Time{}
	switch {
	case !unconfirmed:
		r.withdrawn = nil
		r.withdrawals = 0
	case existing.GetUID() != r.unconfirmedUID: // this process has not seen it yet
		r.startTrial(existing)
	case time.Since(r.unconfirmedSince) >= confirmTimeout:
		return r.withdraw(ctx, existing, cause)
	}

	desired, err := r.desired(bundle)
	if err != nil {
		return err
	}

	becameAvailable := marked && available
	if becameAvailable || !r.isUpToDate(existing, desired) {
		return r.apply(ctx, existing.GetUID(), bundle, unconfirmed)
	}
	if !unconfirmed {
		r.unconfirmedUID = ""
	}
	return nil
}

// startTrial starts confirmTimeout for an unconfirmed APIService.
func (r *registrar) startTrial(service *unstructured.Unstructured) {
	r.unconfirmedUID = service.GetUID()
	r.unconfirmedSince = time.Now()
}

// isUpToDate reports whether an APIService has its owner, its cert-manager annotation and the desired spec.
func (r *registrar) isUpToDate(existing, desired *unstructured.Unstructured) bool {
	// Restoring from a backup drops owner references.
	hasOwner := slices.ContainsFunc(existing.GetOwnerReferences(), func(o metav1.OwnerReference) bool { return o.UID == r.ownerUID })
	injected := r.injectFrom == "" || existing.GetAnnotations()[injectAnnotation] == r.injectFrom
	return hasOwner && injected && reflect.DeepEqual(existing.Object["spec"], desired.Object["spec"])
}

// availability reports whether an APIService is Available, and the aggregator's explanation.
func availability(service *unstructured.Unstructured) (available bool, cause string) {
	conditions, _, _ := unstructured.NestedSlice(service.Object, "status", "conditions")
	for _, item := range conditions {
		if condition, _ := item.(map[string]any); condition["type"] == "Available" {
			return condition["status"] == "True", fmt.Sprintf("%v: %v", condition["reason"], condition["message"])
		}
	}
	return false, "no Available condition"
}

// withdraw deletes an APIService that never became Available, and plans the next attempt.
func (r *registrar) withdraw(ctx context.Context, service *unstructured.Unstructured, cause string) error {
	// Record the withdrawal first, because a delete request that fails may still have taken effect.
	r.withdrawals++
	delay := backoff.Exponential{Initial: minRetryDelay, Max: maxRetryDelay}.Delay(r.withdrawals)
	r.retryAt = time.Now().Add(delay)
	r.withdrawn = fmt.Errorf("withdrew APIService %s, which would block namespace deletion, because it did not become Available within %s (%s); "+
		"check that the control plane can reach the API server's port; registration is retried %s after the withdrawal",
		apiServiceName, confirmTimeout, cause, delay)

	// There is no resourceVersion precondition, because every failed check may change the status.
	if err := r.apiServices.Delete(ctx, apiServiceName, *metav1.NewPreconditionDeleteOptions(string(service.GetUID()))); err != nil {
		return fmt.Errorf("withdrawing the APIService: %w", err)
	}
	return nil
}

// isAPIServerAvailable reports whether the API server's Deployment has an available replica.
func (r *registrar) isAPIServerAvailable(ctx context.Context) (bool, error) {
	found, err := r.kube.AppsV1().Deployments(r.namespace).Get(ctx, apiServerDeployment, metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		return false, nil
	}
	if err != nil {
		return false, fmt.Errorf("reading the API server Deployment: %w", err)
	}
	return found.Status.AvailableReplicas > 0, nil
}

// desired returns the APIService with its spec as kube-apiserver stores it.
func (r *registrar) desired(bundle []byte) (*unstructured.Unstructured, error) {
	var service unstructured.Unstructured
	if err := yaml.Unmarshal(apiServiceYAML, &service.Object); err != nil {
		return nil, fmt.Errorf("decoding the embedded APIService: %w", err)
	}

	err := errors.Join(
		unstructured.SetNestedField(service.Object, r.namespace, "spec", "service", "namespace"),
		unstructured.SetNestedField(service.Object, base64.StdEncoding.EncodeToString(bundle), "spec", "caBundle"))
	if err != nil {
		return nil, fmt.Errorf("setting APIService fields: %w", err)
	}
	return &service, nil
}

// apply writes the APIService. A non-empty uid is a precondition that prevents recreating a
// deleted APIService.
//
// It uses server-side apply because RBAC can restrict an apply request to one resource name, but
// not a create request.
func (r *registrar) apply(ctx context.Context, uid types.UID, bundle []byte, unconfirmed bool) error {
	service, err := r.desired(bundle)
	if err != nil {
		return err
	}

	service.SetUID(uid)
	service.SetOwnerReferences([]metav1.OwnerReference{
		{APIVersion: "rbac.authorization.k8s.io/v1", Kind: "ClusterRoleBinding", Name: ownerName, UID: r.ownerUID},
	})
	annotations := map[string]string{}
	if r.injectFrom != "" {
		annotations[injectAnnotation] = r.injectFrom
	}
	if unconfirmed {
		annotations[unconfirmedAnnotation] = "true"
	}

	service.SetAnnotations(annotations)

	// Set the field explicitly. If it were omitted, server-side apply would keep a value that
	// another field manager has set.
	if err := unstructured.SetNestedField(service.Object, false, "spec", "insecureSkipTLSVerify"); err != nil {
		return fmt.Errorf("setting APIService fields: %w", err)
	}

	stored, err := r.apiServices.Apply(ctx, apiServiceName, service, metav1.ApplyOptions{FieldManager: fieldManager, Force: true})
	if err != nil {
		return fmt.Errorf("applying the APIService: %w", err)
	}

	r.retryAt = time.Time{}
	if !unconfirmed {
		r.unconfirmedUID = ""
	} else if uid == "" {
		r.startTrial(stored)
	}

	klog.FromContext(ctx).Info("Applied APIService", "apiService", klog.KRef("", apiServiceName), "created", uid == "",
		"confirmed", !unconfirmed)
	return nil
}

// readOwner refreshes ownerUID. It must be called before apply.
func (r *registrar) readOwner(ctx context.Context) error {
	owner, err := r.kube.RbacV1().ClusterRoleBindings().Get(ctx, ownerName, metav1.GetOptions{})
	if err != nil {
		return fmt.Errorf("reading the ClusterRoleBinding that owns the APIService: %w", err)
	}
	if owner.UID != r.ownerUID { // the garbage collector deletes the APIService with its old owner, so allow recreating it
		r.ownerUID = owner.UID
		r.wasAvailable = false
	}
	return nil
}

func (r *registrar) delete(ctx context.Context) error {
	if err := r.apiServices.Delete(ctx, apiServiceName, metav1.DeleteOptions{}); err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("deleting the APIService: %w", err)
	}
	return nil
}

// Register waits until the API server is available, applies the APIService with the CA bundle in
// bundleFile, and returns once the APIService has been Available. Until then it withdraws and
// retries like Run. It runs as a Job in installations that manage certificates without this issuer.
//
// If injectFrom names a cert-manager Certificate as NAMESPACE/NAME, cert-manager keeps the
// caBundle up to date.
func Register(ctx context.Context, cluster ClusterOptions, bundleFile, injectFrom string) error {
	r, err := newRegistrar(cluster)
	if err != nil {
		return err
	}
	r.injectFrom = injectFrom
	return r.register(ctx, bundleFile)
}

func (r *registrar) register(ctx context.Context, bundleFile string) error {
	var lastProblem string
	return wait.PollUntilContextCancel(ctx, syncInterval, true, func(ctx context.Context) (bool, error) {
		// Read the file every time, because a wrong CA may be why the registration fails.
		bundle, err := os.ReadFile(bundleFile)
		if err != nil {
			return false, fmt.Errorf("reading the CA bundle: %w", err)
		}

		ctx, cancel := context.WithTimeout(ctx, syncTimeout)
		defer cancel()
		// Keep going after an error. A Job that gave up could leave a dead APIService behind.
		err = r.sync(ctx, bundle)
		if err != nil && err.Error() != lastProblem {
			lastProblem = err.Error()
			klog.FromContext(ctx).Error(err, "Failed to register the API server, will retry")
		}

		awaitsConfirmation := r.unconfirmedUID != ""
		return err == nil && r.wasAvailable && !awaitsConfirmation, nil
	})
}

// Unregister deletes the APIService, which is the first step of uninstalling.
func Unregister(ctx context.Context, cluster ClusterOptions) error {
	r, err := newRegistrar(cluster)
	if err != nil {
		return err
	}
	return r.delete(ctx)
}
