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
	// LargeFleets raises the size up to which a configuration is recorded.
	LargeFleets bool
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
	config  Config
	store   *store.Store
	metrics *metrics
	// mirror copies the stored records into config.Cache, and tracks the UID of each namespace for that purpose.
	mirror *cacheMirror
	// recordedUntil is the time up to which each template's log is complete.
	recordedUntil *logProgress

	mu      sync.Mutex
	inboxes map[types.NamespacedName]*inbox
	// period is nil on a standby.
	period *activePeriod
	// loadErr is nil if the last attempt to load the log succeeded.
	loadErr error
}

// activePeriod holds the state that lasts from when the replica becomes active until it is a standby again.
type activePeriod struct {
	*Recorder
	feed  Feed
	queue workqueue.TypedDelayingInterface[*fleetLog]
}

var errNotLoaded = errors.New("this replica has not loaded it yet")

// New returns a Recorder. Call Run to start it.
func New(config Config) *Recorder {
	r := &Recorder{
		config: config, metrics: newMetrics(config.Metrics), inboxes: map[types.NamespacedName]*inbox{}, loadErr: errNotLoaded,
		mirror:        &cacheMirror{client: config.Namespaces, cache: config.Cache, uids: map[string]types.UID{}},
		recordedUntil: &logProgress{until: map[types.UID]int64{}},
	}
	r.store = store.New(store.Options{
		Secrets: config.Secrets, KeyFile: config.KeyFile, Limits: config.Limits, Now: time.Now,
		OnSet: r.mirror.onSet, OnDelete: r.mirror.onDelete, OnAppend: r.print,
	})
	r.mirror.store = r.store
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
		if r.period != nil {
			r.period.record(r.inboxes[name])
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
		p := &activePeriod{Recorder: r, feed: feed, queue: workqueue.NewTypedDelayingQueue[*fleetLog]()}
		r.setPeriod(p)
		periodCtx, stop := context.WithCancel(ctx)
		var running sync.WaitGroup
		running.Go(func() { p.run(periodCtx) })
		await(func() bool { return !isActive() })
		stop()
		p.queue.ShutDown()
		running.Wait()
		r.setPeriod(nil)
		r.metrics.reset()
	}
}

func (r *Recorder) setPeriod(p *activePeriod) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.period = p
	r.loadErr = errNotLoaded
	for _, in := range r.inboxes {
		if p != nil {
			p.record(in)
		} else {
			in.stop()
		}
	}
}

// record starts recording an inbox in this period, with a new fleetLog that the inbox puts on the work queue.
func (p *activePeriod) record(in *inbox) {
	l := &fleetLog{activePeriod: p, inbox: in}
	in.start(func() { p.queue.Add(l) })
}

// run maintains the log until ctx is done. It starts the workers once the log is loaded.
func (p *activePeriod) run(ctx context.Context) {
	var running sync.WaitGroup
	defer running.Wait()
	startWorkers := sync.OnceFunc(func() {
		for range workers {
			running.Go(func() { p.work(ctx) })
		}
	})
	for {
		delay := retryDelay
		if loaded := p.maintain(ctx); loaded {
			startWorkers()
			delay = maintenancePeriod
		}
		if backoff.Sleep(ctx, delay) != nil {
			return
		}
	}
}

func (p *activePeriod) work(ctx context.Context) {
	for {
		l, shutdown := p.queue.Get()
		if shutdown || ctx.Err() != nil {
			return
		}

		logger := klog.FromContext(ctx).WithValues("template", klog.KRef(l.inbox.namespace, l.inbox.template.Name))
		syncCtx, cancel := context.WithTimeout(klog.NewContext(ctx, logger), taskTimeout)
		l.sync(syncCtx)
		cancel()
		if !l.closed || !l.backlog.isEmpty() {
			p.queue.AddAfter(l, tick)
		}

		p.queue.Done(l)
	}
}

// maintain loads, verifies and prunes the log.
func (p *activePeriod) maintain(ctx context.Context) (loaded bool) {
	ctx, cancel := context.WithTimeout(ctx, taskTimeout)
	defer cancel()
	err := p.store.Sync(ctx)
	p.metrics.setFailure(ctx, "load", err)
	p.setLoadError(err)
	if err != nil {
		return false
	}

	// Serving a log requires the current UID of its namespace (see cacheMirror). A fleetLog refreshes that UID while the
	// template exists. Refresh it here for the logs whose template is gone.
	namespacesToRefresh := sets.New[string]()
	for _, fleet := range p.store.Fleets() {
		if p.serves(fleet.Namespace) && !p.hasTemplate(fleet) {
			namespacesToRefresh.Insert(fleet.Namespace)
		}
	}

	for namespace := range namespacesToRefresh {
		_, _ = p.mirror.refresh(ctx, namespace) // a request for the namespace reports the error
	}

	p.metrics.setFailure(ctx, "progress", p.recordedUntil.sync(ctx, p.config.Leases))

	// Prune calls its callback while it holds the store's write lock, and isGone takes the locks of the recorder and the
	// feed. Find the gone fleets beforehand, so that the callback needs no lock.
	goneFleets := sets.New[record.Fleet]()
	for _, fleet := range p.store.Fleets() {
		if p.isGone(fleet) {
			goneFleets.Insert(fleet)
		}
	}

	p.metrics.setFailure(ctx, "prune", p.store.Prune(ctx, func(fleet record.Fleet) bool { return !goneFleets.Has(fleet) }))
	p.metrics.problems.Set(float64(len(p.store.Problems())))
	return true
}

// isGone reports whether a fleet is no longer recorded: its namespace was recreated or is not served, or its template
// was deleted. A missing template proves a deletion only while the watches work.
func (p *activePeriod) isGone(fleet record.Fleet) bool {
	uid := p.mirror.uidOf(fleet.Namespace)
	namespaceRecreated := uid != "" && uid != fleet.NamespaceUID
	if namespaceRecreated || !p.serves(fleet.Namespace) {
		return true
	}
	return p.feed.FailingSince(fleet.Namespace).IsZero() && !p.hasTemplate(fleet)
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
