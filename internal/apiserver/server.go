package apiserver

import (
	"context"
	"fmt"
	"maps"
	"net/http"
	"os"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/version"
	"k8s.io/apiserver/pkg/registry/rest"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/apiserver/pkg/server/healthz"
	utilfeature "k8s.io/apiserver/pkg/util/feature"
	"k8s.io/client-go/dynamic"
	"k8s.io/client-go/kubernetes"
	restclient "k8s.io/client-go/rest"
	"k8s.io/component-base/metrics/legacyregistry"
	baseversion "k8s.io/component-base/version"

	"github.com/holdfast-project/holdfast/generated/clientset/versioned"
	"github.com/holdfast-project/holdfast/internal/apiserver/active"
	"github.com/holdfast-project/holdfast/internal/apiserver/recorder"
	"github.com/holdfast-project/holdfast/internal/apiserver/routefeed"
	"github.com/holdfast-project/holdfast/internal/apiserver/viewfeed"
	"github.com/holdfast-project/holdfast/internal/apiserver/webhook"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/registry/changerecord"
	"github.com/holdfast-project/holdfast/pkg/registry/deploymentintent"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint"
)

// feed keeps the views up to date. It is implemented by viewfeed.Feed.
type feed interface {
	// Run blocks until ctx is done and all its goroutines have exited.
	Run(ctx context.Context)
	// Ready returns an error until the watches have synced.
	Ready() error
	// CheckVerified returns an error until the initial verification of a namespace has finished. An
	// empty namespace means all namespaces.
	CheckVerified(namespace string) error
	// CheckFresh returns an error if the views of a namespace are not ready or may be stale. For an
	// empty namespace, it fails only if that applies to every namespace.
	CheckFresh(namespace string) error
	// OmitUnavailable returns the namespaces for which CheckFresh fails, and omits their views from
	// requests across all namespaces.
	OmitUnavailable() []string
	// CompleteView returns a checkpoint with complete lists, or nil if it does not exist.
	CompleteView(namespace, name string) *views.RetainedCheckpoint
	recorder.Feed
}

// server serves views and keeps them up to date.
type server struct {
	config *genericapiserver.Config
	views  *viewfeed.Views
	feed   feed
	// namespaces lists the served namespaces. Empty means all namespaces.
	namespaces []string
	// replica is nil unless active-replica election is enabled.
	replica *active.Replica
	// recorder is nil if the change log is disabled.
	recorder *recorder.Recorder
	// routes is nil if ServedRoutes are disabled.
	routes *routefeed.Feed
	// webhook is nil if ServedRoutes are disabled.
	webhook *webhook.Handler
}

// install creates the generic API server and installs the API group.
func (s *server) install() (*genericapiserver.GenericAPIServer, error) {
	if s.replica != nil {
		preventConnectionReuse(s.config)
	}

	if s.webhook != nil {
		installWebhook(s.config, s.webhook)
	}

	restrictAnonymous(s.config)
	s.config.AddReadyzChecks(
		healthz.NamedCheck("views", func(*http.Request) error { return s.ready() }),
		healthz.NamedCheck("serving-certificate", certificateOf(s.config).ready))
	generic, err := s.config.Complete(nil).New("holdfast-apiserver", genericapiserver.NewEmptyDelegate())
	if err != nil {
		return nil, fmt.Errorf("creating the API server: %w", err)
	}

	coverage := registry.Coverage{
		Namespaces:      s.namespaces,
		CheckFresh:      s.feed.CheckFresh,
		OmitUnavailable: s.feed.OmitUnavailable,
		CheckVerified:   s.feed.CheckVerified,
	}
	checkpoints := retainedcheckpoint.NewStorage(s.views.Checkpoints, coverage)
	complete := retainedcheckpoint.NewCompleteGetter(checkpoints, s.feed.CompleteView)
	group := genericapiserver.NewDefaultAPIGroupInfo(views.GroupName, viewScheme, runtime.NewParameterCodec(viewScheme), viewCodecs)

	// NewDefaultAPIGroupInfo builds its own codec factory, so wrap the serializer
	// afterwards.
	group.NegotiatedSerializer = withoutProtobuf{group.NegotiatedSerializer}
	resources := map[string]rest.Storage{
		"retainedcheckpoints":        checkpoints,
		"retainedcheckpoints/config": retainedcheckpoint.NewConfigStorage(complete, s.feed.Content),
		"retainedcheckpoints/files":  retainedcheckpoint.NewFilesStorage(complete),
		"deploymentintents":          deploymentintent.NewStorage(s.views.Intents, coverage),
	}
	if s.recorder != nil {
		maps.Copy(resources, changerecord.NewStorage(s.views.Records, s.namespaces, s.recorder).Resources(complete))
	}
	if s.routes != nil {
		resources["servedroutes"] = s.routeStorage()
	}
	if s.routes != nil && s.recorder != nil {
		resources["servedroutes/history"] = s.historyStorage()
	}

	group.VersionedResourcesStorageMap[views.SchemeGroupVersion.Version] = resources
	if err := generic.InstallAPIGroup(&group); err != nil {
		return nil, fmt.Errorf("installing group %s: %w", views.GroupName, err)
	}
	return generic, nil
}

// ready is the readiness check. A single replica is ready as soon as it has views, because nothing
// else can serve.
func (s *server) ready() error {
	if s.replica != nil {
		return s.replica.CheckReady()
	}
	return s.feed.Ready()
}

