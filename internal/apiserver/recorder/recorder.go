package recorder

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/apimachinery/pkg/util/wait"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/apiserver/viewcache"
	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/changelog/store"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// tick is how often a fleet without new observations is checked for records that have become due.
	tick = time.Second
	// activePoll is how often the recorder checks whether its replica is active.
	activePoll = 200 * time.Millisecond
	// maintenancePeriod is how often the stored log is verified and pruned.
	maintenancePeriod = 30 * time.Second
	// taskTimeout limits one round of maintenance, or of one fleet.
	taskTimeout = time.Minute
	// workers is the number of fleets that are recorded at a time.
	workers = 2
)

// Feed provides the stored content and the state of the watches, which observations do not carry. It is implemented by viewfeed.Feed.
type Feed interface {
	FailingSince(namespace string) time.Time
	// Content fetches the content that an object stores, up to size bytes.
	Content(ctx context.Context, namespace, kind, object string, size int64) ([]byte, error)
}

// Config configures a Recorder.
type Config struct {
	// Secrets and Leases access the log's namespace.
	Secrets    store.Secrets
	Leases     LeaseClient
	Namespaces NamespaceClient
	// Served lists the served namespaces. Empty means all namespaces.
	Served []string
	Limits record.Limits
	// KeyFile is the path of the signing key. If it is empty, the key is generated.
	KeyFile string
	// Cache receives the views. The Recorder is its only writer.
	Cache *viewcache.Cache[views.ChangeRecord, *views.ChangeRecord]
	// Output receives each appended record as one line of JSON.
	Output  io.Writer
	Metrics prometheus.Registerer
}

// Recorder writes the change log while its replica is active.
//
// Observe puts the states of each fleet into that fleet's inbox. A standby keeps only the latest one. On the active
// replica, each inbox has a fleetLog, which a worker syncs to turn the observations into records.
type Recorder struct {
	config   Config
	store    *store.Store
	owners   *owners
	progress *progress
	metrics  *metrics

	mu      sync.Mutex
	inboxes map[types.NamespacedName]*inbox
	// current is nil on a standby.
	current *term
	// loadErr is nil if the last attempt to load the log succeeded.
	loadErr error
}

// term is a period in which the replica is active. It is unrelated to the term of a controller.
type term struct {
	*Recorder
	feed  Feed
	queue workqueue.TypedDelayingInterface[*fleetLog]
}

var errNotLoaded = errors.New("this replica has not loaded it yet")

// New returns a Recorder. Call Run to start it.
func New(config Config) *Recorder {
	r := &Recorder{
		config: config, metrics: newMetrics(config.Metrics), inboxes: map[types.NamespacedName]*inbox{}, loadErr: errNotLoaded,
		owners:   &owners{client: config.Namespaces, cache: config.Cache, uids: map[string]types.UID{}},
		progress: &progress{until: map[types.UID]int64{}},
	}
	r.store = store.New(store.Options{
		Secrets: config.Secrets, KeyFile: config.KeyFile, Limits: config.Limits, Now: time.Now,
		OnSet: r.owners.onSet, OnDelete: r.owners.onDelete, OnAppend: r.print,
	})
	r.owners.store = r.store
	return r
}

func (r *Recorder) print(signed *views.ChangeRecord) {
	line := *signed
	line.SetGroupVersionKind(views.SchemeGroupVersion.WithKind("ChangeRecord"))
	if err := json.NewEncoder(r.config.Output).Encode(&line); err != nil {
		klog.Background().Error(err, "Printing a change record failed", "record", klog.KObj(signed))
	}
}

// Observe queues the state of a fleet, which is nil if the template does not exist. It never blocks.
func (r *Recorder) Observe(namespace, template string, o *inventory.Observation) {
	r.mu.Lock()
	defer r.mu.Unlock()
	name := types.NamespacedName{Namespace: namespace, Name: template}
	if in := r.inboxes[name]; in != nil {
		if o != nil && o.Status.Template == in.template {
			in.put(o)
			return
		}

		// The template was deleted or recreated, so end the inbox of the old one.
		in.put(nil)
		delete(r.inboxes, name)
	}
	if o != nil {
		r.inboxes[name] = &inbox{namespace: namespace, template: o.Status.Template, created: o.Created, latest: o}
		if r.current != nil {
			r.current.record(r.inboxes[name])
		}
	}
}

