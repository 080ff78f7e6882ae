package issuer

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	appsv1 "k8s.io/api/apps/v1"
	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/tools/cache"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/kubeconfig"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

const (
	// controllerDeployment is the chart's name for the controllers of a fleet.
	controllerDeployment = "holdfast-controller"
	templatePollInterval = time.Second
)

// errRejected means that waiting cannot make the template Ready.
var errRejected = errors.New("the controller rejected it")

// WaitOptions holds the command-line flags of Wait.
type WaitOptions struct {
	Kubeconfig string
	// Templates are the release's templates, as NAMESPACE/NAME.
	Templates []string
	// Timeout bounds the wait for all templates together.
	Timeout time.Duration
}

// Wait is the last step of a Helm operation. Helm cannot wait for the templates, because they are not
// part of the release. Wait returns when all are Ready, or with an error when it finds one rejected.
func Wait(ctx context.Context, options WaitOptions) error {
	config, err := kubeconfig.Load(options.Kubeconfig)
	if err != nil {
		return fmt.Errorf("loading kubeconfig: %w", err)
	}

	client, err := dynamic.NewForConfig(config)
	if err != nil {
		return fmt.Errorf("creating dynamic client: %w", err)
	}

	ctx, cancel := context.WithTimeout(ctx, options.Timeout)
	defer cancel()
	for _, given := range options.Templates {
		name, err := cache.ParseObjectName(given)
		if err != nil || name.Namespace == "" {
			return fmt.Errorf("--template is %q, expected NAMESPACE/NAME", given)
		}
		if err := waitForTemplate(ctx, client, name); err != nil {
			return fmt.Errorf("template %s is not Ready: %w", name, err)
		}

		klog.FromContext(ctx).Info("Template is Ready", "template", name)
	}
	return nil
}

// waitForTemplate retries every error except errRejected. It logs each new cause, because Helm's own
// timeout may expire first.
func waitForTemplate(ctx context.Context, client dynamic.Interface, name cache.ObjectName) error {
	var cause string
	err := wait.PollUntilContextCancel(ctx, templatePollInterval, true, func(ctx context.Context) (bool, error) {
		err := checkTemplate(ctx, client, name)
		if err == nil || errors.Is(err, errRejected) {
			return true, err
		}
		if ctx.Err() == nil && err.Error() != cause {
			cause = err.Error()
			klog.FromContext(ctx).Info("Waiting for template", "template", name, "cause", cause)
		}
		return false, nil
	})
	if wait.Interrupted(err) {
		return fmt.Errorf("%s: %w", cause, err)
	}
	return err
}

// checkTemplate returns nil if the template is Ready. That includes a pinned fleet, because Helm may be repairing it.
//
// Its conditions alone are not enough. The template is applied before the controllers are replaced, so
// the previous release may have written them. A condition counts only if the report of an updated
// controller agrees with it.
func checkTemplate(ctx context.Context, client dynamic.Interface, name cache.ObjectName) error {
	report, err := reportOfUpdatedLeader(ctx, client, name)
	if err != nil {
		return err
	}

	template, err := getObject[v1alpha1.HAProxyTemplateConfig](ctx, client, templates, name.Namespace, name.Name)
	if err != nil {
		return err
	}

	ready := meta.FindStatusCondition(template.Status.Conditions, v1alpha1.ConditionReady)
	stalled := meta.FindStatusCondition(template.Status.Conditions, v1alpha1.ConditionStalled)
	isReportCurrent := report.TemplateUID == string(template.UID) && report.Generation == template.Generation
	isConditionCurrent := ready != nil && ready.ObservedGeneration == template.Generation
	isStalled := stalled != nil && stalled.Status == metav1.ConditionTrue
	switch {
	case !isReportCurrent || !isConditionCurrent:
		return fmt.Errorf("the leader has not reported on generation %d", template.Generation)
	case isStalled && report.InUse.IsFalse():
		return fmt.Errorf("%w: %s: %s", errRejected, stalled.Reason, stalled.Message)
	case ready.Status != metav1.ConditionTrue:
		return fmt.Errorf("%s: %s", ready.Reason, ready.Message)
	case ready.Reason == string(fleetstatus.ReasonScaledToZero) && report.Rendering.IsTrue() && !report.InUse.IsFalse():
		return nil // without pods, no canary can run, so waiting for InUse would only time out
	case !report.InUse.IsTrue():
		return fmt.Errorf("%s: %s", report.InUse.Reason, report.InUse.Message)
	}

	if report.InUse.Reason == fleetstatus.ReasonPinned {
		klog.FromContext(ctx).Info("Fleet is pinned, so the template is untested until you run kubectl retained resume", "template", name)
	}
	return nil
}

// reportOfUpdatedLeader returns the fleet's report, or an error unless a pod of the Deployment's
// current revision wrote it.
func reportOfUpdatedLeader(ctx context.Context, client dynamic.Interface, template cache.ObjectName) (*fleetstatus.LeaderReport, error) {
	deployment, err := getObject[appsv1.Deployment](ctx, client, deployments, template.Namespace, controllerDeployment)
	if err != nil {
		return nil, err
	}

	status := deployment.Status
	isRolledOut := status.ObservedGeneration == deployment.Generation && status.UpdatedReplicas == status.Replicas
	if !isRolledOut {
		return nil, errors.New("the controllers are being replaced")
	}

	lease, err := getObject[coordinationv1.Lease](ctx, client, coordinationv1.SchemeGroupVersion.WithResource("leases"),
		template.Namespace, checkpoint.ReportLeaseName(template.Name))
	if err != nil {
		return nil, fmt.Errorf("reading the leader's report: %w", err)
	}

	report := fleetstatus.ReportOf(lease)
	if report == nil {
		return nil, errors.New("the leader's report is malformed")
	}

	podName, _, _ := strings.Cut(report.Holder, "_") // see election.NewIdentity

	// After the rollout, any remaining pod of an earlier revision is terminating. So a leader that is not must be updated.
	leader, err := getObject[corev1.Pod](ctx, client, corev1.SchemeGroupVersion.WithResource("pods"), template.Namespace, podName)
	if err != nil {
		return nil, fmt.Errorf("finding the leader: %w", err)
	}
	if leader.DeletionTimestamp != nil {
		return nil, fmt.Errorf("the leader %s is terminating", leader.Name)
	}
	return report, nil
}

func getObject[T any](
	ctx context.Context, client dynamic.Interface, resource schema.GroupVersionResource, namespace, name string,
) (*T, error) {
	found, err := client.Resource(resource).Namespace(namespace).Get(ctx, name, metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	object := new(T)
	return object, runtime.DefaultUnstructuredConverter.FromUnstructured(found.Object, object)
}
