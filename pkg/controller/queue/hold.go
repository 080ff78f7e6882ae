package queue

import (
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// These delays bound the work that a lasting failure causes.
var (
	quickBackoff  = backoff.Exponential{Initial: time.Second, Max: 5 * time.Second}
	mediumBackoff = backoff.Exponential{Initial: 5 * time.Second, Max: time.Minute}
	slowBackoff   = backoff.Exponential{Initial: 5 * time.Second, Max: 5 * time.Minute}
	// timeoutBackoff paces the retries after a check has timed out. Such a retry can block the queue for the whole
	// timeout again, so the first delay is as long as that timeout.
	timeoutBackoff = backoff.Exponential{Initial: 30 * time.Second, Max: 5 * time.Minute}
)

// reportRejectionAfter is how long a pod's rejection may stay pending before it is reported.
const reportRejectionAfter = 30 * time.Second

// never is the time of something that is not scheduled.
var never = time.Unix(1<<40, 0)

// hold is a failure, with the schedule of its retry. Its methods accept nil, which means that nothing has failed.
//
// A held object stays in use in its earlier revision. If a custom template lists server addresses from that object, they go
// stale, and another pod may receive them.
type hold struct {
	failure *build.Failure
	// failures counts the consecutive failures, and at is the time of the last one.
	failures int
	at       time.Time
	// woken means that something has changed since the last attempt began, and may have fixed the failure.
	woken bool
}

// after returns the hold that follows another failure.
func (h *hold) after(failure *build.Failure, now time.Time) *hold {
	if h == nil {
		h = &hold{}
	}
	return &hold{failure: failure, failures: h.failures + 1, at: now, woken: h.woken}
}

// isCostly reports whether finding a failure takes a timeout or a failed reload. Such a failure can also be the fault
// of the node that HAProxy runs on.
func isCostly(f *build.Failure) bool { return f.Undecided || f.Reason == ReasonLoadFailed }

// isCheap reports whether something has failed, and the failure is not costly to find again.
func (h *hold) isCheap() bool { return h != nil && !isCostly(h.failure) }

func (h *hold) hasReason(reason string) bool { return h != nil && h.failure.Reason == reason }

// lacksRoom reports whether the capacity check has refused the change.
func (h *hold) lacksRoom() bool { return h.hasReason(string(model.ReasonCapacityExceeded)) }

// breaksPath reports whether the change is an edit of an Ingress that would take a working path offline.
// Only another change can end such a hold, so it has no timer. See Machine.scheduleChanges.
func (h *hold) breaksPath() bool { return h.hasReason(string(model.ReasonWouldBreakPath)) }

func (h *hold) wake() {
	if h != nil {
		h.woken = true
	}
}

func (h *hold) wakeIfCheap() {
	if h.isCheap() {
		h.woken = true
	}
}

// begin notes the start of a retry. The retry covers all changes so far, so only a later change wakes the hold again.
func (h *hold) begin() {
	if h != nil {
		h.woken = false
	}
}

// expire makes the retry due, because the failure was found under other conditions, such as an earlier base.
// It keeps the failure, and resets its count and time.
func (h *hold) expire() {
	if h != nil {
		*h = hold{failure: h.failure}
	}
}

// isExpired reports whether no attempt has failed since the last call of expire.
func (h *hold) isExpired() bool { return h != nil && h.failures == 0 }

// dueAt returns the time at which a held change is tried again.
// A woken hold is retried soon even if its failure is costly, because the failure may have been fixed. A change that pods
// could not load is retried only if its hold is woken.
func (h *hold) dueAt() time.Time {
	pace := slowBackoff
	switch {
	case h == nil, h.breaksPath():
		return never
	case h.woken && h.isCheap():
		pace = quickBackoff
	case h.woken, h.hasReason(ReasonWouldRemoveRoutes): // the removal check also depends on endpoints, whose changes do not set woken
		pace = mediumBackoff
	case h.failure.Undecided: // for example, the check has timed out
		pace = timeoutBackoff
	case h.hasReason(ReasonLoadFailed):
		return never
	}
	return h.at.Add(pace.Delay(h.failures))
}

// retryBlockedAt returns the time at which a blocked leader tries again.
func (h *hold) retryBlockedAt() time.Time {
	switch {
	case h == nil:
		return never
	case h.woken:
		return h.at.Add(quickBackoff.Delay(h.failures))
	}
	return h.at.Add(mediumBackoff.Delay(h.failures))
}

// reportAt returns the time at which Machine.pendingRejection is reported.
func (h *hold) reportAt() time.Time {
	if h == nil {
		return never
	}
	return h.at.Add(reportRejectionAfter)
}
