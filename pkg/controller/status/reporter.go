package status

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/health"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

// These messages are constant, so that frequent outputs do not cause status writes.
const (
	messageAccepted = "The configuration rendered and passed haproxy -c."
	messageRetained = "The last acknowledged configuration is stored and verified."
)

// Reasons of events. Their comments appear in docs/reference/conditions.md, like those of all reasons.
const (
	// EventDocuments means that an HTTP resource cannot be fetched, or that its response was
	// rejected. The last accepted content stays in use.
	EventDocuments = "HTTPResourcesNotCurrent"
	// EventWatches means that a watched resource cannot be listed or watched, so it is rendered
	// from cached objects.
	EventWatches = string(fleetstatus.ReasonWatchesFailing)
	// EventDamaged means that the leader found a checkpoint modified or deleted. It is also emitted
	// on the RetainedCheckpoint.
	EventDamaged = "CheckpointDamaged"
	// EventRepaired means that the leader has published a damaged checkpoint again. It is also
	// emitted on the RetainedCheckpoint.
	EventRepaired = "CheckpointRepaired"
	// EventOwnersLost means that a new leader could not find out who last owned the contested hosts in the message.
	// It is also emitted on the DeploymentIntent.
	EventOwnersLost = "HostOwnersLost"
	// EventPodFailed means that a proxy pod rejected a configuration, or that three attempts in a row to
	// apply one failed. Failed attempts do not count for a pod that is terminating, or that is starting
	// and less than two minutes old.
	EventPodFailed = "DeploymentFailed"

	// EventChangesHeld means that the configuration uses an earlier revision of the inputs in the message.
	// It is also emitted on the DeploymentIntent.
	EventChangesHeld = "ChangesHeld"
	// EventCanaryPassed means that a new template revision passed its canary. The message says how many requests were observed.
	EventCanaryPassed = "CanaryPassed"
	// EventChangeHeld means that the newest revision of an input has failed and is held.
	// It is emitted on that object. If the input is an HTTP resource, or the error involves another namespace,
	// the error is reported on the template.
	EventChangeHeld = "ChangeHeld"
)

// Reasons of conditions. Those of failures are also the reasons of their events.
const (
	// ReasonAccepted means that Validated or InputsAccepted is True. The message of Validated
	// includes HAProxy's warnings.
	ReasonAccepted = "Accepted"
	// ReasonAsExpected means that the condition is True, and no action is needed.
	ReasonAsExpected = string(fleetstatus.ReasonAsExpected)
	// ReasonNotCurrent means that HTTPResourcesCurrent is False, because an HTTP resource cannot be
	// fetched and its cached content is used.
	ReasonNotCurrent = "HTTPResourcesNotCurrent"
	// ReasonHeld means that InputsAccepted is False, because the changes in the message are held.
	ReasonHeld = "ChangesHeld"
	// ReasonNotRetained means that Retained is False, because the checkpoint could not be stored.
	// The message has the cause.
	ReasonNotRetained = "CheckpointNotStored"

	// ReasonInputsNotStored means that InputsStored is False, because a Secret with last known good inputs
	// cannot be written, or because a new leader found one missing or damaged.
	ReasonInputsNotStored = "InputsNotStored"

	// ReasonAboveHighWaterMark means that CapacityAvailable is False, because the configuration is so
	// close to its size limit that new routes may be refused.
	ReasonAboveHighWaterMark = "AboveHighWaterMark"
)

const (
	// MaxListedInputs bounds the names in the InputsAccepted condition.
	MaxListedInputs = 50
)

// ReporterConfig says where a Reporter reports. The caller runs the two writers.
type ReporterConfig struct {
	Template  *v1alpha1.HAProxyTemplateConfig
	Events    EventRecorder
	Status    *TemplateWriter
	Health    *health.Health
	Metrics   *Metrics
	Ingresses *IngressWriter
	Endpoints contents.Lookup
}

// Reporter reports the state of one term through conditions, events, metrics and /healthz.
type Reporter struct {
	ReporterConfig

	// Only Report's goroutine uses the following fields. lastEvent has the text of the last event about each
	// condition. notified has the hash of each held revision for which an event was emitted.
	lastEvent  map[string]string
	notified   map[queue.Key]string
	lastOutput *build.BuiltOutput
	// endpointProblems and staleReferences are the last reported problems that no output has.
	endpointProblems   []model.Problem
	staleReferences    []model.Problem
	endpointsCountedAt time.Time

	// blocked is true while the last reported state has no usable output.
	blocked atomic.Bool

	// retentionMu guards retention, the last message about checkpoints.
	retentionMu sync.Mutex
	retention   string
}

