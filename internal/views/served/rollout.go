package served

import (
	"maps"
	"reflect"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// A checkpoint is stored as soon as one proxy runs it, so it does not stand for the others. A changed object is therefore
// Pending, and a deleted one Removing, until every Ready proxy has the change:
//
//  1. Replacing compares a checkpoint with the previous one, and starts a rollout for each object that differs. A caller
//     without a previous checkpoint loads the one that RunningBefore returns.
//  2. Entries marks the objects whose rollout waits for a Ready pod.
//  3. Advance removes the pods that have caught up from the rollouts.
//
// Pods only ever leave a rollout. A new pod or a new leader therefore cannot make a served object Pending again.

// maxRemovedRoutes bounds the routes of the deleted objects that a Checkpoint keeps. Further objects get no entry.
const maxRemovedRoutes = maxAllRoutes

// rollout is the delivery of one checkpoint's changes. It is immutable, and the changed objects share it.
type rollout struct {
	// checksum is that of the first checkpoint with the changes.
	checksum string
	// pods has the UIDs of the pods that lack them. It includes NotReady pods, which may become Ready again.
	pods sets.Set[string]
}

// proxiesBehind names no pod, because tenants read it.
var proxiesBehind = views.RouteProblem{Reason: "Progressing", Message: "not every proxy has this change yet", Fix: askOperator}

// Replacing returns a copy of c that remembers how it differs from previous. c must come from Load. previous may be nil.
func (c *Checkpoint) Replacing(previous *Checkpoint, live Live) *Checkpoint {
	if previous == nil {
		return c
	}

	next := *c
	next.rollouts = map[model.Object]*rollout{}
	maps.Copy(next.rollouts, previous.rollouts)
	started := &rollout{checksum: c.checksum, pods: live.outputOrder().podsBefore(c.checksum, live.Pods)}
	unmatched := make(map[model.Object]*loadedEntry, len(previous.entries))
	for i := range previous.entries {
		unmatched[previous.entries[i].Object] = &previous.entries[i]
	}

	// 1. Find the new and the edited objects. An unchanged Entry keeps its memory, which the caller's views share.
	next.entries = slices.Clone(c.entries)
	for i := range next.entries {
		e := &next.entries[i]
		before := unmatched[e.Object]
		if e.differsFrom(before) {
			next.rollouts[e.Object] = started
		} else if reflect.DeepEqual(&e.Entry, &before.Entry) {
			e.Entry = before.Entry
		}

		delete(unmatched, e.Object)
	}

	// 2. Keep the entries of the deleted objects.
	routesLeft := maxRemovedRoutes
	for _, o := range slices.SortedFunc(maps.Keys(unmatched), model.ByRowName) {
		removed := *unmatched[o]
		if !removed.isRemoved {
			removed.isRemoved = true
			next.rollouts[o] = started
		}

		cost := 1 + len(removed.Status.Routes)
		if r := next.rollouts[o]; r == nil || len(r.pods) == 0 || cost > routesLeft {
			delete(next.rollouts, o)
			continue
		}

		routesLeft -= cost
		next.entries = append(next.entries, removed)
	}

	if len(next.entries) > len(c.entries) {
		slices.SortFunc(next.entries, func(a, b loadedEntry) int { return model.ByRowName(a.Object, b.Object) })
	}
	return next.Advance(live)
}

// differsFrom reports whether a proxy that has the entry before, which may be nil, does not serve what e describes. Besides
// an edit, that applies to a repair: a site that got its missing Secret still fails on such a proxy.
func (e *loadedEntry) differsFrom(before *loadedEntry) bool {
	if before == nil || before.isRemoved {
		return true
	}

	isRepaired := reachesNoService(before.Status.State) && !reachesNoService(e.Status.State)
	return e.UID != before.UID || e.Digest != before.Digest || isRepaired
}

// Advance returns a copy of c that no longer waits for the pods that have caught up or are gone. For the same live,
// it has the same entries.
func (c *Checkpoint) Advance(live Live) *Checkpoint {
	if len(c.rollouts) == 0 {
		return c
	}

	next := *c
	next.rollouts = map[model.Object]*rollout{}
	order := live.outputOrder()
	advanced := map[*rollout]*rollout{}
	for o, r := range c.rollouts {
		if advanced[r] == nil {
			advanced[r] = &rollout{checksum: r.checksum, pods: order.podsBefore(r.checksum, live.Pods).Intersection(r.pods)}
		}
		if len(advanced[r].pods) > 0 {
			next.rollouts[o] = advanced[r]
		}
	}
	return &next
}

// findBehind returns the objects whose last change a Ready pod lacks.
func (c *Checkpoint) findBehind(live *Live) sets.Set[model.Object] {
	if len(c.rollouts) == 0 {
		return nil
	}

	order := live.outputOrder()
	behind := sets.New[model.Object]()
	for o, r := range c.rollouts {
		lacksChange := func(p inventory.PodOutput) bool {
			return p.Ready && r.pods.Has(p.UID) && !order.hasReached(p, r.checksum)
		}
		if slices.ContainsFunc(live.Pods, lacksChange) {
			behind.Insert(o)
		}
	}
	return behind
}

// markBehind sets the states of the objects whose last change a Ready pod lacks, and drops the other deleted objects.
// entries must correspond to c.entries.
func (c *Checkpoint) markBehind(entries []Entry, live *Live) []Entry {
	behind := c.findBehind(live)
	for i := range entries {
		e := &entries[i]
		if !behind.Has(e.Object) {
			continue
		}

		prependProblem(&e.Status, proxiesBehind)
		e.Status.State = views.RoutePending
		if e.isRemoved {
			e.Status.State = views.RouteRemoving
		}
	}
	return slices.DeleteFunc(entries, func(e Entry) bool { return e.isRemoved && !behind.Has(e.Object) })
}

// RunningBefore returns the newest checkpoint that all Ready pods have reached, if some have not reached current. It
// returns nil if there is no such checkpoint. Pods with an unknown output do not count.
func (l Live) RunningBefore(current *views.RetainedCheckpoint, newestFirst []*views.RetainedCheckpoint) *views.RetainedCheckpoint {
	order := l.outputOrder()
	isReached := func(v *views.RetainedCheckpoint) bool {
		return !slices.ContainsFunc(l.Pods, func(p inventory.PodOutput) bool {
			return p.Ready && len(p.Checksums) > 0 && !order.hasReached(p, v.Status.Checksum)
		})
	}

	at := slices.IndexFunc(newestFirst, isReached)
	if at < 0 || isReached(current) {
		return nil
	}
	return newestFirst[at]
}

// outputOrder maps the checksums of recent outputs to their age. The intended output has the age 0.
type outputOrder map[string]int

// outputOrder reads the access trail, which lists every output, and then the history, which outlasts a change of the template.
func (l Live) outputOrder() outputOrder {
	order := outputOrder{}
	add := func(checksum string) {
		if _, found := order[checksum]; !found && checksum != "" && len(order) < maxOutputs {
			order[checksum] = len(order)
		}
	}

	add(l.Intent.Checksum)
	for _, step := range slices.Backward(strings.Split(string(l.Intent.AccessTrail), ";")) {
		checksum, _, _ := strings.Cut(step, " ")
		add(checksum)
	}

	for _, e := range l.Intent.History {
		if e.Outcome != fencing.OutcomeRecovery {
			add(e.Checksum)
		}
	}
	return order
}

// hasReached reports whether a pod was seen to run the output with a checksum, or a later one. An output that is no
// longer listed is older than all listed ones.
func (order outputOrder) hasReached(pod inventory.PodOutput, checksum string) bool {
	wantedAge, isWantedListed := order[checksum]
	return slices.ContainsFunc(pod.Checksums, func(running string) bool {
		age, isListed := order[running]
		isLater := isListed && (!isWantedListed || age < wantedAge)
		return running == checksum || isLater
	})
}

// podsBefore returns the UIDs of the pods that have not reached the output with a checksum.
func (order outputOrder) podsBefore(checksum string, pods []inventory.PodOutput) sets.Set[string] {
	uids := sets.New[string]()
	for _, pod := range pods {
		if !order.hasReached(pod, checksum) {
			uids.Insert(pod.UID)
		}
	}
	return uids
}
