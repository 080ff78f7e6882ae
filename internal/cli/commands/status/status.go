// Package status presents the verdicts about fleets: in a terminal for the status command, and as HTML for the report command.
package status

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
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
	// NotServed has the ServedRoutes of these fleets, or of no fleet, whose state is not Served. They do not affect Health,
	// because a tenant's mistake is no fault of the fleet. NotServedCaveat says why some may be missing.
	NotServed       []*views.ServedRoute `json:"notServed,omitempty"`
	NotServedCaveat string               `json:"notServedCaveat,omitempty"`
	// Notices says what is missing from the status or wrong with its input.
	Notices []string       `json:"notices,omitempty"`
	Report  *source.Report `json:"-"`
	// Context is the kubeconfig context, if it is known, and Version is that of the plugin. The HTML report shows both.
	Context, Version string `json:"-"`
	// otherTemplates lists the templates in other namespaces if the selected one has none.
	otherTemplates []string
	// permitted says which of the suggested commands the user may run. It is nil if the report was read from files.
	permitted map[source.Permission]bool
	kubectl   display.Kubectl
}

// New returns the status of the templates in a report.
func New(report *source.Report) *Status {
	status := &Status{Health: Healthy, Intents: []*views.DeploymentIntent{}, Report: report}
	if report.ViewSource == nil {
		status.NotServedCaveat = "unknown without the aggregated API" + tryRoutes
	}

	incomplete := slices.ContainsFunc(report.Notices, func(n source.Notice) bool {
		return n.Reason == source.ReasonNotServed && n.State == checkpoint.Unknown
	})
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
		status.Notices = append(status.Notices, n.Text())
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

func isNotReported(c metav1.Condition) bool { return c.Reason == string(fleetstatus.ReasonNotReported) }

// isPending reports whether a condition is False only because a checkpoint is being written.
func isPending(intent *views.DeploymentIntent, c metav1.Condition) bool {
	return c.Type == views.ConditionRecoverable && intent.Status.Recovery == views.IntentPending
}

// Read returns the status of the fleets in a cluster.
func Read(ctx context.Context, c *source.Cluster) (*Status, error) {
	// If Fleets has to verify the stored objects itself, it confirms an unhealthy result by reading them again.
	isAcceptable := func(r *source.Report) bool { return New(r).Health != Unhealthy }
	report, err := c.Fleets(ctx, isAcceptable)
	if err != nil {
		return nil, err
	}

	s := New(report)
	if len(s.Intents) == 0 && c.Namespace != "" {
		s.otherTemplates = source.DescribeFleets(c.VisibleFleets(ctx))
	}
	if len(s.Intents) > 0 && report.ViewSource != nil {
		s.readNotServed(ctx, c)
	}

	s.reviewAdvice(ctx, c)
	return s, nil
}

// ReadWithDetails is like Read, but also reads the objects that only WriteHTML shows.
func ReadWithDetails(ctx context.Context, c *source.Cluster) (*Status, error) {
	s, err := Read(ctx, c)
	if err != nil || s.Report.ViewSource == nil {
		return s, err
	}
	return s, c.AddDetails(ctx, s.Report)
}

// statusIndent leaves room for the labels of the status, which are longer than those of other screens.
const statusIndent = 15

// Print prints the status as text, unless format is "json".
func (s *Status) Print(out io.Writer, format string) error {
	if format == "json" {
		return display.PrintJSON(out, s)
	}

	var text strings.Builder
	if len(s.Intents) == 0 {
		text.WriteString(s.noTemplateText() + "\n")
		if len(s.otherTemplates) > 0 {
			display.WrapAt(&text, statusIndent, "there is", display.Printable(strings.Join(s.otherTemplates, ", ")))
		}
	}

	short := s.Report.TerminalText()
	for _, intent := range s.Intents {
		fmt.Fprintf(&text, "%s/%s\n", display.Printable(intent.Namespace), display.Printable(intent.Name))
		shown := newScreen(s, intent)
		for _, v := range shown.Verdicts {
			display.WrapAt(&text, statusIndent, v.Type, display.Printable(v.Status+v.Detail))
		}

		for _, r := range shown.Rows {
			if r.Label != display.CommandLabel {
				r.Text = abbreviate(short(r.Text))
			}

			display.WrapAt(&text, statusIndent, r.Label, r.Text)
		}
	}

	for _, n := range s.Report.Notices {
		if n.Reason != checkpoint.ReasonNothingFound { // already covered by the message above
			display.WrapAt(&text, statusIndent, strings.ToLower(string(n.State)), short(string(n.Reason)+": "+n.Message))
		}
	}

	_, err := io.WriteString(out, text.String())
	return err
}

// noTemplateText explains a status that has no templates.
func (s *Status) noTemplateText() string {
	switch {
	case s.Report.TemplatesUnknown:
		return "The status is UNKNOWN: no template is visible to you."
	case len(s.Report.Checkpoints) > 0:
		return "Checkpoints exist, but no HAProxyTemplateConfig was found for them."
	case len(s.otherTemplates) > 0:
		return "This namespace has no fleet."
	}
	return "No HAProxyTemplateConfig was found, so nothing is retained."
}