// NewReporter returns the Reporter of a term.
func NewReporter(config ReporterConfig) *Reporter {
	return &Reporter{ReporterConfig: config, lastEvent: map[string]string{}}
}

// IsBlocked reports whether the last reported state has no usable output.
func (r *Reporter) IsBlocked() bool { return r.blocked.Load() }

// LastOutput returns the last reported output, or nil. It must not be called concurrently with Report.
func (r *Reporter) LastOutput() *build.BuiltOutput { return r.lastOutput }

// Event emits an event on the template.
func (r *Reporter) Event(eventType, reason, message string) {
	r.Events.Event(r.Template, eventType, reason, message)
}

// EventWithViews emits an event on the template, on its DeploymentIntent and, unless stored is
// nil, on the RetainedCheckpoint of stored. "kubectl describe" selects events by kind, name and
// UID, so each object needs its own copy. The API server cannot emit them, because it is
// read-only.
func (r *Reporter) EventWithViews(stored *v1alpha1.HAProxyCfg, eventType, reason, message string) {
	r.Event(eventType, reason, message)
	r.Events.Event(convert.IntentViewReference(r.Template.Namespace, r.Template.Name, string(r.Template.UID)), eventType, reason, message)
	if stored != nil {
		r.Events.Event(convert.CheckpointViewReference(stored.Namespace, stored.Name, string(stored.UID)), eventType, reason, message)
	}
}

// isNew reports whether text differs from the last one about the same subject, and remembers it.
func (r *Reporter) isNew(subject, text string) bool {
	changed := text != r.lastEvent[subject]
	r.lastEvent[subject] = text
	return changed
}

// Report reports a state. It must not be called concurrently.
//
// The same state is reported many times. Conditions and metrics are set each time, but isNew lets an event through only
// when its text has changed.
func (r *Reporter) Report(ctx context.Context, s State) {
	r.Metrics.observeState(s)
	r.blocked.Store(s.Blocked != nil)
	if s.Output != nil {
		r.reportRoutes(s.Output, s.StaleReferences)
	}

	r.emitWarnings(s)

	var conditions []metav1.Condition
	if documents, applies := r.documentsCondition(s); applies {
		conditions = append(conditions, documents)
	} else {
		r.Status.Remove(v1alpha1.ConditionHTTPResources)
	}

	conditions = append(conditions, r.heldCondition(s.Held, s.Output))
	if store, applies := r.storeCondition(s); applies {
		conditions = append(conditions, store)
	} else {
		r.Status.Remove(v1alpha1.ConditionInputsStored)
	}

	conditions = append(conditions, NewCondition(v1alpha1.ConditionLeaderElected, true, ReasonAsExpected, ""))

	// Leave the Validated condition unchanged until the newest template has been accepted or has failed.
	if failure := cmp.Or(s.TemplateFailure, s.Blocked, s.Degraded); failure != nil || s.NewestAccepted {
		r.Status.SetOverride(s.override())
		conditions = append(conditions, r.validatedCondition(ctx, s, failure))
	}

	for i := range conditions {
		conditions[i].ObservedGeneration = s.Template.Generation
	}

	r.Status.Set(conditions...)
}

// emitWarnings emits the events that are not tied to a condition. The methods that compute a condition emit the others.
func (r *Reporter) emitWarnings(s State) {
	r.reportIgnoredPin(s.Template)
	if text := s.WatchError; r.isNew(EventWatches, text) && text != "" {
		r.Event(corev1.EventTypeWarning, EventWatches, text)
	}
	if text := describeEarlierRevisions(s.HeldChanges); s.Output != nil && r.isNew(EventChangesHeld, text) && text != "" {
		r.EventWithViews(nil, corev1.EventTypeWarning, EventChangesHeld, text)
	}

	// The template gets its own event about a rejection, when its Validated condition changes.
	if s.CanaryPhase == queue.CanaryRejected && r.isNew(queue.ReasonCanaryFailed, s.Canary.Describe()) {
		view := convert.IntentViewReference(r.Template.Namespace, r.Template.Name, string(r.Template.UID))
		r.Events.Event(view, corev1.EventTypeWarning, queue.ReasonCanaryFailed, s.Canary.Describe())
	}
}

