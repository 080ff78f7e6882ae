package inventory

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// defaultPublishInterval is the default of spec.dataplane.configPublishInterval.
	defaultPublishInterval = 10 * time.Second
	// publishGrace is the time that pods and the publisher may take in addition to that interval.
	publishGrace = 10 * time.Second
)

// recoveryState summarizes whether the fleet can be recovered.
func (in *intentInput) recoveryState(recoverable fleetstatus.Verdict) views.RecoveryState {
	reportedByEvent := in.RecoveryEvent != nil && in.RecoveryEvent.reason == selection.EventActive
	recovering := in.Intent.Value.Active != nil || reportedByEvent
	lacksCheckpoint := recoverable.Reason == fleetstatus.ReasonNoCheckpoint || recoverable.Reason == fleetstatus.ReasonNotPromoted
	switch {
	case recoverable.IsFalse() && lacksCheckpoint && in.isLeaderOnSchedule():
		return views.IntentPending
	case recoverable.IsFalse():
		return views.IntentUnrecoverable
	case recovering && !in.leaderless():
		return views.IntentRecovering
	case recoverable.IsTrue():
		return views.IntentRecoverable
	}
	return views.IntentUnknown
}

// isLeaderOnSchedule reports whether a working leader still has time to store the intended checkpoint.
func (in *intentInput) isLeaderOnSchedule() bool {
	storeFails := FindCondition(in.Template.Conditions, v1alpha1.ConditionRetained).Status == metav1.ConditionFalse
	working := !in.leaderless() && !in.rendering().IsFalse() && !in.serving().IsFalse() && !storeFails
	return working && in.Intent.Value.HasPlan() && in.isBeforeCheckpointDue()
}

func (in *intentInput) isBeforeCheckpointDue() bool {
	return !in.Now.IsZero() && in.Now.Before(in.checkpointDueAt())
}

// checkpointDueAt returns the time by which the intended output should have a checkpoint. The wait normally
// starts when the intent is recorded.
func (in *intentInput) checkpointDueAt() time.Time {
	start := in.recordedAt()
	if rehearsed, _ := in.rehearsed(start); rehearsed.IsFalse() {
		// The rehearsal has failed, so the leader has already waited for a checkpoint. That is normal while outputs keep
		// changing, but only if checkpoints keep being promoted. Count from the newest promoted checkpoint, so that
		// new intents alone cannot postpone the deadline.
		start = time.Time{}
		for _, c := range in.Checkpoints {
			if c.Status.Position != views.PositionUnpromoted {
				start = timeutil.Latest(start, c.CreationTimestamp.Time)
			}
		}
	}
	return start.Add(in.publishTimeout())
}

// publishTimeout returns how long a working leader may take to store and promote a checkpoint.
func (in *leadership) publishTimeout() time.Duration {
	if in.Template == nil {
		return defaultPublishInterval + publishGrace
	}
	return cmp.Or(in.Template.PublishInterval, defaultPublishInterval) + publishGrace
}

// warningConditions are the conditions of a template that become warnings if they are False, most severe first.
var warningConditions = []string{
	v1alpha1.ConditionConflictFree, v1alpha1.ConditionRetained, v1alpha1.ConditionInputsStored,
	v1alpha1.ConditionHTTPResources, v1alpha1.ConditionCapacityAvailable, v1alpha1.ConditionInputsAccepted,
}

