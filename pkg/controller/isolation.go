package controller

import (
	"cmp"
	"math/bits"
	"slices"
	"strconv"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/pkg/controller/render"
)

const (
	// spareChecks is how many checks a search may take beyond halving before what
	// is left of it is reported as held back.
	spareChecks = 8
	// firstRevisit and maxRevisit bound the pause until a rejected input is tried
	// again although it did not change: what it conflicted with may have.
	firstRevisit = time.Second
	maxRevisit   = 5 * time.Minute
)

// isolation decides which of the newest inputs are tried next, so that a refused
// input harms only its owner (design, section 6, step 4). It renders and checks
// nothing itself: the loop says what became of each attempt.
//
// A rejected input keeps its last accepted revision; without one it is left out.
// A deleted one is gone in every attempt.
type isolation struct {
	// accepted are the inputs of the last accepted output. At the start of a term
	// they are what this process saw accepted elsewhere, perhaps nothing.
	accepted render.Snapshot
	// proven says that accepted passed under the present template, and doubted
	// that this has to be known before any change can be blamed.
	proven, doubted bool
	// served says that the term has an accepted output.
	served bool
	// rejected are the inputs found to be refused, as they are now.
	rejected map[render.ObjectKey]*rejection
	// suspects are groups of changes of which some are refused. The last one is tried
	// next. What was refused together may be tried together again: the gate remembers
	// HAProxy's answer, so that it costs no other check.
	suspects [][]render.ObjectKey
	// checks counts the attempts of the search under way, and limit is after how
	// many the rest is reported. Without a search limit is zero, and checks means nothing.
	checks, limit int
	// expected are the inputs that the leader before held back.
	expected sets.Set[render.ObjectKey]
	// revisited is when a rejected input was last tried again.
	revisited time.Time
}

// rejection is one input that is held back.
type rejection struct {
	key render.ObjectKey
	// object is the input as it is now, nil while it is still being found out whether
	// it is refused.
	object *unstructured.Unstructured
	// cause is in the words of the template or of HAProxy.
	cause string
	// by is the left out input that this one depends on, if that is the cause.
	by render.ObjectKey
	// stale says that what was accepted has changed since.
	stale bool
	pause time.Duration
	due   time.Time
}

// attempt is what is rendered and checked next.
type attempt struct {
	// inputs are newest, without what is held back.
	inputs, newest render.Snapshot
	// added are the changes over what was accepted that a refusal can be blamed on.
	added   []render.ObjectKey
	changes map[render.ObjectKey]render.Change
	// deleted are accepted objects that are gone.
	deleted map[render.ObjectKey]*unstructured.Unstructured
}

// newIsolation begins a term with what this process saw accepted, and with what
// the leader before held back.
func newIsolation(accepted render.Snapshot, heldBefore []render.ObjectKey) *isolation {
	s := &isolation{accepted: accepted, rejected: map[render.ObjectKey]*rejection{}, expected: sets.New(heldBefore...)}
	if len(heldBefore) > 0 {
		s.suspects = [][]render.ObjectKey{heldBefore}
	}
	return s
}

// retemplate makes everything unproven, because the template is another one.
func (s *isolation) retemplate() {
	s.proven, s.doubted = false, false
	for _, r := range s.rejected {
		r.stale, r.due = true, time.Time{}
	}
}

// over is an attempt that adds nothing yet to what was accepted.
func (s *isolation) over(newest render.Snapshot) attempt {
	a := attempt{
		newest: newest, changes: map[render.ObjectKey]render.Change{}, deleted: map[render.ObjectKey]*unstructured.Unstructured{},
	}
	for _, c := range newest.Diff(s.accepted) {
		if c.New != nil {
			a.changes[c.Key] = c
		} else {
			a.deleted[c.Key] = c.Old
		}
	}
	return a
}

// only is an attempt at some changes, without those that depend on others.
func (s *isolation) only(newest render.Snapshot, keys []render.ObjectKey) attempt {
	a := s.over(newest)
	a.added = slices.Clone(keys)
	a.compose()
	return a
}