// reportIgnoredPin emits one event for each pin in strict mode.
func (r *Reporter) reportIgnoredPin(template *v1alpha1.HAProxyTemplateConfig) {
	pin := template.Annotations[v1alpha1.AnnotationPin]
	isIgnored := pin != "" && !template.Spec.Mode().HonorsPins()
	if r.isNew(v1alpha1.AnnotationPin, pin) && isIgnored {
		r.EventWithViews(nil, corev1.EventTypeWarning, string(fleetstatus.ReasonPinIgnored),
			"The annotation "+v1alpha1.AnnotationPin+" is ignored, because spec.recovery.strict is true. Remove it, or it takes effect when strict mode is turned off")
	}
}

// ReportPinned replaces Report in a pinned term. It removes the conditions about inputs, which such a term does not
// read, and leaves the status of Ingresses alone.
func (r *Reporter) ReportPinned(s State) {
	unusable := s.Pin.State == fleetstatus.PinUnusable
	r.blocked.Store(unusable)
	r.Metrics.Pinned.Set(1)
	r.Metrics.Blocked.Set(gaugeValue(unusable))
	problem := ""
	if unusable {
		problem = s.Pin.Message
	}

	r.Health.Set(health.ComponentDeploy, problem)

	r.Status.Remove(
		v1alpha1.ConditionInputsAccepted,
		v1alpha1.ConditionInputsStored,
		v1alpha1.ConditionHTTPResources,
		v1alpha1.ConditionCapacityAvailable,
	)

	elected := NewCondition(v1alpha1.ConditionLeaderElected, true, ReasonAsExpected, "")
	elected.ObservedGeneration = s.Generation
	r.Status.Set(
		elected,
		metav1.Condition{
			Type: v1alpha1.ConditionValidated, Status: metav1.ConditionUnknown, ObservedGeneration: s.Generation,
			Reason: string(fleetstatus.ReasonPinned), Message: "The template is not rendered while the fleet is pinned.",
		},
	)
}

// minRecountInterval keeps the many steps of one change from each resolving the endpoints of all Services.
const minRecountInterval = 10 * time.Second

// reportRoutes reports the problems of an output and of its current endpoints, if they have changed. Streamed
// endpoints do not wake the loop, so their problems can take about a minute to appear.
func (r *Reporter) reportRoutes(output *build.BuiltOutput, staleReferences []model.Problem) {
	isUnchanged := output == r.lastOutput && slices.Equal(staleReferences, r.staleReferences)
	if isUnchanged && time.Since(r.endpointsCountedAt) < minRecountInterval {
		return
	}

	r.endpointsCountedAt = time.Now()
	omitted, endpointProblems := output.Services.Omitted(r.Endpoints)
	r.Metrics.OmittedEndpoints.Set(float64(omitted))
	if isUnchanged && slices.Equal(endpointProblems, r.endpointProblems) {
		return
	}

	r.lastOutput = output
	r.endpointProblems = endpointProblems
	r.staleReferences = staleReferences
	report := output.Routes
	report.Problems = slices.Concat(report.Problems, endpointProblems, staleReferences)
	r.Metrics.observeProblems(report)
	r.Ingresses.Report(report)
}

// validatedCondition describes the newest template. failure is nil if it is accepted.
func (r *Reporter) validatedCondition(ctx context.Context, s State, failure *build.Failure) metav1.Condition {
	if failure == nil {
		message := messageAccepted
		if len(s.Output.Check.Warnings) > 0 {
			message += " HAProxy warns: " + strings.Join(s.Output.Check.Warnings, "; ")
		}

		r.Health.Set(health.ComponentRender, "")
		if r.isNew(v1alpha1.ConditionValidated, message) {
			r.Event(corev1.EventTypeNormal, ReasonAccepted, message)
		}
		return NewCondition(v1alpha1.ConditionValidated, true, ReasonAccepted, textutil.Truncate(message, MaxMessageBytes))
	}

	message := describeFailure(s, failure)
	r.Health.Set(health.ComponentRender, failure.Reason+": "+message)
	if r.isNew(v1alpha1.ConditionValidated, failure.Reason+": "+message) {
		r.Event(corev1.EventTypeWarning, failure.Reason, message)
		logger := klog.LoggerWithValues(klog.FromContext(ctx), "reason", failure.Reason)
		switch {
		case s.Blocked != nil:
			logger.Error(errors.New(message), "Rendered no valid configuration, so the proxies keep their routes")
		case s.TemplateFailure != nil:
			logger.Error(errors.New(message), "The newest template is invalid, so the last known good one is used")
		default:
			logger.Error(errors.New(message), "Some changes are not deployed")
		}
	}
	return NewCondition(v1alpha1.ConditionValidated, false, failure.Reason, message)
}

