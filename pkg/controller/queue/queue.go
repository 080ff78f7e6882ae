package queue

import (
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// batchKind says what follows if a batch fails.
type batchKind int

const (
	// An ordinary batch is split, or its changes are held.
	ordinary batchKind = iota
	// fallback is not split, because it has no changes or the base may be at fault. It leaves out the objects that
	// errors name. If it still fails, the next fallback follows. See fallback.go.
	fallback
	// removal deletes the old object after a new one with the same name was held. If that fails, the old one stays. For
	// example, a Service is deleted, and an invalid one takes its name.
	removal
)

// batch is a set of changes that are tried together.
type batch struct {
	kind batchKind
	keys []Key
	// template is the revision to render. It is empty for that of the base.
	template string
	// needsCanary means that the batch goes to one pod first.
	needsCanary bool
	// waits counts how often the batch was postponed, and notBefore is the end of the last delay.
	waits     int
	notBefore time.Time
}

func (b batch) hasTemplate() bool { return b.template != "" }

// size counts the changes, including that of the template.
func (b batch) size() int {
	if b.hasTemplate() {
		return len(b.keys) + 1
	}
	return len(b.keys)
}

// owner returns the namespace whose turn the batch uses.
func (b batch) owner() string {
	if b.hasTemplate() {
		return ""
	}
	return b.keys[0].Namespace
}

// startNextBatch sets m.evaluation, unless there is nothing to try now.
// It alternates between the main batch, which has the new changes of all namespaces without failures, and m.queue,
// which has the retries, the halves of failed batches and a new template.
func (m *Machine) startNextBatch() {
	if !m.observed || m.cluster() == nil {
		return
	}
	if m.needsFallback() {
		m.startFallback()
		return
	}

	main, hasMain := m.scheduleMainBatch()
	next := slices.IndexFunc(m.queue, func(b batch) bool { return m.hasReached(b.notBefore) })
	isMainsTurn := next < 0 || m.mainTurns < m.allowedMainTurns(main)
	switch {
	case hasMain && isMainsTurn:
		m.mainTurns++
		m.start(mainBatch(main))
	case next >= 0:
		m.mainTurns = 0
		m.start(m.dequeue(next))
	default:
		m.mainTurns = 0
	}
}

// scheduleMainBatch schedules the changes, and returns those of the main batch. That batch can be needed without any
// changes, because the base itself must be rendered again.
func (m *Machine) scheduleMainBatch() (keys []Key, needed bool) {
	if m.installing && len(m.queue) > 0 {
		// New changes wait until the queue has finished the parts of the first batch. Otherwise, steady changes could
		// delay the first deployment forever.
		return nil, false
	}
	keys = m.scheduleChanges()
	return keys, len(keys) > 0 || !m.isOutputCurrent()
}

// dequeue takes a batch out of the queue, and moves the other batches of its namespace to the end.
func (m *Machine) dequeue(index int) batch {
	b := m.queue[index]
	m.queue = slices.Delete(m.queue, index, index+1)
	m.enqueue(b.owner())
	return b
}

// mainBatch returns the batch for the given changes. Without any, it tries the base alone, with the pending deletions.
func mainBatch(keys []Key) batch {
	if len(keys) == 0 {
		return batch{kind: fallback}
	}
	return batch{keys: keys}
}

// allowedMainTurns returns for how many main batches the queue has to wait. Deletions are in every batch, so a main
// batch that may replace a deleted object gets a second turn. For example, a tenant renames an Ingress, and its route
// would otherwise be missing while another tenant's batch is split to find its invalid change.
func (m *Machine) allowedMainTurns(main []Key) int {
	if len(m.namespacesWithDeletions().Intersection(namespacesOf(main))) > 0 {
		return 2
	}
	return 1
}

// namespacesWithDeletions returns the namespaces whose new changes join the main batch even if they have held or queued
// changes. For example, a tenant renames an Ingress. The deletion is in the next batch, so the route would be missing
// while the new Ingress waits in the queue.
func (m *Machine) namespacesWithDeletions() sets.Set[string] {
	return namespacesOf(sortedKeys(m.deleted))
}

// enqueue ends the turn of a namespace: its batches move to the end of the queue, where they follow the given ones.
func (m *Machine) enqueue(owner string, first ...batch) {
	own, others := sliceutil.Partition(m.queue, func(b batch) bool { return b.owner() == owner })
	m.queue = slices.Concat(others, first, own)
}

// scheduleChanges returns the keys of the main batch. It queues the other new changes, and the retries that are due.
// A namespace with held or queued changes gets batches of its own, so that a tenant who keeps making mistakes does not
// fail the main batch each time.
//
// A namespace is busy if it has changes in the queue. The first rule that applies decides where its new changes go:
//
//  1. They join the main batch if the namespace is not busy and has no held changes, or if it has a pending deletion.
//  2. They get a batch of their own if the namespace is not busy.
//  3. Otherwise, they wait for a later call.
//
// Changes that are held for lack of capacity do not count as held here. Those of all namespaces are retried together.
//
// An edit that would break a path does not count as held either. It joins the new edits of its namespace, which may repair
// it. For example, it is deployed together with the Service that it names, or with the deletion of the earlier Service.
//
// Changes that exceed the capacity are retried after an edit or a deletion in any namespace, and nothing is rendered if
// they still do not fit.
func (m *Machine) scheduleChanges() (main []Key) {
	queued := sets.New[Key]()
	for _, b := range m.queue {
		if !b.hasTemplate() {
			queued.Insert(b.keys...)
		}
	}

	busy := namespacesOf(queued.UnsortedList())
	deleting := m.namespacesWithDeletions()
	editing := namespacesOf(m.keysWhere(func(c *change) bool { return c.hold == nil && isEdit(c.ObjectChange) }))
	byNamespace := map[string][]Key{}
	var noRoom []Key
	for _, key := range m.keysWhere(func(c *change) bool { return !queued.Has(c.Key) }) {
		h := m.changes[key].hold
		staysHeld := h.breaksPath() && !editing.Has(key.Namespace) && !h.woken && !h.isExpired()
		switch {
		case h.lacksRoom():
			noRoom = append(noRoom, key)
		case !staysHeld:
			byNamespace[key.Namespace] = append(byNamespace[key.Namespace], key)
		}
	}

	hasOwnRetry := func(key Key) bool { return m.changes[key].hold != nil && !m.changes[key].hold.breaksPath() }
	for _, namespace := range slices.Sorted(maps.Keys(byNamespace)) {
		held, fresh := sliceutil.Partition(byNamespace[namespace], hasOwnRetry)
		isHealthy := len(held) == 0 && !busy.Has(namespace)
		switch {
		case isHealthy, deleting.Has(namespace):
			main = append(main, fresh...)
		case len(fresh) > 0 && !busy.Has(namespace):
			m.queue = append(m.queue, batch{keys: fresh})
		}

		if !busy.Has(namespace) {
			m.queueRetries(held)
		}
	}

	m.queueRetries(noRoom)
	m.queueTemplate()
	return main
}

// queueRetries queues the held changes that are due. A retry is costly if the last attempt had no verdict or
// failed to load on the pods, and it then runs alone. The cheap ones go together, because they may need each other.
// For example, a template requires two ConfigMaps to agree, and they were edited a minute apart.
func (m *Machine) queueRetries(held []Key) {
	if m.intended() == nil {
		return // the term's first output must not wait for retries
	}

	isDue := func(key Key) bool { return m.hasReached(m.changes[key].hold.dueAt()) }
	cheap, costly := sliceutil.Partition(held, func(key Key) bool { return m.changes[key].hold.isCheap() })
	edited, unchanged := sliceutil.Partition(cheap, func(key Key) bool { return m.changes[key].isUntried() })
	if slices.ContainsFunc(edited, isDue) {
		m.queue = append(m.queue, batch{keys: edited}) // a fix must not wait while a batch with the others is split
	}
	if slices.ContainsFunc(unchanged, isDue) {
		m.queue = append(m.queue, batch{keys: cheap}) // includes the edited ones, which the others may need
	}

	for _, key := range costly {
		if isDue(key) {
			m.queue = append(m.queue, batch{keys: []Key{key}})
		}
	}
}

// queueTemplate queues a new template if it is due, with the held changes that it may need. For example, the template
// may require a ConfigMap in a format that the base's template rejects.
func (m *Machine) queueTemplate() {
	if !m.canTryNewTemplate() || slices.ContainsFunc(m.queue, batch.hasTemplate) {
		return
	}
	if m.templateHold != nil && !m.hasReached(m.templateHold.dueAt()) {
		return // it is held, and its retry is not due
	}
	keys := m.keysWhere(func(c *change) bool { return c.hold.isCheap() && !c.hold.lacksRoom() && !c.hold.breaksPath() })
	m.queue = append(m.queue, batch{template: m.latest.Newest.Template, keys: keys})
}

func (m *Machine) canTryNewTemplate() bool {
	isNew := m.latest.Newest.Template != m.base.Template
	isUsable := m.latest.Newest.loaded() && m.canaryFailure() == nil
	return isNew && isUsable && m.intended() != nil
}
