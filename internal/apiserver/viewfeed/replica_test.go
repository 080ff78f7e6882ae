package viewfeed

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/fields"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/runtime/schema"
	"k8s.io/apimachinery/pkg/watch"
	"k8s.io/client-go/util/workqueue"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// historyLimit is small, so that clients often get 410 Expired.
const historyLimit = 6

// replica is one API server without HTTP and without the feed's goroutines. The simulation decides
// when a stream delivers an event and when a live read runs.
type replica struct {
	sim     *simulation
	views   *Views
	feed    *Feed
	streams []*stream
	tasks   []task
	// timelines holds the changes of each view, by resource and name. They are recorded by listing
	// the views after every step.
	timelines [resources]map[string][]viewChange
	present   [resources]map[string]object
	version   [resources]uint64
}

// stream is the position of a simulated reflector.
type stream struct {
	source *source
	synced bool
	at     int
}

// viewChange is one change of a view. For a deletion, the exact resource version is unknown: it is
// greater than after and at most version.
type viewChange struct {
	after, version uint64
	before, now    object
}

// Indexes of the resources that clients request.
const (
	checkpoints = iota
	intents
	resources
)

func (w *simulation) newReplica(versions *viewcache.Versions) *replica {
	r := &replica{sim: w}
	r.views = &Views{
		Checkpoints: viewcache.New[views.RetainedCheckpoint](viewcache.Options[views.RetainedCheckpoint]{
			Versions: versions, Fields: inventory.CheckpointFields, HistoryLimit: historyLimit, OnSlowWatcher: func() {},
		}),
		Intents: viewcache.New[views.DeploymentIntent](viewcache.Options[views.DeploymentIntent]{
			Versions: versions, Fields: inventory.IntentFields, HistoryLimit: historyLimit, OnSlowWatcher: func() {},
		}),
		Routes:  viewcache.New[views.ServedRoute](viewcache.Options[views.ServedRoute]{Versions: versions, Fields: routeFields}),
		Records: viewcache.New[views.ChangeRecord](viewcache.Options[views.ChangeRecord]{Versions: versions, Fields: recordFields}),
	}
	r.feed = New(Config{Client: r, Views: r.views, Metrics: w.metrics})
	r.feed.tasks = manualQueue{enqueue: r.enqueue}
	for _, src := range r.feed.sourcesOf("") {
		r.streams = append(r.streams, &stream{source: src})
	}
	for i := range r.timelines {
		r.timelines[i] = map[string][]viewChange{}
		r.present[i] = map[string]object{}
	}
	r.record()
	return r
}

// manualQueue passes tasks to the simulation and drops delayed ones.
type manualQueue struct {
	workqueue.TypedRateLimitingInterface[task]
	enqueue func(task)
}

func (q manualQueue) Add(t task)                   { q.enqueue(t) }
func (q manualQueue) AddRateLimited(t task)        { q.enqueue(t) }
func (q manualQueue) AddAfter(task, time.Duration) {}

func (r *replica) ready() bool { return r.feed.Ready() == nil }

func (r *replica) enqueue(t task) {
	if !slices.Contains(r.tasks, t) {
		r.tasks = append(r.tasks, t)
	}
}

// deliver applies the next event of a stream, or the full list if the stream has not synced. It
// returns false if there was nothing to deliver.
func (r *replica) deliver(s *stream) bool {
	kind := s.source.Kind
	events := r.sim.model.streams[kind]
	var err error
	switch {
	case !s.synced:
		s.synced = true
		s.at = len(events)
		err = s.source.Replace(r.sim.model.all(kind), "")
	case s.at == len(events):
		return false
	case events[s.at].fact != nil:
		err = s.source.Update(events[s.at].fact)
		s.at++
	default:
		gone := &metav1.PartialObjectMetadata{ObjectMeta: metav1.ObjectMeta{Namespace: namespace, Name: events[s.at].name}}
		err = s.source.Delete(gone)
		s.at++
	}
	if err != nil {
		r.sim.violation("stream of %s: %v", kind, err)
	}
	r.record()
	return true
}

// forbid makes a kind unreadable until its stream relists.
func (r *replica) forbid(s *stream) {
	s.synced = false
	r.feed.replace(s.source, nil, stateForbidden)
	r.record()
}

// read runs one live read and requeues it under the same conditions as processTask.
func (r *replica) read(i int) {
	t := r.tasks[i]
	r.tasks = slices.Delete(r.tasks, i, i+1)
	err := r.feed.runTask(context.Background(), t)
	if _, again := r.feed.needsRead(t); err != nil || again {
		r.enqueue(t)
	}
	r.feed.markAttempted(t)
	r.record()
}

var errForbidden = errors.New("not permitted")

// Get serves a live read. The simulation may take further steps before the feed processes the
// response.
func (r *replica) Get(_ context.Context, kind, _, name string) (runtime.Object, error) {
	for _, s := range r.streams {
		if s.source.Kind == kind && s.source.state == stateForbidden {
			return nil, apierrors.NewForbidden(schema.GroupResource{Resource: kind}, name, errForbidden)
		}
	}
	now := r.sim.model.objects[idOf(kind, name)]
	for r.sim.rand.IntN(3) == 0 {
		r.sim.interleave(r)
	}
	if now == nil {
		return nil, apierrors.NewNotFound(schema.GroupResource{Group: v1alpha1.GroupName, Resource: kind}, name)
	}
	return now.obj, nil
}

