package follower

import (
	"maps"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/endpoints/stream"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
)

// gracePeriod is how long a deleted Service keeps its servers. One GitOps sync often points a route at a new Service and
// deletes the old one, and the deletion reaches the pod before the new route does.
const gracePeriod = 5 * time.Second

// entry is the state of one subscribed key.
type entry struct {
	answer endpoints.Answer
	// answered is true if any sender has answered, and current if the followed sender has.
	answered, current bool
	// unknown is true if the last answer was Unknown. The field answer then keeps its earlier value.
	unknown bool
}

// table holds the answers for the subscribed keys.
type table struct {
	entries map[endpoints.Key]entry
	// limits has the endpoint limit of each subscribed namespace. Zero means no limit.
	limits map[string]int
	// graceEnds has the time at which each Absent key loses its addresses.
	graceEnds map[endpoints.Key]time.Time
	// changed has the keys whose answer has changed. signal is raised for each such change.
	changed map[endpoints.Key]bool
	signal  wakeup.Signal
	// summary caches the result of status, which every heartbeat needs. It is nil after a change.
	summary *endpoints.Status
}

func newTable(stored map[endpoints.Key]endpoints.Answer, now time.Time) *table {
	t := &table{
		entries: map[endpoints.Key]entry{}, graceEnds: map[endpoints.Key]time.Time{},
		changed: map[endpoints.Key]bool{}, signal: wakeup.New(),
	}
	for key, answer := range stored {
		t.entries[key] = entry{answer: answer, answered: true, unknown: answer.State == endpoints.Unknown}
		if answer.State == endpoints.Absent {
			t.graceEnds[key] = now
		}
	}
	return t
}

// subscribe replaces the subscribed keys, and reports whether they or their limits have changed.
func (t *table) subscribe(references []endpoints.Reference) bool {
	keys := make(map[endpoints.Key]bool, len(t.entries))
	limits := make(map[string]int, len(t.limits))
	for _, r := range references {
		keys[r.Key] = true
		if limit, seen := limits[r.Namespace]; seen {
			r.Limit = endpoints.HigherLimit(limit, r.Limit)
		}

		limits[r.Namespace] = r.Limit
	}

	before := len(t.entries)
	maps.DeleteFunc(t.entries, func(key endpoints.Key, _ entry) bool { return !keys[key] })
	same := len(t.entries) == before && len(keys) == before && maps.Equal(limits, t.limits)
	if len(t.entries) < len(keys) {
		for key := range keys {
			if _, subscribed := t.entries[key]; !subscribed {
				t.entries[key] = entry{}
			}
		}
	}

	t.summary = nil
	t.limits = limits
	maps.DeleteFunc(t.graceEnds, func(key endpoints.Key, _ time.Time) bool { return !t.entries[key].answered })
	return !same
}

// topics returns the topics for a subscription. It omits the keys that newTable has restored until subscribe has provided
// their limits. Above stream.MaxTopics, it drops keys without an answer first, so that the running output
// keeps its endpoints.
func (t *table) topics() stream.Topics {
	topics := make(stream.Topics, 0, len(t.entries))
	for _, answered := range []bool{true, false} {
		for key, e := range t.entries {
			if limit, subscribed := t.limits[key.Namespace]; subscribed && e.answered == answered {
				topics = append(topics, stream.Topic{Key: key, Limit: limit, Resend: !e.current})
			}
		}
	}
	return topics[:min(len(topics), stream.MaxTopics)]
}

// requestAll makes the next subscription ask for every answer.
func (t *table) requestAll() {
	for key, e := range t.entries {
		e.current = false
		t.entries[key] = e
	}
}

// set records an answer of the followed sender. Its state decides what happens to the key's addresses:
//
//   - Known replaces them.
//   - Absent keeps them for gracePeriod, after which expire removes them.
//   - Unknown keeps them indefinitely.
func (t *table) set(key endpoints.Key, answer endpoints.Answer, now time.Time) {
	before, subscribed := t.entries[key]
	if !subscribed {
		return
	}

	after := entry{answer: before.answer, answered: true, current: true}
	switch answer.State {
	case endpoints.Known:
		after.answer = answer
		delete(t.graceEnds, key)
	case endpoints.Absent:
		after.answer.State = endpoints.Absent
		if before.answer.State == endpoints.Known {
			t.graceEnds[key] = now.Add(gracePeriod)
		}
	default:
		after.unknown = true
	}

	t.store(key, after)
}

// expire removes the addresses of the keys whose grace period has ended.
func (t *table) expire(now time.Time) {
	for key, end := range t.graceEnds {
		if now.Before(end) {
			continue
		}
		delete(t.graceEnds, key)
		e := t.entries[key]
		e.answer = endpoints.Answer{State: endpoints.Absent}
		t.store(key, e)
	}
}

func (t *table) store(key endpoints.Key, e entry) {
	if !e.answer.Equal(t.entries[key].answer) {
		t.changed[key] = true
		t.signal.Raise()
	}

	t.entries[key] = e
	t.summary = nil
}

// hasConfirmedAnswer reports whether the followed sender knows any of the keys.
func (t *table) hasConfirmedAnswer() bool {
	for _, e := range t.entries {
		if e.current && !e.unknown {
			return true
		}
	}
	return false
}

func (t *table) status() endpoints.Status {
	if t.summary != nil {
		return *t.summary
	}

	status := endpoints.Status{Subscribed: len(t.entries)}
	unknown := map[string]bool{}
	limited := map[string]bool{}
	for key, e := range t.entries {
		if e.answer.Len() == 0 {
			status.Empty++
		}
		if e.unknown {
			unknown[key.Namespace] = true
		}
		if e.answer.Omitted > 0 {
			limited[key.Namespace] = true
		}
	}

	status.UnknownNamespaces = firstNames(unknown)
	status.LimitedNamespaces = firstNames(limited)
	t.summary = &status
	return status
}

func firstNames(set map[string]bool) []string {
	// The result is shared, so appending to it must copy it.
	return slices.Clip(slices.Sorted(maps.Keys(set))[:min(len(set), endpoints.MaxListedNamespaces)])
}
