package controller

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/go-json-experiment/json"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/klog/v2"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/election"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
)

// Holdfast and HAPTIC use the same API group, so their controllers would overwrite each other's objects. A starting
// controller looks for three signs of HAPTIC, each of which gives a RefusalError: its CRDs (preflight), its controller
// pods (checkNoHAPTICController), and a foreign holder of the election Lease (checkLeaseHolder).

// preflightInterval is the delay between two checks for the CRDs, and the timeout of each request.
const preflightInterval = 5 * time.Second

// requiredResources must all be served before any watch starts.
var requiredResources = []string{
	"haproxycfgs", "haproxycrtlistfiles", "haproxygeneralfiles", "haproxymapfiles", "haproxytemplateconfigs",
}

// maxSchemaAttempts is how many times the controller tries to read the CRDs' schemas before it starts without them.
// That takes half a minute. A fleet must not lose its controller because OpenAPI is unavailable.
const maxSchemaAttempts = 6

// preflight waits until the CRDs are installed and verifies that they are Holdfast's. It returns a
// *RefusalError or the context's error.
func (c *Controller) preflight(ctx context.Context) error {
	lastProblem := ""
	schemaAttempts := 0
	return wait.PollUntilContextCancel(ctx, preflightInterval, true, func(ctx context.Context) (done bool, err error) {
		served, err := c.discoverResources(ctx)
		if err == nil {
			err = c.verifyCRDs(ctx, served)
			if _, refused := errors.AsType[*RefusalError](err); err == nil || refused {
				return true, err
			}

			schemaAttempts++
			if schemaAttempts == maxSchemaAttempts || apierrors.IsForbidden(err) {
				klog.FromContext(ctx).Info("Starting without verifying that the CRDs are Holdfast's", "err", err)
				return true, nil
			}
		}
		if problem := err.Error(); problem != lastProblem {
			lastProblem = problem
			c.replica.Health.Set(health.ComponentStart, problem)
			klog.FromContext(ctx).Info("Waiting for Holdfast's CRDs to be installed", "err", err)
		}
		return false, nil
	})
}

// discoverResources returns all resources of Holdfast's API group, or an error if a required one
// is missing.
func (c *Controller) discoverResources(ctx context.Context) ([]metav1.APIResource, error) {
	ctx, cancel := context.WithTimeout(ctx, preflightInterval)
	defer cancel()
	version := v1alpha1.SchemeGroupVersion.String()
	list, err := c.discovery.ServerResourcesForGroupVersionWithContext(ctx, version)
	if err != nil {
		return nil, fmt.Errorf("discovering the resources of %s: %w", version, err)
	}

	var missing []string
	for _, name := range requiredResources {
		if !slices.ContainsFunc(list.APIResources, func(r metav1.APIResource) bool { return r.Name == name }) {
			missing = append(missing, name)
		}
	}

	if len(missing) > 0 {
		return nil, fmt.Errorf("CRDs of %s are not installed: %s", version, strings.Join(missing, ", "))
	}
	return list.APIResources, nil
}

// verifyCRDs reads and checks the OpenAPI schemas of the group. It needs only the discovery
// permissions that every client has.
func (c *Controller) verifyCRDs(ctx context.Context, served []metav1.APIResource) error {
	ctx, cancel := context.WithTimeout(ctx, preflightInterval)
	defer cancel()
	path := "/openapi/v3/apis/" + v1alpha1.SchemeGroupVersion.String()
	document, err := c.replica.Kubernetes.Discovery().RESTClient().Get().AbsPath(path).SetHeader("Accept", "application/json").DoRaw(ctx)
	if err != nil {
		return fmt.Errorf("reading the OpenAPI schemas of the CRDs: %w", err)
	}
	return checkCRDSchemas(served, document)
}

// checkLeaseHolder returns a *RefusalError if another product's controller is renewing the
// template's leader election Lease. It looks for renewals instead of comparing timestamps, which
// come from the holder's clock. If the Lease cannot be read, the election reads it later and waits
// for its holder.
func (c *Controller) checkLeaseHolder(ctx context.Context, template *v1alpha1.HAProxyTemplateConfig) error {
	settings := election.SettingsFor(template, c.replica.Identity)
	if settings.Standalone {
		return nil
	}

	var first *coordinationv1.Lease
	err := wait.PollUntilContextTimeout(ctx, settings.RetryPeriod, settings.LeaseDuration, true,
		func(ctx context.Context) (done bool, err error) {
			lease, err := c.replica.Kubernetes.CoordinationV1().Leases(c.options.Namespace).Get(ctx, settings.LeaseName,
				metav1.GetOptions{})
			if err != nil {
				klog.FromContext(ctx).V(2).Info("Starting leader election without knowing the Lease's holder", "lease", settings.LeaseName,
					"err", err)
				return true, nil
			}

			// HAPTIC uses its pod's name as its identity. A released Lease is free, which is how
			// Holdfast takes over an installation.
			if holder := ptr.Deref(lease.Spec.HolderIdentity, ""); holder == "" || election.IsIdentity(holder) {
				return true, nil
			}
			if first == nil {
				first = lease
			}
			if lease.Spec.RenewTime.Equal(first.Spec.RenewTime) {
				return false, nil
			}
			return false, &RefusalError{
				Found: fmt.Sprintf("the leader election Lease %s is held and renewed by %q, which is not a Holdfast controller",
					klog.KObj(lease), *lease.Spec.HolderIdentity),
				Want:   "because Holdfast identities consist of a name, an underscore and a UUID",
				Remedy: remedyLease,
			}
		})
	if wait.Interrupted(err) {
		return nil
	}
	return err
}

