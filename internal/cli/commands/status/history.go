package status

import (
	"fmt"
	"slices"
	"strings"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// severity decides whether an entry of the history is folded, shown or highlighted. It is also a CSS class.
type severity string

const (
	routine severity = "routine"
	notable severity = "notable"
	problem severity = "problem"
)

// historyEntry is one row of the report's history.
type historyEntry struct {
	Time       time.Time
	What, Text string
	Severity   severity
}

// severityOf classifies a record. A type that this version does not know counts as a problem, so it is never folded.
func severityOf(s *views.ChangeRecordStatus) severity {
	if s.Outcome == views.OutcomeRefused || s.Outcome == views.OutcomeRecovery {
		return problem
	}

	switch s.Type {
	case views.ChangeDeployed:
		return routine
	case views.ChangePruned:
		if s.Reason == "" {
			return routine
		}
		return notable
	case views.ChangeRepaired:
		return notable
	case views.ChangeHealth:
		if s.Condition == nil || isNormal(s.Condition) {
			return notable
		}
	}
	return problem
}

// isNormal reports whether a condition has the status that it has in a healthy fleet.
func isNormal(c *views.ChangedCondition) bool {
	if c.Type == record.ConditionPinned || c.Type == record.ConditionFallback {
		return c.Status == metav1.ConditionFalse
	}
	return c.Status == metav1.ConditionTrue
}

// canariesOf returns the running canary, if there is one, followed by the last rejected ones.
func canariesOf(intent *views.DeploymentIntent) []views.Canary {
	if c := intent.Status.Canary; c != nil && c.State == views.CanaryRunning {
		return append([]views.Canary{*c}, intent.Status.RejectedCanaries...)
	}
	return intent.Status.RejectedCanaries
}

// historyOf returns the history of a fleet, newest first. It combines the change records with the
// False conditions, the canaries, and Events, which a cluster keeps for an hour.
func historyOf(report *source.Report, intent *views.DeploymentIntent, records []*views.ChangeRecord) []historyEntry {
	names := changes.NamesOf(report, intent.Namespace, intent.Name)
	var found []historyEntry
	add := func(at time.Time, level severity, what, format string, args ...any) {
		found = append(found, historyEntry{Time: at, What: what, Text: fmt.Sprintf(format, args...), Severity: level})
	}
	recorded := map[string]bool{} // the checksums of the checkpoints that already have an entry
	for i, r := range slices.Backward(records) {
		s := &r.Status
		if listsAllOpenings(s) {
			continue // the report has a separate table for weakened access
		}
		if s.Content != nil {
			recorded[s.Content.Checksum] = true
		}

		details := changes.RecordDetails(s, records[:i], names)
		add(s.Time.Time, severityOf(s), string(s.Type), "%s", strings.Join(append([]string{s.Summary}, details...), "; "))
	}

	for _, v := range report.CheckpointsOf(intent) {
		if !recorded[v.Status.Checksum] {
			add(v.CreationTimestamp.Time, routine, "Checkpoint", "%s was stored", v.Name)
		}
	}

	for _, conditionType := range shownConditions {
		if c := intentCondition(intent, conditionType); c.Status == metav1.ConditionFalse && !isPending(intent, c) {
			add(c.LastTransitionTime.Time, problem, c.Reason, "%s", c.Message)
		}
	}

	for _, e := range source.ObjectsOf[*corev1.Event](report.Input, intent.Namespace) {
		if e.InvolvedObject.Kind == v1alpha1.KindTemplateConfig && e.InvolvedObject.Name == intent.Name {
			level := routine
			if e.Type == corev1.EventTypeWarning {
				level = problem
			}

			add(e.FirstTimestamp.Time, level, e.Reason, "%s", e.Message)
		}
	}

	for _, c := range canariesOf(intent) {
		switch {
		case c.State == views.CanaryRunning:
			add(c.Since.Time, notable, "Canary", "%s", c.Message)
		case !slices.ContainsFunc(found, func(e historyEntry) bool { return quotes(e.Text, c.Message) }): // add the rejection unless a condition or Event already reports it
			add(c.Since.Time, problem, string(fleetstatus.ReasonCanaryFailed), "%s", c.Message)
		}
	}

	slices.SortStableFunc(found, func(a, b historyEntry) int { return b.Time.Compare(a.Time) })

	// Merge a condition with the Event that reports the same transition.
	return slices.CompactFunc(found, func(a, b historyEntry) bool {
		return a.What == b.What && a.Text == b.Text && a.Time.Sub(b.Time).Abs() < time.Minute
	})
}
