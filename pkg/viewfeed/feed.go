package viewfeed

import (
	"context"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/client-go/util/workqueue"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/inventory"
	"github.com/holdfast-project/holdfast/pkg/viewcache"
)

// Config is what a feed needs.
type Config struct {
	Client Client
	// Namespaces to stream. Empty means all of them.
	Namespaces []string
	// WithoutSecrets never asks for a Secret.
	WithoutSecrets bool
	Views          *Views
	Metrics        *Metrics
}

// Feed keeps views up to date, and is the one writer of them. Streams and live reads
// hand it facts, and it applies what follows before it returns.
type Feed struct {
	config Config
	// tasks are the live reads to make. Run makes the queue.
	tasks workqueue.TypedRateLimitingInterface[task]

	mu      sync.Mutex
	sources []*source
	spaces  map[string]*inventory.Namespace
	// renewals are the last ones of Leases, by the task that finds out about the next.
	renewals map[task]*renewal
	// started is set once every source is settled. Before, nothing is judged:
	// everything would be missing.
	started bool
	// firstRound are the live reads that readiness still waits for.
	firstRound sets.Set[task]
	ready      bool
}

// New returns a feed that does nothing before Run.
func New(config Config) *Feed {
	f := &Feed{
		config: config, spaces: map[string]*inventory.Namespace{}, renewals: map[task]*renewal{},
		firstRound: sets.Set[task]{},
	}
	namespaces := config.Namespaces
	if len(namespaces) == 0 {
		namespaces = []string{""}
	}
	for _, namespace := range namespaces {
		for _, resource := range inventory.Resources {
			if resource.Kind == v1alpha1.KindSecret && config.WithoutSecrets {
				continue
			}
			needed := resource.Kind == v1alpha1.KindTemplateConfig || resource.Kind == v1alpha1.KindCfg
			src := &source{Resource: resource, needed: needed, namespace: namespace, feed: f}
			f.sources = append(f.sources, src)
			f.settle(src, waiting)
		}
	}
	return f
}

// Run streams and verifies until ctx ends, and returns when every goroutine of
// the feed is gone. It can be called once.
func (f *Feed) Run(ctx context.Context) {
	ctx = klog.NewContext(ctx, klog.FromContext(ctx).WithName("viewfeed"))
	f.tasks = workqueue.NewTypedRateLimitingQueueWithConfig(
		workqueue.NewTypedItemExponentialFailureRateLimiter[task](retryMin, retryMax),
		workqueue.TypedRateLimitingQueueConfig[task]{Name: "liveReads"},
	)
	var running sync.WaitGroup
	for _, src := range f.sources {
		running.Go(func() { src.run(ctx) })
	}
	for range readers {
		running.Go(func() {
			for {
				t, shutdown := f.tasks.Get()
				if shutdown {
					return
				}
				f.work(ctx, t)
			}
		})
	}
	klog.FromContext(ctx).Info("Started to stream stored objects", "streams", len(f.sources))
	<-ctx.Done()
	f.tasks.ShutDown()
	running.Wait()
}

// Views are the caches that a feed fills. They share one counter of versions.
type Views struct {
	Checkpoints *viewcache.Cache[views.RetainedCheckpoint, *views.RetainedCheckpoint]
	Intents     *viewcache.Cache[views.DeploymentIntent, *views.DeploymentIntent]
}

// NewViews returns empty caches whose versions are above those of every
// process that started before start.
func NewViews(start time.Time, metrics *Metrics) *Views {
	versions := viewcache.NewVersions(start)
	return &Views{
		Checkpoints: viewcache.New[views.RetainedCheckpoint](viewcache.Options[views.RetainedCheckpoint]{
			Versions: versions, Fields: inventory.CheckpointFields, OnSlowWatcher: metrics.SlowWatchers.Inc,
		}),
		Intents: viewcache.New[views.DeploymentIntent](viewcache.Options[views.DeploymentIntent]{
			Versions: versions, Fields: inventory.IntentFields, OnSlowWatcher: metrics.SlowWatchers.Inc,
		}),
	}
}

// Restart goes on with another counter of versions. Watches end as expired.
func (v *Views) Restart(versions *viewcache.Versions) {
	v.Checkpoints.Restart(versions)
	v.Intents.Restart(versions)
}

// Close ends every watch and waits for it.
func (v *Views) Close() {
	v.Checkpoints.Close()
	v.Intents.Close()
}