// Remedies for each RefusalError.
const (
	remedyInstallation = "remove HAPTIC and its CRDs or use another cluster (docs/tasks/upgrade.md), or install only Holdfast's API server alongside HAPTIC (docs/tasks/audit-haptic.md)"
	remedyNamespace    = "remove HAPTIC from the namespace, or install the fleet in its own namespace (docs/tasks/upgrade.md)"
	remedyLease        = "stop that controller, or install the fleet in its own namespace (docs/tasks/upgrade.md)"
)

// RefusalError means that the controller must not start, because it would modify another product's
// objects. It requires positive evidence: an API server that does not respond never causes it.
type RefusalError struct {
	// Found describes the conflicting objects, Want the expected state, and Remedy what an
	// operator can do.
	Found, Want, Remedy string
}

func (e *RefusalError) Error() string {
	return "refused to start: " + e.Found + ", " + e.Want + "; " + e.Remedy
}

// openAPIDocument is the part of an OpenAPI document that says whether each kind preserves unknown
// fields.
type openAPIDocument struct {
	Components struct {
		Schemas map[string]struct {
			Kinds            []metav1.GroupVersionKind `json:"x-kubernetes-group-version-kind"`
			PreservesUnknown bool                      `json:"x-kubernetes-preserve-unknown-fields"`
			Properties       map[string]struct {
				PreservesUnknown bool `json:"x-kubernetes-preserve-unknown-fields"`
			} `json:"properties"`
		} `json:"schemas"`
	} `json:"components"`
}

// checkCRDSchemas returns a *RefusalError if a CRD of the group prunes unknown fields, and another
// error if a schema is missing.
//
// Holdfast's CRDs preserve unknown fields at the root or in status. None of HAPTIC's CRDs do. The template's root must
// prune, or server-side apply would silently drop a misspelled field anywhere below it. Field managers would be
// unreliable evidence, because every tool chooses its own name.
func checkCRDSchemas(served []metav1.APIResource, document []byte) error {
	var d openAPIDocument
	if err := json.Unmarshal(document, &d); err != nil {
		return fmt.Errorf("decoding the OpenAPI schemas of the CRDs: %w", err)
	}

	var missing, pruning []string
	for _, resource := range served {
		if strings.Contains(resource.Name, "/") { // a subresource
			continue
		}

		name := resource.Name + "." + v1alpha1.GroupName
		prunes, known := d.prunesLikeHAPTIC(resource.Kind)
		switch {
		case !known:
			missing = append(missing, name)
		case prunes:
			pruning = append(pruning, name)
		}
	}

	if len(pruning) > 0 {
		slices.Sort(pruning)
		return &RefusalError{
			Found:  "the CRDs " + strings.Join(pruning, ", ") + " prune unknown fields at the root and in status, like HAPTIC's CRDs",
			Want:   "but Holdfast's CRDs preserve them",
			Remedy: remedyInstallation,
		}
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		// This is normal for a moment after a CRD is created.
		return fmt.Errorf("no OpenAPI schema has been published yet for: %s", strings.Join(missing, ", "))
	}
	return nil
}

// prunesLikeHAPTIC reports whether a kind prunes unknown fields both at its root and in status. known is false if
// the document has no schema for the kind.
func (d *openAPIDocument) prunesLikeHAPTIC(kind string) (prunes, known bool) {
	want := metav1.GroupVersionKind{Group: v1alpha1.GroupName, Version: v1alpha1.SchemeGroupVersion.Version, Kind: kind}
	for _, schema := range d.Components.Schemas {
		if slices.Contains(schema.Kinds, want) {
			return !schema.PreservesUnknown && !schema.Properties["status"].PreservesUnknown, true
		}
	}
	return false, false
}

// Labels that HAPTIC's chart sets on its pods.
const (
	labelComponent = "app.kubernetes.io/component"
	labelName      = "app.kubernetes.io/name"
	labelChart     = "helm.sh/chart"
	hapticName     = "haptic"
)

// checkNoHAPTICController returns a *RefusalError if one of the pods is a HAPTIC controller. The
// chart label takes precedence, because the name label is configurable.
func checkNoHAPTICController(pods []*corev1.Pod) error {
	pods = slices.Clone(pods)
	slices.SortFunc(pods, func(a, b *corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	for _, pod := range pods {
		hasExited := pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed
		if hasExited || pod.Labels[labelComponent] != "controller" {
			continue
		}

		label := ""
		switch {
		case strings.HasPrefix(pod.Labels[labelChart], hapticName+"-"):
			label = labelChart + "=" + pod.Labels[labelChart]
		case pod.Labels[labelName] == hapticName:
			label = labelName + "=" + hapticName
		default:
			continue
		}
		return &RefusalError{
			Found:  fmt.Sprintf("pod %s is a HAPTIC controller according to its labels %s and %s=controller", klog.KObj(pod), label, labelComponent),
			Want:   "but only Holdfast controllers may manage templates in that namespace",
			Remedy: remedyNamespace,
		}
	}
	return nil
}
