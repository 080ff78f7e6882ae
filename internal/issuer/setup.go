package issuer

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"strconv"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/apimachinery/pkg/util/yaml"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/retry"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/util/kubeconfig"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// setupManager is also the field manager of the documented kubectl commands, so that either
	// method can follow the other.
	setupManager = "holdfast"
	// setupTimeout bounds the whole setup, which mostly waits until a new CRD is served.
	setupTimeout = time.Minute
	// schemaDelay is how long a kube-apiserver may keep using the previous schema of an updated CRD.
	schemaDelay = 10 * time.Second
	// crdPollInterval is the delay between attempts to use a new CRD.
	crdPollInterval = 500 * time.Millisecond
)

// Setup does not use discovery, which fails in part while the aggregated API is unavailable.
var (
	namespaces  = schema.GroupVersionResource{Version: "v1", Resource: "namespaces"}
	crds        = schema.GroupVersionResource{Group: "apiextensions.k8s.io", Version: "v1", Resource: "customresourcedefinitions"}
	deployments = schema.GroupVersionResource{Group: "apps", Version: "v1", Resource: "deployments"}
	templates   = schema.GroupVersionResource{Group: "haproxy-haptic.org", Version: "v1alpha1", Resource: "haproxytemplateconfigs"}
)

// SetupOptions holds the command-line flags of Setup.
type SetupOptions struct {
	Kubeconfig string
	// File is the path of a YAML stream of CRDs, Namespaces and templates.
	File string
	// Deployments are the release's Deployments, as NAMESPACE/NAME. They need not exist.
	Deployments []string
}

// Setup prepares the cluster for a Helm operation:
//
//  1. It applies the CRDs, Namespaces and templates in options.File. Deleting them would also delete checkpoints, so they
//     are kept out of the Helm release, where an uninstall could delete them.
//  2. It removes the field ownership of each Deployment's spec.replicas, so that Helm neither conflicts with
//     kubectl scale nor resets the count.
func Setup(ctx context.Context, options SetupOptions) error {
	config, err := kubeconfig.Load(options.Kubeconfig)
	if err != nil {
		return fmt.Errorf("loading kubeconfig: %w", err)
	}

	client, err := dynamic.NewForConfig(config)
	if err != nil {
		return fmt.Errorf("creating dynamic client: %w", err)
	}

	file, err := os.Open(options.File)
	if err != nil {
		return fmt.Errorf("reading --file: %w", err)
	}

	defer func() { _ = file.Close() }()
	ctx, cancel := context.WithTimeout(ctx, setupTimeout)
	defer cancel()
	if err := applyAll(ctx, client, file); err != nil {
		return err
	}

	for _, given := range options.Deployments {
		name, err := cache.ParseObjectName(given)
		if err != nil || name.Namespace == "" {
			return fmt.Errorf("--deployment is %q, expected NAMESPACE/NAME", given)
		}
		if err := releaseReplicas(ctx, client.Resource(deployments).Namespace(name.Namespace), name.Name); err != nil {
			return fmt.Errorf("releasing spec.replicas of Deployment %s: %w", name, err)
		}
	}
	return nil
}

// applyAll applies the objects of a YAML stream in order, and stops at the first error.
func applyAll(ctx context.Context, client dynamic.Interface, stream io.Reader) error {
	decoder := yaml.NewYAMLToJSONDecoder(stream)
	for {
		var object *unstructured.Unstructured
		err := decoder.Decode(&object)
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("decoding --file: %w", err)
		}
		if object == nil { // an empty document
			continue
		}

		switch object.GetKind() {
		case "CustomResourceDefinition":
			err = applyCRD(ctx, client, object)
		case "Namespace":
			err = ensureNamespace(ctx, client, object)
		case "HAProxyTemplateConfig":
			err = applyTemplate(ctx, client, object)
		default:
			err = errors.New("expected a CustomResourceDefinition, a Namespace or an HAProxyTemplateConfig")
		}

		if err != nil {
			return fmt.Errorf("applying %s %s: %w", object.GetKind(), klog.KObj(object), err)
		}

		klog.FromContext(ctx).Info("Object is up to date", "kind", object.GetKind(), "object", klog.KObj(object))
	}
}

