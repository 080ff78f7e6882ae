package recorder

import (
	"fmt"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// settleTime is how long a condition must differ from its last record before it is recorded again.
	// A normal change of leaders takes less time, and so causes no record.
	settleTime = 15 * time.Second
)

// health decides the Health records of one template. It is keyed by the type of the condition.
type health map[string]*conditionState

type conditionState struct {
	recorded metav1.ConditionStatus
	// differsSince is zero while the condition has the recorded status.
	differsSince time.Time
}

// newHealth assumes a healthy fleet, which therefore needs no record.
func newHealth() health {
	return health{
		views.ConditionRendering:   {recorded: metav1.ConditionTrue},
		views.ConditionServing:     {recorded: metav1.ConditionTrue},
		views.ConditionRecoverable: {recorded: metav1.ConditionTrue},
		record.ConditionFallback:   {recorded: metav1.ConditionFalse},
		record.ConditionPinned:     {recorded: metav1.ConditionFalse},
	}
}

// resume restores a condition's recorded status from a stored record. Pass the records oldest first.
func (h health) resume(c *views.Change) {
	if c.Condition != nil && h[c.Condition.Type] != nil {
		h[c.Condition.Type].recorded = c.Condition.Status
	}
}

// observe returns the records that are due. They omit the messages of conditions, because a message can quote a
// template, and could never be purged from a record.
func (h health) observe(now time.Time, o *inventory.Observation) (changes []views.Change) {
	changes = h.observePin(now, o)
	for _, c := range append([]metav1.Condition{fallbackOf(o.Status)}, o.Status.Conditions...) {
		state := h[c.Type]
		if state == nil {
			continue
		}

		// Recoverable is briefly False after every deployment, until the checkpoint is stored. Do not record that.
		pending := c.Type == views.ConditionRecoverable && o.Status.Recovery == views.IntentPending
		if pending && state.recorded != metav1.ConditionTrue {
			continue // keep differsSince, or frequent deployments would prevent the record of the return to True
		}
		if pending || c.Status == state.recorded {
			state.differsSince = time.Time{}
			continue
		}
		if state.differsSince.IsZero() {
			state.differsSince = now
		}
		if c.Type == record.ConditionFallback || now.Sub(state.differsSince) >= settleTime {
			change := newChange(views.ChangeHealth, state.differsSince, c.Reason, fmt.Sprintf("%s is %s (%s)", c.Type, c.Status, c.Reason))
			change.Condition = &views.ChangedCondition{Type: c.Type, Status: c.Status}
			changes = append(changes, change)
			*state = conditionState{recorded: c.Status}
		}
	}
	return changes
}

// observePin returns a record if a pin was set or removed. Even a brief pin gets one. Moving the pin to another checkpoint
// does not change the condition, so only the resulting deployment is recorded.
func (h health) observePin(now time.Time, o *inventory.Observation) []views.Change {
	status := metav1.ConditionFalse
	change := newChange(views.ChangeHealth, now, string(fleetstatus.ReasonAsExpected), "the pin was removed")
	if o.Status.Pin != nil {
		status = metav1.ConditionTrue
		change = newChange(views.ChangeHealth, now, string(fleetstatus.ReasonPinned), "the pin was set to "+o.Status.Pin.Value)
	}
	if h[record.ConditionPinned].recorded == status {
		return nil
	}

	h[record.ConditionPinned].recorded = status
	change.Condition = &views.ChangedCondition{Type: record.ConditionPinned, Status: status}
	return []views.Change{change}
}

// fallbackOf returns the Fallback condition, or the zero value if it is not known. It is True during a recovery from
// a checkpoint, and while the fleet runs the proven template because the newest one is held.
func fallbackOf(s *views.DeploymentIntentStatus) metav1.Condition {
	// Only a held template counts. Otherwise a tenant could flood the log with held objects, and get other records pruned.
	isTemplate := func(held views.HeldChange) bool { return held.Input.Type == views.InputTemplate }
	switch source := s.StartFrom; {
	case s.Active != nil || s.Recovery == views.IntentRecovering:
		return metav1.Condition{Type: record.ConditionFallback, Status: metav1.ConditionTrue, Reason: string(views.SourceCheckpoint)}
	case source == views.SourceProvenInputs && slices.ContainsFunc(s.Held, isTemplate):
		return metav1.Condition{Type: record.ConditionFallback, Status: metav1.ConditionTrue, Reason: string(source)}
	case source != views.SourceFreshRender && source != views.SourceProvenInputs:
		return metav1.Condition{}
	}
	return metav1.Condition{Type: record.ConditionFallback, Status: metav1.ConditionFalse, Reason: string(views.SourceFreshRender)}
}
