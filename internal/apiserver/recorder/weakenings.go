package recorder

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A weakening is a change with which a route loses a protection. The leader lists weakenings as numbered entries in the
// intent's Lease, and this file turns them into change records. Tenants can cause any number of them, so
// each namespace has a rate limit:
//
//  1. observe finds the entries that are new.
//  2. addToPending merges each one into the pending record of its namespace. Skipped numbers and lost details cause a Gap record.
//  3. takeDue releases that record when the limit allows it.

// droppedKey is the key in tenants that rate-limits the Gap records for dropped entries. It cannot collide with a
// namespace, because clean returns no control characters.
const droppedKey = "\x00"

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
	newestKnown weakeningID
	limit       rateLimit
	// pending is the record that the rate limit delays, or nil.
	pending *views.Change
}

// weakeningID identifies an entry of the Lease.
type weakeningID struct {
	number   uint64
	checksum string
}

func (w *weakenings) tenant(key string) *tenant {
	if w.tenants[key] == nil {
		w.tenants[key] = &tenant{}
	}
	return w.tenants[key]
}

// resume restores a namespace's newest known entry and rate limit from a stored record. Call it in the order of the chain.
func (w *weakenings) resume(c *views.Change) {
	if record.ChainOf(c) != views.ChainAccess || c.Reported == nil {
		return
	}
	t := w.tenant(c.Reported.Namespace)
	t.newestKnown = weakeningID{number: uint64(c.Reported.Number), checksum: c.Checksum}
	t.limit.charge(c.Time.Time, weakenedInterval)
	w.number = max(w.number, uint64(c.Reported.Number))
	w.seenAt = c.Time.Time
}

// observe takes the new entries of the Lease, and returns the records that are due.
func (w *weakenings) observe(now time.Time, entries []fencing.Weakening) (due []views.Change) {
	firstNew := w.firstNewEntries(entries)
	namespacesInLease := sets.New[string]()
	for i, e := range entries {
		namespace := clean(e.Namespace)
		namespacesInLease.Insert(namespace)
		if i >= firstNew[namespace] {
			w.addToPending(now, w.tenant(namespace), &e)
			due = append(due, w.tenant(namespace).takeDue(now)...)
		}
	}

	for _, key := range slices.Sorted(maps.Keys(w.tenants)) {
		due = append(due, w.tenants[key].takeDue(now)...)
		// Forget a tenant that has its whole allowance again, but only once its entries have left the Lease, or they would be
		// recorded again. An empty list does not show that, because the Lease may not have been read yet.
		hasLeftLease := len(entries) > 0 && !namespacesInLease.Has(key)
		if hasLeftLease && w.tenants[key].limit.isFull(now) {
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
		if known := w.tenant(clean(e.Namespace)).newestKnown; known.number == e.Number && known.checksum == clean(e.Checksum) {
			firstNew[clean(e.Namespace)] = i + 1
		}
	}
	return firstNew
}

// addToPending merges an entry into the tenant's next record.
func (w *weakenings) addToPending(now time.Time, t *tenant, entry *fencing.Weakening) {
	if entry.Number != w.number+1 {
		w.noteDropped(w.seenAt, now)
	}

	w.number = entry.Number
	w.seenAt = now
	t.newestKnown = weakeningID{number: entry.Number, checksum: clean(entry.Checksum)}

	hasEarlierEntry := t.pending != nil
	if !hasEarlierEntry {
		t.pending = &views.Change{Reported: &views.ReportedChange{Time: reportedTime(entry.Time), Namespace: clean(entry.Namespace)}}
	}

	reported := t.pending.Reported
	mergeWeakening(reported, entry, hasEarlierEntry)
	if reported.Incomplete {
		w.noteDropped(reported.Time.Time, now)
	}

	// Rebuild the record around the merged report. It becomes a Gap record if it names no namespace or no object.
	*t.pending = newChange(views.ChangeWeakened, now, "", fmt.Sprintf("access was weakened in namespace %s", reported.Namespace))
	if reported.Namespace == "" || len(reported.Weakened) == 0 {
		*t.pending = newGap(gapAccessNotCompared, reported.Time.Time, now)
	}

	t.pending.Checksum = t.newestKnown.checksum
	t.pending.Reported = reported
}

// mergeWeakening adds an entry's objects and causes to a pending record, and marks the record as Incomplete if details are lost.
// hasEarlierEntry is false for a new record.
func mergeWeakening(reported *views.ReportedChange, entry *fencing.Weakening, hasEarlierEntry bool) {
	reported.Number = int64(entry.Number)

	// One record cannot state both a weakening and that access was not compared.
	recordNotCompared := len(reported.Weakened) == 0
	mixesKinds := hasEarlierEntry && recordNotCompared != entry.NotCompared()
	reported.Incomplete = reported.Incomplete || entry.Truncated || mixesKinds
	for _, in := range entry.Objects {
		next := views.WeakenedRoute{
			Name:         clean(in.Name),
			Before:       clean(in.Before),
			After:        clean(in.After),
			Reason:       clean(in.Reason),
			FieldManager: clean(in.FieldManager),
		}
		if !slices.Contains(reported.Weakened, next) {
			reported.Incomplete = reported.Incomplete || len(reported.Weakened) == fencing.MaxChangeNames
			reported.Weakened = listed(append(reported.Weakened, next))
		}
	}

	omitted := int(reported.OmittedCauses) + min(max(0, entry.OmittedCauses), math.MaxInt32)
	for _, cause := range entry.Causes {
		switch next := changedObject(cause); {
		case slices.Contains(reported.Causes, next):
		case len(reported.Causes) < fencing.MaxChangeNames:
			reported.Causes = append(reported.Causes, next)
		default:
			omitted++
		}
	}

	reported.OmittedCauses = int32(min(omitted, math.MaxInt32))
}

// noteDropped creates or extends the pending Gap record for weakenings that have no record.
func (w *weakenings) noteDropped(from, now time.Time) {
	t := w.tenant(droppedKey)
	if t.pending != nil && t.pending.Gap.From.Time.Before(from) {
		from = t.pending.Gap.From.Time
	}
	t.pending = new(newGap(gapWeakeningsDropped, from, now))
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

func (t *tenant) takeDue(now time.Time) []views.Change {
	if t.pending == nil || t.limit.weakenedDelay(now) > 0 {
		return nil
	}
	return []views.Change{t.take(now)}
}

// take releases the pending record. The record gets the current time, so that a reader who polls for new records finds it.
func (t *tenant) take(now time.Time) views.Change {
	due := *t.pending
	due.Time = metav1.NewMicroTime(now.UTC().Truncate(time.Microsecond))
	t.pending = nil
	t.limit.charge(now, weakenedInterval)
	if delay := t.limit.weakenedDelay(now); delay > mergePeriod {
		due.Message = delayNotice(delay)
	}
	return due
}