// describeFailure returns the message of a False Validated condition, with the command for an override if there is one.
func describeFailure(s State, failure *build.Failure) string {
	message := s.explain(failure)
	if blocked := s.Blocked; blocked != nil && s.TemplateHeld {
		message += ". The last known good template also fails: " + textutil.Truncate(blocked.Message, MaxMessageBytes)
	}
	if override := s.override(); override != "" {
		message += ". " + overrideAdvice(s, failure) + ": " + v1alpha1.OverrideCommand(s.Template, override)
	}
	return message
}

func overrideAdvice(s State, failure *build.Failure) string {
	switch {
	case s.Upgrading && s.Blocked != nil:
		return "An override deploys it anyway, at the risk of an outage"
	case s.isLockout(failure) && !s.Upgrading && s.Deployed == nil: // for example, the fleet was resumed after a rollback
		return "The canary included all waiting changes of Ingresses. Fix the template, or if an Ingress is the cause, override the canary"
	case s.isLockout(failure):
		return "If you intend this, set spec.rollout.ignoreTraffic, or override the canary"
	case failure.Reason == queue.ReasonCanaryFailed:
		return "Fix the template or its probes, or repeat the canary without probes"
	}
	return "Fix the input, or accept this loss"
}

// documentsCondition returns the HTTPResourcesCurrent condition. It is False while cached content is used because a
// fetch fails. It does not apply to a template without HTTP resources.
func (r *Reporter) documentsCondition(s State) (_ metav1.Condition, applies bool) {
	const conditionType = v1alpha1.ConditionHTTPResources
	text := s.FetchError
	if r.isNew(conditionType, text) && text != "" {
		r.Event(corev1.EventTypeWarning, EventDocuments, text)
	}

	switch {
	case text != "":
		return NewCondition(conditionType, false, ReasonNotCurrent, textutil.Truncate(text, MaxMessageBytes)), true
	case len(s.Template.Spec.HTTPResources) == 0:
		return metav1.Condition{}, false
	}
	return NewCondition(conditionType, true, ReasonAsExpected, ""), true
}

// describeEarlierRevisions returns the message of the ChangesHeld event, or "" if no earlier revision is in use.
func describeEarlierRevisions(held []fleetstatus.HeldChange) string {
	var names []string
	for _, h := range held {
		if h.EarlierRevision {
			names = append(names, h.Input+" ("+h.Reason+")")
		}
	}
	if len(names) == 0 {
		return ""
	}
	return "Using the last known good version of: " + strings.Join(names, "; ") + "."
}

// heldCondition lists the held changes of objects and HTTP resources. Each one gets an event per revision.
func (r *Reporter) heldCondition(entries []queue.Held, output *build.BuiltOutput) metav1.Condition {
	r.reportNewlyHeld(entries, output)
	if len(entries) == 0 {
		return NewCondition(v1alpha1.ConditionInputsAccepted, true, ReasonAccepted, "")
	}

	var names []string
	for _, e := range entries[:min(len(entries), MaxListedInputs)] {
		names = append(names, e.Key.String())
	}

	names = textutil.Abridge(names, MaxListedInputs, len(entries))
	first := entries[0]
	message := fmt.Sprintf("Held: %s. %s: %s", strings.Join(names, "; "), first.Key,
		textutil.Truncate(cmp.Or(first.Message, first.Reason), MaxMessageBytes))
	return NewCondition(v1alpha1.ConditionInputsAccepted, false, ReasonHeld, message)
}

// reportNewlyHeld emits an event for each held revision that has not had one.
func (r *Reporter) reportNewlyHeld(entries []queue.Held, output *build.BuiltOutput) {
	notified := make(map[queue.Key]string, len(entries))
	for _, e := range entries {
		// Two kinds of entries get no event. One without a message was reported by the previous leader. One without a hash
		// has a newer revision that is still untried, so it keeps the hash of its last event.
		notified[e.Key] = cmp.Or(e.Hash, r.notified[e.Key])
		if e.Message == "" || notified[e.Key] == r.notified[e.Key] {
			continue
		}

		r.reportHeld(e, consequenceOf(e, output))
	}

	r.notified = notified
}

