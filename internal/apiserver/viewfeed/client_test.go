package viewfeed

import (
	"strconv"
	"testing/synctest"

	"k8s.io/apimachinery/pkg/api/equality"
	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metainternalversion "k8s.io/apimachinery/pkg/apis/meta/internalversion"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/watch"
)

type listOptions = metainternalversion.ListOptions

// client imitates an informer. It also tracks its position in each object's timeline, so that a
// lost, duplicated or spurious event is detected immediately, even if the final state is correct.
type client struct {
	sim      *simulation
	number   int
	resource int
	selector fields.Selector

	// from is the replica that issued version.
	from    *replica
	version string
	store   map[string]object
	seen    map[string]int

	watch   watch.Interface
	watches *replica
	// state collects the initial events of a streaming list until the end bookmark arrives.
	// stateSeen holds the timeline positions at the start of that watch.
	state     map[string]object
	stateSeen map[string]int
	// foreign is true if the watched replica did not issue the client's resource version.
	foreign bool
}

func (w *simulation) newClient(number, resource int, selector string) *client {
	return &client{sim: w, number: number, resource: resource, selector: fields.ParseSelectorOrDie(selector)}
}

func (c *client) disconnect() {
	if c.watch != nil {
		c.watch.Stop()
		for range c.watch.ResultChan() { // discard buffered events, like a broken connection
		}
	}
	c.watch = nil
	c.watches = nil
	c.state = nil
	c.stateSeen = nil
	c.foreign = false
}

// positions returns the current length of each of the replica's timelines.
func (c *client) positions(r *replica) map[string]int {
	ends := map[string]int{}
	for name, timeline := range r.timelines[c.resource] {
		ends[name] = len(timeline)
	}
	return ends
}

func (c *client) relist(r *replica) {
	c.disconnect()
	if !r.ready() {
		return
	}
	items, version := r.list(c.resource, &listOptions{FieldSelector: c.selector})
	c.seen = c.positions(r)
	c.from = r
	c.version = version
	c.store = map[string]object{}
	for _, obj := range items {
		c.store[obj.GetName()] = obj
	}
	c.sim.counts.lists++
}

// open resumes from the client's resource version at the given replica, randomly with a plain
// watch or a streaming list.
func (c *client) open(r *replica) {
	if c.watch != nil || !r.ready() {
		return
	}
	opts := &listOptions{FieldSelector: c.selector, ResourceVersion: c.version, AllowWatchBookmarks: true}
	if c.version == "" || c.sim.rand.IntN(3) == 0 {
		yes := true
		opts.SendInitialEvents = &yes
		opts.ResourceVersionMatch = metav1.ResourceVersionMatchNotOlderThan
		c.stateSeen = c.positions(r)
		c.state = map[string]object{}
	}
	w, err := r.open(c.sim.t.Context(), c.resource, opts)
	if err != nil {
		c.sim.violation("client %d: watch: %v", c.number, err)
		return
	}
	c.watch = w
	c.watches = r
	c.foreign = c.version != "" && r != c.from
	c.sim.counts.watches++
}

// read handles up to n events and reports whether it received any.
func (c *client) read(n int) (received bool) {
	for range n {
		if c.watch == nil {
			return received
		}
		synctest.Wait()
		select {
		case e, ok := <-c.watch.ResultChan():
			received = true
			if !ok {
				c.disconnect()
				return received
			}
			c.handleEvent(e)
		default:
			return received
		}
	}
	return received
}

func (c *client) handleEvent(e watch.Event) {
	c.sim.counts.events++
	if e.Type == watch.Error {
		c.handleError(apierrors.FromObject(e.Object))
		return
	}
	if shared, ok := e.Object.(runtime.CacheableObject); ok {
		e.Object = shared.GetObject()
	}
	obj := e.Object.(object)
	switch {
	case c.foreign:
		c.sim.violation("client %d: version %s of another replica was resumed with event %s %s", c.number, c.version, e.Type, obj.GetName())
		c.foreign = false
	case e.Type == watch.Bookmark:
		c.handleBookmark(obj)
	case c.state != nil:
		if e.Type != watch.Added || c.state[obj.GetName()] != nil {
			c.sim.violation("client %d: unexpected %s event for %s before the initial-events-end bookmark", c.number, e.Type, obj.GetName())
		}
		c.state[obj.GetName()] = obj
	default:
		c.handleChange(e.Type, obj)
	}
}

func (c *client) handleError(err error) {
	if !apierrors.IsResourceExpired(err) && !apierrors.HasStatusCause(err, metav1.CauseTypeResourceVersionTooLarge) {
		c.sim.violation("client %d: unexpected error %v", c.number, err)
	}
	if c.version == "" {
		c.sim.violation("client %d: a request without a resource version failed: %v", c.number, err)
	}
	c.sim.counts.expired++
	c.disconnect()
	c.version = ""
}