// List and Watch are unused, because the simulation runs no reflectors.
func (r *replica) List(context.Context, string, string, metav1.ListOptions) (runtime.Object, error) {
	return nil, errors.ErrUnsupported
}

func (r *replica) Watch(context.Context, string, string, metav1.ListOptions) (watch.Interface, error) {
	return nil, errors.ErrUnsupported
}

// list returns the views of a resource as a client would get them.
func (r *replica) list(resource int, opts *listOptions) ([]object, string) {
	if resource == checkpoints {
		return listed(r.views.Checkpoints, opts)
	}
	return listed(r.views.Intents, opts)
}

func listed[V any, P interface {
	viewcache.View[V]
	object
}](cache *viewcache.Cache[V, P], opts *listOptions) ([]object, string) {
	items, list, err := cache.List("", opts)
	if err != nil {
		panic(err)
	}
	found := make([]object, 0, len(items))
	for i := range items {
		found = append(found, P(&items[i]))
	}
	return found, list.ResourceVersion
}

// record appends the changes of the last step to the timelines.
func (r *replica) record() {
	for resource := range r.timelines {
		items, text := r.list(resource, nil)
		version, _ := strconv.ParseUint(text, 10, 64)
		was := r.version[resource]
		if version == was {
			continue
		}
		if version < was {
			r.sim.violation("version of a list went from %d to %d", was, version)
		}
		now := map[string]object{}
		for _, obj := range items {
			name := obj.GetName()
			now[name] = obj
			before := r.present[resource][name]
			if before == nil || before.GetResourceVersion() != obj.GetResourceVersion() {
				own, _ := strconv.ParseUint(obj.GetResourceVersion(), 10, 64)
				r.note(resource, name, viewChange{after: was, version: own, before: before, now: obj})
			}
		}
		for name, before := range r.present[resource] {
			if now[name] == nil {
				r.note(resource, name, viewChange{after: was, version: version, before: before})
			}
		}
		r.present[resource] = now
		r.version[resource] = version
	}
}

func (r *replica) note(resource int, name string, m viewChange) {
	if m.version <= m.after || m.version > max(m.after+64, r.version[resource]+64) {
		r.sim.violation("a change of %s after version %d has version %d", name, m.after, m.version)
	}
	r.timelines[resource][name] = append(r.timelines[resource][name], m)
}

// converge delivers events and runs live reads until none are left.
func (r *replica) converge() {
	for range 50 {
		before := r.version
		busy := false
		for _, s := range r.streams {
			for r.deliver(s) {
				busy = true
			}
		}
		for range len(r.tasks) {
			r.read(0)
		}

		// A read can schedule another one without changing a view. For example, a missing file makes the feed check whether
		// its checkpoint was pruned. Only the reads that poll may remain.
		onlyPolls := !slices.ContainsFunc(r.tasks, func(t task) bool {
			_, again := r.feed.needsRead(t)
			return !again
		})
		if !busy && onlyPolls && before == r.version && r.feed.CheckVerified("") == nil {
			return
		}
	}
	r.sim.violation("the feed did not converge: CheckVerified = %v, %d reads pending", r.feed.CheckVerified(""), len(r.tasks))
}

func (r *replica) close() { r.views.Close() }

// open starts a watch as the API server would.
func (r *replica) open(ctx context.Context, resource int, opts *listOptions) (watch.Interface, error) {
	if resource == checkpoints {
		return r.views.Checkpoints.Watch(ctx, "", opts, nil)
	}
	return r.views.Intents.Watch(ctx, "", opts, nil)
}

// viewsWithoutVersions returns the replica's views, sorted and with their resource versions
// and transition times cleared. Both depend on which changes the replica has seen.
func (r *replica) viewsWithoutVersions() []object {
	var all []object
	for resource := range r.present {
		var some []object
		for _, obj := range r.present[resource] {
			copied := obj.DeepCopyObject().(object)
			copied.SetResourceVersion("")
			var conditions []metav1.Condition
			switch v := copied.(type) {
			case *views.RetainedCheckpoint:
				conditions = v.Status.Conditions
			case *views.DeploymentIntent:
				conditions = v.Status.Conditions
			}
			for i := range conditions {
				conditions[i].LastTransitionTime = metav1.Time{}
			}
			some = append(some, copied)
		}
		slices.SortFunc(some, func(a, b object) int { return cmp.Or(strings.Compare(a.GetName(), b.GetName())) })
		all = append(all, some...)
	}
	return all
}

func selectedBy(selector fields.Selector, obj object) bool {
	switch o := obj.(type) {
	case *views.RetainedCheckpoint:
		return selector.Matches(inventory.CheckpointFields(o))
	case *views.DeploymentIntent:
		return selector.Matches(inventory.IntentFields(o))
	}
	return false
}