// next chooses what to try of the newest inputs: all changes that are not under
// suspicion, and if there are none, one group of those that are.
func (s *isolation) next(newest render.Snapshot, now time.Time) attempt {
	a := s.over(newest)
	s.forget(a.changes)
	s.revisit(now)
	suspected := sets.New(slices.Concat(s.suspects...)...)
	for key := range a.changes {
		if s.rejected[key] == nil && !suspected.Has(key) {
			a.added = append(a.added, key)
		}
	}
	switch {
	case s.doubted:
		if len(a.added) > 0 {
			s.suspects = slices.Insert(s.suspects, 0, a.added)
		}
		a.added = nil
	case len(a.added) == 0 && len(s.suspects) > 0:
		last := len(s.suspects) - 1
		a.added, s.suspects = s.suspects[last], s.suspects[:last]
	}
	for key, on := range a.compose() {
		if s.rejected[on] != nil {
			s.reject(a.changes[key], "it depends on "+nameOf(on)+", which is held back", on)
		} else if !suspected.Has(key) {
			s.suspects = slices.Insert(s.suspects, 0, []render.ObjectKey{key})
		}
	}
	return a
}

// compose makes the attempt's inputs: the newest ones, with the accepted revisions
// of everything that is not added. What depends on an input that is left out is not
// added either, so that nothing is opened that the input closed; it is returned with
// the input that it depends on.
func (a *attempt) compose() (dependent map[render.ObjectKey]render.ObjectKey) {
	back := map[render.ObjectKey]*unstructured.Unstructured{}
	missing := map[render.ObjectKey]*unstructured.Unstructured{}
	leave := func(c render.Change) {
		if back[c.Key] = c.Old; c.Old == nil {
			missing[c.Key] = c.New
		}
	}
	added := sets.New(a.added...)
	for key, c := range a.changes {
		if !added.Has(key) && !(c.Old == nil && isCritical(c.New)) {
			leave(c)
		}
	}
	dependent = map[render.ObjectKey]render.ObjectKey{}
	for len(missing) > 0 {
		more := dependents(a.added, a.changes, missing)
		clear(missing)
		for key, on := range more {
			dependent[key] = on
			leave(a.changes[key])
		}
		a.added = slices.DeleteFunc(a.added, func(key render.ObjectKey) bool { _, out := more[key]; return out })
	}
	a.inputs = a.newest.With(back)
	return dependent
}

// forget drops what was judged of revisions that are gone.
func (s *isolation) forget(changes map[render.ObjectKey]render.Change) {
	for key, r := range s.rejected {
		if now := changes[key].New; now == nil || !render.SameRevision(now, r.object) {
			delete(s.rejected, key)
		}
	}
	for key, r := range s.rejected {
		if r.by != (render.ObjectKey{}) && s.rejected[r.by] == nil {
			delete(s.rejected, key)
		}
	}
	kept := s.suspects[:0]
	for _, group := range s.suspects {
		group = slices.DeleteFunc(slices.Clone(group), func(key render.ObjectKey) bool { return changes[key].New == nil })
		if len(group) > 0 {
			kept = append(kept, group)
		}
	}
	if s.suspects = kept; len(kept) == 0 {
		s.limit = 0
	}
}

// revisit puts one rejected input under suspicion again whose conflict may be over.
func (s *isolation) revisit(now time.Time) {
	if next, due := s.nextRevisit(); len(s.suspects) == 0 && next != nil && !now.Before(due) {
		s.revisited = now
		s.suspects = [][]render.ObjectKey{{next.key}}
	}
}

// nextRevisit is the rejected input that is to be tried again next, if any, and when.
func (s *isolation) nextRevisit() (next *rejection, due time.Time) {
	for _, r := range s.rejected {
		if r.stale && r.by == (render.ObjectKey{}) && (next == nil || r.due.Before(due)) {
			next, due = r, r.due
		}
	}
	if earliest := s.revisited.Add(firstRevisit); due.Before(earliest) {
		due = earliest
	}
	return next, due
}

// revisitPause is the time until a rejected input is due to be tried again, zero
// if none will be.
func (s *isolation) revisitPause(now time.Time) time.Duration {
	next, due := s.nextRevisit()
	if next == nil {
		return 0
	}
	return max(due.Sub(now), time.Millisecond)
}