// applyCRD never downgrades a CRD, because kube-apiserver would delete the fields that the older schema lacks, such as
// an allow list. It does not force conflicts, because HAPTIC's CRDs have the same names.
func applyCRD(ctx context.Context, client dynamic.Interface, crd *unstructured.Unstructured) error {
	installed, err := client.Resource(crds).Get(ctx, crd.GetName(), metav1.GetOptions{})
	if err != nil && !apierrors.IsNotFound(err) {
		return fmt.Errorf("reading the installed CRD: %w", err)
	}
	if err == nil && schemaRevision(installed) > schemaRevision(crd) {
		klog.FromContext(ctx).Info("Keeping the CRD of a later release", "crd", klog.KObj(crd), "revision", schemaRevision(installed))
		return nil
	}

	_, err = client.Resource(crds).Apply(ctx, crd.GetName(), crd, metav1.ApplyOptions{FieldManager: setupManager})
	if apierrors.IsConflict(err) {
		return fmt.Errorf("another tool manages this CRD; beside HAPTIC, install with --set mode=audit; otherwise apply Holdfast's CRDs "+
			"once with kubectl apply --server-side --field-manager=%s --force-conflicts: %w", setupManager, err)
	}
	return err
}

// schemaRevision returns 0 for a CRD without a revision, such as HAPTIC's.
func schemaRevision(crd metav1.Object) int {
	revision, _ := strconv.Atoi(crd.GetAnnotations()[v1alpha1.AnnotationSchemaRevision])
	return revision
}

// ensureNamespace creates a missing namespace. It only adds the labels to an existing one, which another tool may manage.
func ensureNamespace(ctx context.Context, client dynamic.Interface, namespace *unstructured.Unstructured) error {
	resource := client.Resource(namespaces)
	_, err := resource.Get(ctx, namespace.GetName(), metav1.GetOptions{})
	if apierrors.IsNotFound(err) {
		// Use apply, because RBAC can restrict it to one name, unlike create.
		_, err = resource.Apply(ctx, namespace.GetName(), namespace, metav1.ApplyOptions{FieldManager: setupManager})
		return err
	}
	if err != nil || len(namespace.GetLabels()) == 0 {
		return err
	}

	patch, err := json.Marshal(map[string]any{"metadata": map[string]any{"labels": namespace.GetLabels()}})
	if err != nil {
		return err
	}

	_, err = resource.Patch(ctx, namespace.GetName(), types.MergePatchType, patch, metav1.PatchOptions{FieldManager: setupManager})
	return err
}

// applyTemplate waits until the template's CRD is served. It overwrites manual edits of the fields
// that the chart sets, so that they cannot block a rollback. The same write removes the fields that only the
// previous chart set, so the controllers never see a spec that has neither the old settings nor the new ones.
//
// An error from an outdated schema looks like any other, so every error is retried for schemaDelay.
func applyTemplate(ctx context.Context, client dynamic.Interface, template *unstructured.Unstructured) error {
	resource := client.Resource(templates).Namespace(template.GetNamespace())
	began := time.Now()
	var applyErr error
	waitErr := wait.PollUntilContextCancel(ctx, crdPollInterval, true, func(ctx context.Context) (bool, error) {
		_, applyErr = resource.Apply(ctx, template.GetName(), template, metav1.ApplyOptions{FieldManager: setupManager, Force: true})
		mayRecover := apierrors.IsNotFound(applyErr) || time.Since(began) < schemaDelay
		return applyErr == nil || !mayRecover, nil
	})
	if apierrors.IsInvalid(applyErr) {
		return fmt.Errorf("%w; correct the chart's value spec, or use kubectl edit if the field was set by hand", applyErr)
	}
	return errors.Join(applyErr, waitErr)
}

// releaseReplicas removes spec.replicas from all field managers of a Deployment, and leaves its value
// unchanged. A server-side apply can then set the field without a conflict with kubectl scale, or
// omit it without resetting it to 1.
func releaseReplicas(ctx context.Context, client dynamic.ResourceInterface, name string) error {
	// The Deployment's status changes often during a rollout, and so does its resource version.
	err := retry.RetryOnConflict(retry.DefaultBackoff, func() error {
		deployment, err := client.Get(ctx, name, metav1.GetOptions{})
		if err != nil {
			return err
		}

		managers, _, err := unstructured.NestedSlice(deployment.Object, "metadata", "managedFields")
		if err != nil {
			return err
		}

		for _, manager := range managers {
			entry, _ := manager.(map[string]any)
			unstructured.RemoveNestedField(entry, "fieldsV1", "f:spec", "f:replicas")
			// An empty set would mean that the manager owns spec itself.
			if spec, _, _ := unstructured.NestedMap(entry, "fieldsV1", "f:spec"); len(spec) == 0 {
				unstructured.RemoveNestedField(entry, "fieldsV1", "f:spec")
			}
		}

		patch, err := json.Marshal(map[string]any{
			"metadata": map[string]any{"resourceVersion": deployment.GetResourceVersion(), "managedFields": managers},
		})
		if err != nil {
			return err
		}

		_, err = client.Patch(ctx, name, types.MergePatchType, patch, metav1.PatchOptions{FieldManager: setupManager})
		return err
	})
	if apierrors.IsNotFound(err) {
		return nil
	}
	return err
}
