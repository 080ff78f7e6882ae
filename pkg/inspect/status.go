package inspect

import (
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/inventory"
	"github.com/holdfast-project/holdfast/pkg/record"
)

// Answer is whether replacement pods would start now.
type Answer string

// Answers.
const (
	AnswerYes     Answer = "Yes"
	AnswerNo      Answer = "No"
	AnswerUnknown Answer = "Unknown"
)

// Status is what there is to know at one glance, template by template.
type Status struct {
	Templates []TemplateStatus `json:"templates"`
	// report is what it was found in; its Intents are in the order of Templates.
	report *Report
}

// TemplateStatus tells of one template whether its replacement pods would start,
// and what that rests on.
type TemplateStatus struct {
	Namespace string `json:"namespace"`
	Template  string `json:"template"`
	Starts    Answer `json:"replacementPodsStart"`
	// Reason and Message say why, unless the answer is yes; then Reservations are what it
	// also depends on.
	Reason       string `json:"reason,omitempty"`
	Message      string `json:"message,omitempty"`
	Reservations string `json:"reservations,omitempty"`
	// HAProxy tells of pods with another version than the one that outputs are checked by.
	HAProxy string `json:"haproxy,omitempty"`
	// Blocked are conditions of the template that are not met, the worst first; null if
	// it may not be read.
	Blocked    []metav1.Condition        `json:"blocked"`
	Leader     *Leader                   `json:"leader,omitempty"`
	Checkpoint *views.RetainedCheckpoint `json:"checkpoint,omitempty"`
	// Rehearsed is when the leader's answer changed last; absent where none answers.
	Rehearsed *metav1.Time `json:"rehearsed,omitempty"`
	// Active: pods are started from the checkpoint, because nothing can be rendered.
	Active  bool    `json:"recoveryActive"`
	Proxies Proxies `json:"proxies"`
}

// Leader is what the leader-election Lease says of its holder.
type Leader struct {
	Lease   string     `json:"lease"`
	Holder  string     `json:"holder"`
	Renewed *time.Time `json:"renewed,omitempty"`
	// Expired: it was not renewed in time, by the clock of the API server.
	Expired bool `json:"expired"`
	// PodMissing: there is no pod of its name, so that it cannot renew it again.
	PodMissing bool  `json:"podMissing,omitempty"`
	age        int64 // seconds since it was renewed
}

// Proxies counts the pods that the template selects.
type Proxies struct {
	Read     bool     `json:"read"`
	Total    int      `json:"total"`
	Ready    int      `json:"ready"`
	NotReady []string `json:"notReady,omitempty"`
	// Recovered were started from a checkpoint and still run it.
	Recovered int `json:"recovered"`
}

// NewStatus is what a report says, and what templates, Leases and pods add to it.
func NewStatus(report *Report) *Status {
	status := &Status{Templates: []TemplateStatus{}, report: report}
	for _, intent := range report.Intents {
		t := TemplateStatus{
			Namespace: intent.Namespace, Template: intent.Name,
			Active: meta.IsStatusConditionTrue(intent.Status.Conditions, views.ConditionActive),
		}
		var recovery *views.RetainedCheckpoint
		if c := report.checkpoint(identity{v1alpha1.KindCfg, intent.Namespace, intent.Status.Checkpoint}); c != nil {
			t.Checkpoint = c.View
			if t.Active {
				recovery = c.View
			}
		}
		if template := report.in.templateIn(intent.Namespace, intent.Name); template != nil {
			t.Blocked, t.Leader, t.Proxies = blocked(template), report.in.leaderOf(template), report.in.proxiesOf(template, recovery)
		} else if intent.Status.Intent != nil && meta.IsStatusConditionTrue(intent.Status.Conditions, views.ConditionFenced) {
			t.Leader = &Leader{Holder: intent.Status.Intent.Holder}
		}
		t.answer(intent)
		status.Templates = append(status.Templates, t)
	}
	return status
}