func (c *client) handleBookmark(obj object) {
	initialEventsEnd := obj.GetAnnotations()[metav1.InitialEventsAnnotationKey] == "true"
	if initialEventsEnd != (c.state != nil) {
		c.sim.violation("client %d: unexpected bookmark (initial-events-end: %v)", c.number, initialEventsEnd)
	}
	if initialEventsEnd {
		c.from = c.watches
		c.store = c.state
		c.seen = c.stateSeen
		c.version = ""
		c.state = nil
		c.stateSeen = nil
	}
	c.advanceVersion(obj.GetResourceVersion(), false)
	c.checkNoneMissed(func(m viewChange) bool { return strconv.FormatUint(m.version, 10) <= c.version })
}

// handleChange checks that an event is the object's next change that matches the client's
// selector, and applies it to the store.
func (c *client) handleChange(kind watch.EventType, obj object) {
	name := obj.GetName()
	c.advanceVersion(obj.GetResourceVersion(), true)
	next, ok := c.next(name)
	if !ok {
		c.sim.violation("client %d: %s of %s at %s, which did not happen or was sent before", c.number, kind, name, obj.GetResourceVersion())
		return
	}
	c.seen[name]++
	want, state := next.event(c.selector)
	version, _ := strconv.ParseUint(obj.GetResourceVersion(), 10, 64)
	switch {
	case kind != want:
		c.sim.violation("client %d: %s of %s at %d instead of %s", c.number, kind, name, version, want)
	case kind == watch.Deleted && (version <= next.after || version > max(next.version, c.watches.version[c.resource])),
		kind != watch.Deleted && next.now != nil && version != next.version:
		c.sim.violation("client %d: %s of %s has version %d instead of %d", c.number, kind, name, version, next.version)
	}
	state = state.DeepCopyObject().(object)
	state.SetResourceVersion(obj.GetResourceVersion())
	if !equality.Semantic.DeepEqual(state, obj) {
		c.sim.violation("client %d: the object in the %s event for %s differs from the listed object", c.number, kind, name)
	}
	if kind == watch.Deleted {
		delete(c.store, name)
		return
	}
	c.store[name] = obj
}

// next returns the first change of an object that the client has not yet received and that matches
// its selector.
func (c *client) next(name string) (viewChange, bool) {
	timeline := c.from.timelines[c.resource][name]
	for ; c.seen[name] < len(timeline); c.seen[name]++ {
		m := timeline[c.seen[name]]
		if kind, _ := m.event(c.selector); kind != "" {
			return m, true
		}
	}
	return viewChange{}, false
}

// event returns the watch event that a change produces for a selector. The type is empty if there
// is none.
func (m viewChange) event(selector fields.Selector) (watch.EventType, object) {
	had := m.before != nil && selectedBy(selector, m.before)
	has := m.now != nil && selectedBy(selector, m.now)
	switch {
	case had && has:
		return watch.Modified, m.now
	case has:
		return watch.Added, m.now
	case had:
		return watch.Deleted, m.before
	}
	return "", nil
}

// checkNoneMissed reports a violation for each due change that the client has not received.
func (c *client) checkNoneMissed(due func(viewChange) bool) {
	for name := range c.from.timelines[c.resource] {
		if m, ok := c.next(name); ok && due(m) {
			c.sim.violation("client %d: the change of %s at %d was lost, the client is at %s", c.number, name, m.version, c.version)
		}
	}
}

// advanceVersion checks that the version does not decrease. If strictly is set, it must increase.
func (c *client) advanceVersion(version string, strictly bool) {
	was, _ := strconv.ParseUint(c.version, 10, 64)
	is, err := strconv.ParseUint(version, 10, 64)
	if err != nil || is < was || strictly && is == was {
		c.sim.violation("client %d: version went from %s to %s (%v)", c.number, c.version, version, err)
	}
	c.version = version
}

// converge watches until no more events arrive, and then compares the store with the replica's
// views.
func (c *client) converge(r *replica) {
	for range 1000 {
		c.open(r)
		if c.read(1) || c.state != nil {
			continue
		}
		c.checkNoneMissed(func(viewChange) bool { return true })
		want := map[string]object{}
		for name, obj := range c.from.present[c.resource] {
			if selectedBy(c.selector, obj) {
				want[name] = obj
			}
		}
		if !equality.Semantic.DeepEqual(want, c.store) {
			c.sim.violation("client %d: the store (%d objects) differs from the replica's views (%d objects)", c.number, len(c.store), len(want))
		}
		return
	}
	c.sim.violation("client %d did not converge", c.number)
}