// consequenceOf says what a hold means for an object. output may be nil.
func consequenceOf(held queue.Held, output *build.BuiltOutput) string {
	switch {
	case held.New == nil:
		return "stays in use, because its deletion is held: "
	case held.Old == nil:
		return "is held and not used: "
	}

	name := model.Object{Kind: held.New.GetKind(), Namespace: held.Key.Namespace, Name: held.Key.Name}
	closesRoutes := func(p model.Problem) bool { return p.Object == name && p.Reason == model.ReasonAccessRuleRejected }
	role := render.TraitsOf(held.New).Role
	isKeptCertificate := held.Old == held.New
	affectsAccess := role != model.RoleOther || name.Kind == "Secret" && !isKeptCertificate
	switch {
	case output != nil && slices.ContainsFunc(output.Routes.Problems, closesRoutes):
		return "is held, and its requests get 403: "
	case affectsAccess && role != model.RoleRoutes:
		return "is held, and its last known good version stays in use, except that routes are closed if the edit could restrict their access: "
	}
	return "is held, and its last known good version stays in use: "
}

// reportHeld emits the ChangeHeld event. Tenants read the events of their objects, so an error that names an object of
// another namespace goes to the template.
func (r *Reporter) reportHeld(held queue.Held, consequence string) {
	message := held.Message
	isDocument := held.Key.Resource == render.DocumentResource
	isForeign := func(key queue.Key) bool { return key.Namespace != "" && key.Namespace != held.Key.Namespace }
	if isDocument || slices.ContainsFunc(held.Suspects, isForeign) {
		r.Event(corev1.EventTypeWarning, EventChangeHeld, held.Key.String()+" "+consequence+message)
		message = "the error involves another namespace; ask the operator to read the ChangeHeld event of the template"
	}
	if !isDocument {
		r.Events.Event(cmp.Or(held.New, held.Old), corev1.EventTypeWarning, EventChangeHeld, "This object "+consequence+message)
	}
}

// storeCondition describes the Secrets that hold the last known good inputs. Without an output, it applies only if they have a problem.
func (r *Reporter) storeCondition(s State) (_ metav1.Condition, applies bool) {
	const conditionType = v1alpha1.ConditionInputsStored
	text := textutil.Truncate(strings.Join(s.StoreProblems, "; "), MaxMessageBytes)
	if s.Output != nil && r.isNew(conditionType, text) && text != "" {
		r.Event(corev1.EventTypeWarning, ReasonInputsNotStored, text)
	}

	switch {
	case text != "":
		return NewCondition(conditionType, false, ReasonInputsNotStored, text), true
	case s.Output == nil:
		return metav1.Condition{}, false
	}
	return NewCondition(conditionType, true, ReasonAsExpected, ""), true
}

// ReportCanaryResult counts the result of a template's canary.
func (r *Reporter) ReportCanaryResult(ctx context.Context, record *fencing.CanaryRecord, result fencing.CanaryResult) {
	r.Metrics.Canaries.WithLabelValues(string(result.Outcome)).Inc()
	klog.FromContext(ctx).Info("Canary ended", "generation", record.Generation, "pod", record.PodName, "outcome", result.Outcome,
		"reason", result.Reason, "detail", result.Detail)
	if result.Outcome == fencing.CanaryPassed {
		r.Event(corev1.EventTypeNormal, EventCanaryPassed,
			fmt.Sprintf("%s passed its canary on pod %s: %s", record.Subject(), record.PodName, result.Detail))
	}
}

// ReportRestoreProblems emits an event about missing or damaged input Secrets. The condition
// shows them only until the leader has rewritten the Secrets.
func (r *Reporter) ReportRestoreProblems(problems []string) {
	if len(problems) > 0 {
		r.Event(corev1.EventTypeWarning, ReasonInputsNotStored, strings.Join(problems, "; "))
	}
}

// ReportRetention reports why the acknowledged output has no checkpoint. An empty problem
// means that it has one.
func (r *Reporter) ReportRetention(problem string) {
	r.retentionMu.Lock()
	defer r.retentionMu.Unlock()
	r.Health.Set(health.ComponentRetention, problem)
	eventType := corev1.EventTypeNormal
	reason := ReasonAsExpected
	message := messageRetained
	if problem != "" {
		eventType = corev1.EventTypeWarning
		reason = ReasonNotRetained
		message = textutil.Truncate(problem, MaxMessageBytes)
	}
	if message == r.retention {
		return
	}

	isInitialSuccess := problem == "" && r.retention == ""
	if !isInitialSuccess {
		r.Event(eventType, reason, message)
	}

	r.retention = message
	r.Status.Set(NewCondition(v1alpha1.ConditionRetained, problem == "", reason, message))
}

// Reset clears the metrics and health of a term that has ended.
func (r *Reporter) Reset() {
	r.Metrics.reset()
	for _, component := range []string{health.ComponentRender, health.ComponentDeploy, health.ComponentRetention} {
		r.Health.Set(component, "")
	}
}