// answer says what the intent's view says.
func (t *TemplateStatus) answer(intent *views.DeploymentIntent) {
	recoverable, rehearsed := inventory.Condition(intent.Status.Conditions, views.ConditionRecoverable), inventory.Condition(intent.Status.Conditions, views.ConditionRehearsed)
	if rehearsed.Reason != "" && rehearsed.Reason != string(checkpoint.ReasonNotRehearsed) {
		t.Rehearsed = &rehearsed.LastTransitionTime
	}
	if rehearsed.Reason == string(checkpoint.ReasonHAProxyDiffers) {
		t.HAProxy = rehearsed.Message
	}
	if rehearsed.Reason == recoverable.Reason {
		recoverable = rehearsed // the leader's own words
	}
	switch recoverable.Status {
	case metav1.ConditionTrue:
		t.Starts = AnswerYes
		_, t.Reservations, _ = strings.Cut(recoverable.Message, inventory.But)
		if t.Reservations == "" && t.Leader != nil && t.Leader.Holder == "" {
			t.Reservations = "only a leader starts pods, and none held the Lease"
		}
		return
	case metav1.ConditionFalse:
		t.Starts = AnswerNo
	default:
		t.Starts = AnswerUnknown
	}
	t.Reason, t.Message = recoverable.Reason, recoverable.Message
}

// blocked are the conditions that are not met.
func blocked(template *unstructured.Unstructured) []metav1.Condition {
	conditions, found := inventory.StoredConditions(template), []metav1.Condition{}
	for _, kind := range []string{
		v1alpha1.ConditionLeaderElected, v1alpha1.ConditionValidated, v1alpha1.ConditionRetained, v1alpha1.ConditionInputsAccepted,
		v1alpha1.ConditionWatchesCurrent, v1alpha1.ConditionHTTPResources,
	} {
		if c := inventory.Condition(conditions, kind); c.Status == metav1.ConditionFalse {
			found = append(found, c)
			if kind == v1alpha1.ConditionValidated {
				break // its message names what the others are about
			}
		}
	}
	return found
}

// leaderOf reads the leader-election Lease, nil if it is not there.
func (in *Input) leaderOf(template *unstructured.Unstructured) *Leader {
	election, _ := inventory.LeaseNames(template)
	for _, name := range election {
		g := in.objects[identity{inventory.KindLease, template.GetNamespace(), name}]
		if g == nil {
			continue
		}
		lease := g.object.(*coordinationv1.Lease)
		spec, renewed := lease.Spec, record.RenewedAt(lease)
		l := &Leader{Lease: name, Holder: ptr.Deref(spec.HolderIdentity, "")}
		if spec.RenewTime != nil && spec.LeaseDurationSeconds != nil && !in.now.IsZero() {
			l.Renewed = &renewed
			l.age = max(0, int64(in.now.Sub(renewed)/time.Second))
			l.Expired = l.age > int64(*spec.LeaseDurationSeconds)
		}
		pods := of[*corev1.Pod](in, template.GetNamespace())
		l.PodMissing = l.Holder != "" && in.live && !in.unreadable[KindPod] && !slices.ContainsFunc(pods, func(p *corev1.Pod) bool { return p.Name == podOf(l.Holder) })
		return l
	}
	return nil
}

// proxiesOf counts the pods that a template selects. During a recovery from a checkpoint,
// those were started by it of which the ordinary output says nothing: only deployments
// are reported there.
func (in *Input) proxiesOf(template *unstructured.Unstructured, recovery *views.RetainedCheckpoint) Proxies {
	pods := of[*corev1.Pod](in, template.GetNamespace())
	found := Proxies{Read: in.live && !in.unreadable[KindPod] || len(pods) > 0}
	selector, _, _ := unstructured.NestedStringMap(template.Object, "spec", "podSelector", "matchLabels")
	for _, pod := range pods {
		if len(selector) == 0 || !labels.SelectorFromSet(selector).Matches(labels.Set(pod.Labels)) {
			continue
		}
		found.Total++
		if !slices.ContainsFunc(pod.Status.Conditions, func(c corev1.PodCondition) bool {
			return c.Type == corev1.PodReady && c.Status == corev1.ConditionTrue
		}) {
			found.NotReady = append(found.NotReady, pod.Name)
			continue
		}
		found.Ready++
		if recovery != nil && !slices.ContainsFunc(recovery.Status.Pods, func(p views.PodReport) bool { return p.UID == string(pod.UID) }) {
			found.Recovered++
		}
	}
	return found
}

// Answer is the worst of all templates, Unknown if there is none.
func (s *Status) Answer() Answer {
	for _, worst := range []Answer{AnswerNo, AnswerUnknown} {
		if slices.ContainsFunc(s.Templates, func(t TemplateStatus) bool { return t.Starts == worst }) {
			return worst
		}
	}
	if len(s.Templates) == 0 {
		return AnswerUnknown
	}
	return AnswerYes
}
