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
)

// kindsRetry is how often stored kinds that are not installed are looked for.
const kindsRetry = 5 * time.Second

// storedResources must all be served before anything is watched.
var storedResources = []string{
	"haproxycfgs", "haproxycrtlistfiles", "haproxygeneralfiles", "haproxymapfiles", "haproxytemplateconfigs",
}

// maxUnjudged is how often in a row the kinds may be served and stay undescribed
// before the controller goes on without having judged them: half a minute. A
// fleet that needs its controller must not depend on a description.
const maxUnjudged = 6

// preflight waits until the stored kinds are there, says what is missing, and refuses
// them when they are another product's. It returns the refusal or the context's error.
func (c *Controller) preflight(ctx context.Context) error {
	last, unjudged := "", 0
	return wait.PollUntilContextCancel(ctx, kindsRetry, true, func(ctx context.Context) (done bool, err error) {
		served, err := c.findKinds(ctx)
		if err == nil {
			err = c.readDefinitions(ctx, served)
			if _, refused := errors.AsType[*RefusalError](err); err == nil || refused {
				return true, err
			}
			if unjudged++; unjudged == maxUnjudged || apierrors.IsForbidden(err) {
				klog.FromContext(ctx).Info("Continued without knowing who applied the custom resource definitions", "err", err)
				return true, nil
			}
		}
		if problem := err.Error(); problem != last {
			last = problem
			c.health.set(componentStart, problem)
			klog.FromContext(ctx).Info("Waited for the stored kinds; are the project's CRDs installed?", "err", err)
		}
		return false, nil
	})
}

// findKinds gives everything that is served in our group.
func (c *Controller) findKinds(ctx context.Context) ([]metav1.APIResource, error) {
	ctx, cancel := context.WithTimeout(ctx, kindsRetry)
	defer cancel()
	version := v1alpha1.SchemeGroupVersion.String()
	list, err := c.discovery.ServerResourcesForGroupVersionWithContext(ctx, version)
	if err != nil {
		return nil, fmt.Errorf("stored kinds of %s: %w", version, err)
	}
	var missing []string
	for _, name := range storedResources {
		if !slices.ContainsFunc(list.APIResources, func(r metav1.APIResource) bool { return r.Name == name }) {
			missing = append(missing, name)
		}
	}
	if len(missing) > 0 {
		return nil, fmt.Errorf("stored kinds of %s are not installed: %s", version, strings.Join(missing, ", "))
	}
	return list.APIResources, nil
}

// readDefinitions judges what the API server says of the kinds of our group. It
// needs no more rights than discovery does, which every client has.
func (c *Controller) readDefinitions(ctx context.Context, served []metav1.APIResource) error {
	ctx, cancel := context.WithTimeout(ctx, kindsRetry)
	defer cancel()
	path := "/openapi/v3/apis/" + v1alpha1.SchemeGroupVersion.String()
	document, err := c.kubernetes.Discovery().RESTClient().Get().AbsPath(path).SetHeader("Accept", "application/json").DoRaw(ctx)
	if err != nil {
		return fmt.Errorf("reading the API server's description of the stored kinds: %w", err)
	}
	return judgeDefinitions(served, document)
}

// readHolder judges the Lease that the template would be led by. Whether its holder
// lives shows in renewals, and not in times, which are by the holder's clock. A Lease
// that cannot be read now is read again by the election, which waits for its holder.
func (c *Controller) readHolder(ctx context.Context, template *v1alpha1.HAProxyTemplateConfig) error {
	settings := election.SettingsFor(template, c.identity)
	if settings.Standalone {
		return nil
	}
	var first *coordinationv1.Lease
	err := wait.PollUntilContextTimeout(ctx, settings.RetryPeriod, settings.LeaseDuration, true, func(ctx context.Context) (done bool, err error) {
		lease, err := c.kubernetes.CoordinationV1().Leases(c.options.Namespace).Get(ctx, settings.LeaseName, metav1.GetOptions{})
		if err != nil {
			klog.FromContext(ctx).V(2).Info("Starting leader election without knowing the Lease's holder", "lease", settings.LeaseName, "err", err)
			return true, nil
		}
		// HAPTIC's identity is its pod's name. A Lease that was released is free: that is
		// how an installation is taken over.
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
			Found: fmt.Sprintf("the leader-election Lease %s is held and renewed by %q, which is no controller of this project",
				klog.KObj(lease), *lease.Spec.HolderIdentity),
			Want:   "whose identities are a name, an underscore and a UUID",
			Remedy: remedyLease,
		}
	})
	if wait.Interrupted(err) {
		return nil
	}
	return err
}

