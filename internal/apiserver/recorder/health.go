package recorder

import (
	"cmp"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/api/meta"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// settleTime is how long a condition must differ from its last record before it is recorded again.
// A normal change of leaders takes less time, and so changes no condition in the log.
const settleTime = 15 * time.Second

// health decides the Health records of one template. They describe its conditions, its pin and its leader.
type health struct {
	// conditions is keyed by the type of the condition.
	conditions map[string]*conditionState
	// pin and term are the last records about them.
	pin, term views.Change
	termLimit rateLimit
}

type conditionState struct {
	recorded metav1.ConditionStatus
	// differsSince is zero while the condition has the recorded status.
	differsSince time.Time
	limit        rateLimit
}

// newHealth assumes a healthy fleet, which therefore needs no record.
func newHealth() health {
	return health{conditions: map[string]*conditionState{
		views.ConditionRendering:   {recorded: metav1.ConditionTrue},
		views.ConditionServing:     {recorded: metav1.ConditionTrue},
		views.ConditionRecoverable: {recorded: metav1.ConditionTrue},
		record.ConditionFallback:   {recorded: metav1.ConditionFalse},
	}}
}

// resume rebuilds the state from a stored record. Pass the records oldest first.
func (h *health) resume(c *views.Change) {
	switch {
	case c.Condition == nil && c.Reason == reasonLeaderElected:
		h.term = *c
		h.termLimit.charge(c.Time.Time, healthInterval)
	case c.Condition == nil:
	case c.Condition.Type == record.ConditionPinned:
		h.pin = *c
	case h.conditions[c.Condition.Type] != nil:
		state := h.conditions[c.Condition.Type]
		state.recorded = c.Condition.Status
		state.limit.charge(c.Time.Time, healthInterval)
	}
}

// observe returns the records that are due.
func (h *health) observe(now time.Time, o *inventory.Observation) []views.Change {
	return slices.Concat(h.observePin(now, o.Status.Pin), h.observeTerm(now, o.Status.Intent, o.Intent.LeaderSince), h.observeConditions(now, o.Status))
}

// observePin returns a record if a pin was set, changed or removed. Even a brief pin gets one. pin may be nil.
func (h *health) observePin(now time.Time, pin *views.Pin) []views.Change {
	change := describePin(now, pin)
	wasPinned := h.pin.Reason == string(fleetstatus.ReasonPinned)
	isRecorded := change.Summary == h.pin.Summary && change.Message == h.pin.Message
	staysUnpinned := pin == nil && !wasPinned
	if isRecorded || staysUnpinned {
		return nil
	}

	h.pin = change
	return []views.Change{change}
}

// observeTerm returns a record if another term has claimed the intent, which may be nil. Terms that end while the
// rate limit applies get none, and show only as a jump of the epoch. So do those that only the pin began, for which
// leaderSince is an earlier epoch.
func (h *health) observeTerm(now time.Time, intent *views.Intent, leaderSince uint64) []views.Change {
	if intent == nil || now.Before(h.termLimit.allowedAt(healthAllowance, healthInterval)) {
		return nil
	}

	change := newChange(views.ChangeHealth, now, reasonLeaderElected, describeTerm(intent.Holder, cmp.Or(int64(leaderSince), intent.Epoch)))
	if change.Summary == h.term.Summary {
		return nil
	}

	change.Message = chargeHealth(&h.termLimit, now)
	h.term = change
	return []views.Change{change}
}

// observeConditions omits the messages of conditions, because a message can quote a template, and could never be
// purged from a record.
func (h *health) observeConditions(now time.Time, s *views.DeploymentIntentStatus) (changes []views.Change) {
	for _, c := range append([]metav1.Condition{fallbackOf(s)}, s.Conditions...) {
		state := h.conditions[c.Type]
		if state == nil {
			continue
		}

		// Recoverable is briefly False after every deployment, until the checkpoint is stored. Do not record that.
		awaitsCheckpoint := c.Type == views.ConditionRecoverable && s.Recovery == views.IntentPending
		if awaitsCheckpoint && state.recorded != metav1.ConditionTrue {
			continue // keep differsSince, or frequent deployments would prevent the record of the return to True
		}

		repeatsPin := c.Reason == string(fleetstatus.ReasonPinned) // observePin records the pin itself
		if awaitsCheckpoint || repeatsPin || c.Status == state.recorded {
			state.differsSince = time.Time{}
			continue
		}
		if state.differsSince.IsZero() {
			state.differsSince = now
		}

		hasSettled := c.Type == record.ConditionFallback || now.Sub(state.differsSince) >= settleTime
		at := timeutil.Latest(state.differsSince, state.limit.allowedAt(healthAllowance, healthInterval))
		if !hasSettled || now.Before(at) {
			continue
		}

		change := newChange(views.ChangeHealth, at, c.Reason, describeCondition(c, s))
		change.Condition = &views.ChangedCondition{Type: c.Type, Status: c.Status}
		change.Message = chargeHealth(&state.limit, at)
		changes = append(changes, change)
		*state = conditionState{recorded: c.Status, limit: state.limit}
	}
	return changes
}

// chargeHealth counts a record against a limit. It returns a message for the record if the next one has to wait.
func chargeHealth(limit *rateLimit, at time.Time) string {
	limit.charge(at, healthInterval)
	if delay := limit.allowedAt(healthAllowance, healthInterval).Sub(at); delay > 0 {
		return delayNotice(delay)
	}
	return ""
}

// fallbackOf returns the Fallback condition, or the zero value if it is not known. It is True during a recovery from
// a checkpoint, and while the fleet runs the last known good template because the newest one is held.
func fallbackOf(s *views.DeploymentIntentStatus) metav1.Condition {
	// Only a held template counts. Otherwise a tenant could flood the log with held objects, and get other records pruned.
	switch source := s.StartFrom; {
	case s.Active != nil || s.Recovery == views.IntentRecovering:
		return metav1.Condition{Type: record.ConditionFallback, Status: metav1.ConditionTrue, Reason: string(views.SourceCheckpoint)}
	case source == views.SourceProvenInputs && heldTemplate(s) != nil:
		return metav1.Condition{Type: record.ConditionFallback, Status: metav1.ConditionTrue, Reason: string(source)}
	case source != views.SourceFreshRender && source != views.SourceProvenInputs:
		return metav1.Condition{}
	case !meta.IsStatusConditionTrue(s.Conditions, views.ConditionRendering):
		return metav1.Condition{} // source may be from the previous leader's report
	}
	return metav1.Condition{Type: record.ConditionFallback, Status: metav1.ConditionFalse, Reason: string(views.SourceFreshRender)}
}

// heldTemplate returns the hold of the newest template, or nil.
func heldTemplate(s *views.DeploymentIntentStatus) *views.HeldChange {
	at := slices.IndexFunc(s.Held, func(held views.HeldChange) bool { return held.Input.Type == views.InputTemplate })
	if at < 0 {
		return nil
	}
	return &s.Held[at]
}