// Run records whenever isActive is true, until ctx is done. It waits for its goroutines to exit.
func (r *Recorder) Run(ctx context.Context, feed Feed, isActive func() bool) {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName("recorder"))
	await := func(holds func() bool) bool {
		_ = wait.PollUntilContextCancel(ctx, activePoll, true, func(context.Context) (bool, error) { return holds(), nil })
		return ctx.Err() == nil
	}
	for await(isActive) {
		t := &term{Recorder: r, feed: feed, queue: workqueue.NewTypedDelayingQueue[*fleetLog]()}
		r.setTerm(t)
		termCtx, stop := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { t.run(termCtx) })
		await(func() bool { return !isActive() })
		stop()
		t.queue.ShutDown()
		running.Wait()
		r.setTerm(nil)
		r.metrics.reset()
	}
}

func (r *Recorder) setTerm(t *term) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.current = t
	r.loadErr = errNotLoaded
	for _, in := range r.inboxes {
		if t != nil {
			t.record(in)
		} else {
			in.stop()
		}
	}
}

// record starts recording an inbox in this term, with a new fleetLog that the inbox puts on the work queue.
func (t *term) record(in *inbox) {
	l := &fleetLog{term: t, inbox: in}
	in.start(func() { t.queue.Add(l) })
}

// run maintains the log until ctx is done. It starts the workers once the log is loaded.
func (t *term) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	startWorkers := sync.OnceFunc(func() {
		for range workers {
			running.Go(func() { t.work(ctx) })
		}
	})
	for {
		delay := retryDelay
		if loaded := t.maintain(ctx); loaded {
			startWorkers()
			delay = maintenancePeriod
		}
		if backoff.Sleep(ctx, delay) != nil {
			return
		}
	}
}

func (t *term) work(ctx context.Context) {
	for {
		l, shutdown := t.queue.Get()
		if shutdown || ctx.Err() != nil {
			return
		}

		logger := klog.FromContext(ctx).WithValues("template", klog.KRef(l.inbox.namespace, l.inbox.template.Name))
		syncCtx, cancel := context.WithTimeout(klog.NewContext(ctx, logger), taskTimeout)
		l.sync(syncCtx)
		cancel()
		if !l.closed || !l.backlog.isEmpty() {
			t.queue.AddAfter(l, tick)
		}

		t.queue.Done(l)
	}
}

// maintain loads, verifies and prunes the log.
func (t *term) maintain(ctx context.Context) (loaded bool) {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	err := t.store.Sync(ctx)
	t.metrics.setFailure(ctx, "load", err)
	t.setLoadError(err)
	if err != nil {
		return false
	}

	// Serving a log requires the current UID of its namespace (see owners). A fleetLog refreshes that UID while the
	// template exists. Refresh it here for the logs whose template is gone.
	unrecorded := sets.New[string]()
	for _, fleet := range t.store.Fleets() {
		if t.serves(fleet.Namespace) && !t.hasTemplate(fleet) {
			unrecorded.Insert(fleet.Namespace)
		}
	}

	for namespace := range unrecorded {
		_, _ = t.owners.refresh(ctx, namespace) // a request for the namespace reports the error
	}

	t.metrics.setFailure(ctx, "progress", t.progress.sync(ctx, t.config.Leases))

	// Decide first, so that the store does not call back into the recorder.
	gone := sets.New[record.Fleet]()
	for _, fleet := range t.store.Fleets() {
		if t.isGone(fleet) {
			gone.Insert(fleet)
		}
	}

	t.metrics.setFailure(ctx, "prune", t.store.Prune(ctx, func(fleet record.Fleet) bool { return !gone.Has(fleet) }))
	t.metrics.problems.Set(float64(len(t.store.Problems())))
	return true
}

// isGone reports whether a fleet is no longer recorded: its namespace was recreated or is not served, or its template
// was deleted. A missing template proves a deletion only while the watches work.
func (t *term) isGone(fleet record.Fleet) bool {
	uid := t.owners.uidOf(fleet.Namespace)
	namespaceRecreated := uid != "" && uid != fleet.NamespaceUID
	if namespaceRecreated || !t.serves(fleet.Namespace) {
		return true
	}
	return t.feed.FailingSince(fleet.Namespace).IsZero() && !t.hasTemplate(fleet)
}

func (r *Recorder) setLoadError(err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.loadErr = err
}

func (r *Recorder) serves(namespace string) bool {
	return len(r.config.Served) == 0 || slices.Contains(r.config.Served, namespace)
}

func (r *Recorder) hasTemplate(fleet record.Fleet) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.inboxes[types.NamespacedName{Namespace: fleet.Namespace, Name: fleet.Template}] != nil
}
