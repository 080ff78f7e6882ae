package recorder

import (
	"fmt"
	"maps"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/views/changelog"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A weakening is a change with which a route loses a protection. The leader lists weakenings as numbered entries in the
// intent's Lease, and this file turns them into change records. Tenants can cause any number of them, so
// each namespace has a rate limit:
//
//  1. observe finds the entries that are new.
//  2. addToPending merges each one into the pending record of its namespace. Skipped numbers and lost details cause a Gap record.
//  3. takeDue releases that record when the limit allows it.
//
// The limit is a token bucket that is stored as a time. Each record moves tenant.restoredAt ahead by weakenedInterval, so
// a restoredAt that is three intervals away means that three records of the allowance are used.

const (
	// A namespace may write weakenedAllowance records, and regains one per weakenedInterval. It thus needs weeks to push
	// the records of others out of the log. The first weakenedBurst records are written at once. Later ones are at least
	// mergePeriod apart, and each combines the weakenings since the previous one.
	weakenedAllowance = 100
	weakenedBurst     = 10
	weakenedInterval  = 15 * time.Minute
	mergePeriod       = 45 * time.Second
	// droppedKey is the key in tenants that rate-limits the Gap records for dropped entries. It cannot collide with a
	// namespace, because clean returns no control characters.
	droppedKey = "\x00"
)

// weakenings decides the records of the change log's access chain.
type weakenings struct {
	// tenants is keyed by namespace. The empty key is for outputs whose access the leader did not compare.
	tenants map[string]*tenant
	// number and seenAt belong to the newest known entry of the Lease. All namespaces share one sequence of numbers, so
	// a skipped number does not show whose entry was dropped.
	number uint64
	seenAt time.Time
}

// tenant holds the rate limit and the pending record of one namespace.
type tenant struct {
	// number and checksum identify the tenant's newest known entry.
	number   uint64
	checksum string
	// restoredAt is when the tenant has its whole allowance again. pending is the record that the rate limit delays, or nil.
	restoredAt time.Time
	pending    *views.Change
	// chargedAt is the time of the last record.
	chargedAt time.Time
}

// charge counts one record against the rate limit.
func (t *tenant) charge(now time.Time) {
	t.restoredAt = now.Add(max(0, t.restoredAt.Sub(now)) + weakenedInterval)
	t.chargedAt = now
}

// delay returns how long the next record has to wait. The result can be negative.
func (t *tenant) delay(now time.Time) time.Duration {
	used := t.restoredAt.Sub(now)
	if used <= (weakenedBurst-1)*weakenedInterval {
		return 0
	}
	untilMerged := mergePeriod - now.Sub(t.chargedAt)
	untilAllowed := used - (weakenedAllowance-1)*weakenedInterval
	return max(untilMerged, untilAllowed)
}

func (w *weakenings) tenant(key string) *tenant {
	if w.tenants[key] == nil {
		w.tenants[key] = &tenant{}
	}
	return w.tenants[key]
}

// resume restores a namespace's newest known entry and rate limit from a stored record. Call it in the order of the chain.
func (w *weakenings) resume(c *views.Change) {
	if changelog.ChainOf(c) != views.ChainAccess || c.Reported == nil {
		return
	}
	t := w.tenant(c.Reported.Namespace)
	t.number = c.Reported.Number
	t.checksum = c.Checksum
	t.charge(c.Time.Time)
	w.number = max(w.number, t.number)
	w.seenAt = c.Time.Time
}

// observe takes the new entries of the Lease, and returns the records that are due.
func (w *weakenings) observe(now time.Time, entries []fencing.Weakening) (due []views.Change) {
	firstNew := w.firstNewEntries(entries)
	for i, e := range entries {
		if namespace := clean(e.Namespace); i >= firstNew[namespace] {
			firstNew[namespace] = i + 1 // only the key matters from here on; see hasEntries
			w.addToPending(now, w.tenant(namespace), &e)
			due = append(due, w.tenant(namespace).takeDue(now)...)
		}
	}

	for _, key := range slices.Sorted(maps.Keys(w.tenants)) {
		due = append(due, w.tenants[key].takeDue(now)...)
		// Forget a tenant that has its whole allowance again, but only once its entries have left the Lease, or they would be
		// recorded again. An empty list does not show that, because the Lease may not have been read yet.
		_, hasEntries := firstNew[key]
		if len(entries) > 0 && !hasEntries && w.tenants[key].restoredAt.Before(now) {
			delete(w.tenants, key)
		}
	}
	return due
}

// firstNewEntries maps each namespace to the index after its newest known entry. If that entry is gone, the namespace is
// absent and all its entries are new, because the Lease drops a namespace's oldest entries first.
func (w *weakenings) firstNewEntries(entries []fencing.Weakening) map[string]int {
	firstNew := map[string]int{}
	for i, e := range entries {
		if t := w.tenant(clean(e.Namespace)); t.number == e.Number && t.checksum == clean(e.Checksum) {
			firstNew[clean(e.Namespace)] = i + 1
		}
	}
	return firstNew
}

// flush returns all delayed records.
func (w *weakenings) flush(now time.Time) (due []views.Change) {
	for _, key := range slices.Sorted(maps.Keys(w.tenants)) {
		if t := w.tenants[key]; t.pending != nil {
			due = append(due, t.take(now))
		}
	}
	return due
}

// addToPending merges an entry into the tenant's next record.
func (w *weakenings) addToPending(now time.Time, t *tenant, entry *fencing.Weakening) {
	if entry.Number != w.number+1 {
		w.noteDropped(w.seenAt, now)
	}
	w.number = entry.Number
	w.seenAt = now
	t.number = entry.Number
	t.checksum = clean(entry.Checksum)

	hasEarlierEntry := t.pending != nil
	if !hasEarlierEntry {
		t.pending = &views.Change{Reported: &views.ReportedChange{Time: reportedTime(entry.Time), Namespace: clean(entry.Namespace)}}
	}
	reported := t.pending.Reported
	mergeWeakening(reported, entry, hasEarlierEntry)
	if reported.Incomplete {
		w.noteDropped(reported.Time.Time, now)
	}

	// Rebuild the record around the merged report. It becomes a Gap record if it names no namespace or no Ingress.
	*t.pending = newChange(views.ChangeWeakened, now, "", fmt.Sprintf("access was weakened in namespace %s", reported.Namespace))
	if reported.Namespace == "" || len(reported.Weakened) == 0 {
		*t.pending = newGap(gapAccessNotCompared, reported.Time.Time, now)
	}
	t.pending.Checksum = t.checksum
	t.pending.Reported = reported
}

// mergeWeakening adds an entry's Ingresses to a pending record, and marks the record as Incomplete if details are lost.
// hasEarlierEntry is false for a new record.
func mergeWeakening(reported *views.ReportedChange, entry *fencing.Weakening, hasEarlierEntry bool) {
	reported.Number = entry.Number
	// An entry without Ingresses means that access was not compared. One record cannot state both that and a weakening.
	recordNamesIngresses := len(reported.Weakened) > 0
	entryNamesIngresses := len(entry.Ingresses) > 0
	mixesNamedAndUnnamed := hasEarlierEntry && recordNamesIngresses != entryNamesIngresses
	reported.Incomplete = reported.Incomplete || entry.Truncated || mixesNamedAndUnnamed
	for _, in := range entry.Ingresses {
		next := views.WeakenedIngress{Name: clean(in.Name), Before: clean(in.Before), After: clean(in.After), Reason: clean(in.Reason), FieldManager: clean(in.FieldManager)}
		if !slices.Contains(reported.Weakened, next) {
			reported.Incomplete = reported.Incomplete || len(reported.Weakened) == fencing.MaxChangeNames
			reported.Weakened = listed(append(reported.Weakened, next))
		}
	}
}

// noteDropped creates or extends the pending Gap record for weakenings that have no record.
func (w *weakenings) noteDropped(from, now time.Time) {
	t := w.tenant(droppedKey)
	if t.pending != nil && t.pending.Gap.From.Time.Before(from) {
		from = t.pending.Gap.From.Time
	}
	t.pending = new(newGap(gapWeakeningsDropped, from, now))
}

func (t *tenant) takeDue(now time.Time) []views.Change {
	if t.pending == nil || t.delay(now) > 0 {
		return nil
	}
	return []views.Change{t.take(now)}
}

// take releases the pending record. The record gets the current time, so that a reader who polls for new records finds it.
func (t *tenant) take(now time.Time) views.Change {
	due := *t.pending
	due.Time = metav1.NewMicroTime(now.UTC().Truncate(time.Microsecond))
	t.pending = nil
	t.charge(now)
	if delay := t.delay(now); delay > mergePeriod {
		due.Message = fmt.Sprintf("the limit for such records is reached, so the next one is delayed by up to %s", delay.Round(time.Second))
	}
	return due
}