// divide puts the parts of a refused group under suspicion: what the refusal names
// comes last, else the newer half does.
func (s *isolation) divide(keys, named []render.ObjectKey, changes map[render.ObjectKey]render.Change) {
	others := slices.DeleteFunc(slices.Clone(keys), func(key render.ObjectKey) bool { return slices.Contains(named, key) })
	if len(named) > 0 && len(others) > 0 {
		for _, key := range named {
			s.suspects = append(s.suspects, []render.ObjectKey{key})
		}
		s.suspects = append(s.suspects, others)
		return
	}
	keys = slices.Clone(keys)
	slices.SortFunc(keys, func(a, b render.ObjectKey) int { return compareAge(changes[a], changes[b]) })
	half := (len(keys) + 1) / 2
	s.suspects = append(s.suspects, keys[half:], keys[:half])
}

// compareAge orders changes by when they were made. What others may depend on comes
// first of those made at once.
func compareAge(a, b render.Change) int {
	return cmp.Or(cmp.Compare(revisionOf(a.New), revisionOf(b.New)), cmp.Compare(a.Key.Resource, b.Key.Resource),
		cmp.Compare(a.Key.Namespace, b.Key.Namespace), cmp.Compare(a.Key.Name, b.Key.Name))
}

// revisionOf is an object's place in the order of all writes, as far as its version
// tells.
func revisionOf(o *unstructured.Unstructured) uint64 {
	version, _ := strconv.ParseUint(o.GetResourceVersion(), 10, 64) // others count as old
	return version
}

// accept notes that an attempt's output was accepted, by a check or by inheritance.
func (s *isolation) accept(a attempt, inherited bool) {
	s.accepted, s.proven, s.doubted = a.inputs, true, false
	for _, key := range a.added {
		delete(s.rejected, key)
	}
	if !inherited || len(a.deleted) > 0 {
		for _, r := range s.rejected {
			r.stale = true
		}
	}
	s.checks++
}

// refuse notes that an attempt has no valid output, why, and which of its inputs
// the refusal names. It reports false if no input can be blamed: then the fault is
// the template's, and everything is tried again when anything changes.
func (s *isolation) refuse(a attempt, cause string, named []render.ObjectKey, now time.Time) bool {
	s.checks++
	keys := slices.DeleteFunc(slices.Clone(a.added), func(key render.ObjectKey) bool {
		return a.changes[key].Old == nil && isCritical(a.changes[key].New)
	})
	switch {
	case len(keys) == 0 && !s.served && len(s.accepted) > 0:
		// What was accepted elsewhere is not accepted here, so each input is.
		s.accepted, s.suspects, s.doubted = nil, nil, true
		return true
	case len(keys) == 0 && s.leaveOut(a, named):
		return true
	case len(keys) == 0 && !s.proven && len(s.rejected) > 0:
		// Nothing passes without what the template before refused: this one may need it.
		clear(s.rejected)
		s.suspects, s.doubted = nil, false
		return true
	case len(keys) == 0:
		s.suspects, s.doubted = nil, false
		return false
	case s.limit == 0:
		s.checks, s.limit = 1, 2*bits.Len(uint(len(keys)))+spareChecks
	}
	switch {
	case !s.proven && len(named) > 0 && len(named) < len(keys) && s.checks <= spareChecks:
		// Some templates cannot be rendered without any object, so all the others are
		// tried first.
		s.suspects = append(s.suspects, named)
	case !s.proven:
		s.doubted = true
		s.suspects = append(s.suspects, keys)
	case len(keys) == 1:
		r := s.reject(a.changes[keys[0]], cause, render.ObjectKey{})
		r.due = now.Add(r.pause)
	default:
		s.divide(keys, named, a.changes)
	}
	return true
}

func (s *isolation) reject(c render.Change, cause string, by render.ObjectKey) *rejection {
	r := s.rejected[c.Key]
	if r == nil {
		r = &rejection{key: c.Key, object: c.New}
		s.rejected[c.Key] = r
	}
	r.cause, r.by, r.stale = cause, by, false
	r.pause = min(max(2*r.pause, firstRevisit), maxRevisit)
	return r
}

// isSearching reports that parts of a refused attempt have still to be tried.
func (s *isolation) isSearching() bool { return len(s.suspects) > 0 || s.doubted }

// isOverdue reports that the search has taken its checks, so that the rest is held
// back for now.
func (s *isolation) isOverdue() bool { return s.limit > 0 && s.checks >= s.limit }