// What an operator can do about each refusal.
const (
	remedyInstallation = "remove HAPTIC with its definitions first or take another cluster (docs/upgrade.md), or install only the API server beside it (docs/install.md)"
	remedyNamespace    = "remove HAPTIC from the namespace first, or give the fleet a namespace of its own (docs/upgrade.md)"
	remedyLease        = "stop that controller first, or name another Lease in spec.controller.leaderElection.leaseName (docs/upgrade.md)"
)

// RefusalError says why this controller must not work where it was started: what
// it would write to is another product's. Only positive evidence makes one, so
// that an API server which does not answer is never taken for a reason.
type RefusalError struct {
	// Found names the objects and what they are, Want what they would have to be,
	// and Remedy what an operator can do.
	Found, Want, Remedy string
}

func (e *RefusalError) Error() string {
	return "refused to start: " + e.Found + ", " + e.Want + "; " + e.Remedy
}

// described is what is read of an OpenAPI document: who is described, and where
// unknown fields are kept.
type described struct {
	Components struct {
		Schemas map[string]struct {
			keeping
			Kinds      []metav1.GroupVersionKind `json:"x-kubernetes-group-version-kind"`
			Properties map[string]keeping        `json:"properties"`
		} `json:"schemas"`
	} `json:"components"`
}

type keeping struct {
	Keeps bool `json:"x-kubernetes-preserve-unknown-fields"`
}

// judgeDefinitions refuses the kinds of our group that drop what they do not
// know. The project's own definitions keep unknown fields at the root, in spec
// and in status, at every release, because a controller may meet objects of a
// newer one. Those of HAPTIC keep none there, the ones that only HAPTIC has
// included. It goes by what the API server does with an object, and not by
// field managers, which every tool names as it likes.
func judgeDefinitions(served []metav1.APIResource, document []byte) error {
	var d described
	if err := json.Unmarshal(document, &d); err != nil {
		return fmt.Errorf("decoding the API server's description of the stored kinds: %w", err)
	}
	var missing, dropping []string
	for _, resource := range served {
		if strings.Contains(resource.Name, "/") {
			continue
		}
		name := resource.Name + "." + v1alpha1.GroupName
		places, known := d.droppingPlaces(resource.Kind)
		switch {
		case !known:
			missing = append(missing, name)
		case len(places) > 0:
			dropping = append(dropping, name+" ("+strings.Join(places, ", ")+")")
		}
	}
	if len(dropping) > 0 {
		slices.Sort(dropping)
		return &RefusalError{
			Found:  "the custom resource definitions " + strings.Join(dropping, ", ") + " drop unknown fields at the places named, as those of HAPTIC do",
			Want:   "and those of this project keep them",
			Remedy: remedyInstallation,
		}
	}
	if len(missing) > 0 {
		slices.Sort(missing)
		// As it is for a moment after a kind was defined.
		return fmt.Errorf("kinds are served and not described yet: %s", strings.Join(missing, ", "))
	}
	return nil
}

// droppingPlaces are the parts of a kind's objects that lose unknown fields.
func (d *described) droppingPlaces(kind string) (places []string, known bool) {
	want := metav1.GroupVersionKind{Group: v1alpha1.GroupName, Version: v1alpha1.SchemeGroupVersion.Version, Kind: kind}
	for _, schema := range d.Components.Schemas {
		if !slices.Contains(schema.Kinds, want) {
			continue
		}
		if !schema.Keeps {
			places = append(places, "root")
		}
		for _, part := range []string{"spec", "status"} {
			if found, ok := schema.Properties[part]; ok && !found.Keeps {
				places = append(places, part)
			}
		}
		return places, true
	}
	return nil, false
}

// Labels by which HAPTIC's chart tells its pods from one another.
const (
	labelComponent = "app.kubernetes.io/component"
	labelName      = "app.kubernetes.io/name"
	labelChart     = "helm.sh/chart"
	hapticName     = "haptic"
)

// judgePods refuses a namespace in which a controller of HAPTIC runs. The chart's
// own label comes first: the name is a setting of the chart.
func judgePods(pods []*corev1.Pod) error {
	pods = slices.Clone(pods)
	slices.SortFunc(pods, func(a, b *corev1.Pod) int { return strings.Compare(a.Name, b.Name) })
	for _, pod := range pods {
		if pod.Status.Phase == corev1.PodSucceeded || pod.Status.Phase == corev1.PodFailed || pod.Labels[labelComponent] != "controller" {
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
			Found:  fmt.Sprintf("pod %s is a controller of HAPTIC by its labels %s and %s=controller", klog.KObj(pod), label, labelComponent),
			Want:   "and nothing but this project's controllers may serve templates of that namespace",
			Remedy: remedyNamespace,
		}
	}
	return nil
}