// run serves until ctx is done and then shuts down gracefully. The feed keeps running until the
// last request has finished.
func (s *server) run(ctx context.Context) error {
	generic, err := s.install()
	if err != nil {
		return err
	}

	feedCtx, stopFeed := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { s.feed.Run(feedCtx) })
	if s.routes != nil {
		running.Go(func() { s.routes.Run(feedCtx, s.feed) })
	}
	if s.recorder != nil {
		running.Go(func() {
			s.recorder.Run(feedCtx, s.feed, func() bool { return s.replica == nil || s.replica.IsActive() })
		})
	}
	if s.replica != nil {
		running.Go(func() { s.replica.Run(feedCtx) })
		generic.AddPreShutdownHookOrDie("hand-over", func() error {
			s.replica.HandOver(context.Background())
			return nil
		})
	}

	err = generic.PrepareRun().RunWithContext(ctx)
	stopFeed()
	running.Wait()
	s.views.Close()
	return err
}

// Run completes and validates the options, and runs the API server until ctx is done.
func Run(ctx context.Context, o *Options) error {
	// The library selects feature gates by the version stamped into the binary, which is
	// Holdfast's version. Interpreted as a Kubernetes version, v0.1.0 would disable streaming
	// lists. Use the library's own Kubernetes version instead.
	library := version.MustParseGeneric(baseversion.DefaultKubeBinaryVersion)
	if err := utilfeature.DefaultMutableFeatureGate.SetEmulationVersion(library); err != nil {
		return fmt.Errorf("setting the feature gates to Kubernetes %s: %w", library, err)
	}
	return run(ctx, o, legacyregistry.Registerer())
}

func run(ctx context.Context, o *Options, reg prometheus.Registerer) error {
	if err := o.Complete(); err != nil {
		return err
	}
	if err := o.Validate(); err != nil {
		return err
	}

	config, err := o.config()
	if err != nil {
		return err
	}

	clientConfig, err := o.clientConfig()
	if err != nil {
		return err
	}

	core, err := kubernetes.NewForConfig(clientConfig)
	if err != nil {
		return fmt.Errorf("creating the Kubernetes client: %w", err)
	}

	stored, err := versioned.NewForConfig(clientConfig)
	if err != nil {
		return fmt.Errorf("creating the Holdfast client: %w", err)
	}

	dynamicClient, err := dynamic.NewForConfig(clientConfig)
	if err != nil {
		return fmt.Errorf("creating the dynamic client: %w", err)
	}

	certificateOf(config).register(reg)
	metrics := viewfeed.NewMetrics(reg)
	caches := viewfeed.NewViews(time.Now(), metrics)
	feedConfig := viewfeed.Config{
		Client:         viewfeed.ClusterClient(stored, core, dynamicClient),
		Namespaces:     o.Namespaces,
		WithoutSecrets: o.WithoutSecrets,
		Views:          caches,
		Metrics:        metrics,
	}
	changeRecorder, err := o.newRecorder(clientConfig, caches, reg)
	if err != nil {
		return err
	}

	routes, err := o.newRouteFeed(clientConfig, caches)
	if err != nil {
		return err
	}

	feedConfig.Observe = func(namespace, template string, observed *inventory.Observation) {
		if changeRecorder != nil {
			changeRecorder.Observe(namespace, template, observed)
		}
		if routes != nil {
			routes.Observe(namespace, template, observed)
		}
	}
	feed := viewfeed.New(feedConfig)
	replica, err := o.newReplica(clientConfig, caches, feed, reg)
	if err != nil {
		return err
	}

	s := &server{
		config:     config,
		views:      caches,
		feed:       feed,
		namespaces: o.Namespaces,
		replica:    replica,
		recorder:   changeRecorder,
		routes:     routes,
	}
	if routes != nil {
		s.webhook = webhook.New(s.checkIngress, reg)
	}
	return s.run(ctx)
}

// newReplica returns nil if active-replica election is disabled.
func (o *Options) newReplica(
	cluster *restclient.Config, views *viewfeed.Views, feed feed, reg prometheus.Registerer,
) (*active.Replica, error) {
	if !o.Active.Enabled() {
		return nil, nil
	}

	// Use a separate client, so that Lease renewals are not throttled behind the reads of the
	// initial verification. Its timeout keeps a hung request from outlasting the renew deadline.
	config := restclient.CopyConfig(cluster)
	config.Timeout = active.RenewDeadline

	// Every request for Endpoints gets a deprecation warning.
	config.WarningHandlerWithContext = restclient.NoWarnings{}
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("creating the Lease client: %w", err)
	}

	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("getting the hostname: %w", err)
	}
	return active.New(active.Config{
		Settings:  o.Active,
		HostName:  host,
		Leases:    client.CoordinationV1().Leases(o.Active.Namespace),
		Slices:    client.DiscoveryV1().EndpointSlices(o.Active.Namespace),
		Endpoints: client.CoreV1().Endpoints(o.Active.Namespace),
		Services:  client.CoreV1().Services(o.Active.Namespace),
		Views:     views,
		Ready:     feed.Ready,
		Verified:  func() error { return feed.CheckVerified("") },
		Lag:       o.ShutdownDelay,
		Metrics:   reg,
	})
}
