package cli

import (
	"slices"
	"strings"
	"time"

	coordinationv1 "k8s.io/api/coordination/v1"
	corev1 "k8s.io/api/core/v1"
	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/convert"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Recoverability says whether replacement pods would start even if rendering failed.
type Recoverability string

// Values of Recoverability.
const (
	RecoverabilityYes Recoverability = "Yes"
	RecoverabilityNo  Recoverability = "No"
	// RecoverabilityPending means that the checkpoint of a recent output is being written.
	RecoverabilityPending Recoverability = "Pending"
	RecoverabilityUnknown Recoverability = "Unknown"
)

// Serving says whether the proxies serve the current template, objects and endpoints.
type Serving string

// Values of Serving.
const (
	ServingYes Serving = "Yes"
	// ServingPartly means that changes are deployed, except for some inputs or to some pods.
	ServingPartly Serving = "Partly"
	// ServingPending means that the newest template has not passed its canary yet.
	ServingPending Serving = "Pending"
	ServingNo      Serving = "No"
	ServingUnknown Serving = "Unknown"
)

// Source says where a replacement pod would get its configuration now.
type Source string

// Values of Source.
const (
	SourceFreshRender   Source = "FreshRender"
	SourceLastKnownGood Source = "LastKnownGood"
	// SourceLastOutput is the output that a leader rendered before rendering failed. It is lost
	// when that leader exits.
	SourceLastOutput Source = "LastOutput"
	SourceCheckpoint Source = "Checkpoint"
)

// Status is the result of the status command, with one entry per template.
type Status struct {
	Templates []TemplateStatus `json:"templates"`
	// Notices says what is missing from the status or wrong with its input.
	Notices []string `json:"notices,omitempty"`
	// report is the source of the status. Its Intents are in the same order as Templates.
	report *Report
}

// TemplateStatus answers two questions about a template's fleet: whether it serves the current
// configuration, and whether a replacement pod would start.
type TemplateStatus struct {
	Namespace string `json:"namespace"`
	Template  string `json:"template"`
	// HAPTIC is true if HAPTIC manages the fleet.
	HAPTIC bool `json:"managedByHAPTIC,omitempty"`
	// ServingMessage summarizes why Serving is not Yes.
	Serving        Serving `json:"servingCurrentConfiguration"`
	ServingMessage string  `json:"servingMessage,omitempty"`
	// Frozen is true while no new output can be rendered. FrozenEndpoints is then set if the
	// leader has compared the served addresses with the endpoints.
	Frozen          bool                    `json:"frozen"`
	FrozenEndpoints fencing.FrozenEndpoints `json:"frozenEndpoints,omitzero"`

	Starts Recoverability `json:"replacementPodsStart"`
	// Source is empty if it is unknown or if no pod would start.
	Source Source `json:"startFrom,omitempty"`
	// Cause explains why Starts is not Yes, and OtherCauses lists the independent obstacles that
	// would remain without it. Reservations lists the caveats of a Yes.
	Cause
	OtherCauses  []Cause `json:"otherCauses,omitempty"`
	Reservations string  `json:"reservations,omitempty"`
	// HAProxy describes the pods that run a different HAProxy version than the one that validates
	// outputs.
	HAProxy string `json:"haproxy,omitempty"`
	// Blocked lists the template's False conditions, most severe first. It is null if the template
	// cannot be read.
	Blocked []metav1.Condition `json:"blocked"`
	// Capacity is the template's CapacityAvailable condition, whose message has the usage. It is nil if
	// no controller has reported it.
	Capacity *metav1.Condition `json:"capacity,omitempty"`
	// LastKnownGood names the inputs of which an earlier revision is being rendered.
	LastKnownGood string `json:"lastKnownGood,omitempty"`
	// RecoveryEvent describes HAPTIC's event about a recovery. HAPTIC reports a render failure in
	// no other way.
	RecoveryEvent string `json:"recoveryEvent,omitempty"`
	// Canary is the waiting, running or rejected canary of the newest template.
	Canary *views.Canary `json:"canary,omitempty"`
	// Override is the command that deploys without the invalid objects or without a canary, if that
	// would help.
	Override   string                    `json:"override,omitempty"`
	Leader     *Leader                   `json:"leader,omitempty"`
	Checkpoint *views.RetainedCheckpoint `json:"checkpoint,omitempty"`
	// Rehearsed is when the result of the leader's recovery rehearsal last changed. It is nil if
	// no leader rehearses.
	Rehearsed *metav1.Time `json:"rehearsed,omitempty"`
	// IgnoredPods lists the pods that would not block a recovery, each with the reason.
	IgnoredPods []string `json:"ignoredPods,omitempty"`
	// Active is true while rendering fails and new pods are started from the checkpoint.
	Active  bool    `json:"recoveryActive"`
	Proxies Proxies `json:"proxies"`
	// leaderless is true if the input shows that no controller leads.
	leaderless bool
}

// Cause is one reason why a recovery would not start replacement pods.
type Cause struct {
	Reason  string `json:"reason,omitempty"`
	Message string `json:"message,omitempty"`
}

// Leader describes the holder of the leader election Lease.
type Leader struct {
	Lease   string     `json:"lease"`
	Holder  string     `json:"holder"`
	Renewed *time.Time `json:"renewed,omitempty"`
	// Expired is true if the Lease was not renewed in time, according to the API server's clock.
	Expired bool `json:"expired"`
	// PodMissing is true if the holder's pod no longer exists, so the Lease will not be renewed.
	PodMissing bool  `json:"podMissing,omitempty"`
	age        int64 // seconds since the last renewal
}

// NewStatus computes the status from a report and from the templates, Leases and pods in its
// input.
func NewStatus(report *Report) *Status {
	status := &Status{Templates: []TemplateStatus{}, report: report}
	for _, intent := range report.Intents {
		status.Templates = append(status.Templates, report.statusOf(intent))
	}
	for _, n := range withoutDeltaNotes(report.Notices) {
		status.Notices = append(status.Notices, string(n.Reason)+": "+inNamespace(n.Namespace)+n.Message)
	}
	return status
}

// statusOf computes the status of one template.
func (r *Report) statusOf(intent *views.DeploymentIntent) TemplateStatus {
	in := r.input
	template := r.input.templateIn(intent.Namespace, intent.Name)
	t := TemplateStatus{
		Namespace: intent.Namespace, Template: intent.Name, HAPTIC: isManagedByHAPTIC(intent, template),
		Active: meta.IsStatusConditionTrue(intent.Status.Conditions, views.ConditionActive),
	}

	// 1. Collect the facts. A user who can only read the views has no template.
	if i := slices.IndexFunc(r.Checkpoints, func(c Checkpoint) bool {
		return c.View.Namespace == intent.Namespace && c.View.Name == intent.Status.Checkpoint
	}); i >= 0 {
		t.Checkpoint = r.Checkpoints[i].View
	}
	t.IgnoredPods = intent.Status.IgnoredPods
	if template != nil {
		t.Blocked = failedConditions(template)
		t.Leader = in.leaderOf(template)
		t.Proxies = in.proxiesOf(template, t.Active)
	} else if intent.Status.Intent != nil && meta.IsStatusConditionTrue(intent.Status.Conditions, views.ConditionFenced) {
		t.Leader = &Leader{Holder: intent.Status.Intent.Holder}
	}
	t.setRecoverability(intent)
	t.leaderless = !t.hasLeader(intent)

	// 2. Read the controller's signals. Holdfast and HAPTIC give them different meanings.
	checkpoints := r.checkpointsOf(intent)
	if t.HAPTIC {
		t.readHAPTIC(template, in.currentRecoveryEvent(intent, checkpoints))
	} else {
		t.readHoldfast(intent, template)
		t.readCanary(intent, template)
		t.FrozenEndpoints = in.frozenEndpointsOf(&t, intent)
	}

	// 3. Answer the two questions.
	t.setServing(template)
	if !t.leaderless && t.isCheckpointPending(intent, checkpoints, pendingWindow(template), in.timeOf(template)) {
		t.Starts = RecoverabilityPending
		t.Message = "the checkpoint of the newest output is being written. Until it is stored, a new leader that cannot render could not start pods"
	}
	t.checkProxies()
	if t.leaderless || slices.ContainsFunc(t.causes(), Cause.preventsEveryStart) || t.Source == SourceCheckpoint && t.Starts != RecoverabilityYes {
		t.Source = ""
	}
	return t
}

// hasLeader is false if the input shows that no controller leads.
func (t *TemplateStatus) hasLeader(intent *views.DeploymentIntent) bool {
	return inventory.FindCondition(intent.Status.Conditions, views.ConditionFenced).Reason != string(checkpoint.ReasonNoLeader) &&
		t.Reason != string(checkpoint.ReasonTermRefused) && (t.Leader == nil || t.Leader.Holder != "" && !t.Leader.Expired && !t.Leader.PodMissing)
}

// setServing answers whether the proxies serve the current configuration.
func (t *TemplateStatus) setServing(template *unstructured.Unstructured) {
	validated := inventory.FindCondition(inventory.StoredConditions(template), v1alpha1.ConditionValidated)
	inputsBehind := t.LastKnownGood != "" || slices.ContainsFunc(t.Blocked, func(c metav1.Condition) bool {
		return c.Type != v1alpha1.ConditionRetained && c.Type != v1alpha1.ConditionLastKnownGoodStored && c.Type != v1alpha1.ConditionLeaderElected &&
			c.Type != v1alpha1.ConditionConflictFree
	})
	switch {
	case t.Proxies.noneReady():
		t.Serving = ServingNo
		t.ServingMessage = "no proxy is Ready"
	case t.Frozen:
		t.Serving = ServingNo
		t.ServingMessage = "routes and endpoints are frozen"
	case t.leaderless:
		t.Serving = ServingNo
		t.ServingMessage = "no controller leads"
	case t.isCanaryInProgress():
		t.Serving = ServingPending
		t.ServingMessage = "the canary has not finished"
	case t.Canary != nil:
		t.Serving = ServingPartly
		t.ServingMessage = "the newest template failed its canary"
	case inputsBehind:
		t.Serving = ServingPartly
		t.ServingMessage = "some inputs are not current"
	case t.Capacity != nil && t.Capacity.Reason == reasonEndpointsLimited:
		t.Serving = ServingPartly
		t.ServingMessage = "some endpoints do not fit"
	case len(t.Proxies.Failing) > 0:
		t.Serving = ServingPartly
		t.ServingMessage = "some proxies are not updated"
	case template == nil:
		t.Serving = ServingUnknown
		t.ServingMessage = "the template was not read"
	case validated.Status != metav1.ConditionTrue, validated.ObservedGeneration != 0 && validated.ObservedGeneration < template.GetGeneration():
		t.Serving = ServingUnknown
		t.ServingMessage = "the template is not validated yet"
	case !t.Proxies.Read:
		t.Serving = ServingUnknown
		t.ServingMessage = "the proxy pods were not read"
	default:
		t.Serving = ServingYes
	}
}

// overrideCommand returns the command that lifts the template's current refusal, or "" if there is none. template
// may be nil.
func overrideCommand(template *unstructured.Unstructured) string {
	if template == nil {
		return ""
	}
	// A backup has not passed the CRD's validation, and the value is printed in a shell command.
	value, _, _ := unstructured.NestedString(template.Object, "status", "override")
	if value == "" || strings.Trim(value, "0123456789abcdef,-") != "" {
		return ""
	}
	return v1alpha1.OverrideCommand(template, value)
}

// reasonEndpointsLimited is the reason of the CapacityAvailable condition while servers are omitted.
const reasonEndpointsLimited = "EndpointsLimited"

// readHoldfast fills in what a Holdfast leader reports about rendering. template may be nil.
func (t *TemplateStatus) readHoldfast(intent *views.DeploymentIntent, template *unstructured.Unstructured) {
	conditions := inventory.StoredConditions(template)
	if template == nil && !t.Active {
		conditions = intent.Status.Conditions // the DeploymentIntent also has the UsingLastKnownGood condition
	}
	validated := inventory.FindCondition(conditions, v1alpha1.ConditionValidated)
	fallback := inventory.FindCondition(conditions, v1alpha1.ConditionUsingLastKnownGood)
	t.Override = overrideCommand(template)
	t.Capacity = meta.FindStatusCondition(conditions, v1alpha1.ConditionCapacityAvailable)
	switch {
	case fallback.Reason == string(checkpoint.ReasonUsingLastKnownGood):
		t.Source = SourceLastKnownGood
		t.LastKnownGood = fallback.Message
	case validated.Status == metav1.ConditionTrue:
		t.Source = SourceFreshRender
	case validated.Status == metav1.ConditionFalse && fallback.Status != "": // only a leader that has deployed sets UsingLastKnownGood
		t.Source = SourceLastOutput
		t.Frozen = true
	case validated.Status == metav1.ConditionFalse, t.Active:
		t.Source = SourceCheckpoint
		t.Frozen = true
	}
}

// frozenEndpointsOf returns the current leader's count of stale endpoints, or the zero value.
func (in *Input) frozenEndpointsOf(t *TemplateStatus, intent *views.DeploymentIntent) fencing.FrozenEndpoints {
	g := in.objects[objectKey{inventory.KindLease, t.Namespace, checkpoint.RetainedStateLeaseName(t.Template)}]
	if g == nil || !t.Frozen || t.leaderless || intent.Status.Intent == nil {
		return fencing.FrozenEndpoints{}
	}
	r := convert.RetainedLease(g.object.(*coordinationv1.Lease)).Rehearsal
	if r == nil || r.Epoch < intent.Status.Intent.Epoch {
		return fencing.FrozenEndpoints{}
	}
	return r.Frozen
}

// failedConditions returns the template's False conditions, most severe first.
func failedConditions(template *unstructured.Unstructured) []metav1.Condition {
	conditions := inventory.StoredConditions(template)
	found := []metav1.Condition{}
	for _, kind := range []string{
		v1alpha1.ConditionLeaderElected, v1alpha1.ConditionConflictFree, v1alpha1.ConditionLastKnownGoodStored, v1alpha1.ConditionValidated, v1alpha1.ConditionRetained,
		v1alpha1.ConditionInputsAccepted, v1alpha1.ConditionWatchesCurrent, v1alpha1.ConditionHTTPResources,
	} {
		// Skip a condition whose message is part of an earlier one. For example, two conditions
		// report an unavailable input that blocks rendering.
		c := inventory.FindCondition(conditions, kind)
		if c.Status == metav1.ConditionFalse && !slices.ContainsFunc(found, func(other metav1.Condition) bool { return quotes(other.Message, c.Message) }) {
			found = append(found, c)
		}
	}
	return found
}

// quotes reports whether message contains another, non-empty message.
func quotes(message, other string) bool { return other != "" && strings.Contains(message, other) }

// leaderOf describes the template's leader election Lease. It returns nil if the Lease is not in
// the input.
func (in *Input) leaderOf(template *unstructured.Unstructured) *Leader {
	election, _ := inventory.LeaseNames(template)
	for _, name := range election {
		g := in.objects[objectKey{inventory.KindLease, template.GetNamespace(), name}]
		if g == nil {
			continue
		}
		lease := g.object.(*coordinationv1.Lease)
		spec := lease.Spec
		renewed := convert.RenewedAt(lease)
		l := &Leader{Lease: name, Holder: ptr.Deref(spec.HolderIdentity, "")}
		if spec.RenewTime != nil && spec.LeaseDurationSeconds != nil && !in.now.IsZero() {
			l.Renewed = &renewed
			l.age = max(0, int64(in.now.Sub(renewed)/time.Second))
			l.Expired = l.age > int64(*spec.LeaseDurationSeconds)
		}
		pods := objectsOf[*corev1.Pod](in, template.GetNamespace())
		l.PodMissing = l.Holder != "" && in.live && !in.forbiddenKinds[KindPod] && !slices.ContainsFunc(pods, func(p *corev1.Pod) bool { return p.Name == podOf(l.Holder) })
		return l
	}
	return nil
}

// Overall returns the worst result among the templates, or Unknown if there are no templates.
func (s *Status) Overall() Recoverability {
	for _, worst := range []Recoverability{RecoverabilityNo, RecoverabilityUnknown, RecoverabilityPending} {
		if slices.ContainsFunc(s.Templates, func(t TemplateStatus) bool { return t.Starts == worst }) {
			return worst
		}
	}
	if len(s.Templates) == 0 {
		return RecoverabilityUnknown
	}
	return RecoverabilityYes
}
