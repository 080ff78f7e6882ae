package cli

import (
	"context"
	"errors"
	"fmt"
	"slices"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Health summarizes the Ready and Recoverable conditions of DeploymentIntents.
type Health string

// Values of Health.
const (
	Healthy       Health = "Healthy"
	Unhealthy     Health = "Unhealthy"
	HealthUnknown Health = "Unknown"
)

// Status is the result of the status command. All its verdicts are those of the views.
type Status struct {
	// Health is the worst result among the intents. It is at best Unknown if there are none, or if the
	// API server has omitted a namespace that it should serve.
	Health  Health                    `json:"health"`
	Intents []*views.DeploymentIntent `json:"deploymentIntents"`
	// Notices says what is missing from the status or wrong with its input.
	Notices []string `json:"notices,omitempty"`
	report  *Report
}

// NewStatus returns the status of the templates in a report.
func NewStatus(report *Report) *Status {
	status := &Status{Health: Healthy, Intents: []*views.DeploymentIntent{}, report: report}
	incomplete := slices.ContainsFunc(report.Notices, func(n Notice) bool { return n.Reason == reasonNotServed && n.State == checkpoint.Unknown })
	if len(report.Intents) == 0 || incomplete {
		status.Health = HealthUnknown
	}
	for _, intent := range report.Intents {
		status.Intents = append(status.Intents, intent)
		if health := healthOf(intent); health != Healthy && status.Health != Unhealthy {
			status.Health = health
		}
	}
	for _, n := range report.Notices {
		status.Notices = append(status.Notices, string(n.Reason)+": "+inNamespace(n.Namespace)+n.Message)
	}
	return status
}

// healthOf summarizes one view. A verdict that the controller never reports does not count, because
// a fleet that HAPTIC manages could otherwise never be healthy.
func healthOf(intent *views.DeploymentIntent) Health {
	health := Healthy
	for _, conditionType := range []string{views.ConditionReady, views.ConditionRecoverable} {
		c := intentCondition(intent, conditionType)
		switch {
		case c.Status == metav1.ConditionFalse && !isPending(intent, c):
			return Unhealthy
		case c.Status != metav1.ConditionTrue && !isNotReported(c):
			health = HealthUnknown
		}
	}
	return health
}

func intentCondition(intent *views.DeploymentIntent, conditionType string) metav1.Condition {
	if c := meta.FindStatusCondition(intent.Status.Conditions, conditionType); c != nil {
		return *c
	}
	return metav1.Condition{
		Type: conditionType, Status: metav1.ConditionUnknown, Reason: "ConditionMissing",
		Message: "the API server does not report all conditions; it may be older than this plugin",
	}
}

func isNotReported(c metav1.Condition) bool { return c.Reason == string(checkpoint.ReasonNotReported) }

// isPending reports whether a condition is False only because a checkpoint is being written.
func isPending(intent *views.DeploymentIntent, c metav1.Condition) bool {
	return c.Type == views.ConditionRecoverable && intent.Status.State == views.IntentPending
}

// Status returns a report for NewStatus. It has the views of the aggregated API, so the verdicts do not
// depend on the user's role. If that API cannot be used, it computes the views from the stored objects
// and sets Report.APIError.
func (c *Cluster) Status(ctx context.Context) (*Report, error) {
	report, err := c.readViews(ctx)
	// If the API is not installed, no role grants access to it, and most users get Forbidden.
	if err != nil && ctx.Err() == nil && (isUnavailable(err) || apierrors.IsForbidden(err)) {
		report, err = c.statusFromStored(ctx, err)
	}
	if err != nil {
		return nil, err
	}
	if len(report.Intents) == 0 && c.namespace != "" {
		report.otherTemplates = c.templatesInAllNamespaces(ctx)
	}
	c.reviewAdvice(ctx, report)
	return report, nil
}

// statusFromStored builds the report after the aggregated API has failed with apiErr.
func (c *Cluster) statusFromStored(ctx context.Context, apiErr error) (*Report, error) {
	report, err := c.verifyWithRetry(ctx, func(r *Report) bool { return NewStatus(r).Health != Unhealthy })
	switch {
	case err == nil:
		report.APIError = apiErr
		report.noteUnreadable(statusOmissions)
		return report, nil
	case apierrors.IsForbidden(err) && errors.Is(apiErr, ErrNotServed):
		report = &Report{input: newInput(true), templatesUnknown: true}
		report.addNotice("", checkpoint.Unknown, reasonNotServed, "%v; fix: %s", bothFailed(apiErr, err), c.namespaceFix(serveNamespaceFix))
		return report, nil
	case apierrors.IsForbidden(err) && apierrors.IsForbidden(apiErr):
		return nil, fmt.Errorf("%w; fix: %s", apiErr, c.namespaceFix("ask an administrator to bind that role"))
	}
	return nil, bothFailed(apiErr, err)
}

// StatusWithDetails is like Status, but also reads the change log, Events and plans that the HTML report
// shows, if the user has permission. They do not affect the verdicts.
func (c *Cluster) StatusWithDetails(ctx context.Context) (*Report, error) {
	report, err := c.Status(ctx)
	if err != nil || report.viewSource == nil {
		return report, err
	}
	for _, kind := range []string{v1alpha1.KindCfg, inventory.KindEvent} {
		err := c.readAll(ctx, report.input, resourceOf(kind))
		if err != nil && !apierrors.IsForbidden(err) && !apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("listing %s: %w", resourceOf(kind).Resource, err)
		}
		report.input.forbiddenKinds[kind] = apierrors.IsForbidden(err)
	}
	report.ingresses, report.ingressesError = listViews[views.ServedIngress](ctx, &Cluster{client: c.client}, ingressViews) // in all namespaces
	report.input.records, err = c.records(ctx, "")
	if err != nil {
		report.addNotice("", checkpoint.Note, checkpoint.ReasonNotGiven, "the change log is not shown: %v", err)
	}
	report.noteUnreadable(statusOmissions)
	return report, nil
}
