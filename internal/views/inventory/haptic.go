package inventory

import (
	"cmp"
	"slices"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// HAPTIC writes no report, so the verdicts about its fleets come from its conditions, events and pod entries. Their
// messages are not redacted and can quote a Secret, so the views only say where to find them.

// Reasons of HAPTIC's Validated condition that are not failures.
const (
	hapticValidationSucceeded = "ValidationSucceeded"
	hapticInconclusive        = "ValidationInconclusive"
)

// hapticFailures explains the other reasons. Unlike Holdfast's Validated condition, HAPTIC's does not report a
// failed render.
var hapticFailures = map[checkpoint.Reason]string{
	fleetstatus.ReasonConfigInvalid:           "HAPTIC rejected the newest template, and its leader continues with the previous one",
	fleetstatus.ReasonLoadGateFailed:          "no new HAPTIC controller can load the template, so pods start only while a running controller leads",
	fleetstatus.ReasonHAProxyValidationFailed: "HAProxy rejected HAPTIC's newest configuration, so routes and endpoints are not updated",
}

func (t *Template) wasValidatedByHAPTIC() bool {
	reason := checkpoint.Reason(t.validated().Reason)
	return reason == hapticValidationSucceeded || reason == hapticInconclusive || hapticFailures[reason] != ""
}

// hapticFailure converts HAPTIC's Validated condition. It returns the zero value unless that reports a failure.
func (t *Template) hapticFailure() fleetstatus.Verdict {
	c := t.validated()
	reason := checkpoint.Reason(c.Reason)
	if c.Status != metav1.ConditionFalse || reason == hapticInconclusive {
		return fleetstatus.Verdict{}
	}
	if hapticFailures[reason] == "" {
		reason = fleetstatus.ReasonConfigInvalid // a later release of HAPTIC may have more reasons
	}
	message := hapticFailures[reason] + ". The template's Validated condition has the error"
	return conditionFalse(reason, message, timeutil.Latest(t.Created, c.LastTransitionTime.Time))
}

// recoveryEvent is an event about a recovery. HAPTIC emits those only while rendering fails.
type recoveryEvent struct {
	template, templateUID string
	reason                checkpoint.Reason
	lastSeen              time.Time
}

// readEvent returns nil for an event that is not about a recovery.
func readEvent(e *corev1.Event) *recoveryEvent {
	about := &e.InvolvedObject
	isAboutRecovery := e.Reason == selection.EventActive || e.Reason == selection.EventUnavailable
	if about.Kind != v1alpha1.KindTemplateConfig || !isAboutRecovery {
		return nil
	}

	// The two Event APIs use different fields.
	lastSeen := timeutil.Latest(e.FirstTimestamp.Time, e.LastTimestamp.Time, e.EventTime.Time)
	if e.Series != nil {
		lastSeen = timeutil.Latest(lastSeen, e.Series.LastObservedTime.Time)
	}
	return &recoveryEvent{template: about.Name, templateUID: string(about.UID), reason: checkpoint.Reason(e.Reason), lastSeen: lastSeen}
}

// currentRecoveryEvent returns the template's newest event about a recovery, or nil. HAPTIC emits no event when
// rendering works again, so an event is current until a newer checkpoint is promoted. output may be nil.
func (n *Namespace) currentRecoveryEvent(t *Template, output *OrdinaryCfg) (newest *recoveryEvent) {
	for _, e := range n.events {
		hasOtherUID := e.templateUID != "" && e.templateUID != t.UID
		if e.template != t.Name || hasOtherUID {
			continue
		}
		if newest == nil || cmp.Or(e.lastSeen.Compare(newest.lastSeen), cmp.Compare(e.reason, newest.reason)) > 0 {
			newest = e
		}
	}

	if newest == nil || output == nil {
		return newest
	}

	isNewerThanEvent := func(p checkpoint.Pointer) bool {
		return n.checkpoints[p.Name] != nil && n.checkpoints[p.Name].Created.After(newest.lastSeen)
	}
	if slices.ContainsFunc(output.Pointers, isNewerThanEvent) {
		return nil
	}
	return newest
}

// withHAPTICProgress adds what the pod's entry in the ordinary HAProxyCfg says. output may be nil.
func withHAPTICProgress(pod fleetstatus.Pod, output *OrdinaryCfg, intent *fencing.Intent) fleetstatus.Pod {
	if !pod.Ready {
		return pod
	}

	var entry checkpoint.PodEntry
	if output != nil {
		if i := slices.IndexFunc(output.Pods, func(e checkpoint.PodEntry) bool { return e.PodUID == pod.UID }); i >= 0 {
			entry = output.Pods[i]
		}
	}

	switch {
	case entry.LastError != "":
		pod.State = fleetstatus.PodOverdue
		pod.Error = "an apply failed, see status.deployedToPods of the HAProxyCfg"
	case intent.HasPlan() && entry.Confirms(intent.Checksum, intent.PlanID):
		pod.State = fleetstatus.PodCurrent
		pod.Checksum = intent.Checksum
	default:
		pod.State = fleetstatus.PodUnverified
	}
	return pod
}

func (in *leadership) hapticRendering() fleetstatus.Verdict {
	if e := in.RecoveryEvent; e != nil {
		const message = "HAPTIC could not render, and has stored no checkpoint since. The template's events have the error"
		return conditionFalse(e.reason, message, e.lastSeen)
	}
	if failure := in.Template.hapticFailure(); failure.Reason == fleetstatus.ReasonHAProxyValidationFailed {
		return failure
	}
	return in.unreported()
}

// hapticInUse returns the verdict on whether the newest template is in use.
func (in *leadership) hapticInUse() fleetstatus.Verdict {
	if failure := in.Template.hapticFailure(); failure.IsFalse() {
		return failure
	}
	return in.unreported()
}

// hapticObstacle returns the reason why HAPTIC may not start a replacement pod, if one is known.
func (in *leadership) hapticObstacle() (_ fleetstatus.Verdict, found bool) {
	const refused = "HAPTIC refused to start pods from the checkpoint"
	if failure := in.Template.hapticFailure(); failure.Reason == fleetstatus.ReasonLoadGateFailed {
		return failure, true
	}

	e := in.RecoveryEvent
	switch p := in.Proxies; {
	case e == nil || e.reason != selection.EventUnavailable:
		return fleetstatus.Verdict{}, false
	case p != nil && p.ready > 0 && p.ready == p.total:
		return conditionUnknown(e.reason, refused+". No pod is waiting now, so the cause may be gone", e.lastSeen), true
	}
	return conditionFalse(e.reason, refused+". The template's events have the cause", e.lastSeen), true
}

// hapticSource returns where a new pod would get its output, or "" if that is unknown.
func (in *leadership) hapticSource() fleetstatus.Source {
	switch failure := in.Template.hapticFailure(); {
	case in.RecoveryEvent != nil:
		return fleetstatus.SourceCheckpoint
	case failure.Reason == fleetstatus.ReasonHAProxyValidationFailed:
		return fleetstatus.SourceLastOutput
	case failure.IsFalse():
		return fleetstatus.SourceProvenInputs
	case in.Template.validated().Status == metav1.ConditionTrue:
		return fleetstatus.SourceFreshRender
	}
	return ""
}