// warnings lists the problems that the conditions in status do not mention.
func (in *intentInput) warnings(status *views.DeploymentIntentStatus) (warnings []views.Warning) {
	add := func(reason checkpoint.Reason, message string) {
		mentions := func(c metav1.Condition) bool { return strings.Contains(c.Message, message) }
		if message == "" || !slices.ContainsFunc(status.Conditions, mentions) {
			warnings = append(warnings, views.Warning{
				Reason:  sanitizeName(string(reason), maxReasonBytes),
				Message: textutil.Truncate(message, maxMessageBytes),
			})
		}
	}
	if r := status.Routing; r != nil && r.BackendsWithoutEndpoints > r.Backends/2 {
		const format = "%d of %d backends have no ready endpoints, so their routes respond with 503"
		add(fleetstatus.ReasonMostBackendsEmpty, fmt.Sprintf(format, r.BackendsWithoutEndpoints, r.Backends))
	}

	report := in.freshReport()
	if report != nil && len(report.UnknownNamespaces) > 0 {
		const prefix = "the endpoints of these namespaces cannot be read, so their servers are not updated: "
		add(fleetstatus.ReasonEndpointsUnavailable, prefix+listNamespaces(report.UnknownNamespaces))
	}
	if inUse := in.inUse(); inUse.IsFalse() {
		add(inUse.Reason, inUse.Message)
	}

	// The Recoverable condition names only the first obstacle, so warn of a damaged checkpoint if it names another one.
	namesDamage := FindCondition(status.Conditions, views.ConditionRecoverable).Reason == string(fleetstatus.ReasonNotVerified)
	if intended := in.intendedCheckpoint(); intended != nil && StateOf(intended) == checkpoint.Damaged && !namesDamage {
		add(fleetstatus.ReasonNotVerified, FindCondition(intended.Status.Conditions, views.ConditionVerified).Message)
	}
	if report != nil && len(report.LimitedNamespaces) > 0 {
		const prefix = "these namespaces exceed their limit on endpoints, so some pods get no requests: "
		add(fleetstatus.ReasonEndpointsLimited, prefix+listNamespaces(report.LimitedNamespaces))
	}

	isHAPTIC := status.Controller == views.ControllerHAPTIC
	for _, conditionType := range warningConditions {
		if c := FindCondition(in.Template.Conditions, conditionType); c.Status == metav1.ConditionFalse && !isHAPTIC {
			add(checkpoint.Reason(c.Reason), c.Message)
		}
	}

	t := in.Template
	hasIgnoredPin := t.Pin != "" && !t.Mode.HonorsPins()
	if hasIgnoredPin && !isHAPTIC {
		const format = "the template is pinned to %.253q, which strict mode ignores; turning strict mode off would freeze the fleet"
		message := fmt.Sprintf(format, t.Pin)
		if t.PinReason != "" {
			message += fmt.Sprintf(" (reason for the pin: %q)", t.PinReason)
		}

		add(fleetstatus.ReasonPinIgnored, message)
	}
	if restarts := report.AuthRestarts(); restarts != "" {
		add(fleetstatus.ReasonAuthRestarted, restarts)
	}
	if err := in.Leases.Election.EpochErr; err != nil {
		add(fleetstatus.ReasonLeaseInvalid, err.Error())
	}
	if in.Intent.Disagreement != "" {
		add(fleetstatus.ReasonLeaseInvalid, in.Intent.Disagreement)
	}
	if in.Intent.Problem != nil && in.Intent.Source != fencing.SourceNone {
		add(fleetstatus.ReasonLeaseInvalid, in.Intent.Problem.Error())
	}
	return warnings
}

// listNamespaces formats namespaces from the leader's report, whose lists are cut at fleetstatus.MaxListedNamespaces.
func listNamespaces(names []string) string {
	text := strings.Join(names, ", ")
	if len(names) == fleetstatus.MaxListedNamespaces {
		text += " and possibly more"
	}
	return text
}

// worstReason returns the reason of the worst problem, or "" if there is none. Problems that affect traffic come first,
// then other failures, missing evidence and warnings. A Ready condition with the reason NotReported comes last.
func worstReason(status *views.DeploymentIntentStatus) string {
	ready := FindCondition(status.Conditions, views.ConditionReady)
	recoverable := FindCondition(status.Conditions, views.ConditionRecoverable)
	published := FindCondition(status.Conditions, views.ConditionPublished)
	warning := ""
	if len(status.Warnings) > 0 {
		warning = status.Warnings[0].Reason
	}

	switch {
	case ready.Status == metav1.ConditionFalse:
		return ready.Reason
	case warning == string(fleetstatus.ReasonMostBackendsEmpty):
		return warning
	case status.Recovery == views.IntentUnrecoverable:
		return recoverable.Reason
	case published.Status == metav1.ConditionFalse:
		return published.Reason
	case ready.Status == metav1.ConditionUnknown && ready.Reason != string(fleetstatus.ReasonNotReported):
		return ready.Reason
	case recoverable.Status == metav1.ConditionUnknown:
		return recoverable.Reason
	case warning == "" && ready.Status == metav1.ConditionUnknown:
		return ready.Reason
	}
	return warning
}
