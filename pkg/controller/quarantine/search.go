package quarantine

import (
	"cmp"
	"slices"
)

// maxRefusalsPerNamespace is how many objects of a namespace must be refused individually for lack of capacity in one
// pass. After that, the namespace's other growing objects are refused in groups, without an attempt each.
const maxRefusalsPerNamespace = 3

// candidate is a revision that a search tries to add to the base, which is the set of inputs that is known to be
// valid.
type candidate struct {
	key Key
	// object is the newest revision.
	object *Object
	// accepted marks a revision that was part of the last accepted output.
	accepted bool
	// replacement is the revision to try, if that is not the newest one.
	replacement *Object
}

// apply adds candidates to the base that held describes. See round.held.
func apply(held map[Key]*Object, candidates []candidate) {
	for _, c := range candidates {
		if c.replacement != nil {
			held[c.key] = c.replacement
		} else {
			delete(held, c.key)
		}
	}
}

// compareCandidates puts accepted revisions first, because only a changed object can be at fault, and then older
// objects, because the newer of two conflicting objects is at fault.
func compareCandidates(a, b candidate) int {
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

// search splits groups of candidates until each is accepted or is a single invalid
// object. It keeps their order, so every candidate is validated together with all valid
// candidates before it.
type search struct {
	// pending are the candidates of the next pass.
	pending []candidate
	// groups is a stack. The last group is tried next.
	groups []group
	passes int
	// worthRepeating means that a candidate was accepted after another was rejected, so the rejected candidate may be
	// valid in another pass.
	worthRepeating bool
	// nearlyFull is Result.NearlyFull of the base.
	nearlyFull bool
	// refusals counts, by namespace, the candidates of this pass that were tried alone and refused for lack of
	// capacity.
	refusals map[string]int
}

type group struct {
	candidates []candidate
	// splitAtSuspect means that the group was created by splitting at an object that an error named. If it fails too,
	// it is split in half, so that wrong hints cannot make the search linear.
	splitAtSuspect bool
}

// begin starts a pass.
func (s *search) begin(candidates []candidate) {
	slices.SortFunc(candidates, compareCandidates)
	*s = search{passes: s.passes + 1, nearlyFull: s.nearlyFull, refusals: map[string]int{}}
	s.push(candidates, false)
}

func (s *search) push(candidates []candidate, splitAtSuspect bool) {
	if len(candidates) > 0 {
		s.groups = append(s.groups, group{candidates, splitAtSuspect})
	}
}

// hasNext reports whether a group is left to try, and starts another pass if that may help.
func (s *search) hasNext(isHeld func(Key) bool) bool {
	if len(s.groups) == 0 && s.worthRepeating && s.passes < maxPasses {
		s.begin(slices.DeleteFunc(s.pending, func(c candidate) bool { return !isHeld(c.key) }))
	}
	return len(s.groups) > 0
}

func (s *search) next() []candidate { return s.groups[len(s.groups)-1].candidates }

// observe records the result of the group that next returned. It adds the error of a rejected object to failures.
func (s *search) observe(failure *Failure, failures map[Key]*Failure) {
	g := s.groups[len(s.groups)-1]
	s.groups = s.groups[:len(s.groups)-1]
	if failure == nil {
		s.worthRepeating = s.worthRepeating || len(s.pending) > 0
		return
	}
	if len(g.candidates) == 1 {
		s.pending, failures[g.candidates[0].key] = append(s.pending, g.candidates[0]), failure
		if key := g.candidates[0].key; failure.Refused[key] != nil {
			s.refusals[key.Namespace]++
		}
		return
	}
	if rest := s.refuseInBulk(g.candidates, failure, failures); len(rest) < len(g.candidates) {
		s.push(rest, g.splitAtSuspect)
		return
	}
	named := slices.IndexFunc(g.candidates, func(c candidate) bool { return slices.Contains(failure.Suspects, c.key) })
	if named >= 0 && !g.splitAtSuspect {
		s.push(g.candidates[named+1:], true)
		s.push(g.candidates[named:named+1], true)
		s.push(g.candidates[:named], true)
		return
	}
	half := len(g.candidates) / 2
	s.push(g.candidates[half:], false)
	s.push(g.candidates[:half], false)
}

// refuseInBulk rejects the candidates in failure.Refused without trying each one alone, if earlier refusals have shown
// that the fleet or their namespace is full. It returns the remaining candidates.
func (s *search) refuseInBulk(candidates []candidate, failure *Failure, failures map[Key]*Failure) (rest []candidate) {
	for _, c := range candidates {
		full := s.nearlyFull && len(s.refusals) > 0 || s.refusals[c.key.Namespace] >= maxRefusalsPerNamespace
		if refusal := failure.Refused[c.key]; refusal != nil && full {
			s.pending, failures[c.key] = append(s.pending, c), refusal
		} else {
			rest = append(rest, c)
		}
	}
	return rest
}
