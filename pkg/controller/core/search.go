package core

import (
	"cmp"
	"slices"

	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// maxRefusalsPerNamespace is how many objects of a namespace must be refused individually for lack of capacity in one
// pass. After that, the namespace's other growing objects are refused in groups, without an attempt each.
const maxRefusalsPerNamespace = 3

// maxTimeouts is how many attempts of one pass may be Undecided before such groups are no longer split. If every check
// hangs, splitting would cost one timeout for each changed object.
const maxTimeouts = 6

// revision is a revision of an object that a search tries to add to the base, which is the set of inputs that is
// known to be valid.
type revision struct {
	key Key
	// object is the newest revision.
	object *Object
	// accepted marks a revision that was part of the last accepted output.
	accepted bool
	// replacement is the revision to try, if that is not the newest one.
	replacement *Object
}

// apply adds revisions to the base that held describes. See round.held.
func apply(held map[Key]*Object, revisions []revision) {
	for _, c := range revisions {
		if c.replacement != nil {
			held[c.key] = c.replacement
		} else {
			delete(held, c.key)
		}
	}
}

// compareRevisions puts accepted revisions first, because only a changed object can be at fault, and then older
// objects, because the newer of two conflicting objects is at fault.
func compareRevisions(a, b revision) int {
	if a.accepted != b.accepted {
		if a.accepted {
			return -1
		}
		return 1
	}
	// creationTimestamp has whole seconds, so the resourceVersion breaks ties.
	aVersion, _ := resourceVersion(a.object)
	bVersion, _ := resourceVersion(b.object)
	return cmp.Or(a.object.GetCreationTimestamp().Compare(b.object.GetCreationTimestamp().Time), cmp.Compare(aVersion, bVersion), a.key.Compare(b.key))
}

// search splits groups of revisions until each is accepted or is a single invalid
// object. It keeps their order, so every revision is validated together with all valid
// revisions before it.
type search struct {
	// pending are the revisions of the next pass.
	pending []revision
	// groups is a stack. The last group is tried next.
	groups []group
	passes int
	// worthRepeating means that a revision was accepted after another was rejected, so the rejected revision may be
	// valid in another pass.
	worthRepeating bool
	// nearlyFull is Output.NearlyFull of the base.
	nearlyFull bool
	// refusals counts, by namespace, the revisions of this pass that were tried alone and refused for lack of
	// capacity.
	refusals map[string]int
	// timeouts counts the attempts of this pass that were Undecided.
	timeouts int
}

type group struct {
	revisions []revision
	// splitAtSuspect means that the group was created by splitting at an object that an error named. If it fails too,
	// it is split in half, so that wrong hints cannot make the search linear.
	splitAtSuspect bool
}

// begin starts a pass.
func (s *search) begin(revisions []revision) {
	slices.SortFunc(revisions, compareRevisions)
	*s = search{passes: s.passes + 1, nearlyFull: s.nearlyFull, refusals: map[string]int{}}
	s.push(revisions, false)
}

func (s *search) push(revisions []revision, splitAtSuspect bool) {
	if len(revisions) > 0 {
		s.groups = append(s.groups, group{revisions, splitAtSuspect})
	}
}

// hasNext reports whether a group is left to try, and starts another pass if that may help.
func (s *search) hasNext(isHeld func(Key) bool) bool {
	if len(s.groups) == 0 && s.worthRepeating && s.passes < maxPasses {
		s.begin(slices.DeleteFunc(s.pending, func(c revision) bool { return !isHeld(c.key) }))
	}
	return len(s.groups) > 0
}

func (s *search) next() []revision { return s.groups[len(s.groups)-1].revisions }

// observe records the result of the group that next returned. It adds the error of a rejected object to failures.
func (s *search) observe(failure *build.Failure, failures map[Key]*build.Failure) {
	g := s.groups[len(s.groups)-1]
	s.groups = s.groups[:len(s.groups)-1]
	if failure == nil {
		s.worthRepeating = s.worthRepeating || len(s.pending) > 0
		return
	}
	if failure.Undecided {
		s.timeouts++
	}
	if len(g.revisions) == 1 || failure.Undecided && s.timeouts >= maxTimeouts {
		for _, c := range g.revisions {
			s.reject(c, failure, failures)
			if failure.NoRoom[c.key] != nil {
				s.refusals[c.key.Namespace]++
			}
		}
		return
	}
	if rest := s.refuseInBulk(g.revisions, failure, failures); len(rest) < len(g.revisions) {
		s.push(rest, g.splitAtSuspect)
		return
	}
	named := slices.IndexFunc(g.revisions, func(c revision) bool { return slices.Contains(failure.Suspects, c.key) })
	if named >= 0 && !g.splitAtSuspect {
		s.push(g.revisions[named+1:], true)
		s.push(g.revisions[named:named+1], true)
		s.push(g.revisions[:named], true)
		return
	}
	half := len(g.revisions) / 2
	s.push(g.revisions[half:], false)
	s.push(g.revisions[:half], false)
}

// reject leaves a revision out of the base. Another pass tries it again, unless that would cost a timeout or a
// failed reload.
func (s *search) reject(c revision, failure *build.Failure, failures map[Key]*build.Failure) {
	failures[c.key] = failure
	if !failure.Undecided && failure.Reason != ReasonLoadFailed {
		s.pending = append(s.pending, c)
	}
}

// refuseInBulk rejects the revisions in failure.NoRoom without trying each one alone, if earlier refusals have shown
// that the fleet or their namespace is full. It returns the remaining revisions.
func (s *search) refuseInBulk(revisions []revision, failure *build.Failure, failures map[Key]*build.Failure) (rest []revision) {
	for _, c := range revisions {
		full := s.nearlyFull && len(s.refusals) > 0 || s.refusals[c.key.Namespace] >= maxRefusalsPerNamespace
		if refusal := failure.NoRoom[c.key]; refusal != nil && full {
			s.reject(c, refusal, failures)
		} else {
			rest = append(rest, c)
		}
	}
	return rest
}
