package apiserver

import (
	"context"
	"fmt"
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
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/apiserver/active"
	"github.com/holdfast-project/holdfast/pkg/registry"
	"github.com/holdfast-project/holdfast/pkg/viewfeed"
)

// feed keeps views up to date; pkg/viewfeed has the real one.
type feed interface {
	// Run works until ctx ends and returns when every goroutine is gone.
	Run(ctx context.Context)
	// Ready tells what the first round still waits for.
	Ready() error
	// Current tells why views of a namespace, or of all, cannot be shown, if so.
	Current(namespace string) error
	// Content reads what an object stores now, of size bytes at most.
	Content(ctx context.Context, namespace, kind, object string, size int64) ([]byte, error)
}

// server serves views and keeps them up to date.
type server struct {
	config *genericapiserver.Config
	views  *viewfeed.Views
	feed   feed
	// replica is nil where there is one.
	replica *active.Replica
}

// install makes the server that config describes, with the view group.
func (s *server) install() (*genericapiserver.GenericAPIServer, error) {
	if s.replica != nil {
		sendGoAway(s.config, s.replica)
	}
	restrictAnonymous(s.config)
	s.config.AddReadyzChecks(
		healthz.NamedCheck("views", func(*http.Request) error { return s.feed.Ready() }),
		healthz.NamedCheck("serving-certificate", certificateOf(s.config).ready))
	generic, err := s.config.Complete(nil).New("holdfast-apiserver", genericapiserver.NewEmptyDelegate())
	if err != nil {
		return nil, fmt.Errorf("making the server: %w", err)
	}
	checkpoints := registry.NewRetainedCheckpoints(s.views.Checkpoints, s.feed.Current)
	group := genericapiserver.NewDefaultAPIGroupInfo(views.GroupName, viewScheme, runtime.NewParameterCodec(viewScheme), viewCodecs)
	// The constructor makes codecs of its own, so ours are set afterwards.
	group.NegotiatedSerializer = withoutProtobuf{group.NegotiatedSerializer}
	group.VersionedResourcesStorageMap[views.SchemeGroupVersion.Version] = map[string]rest.Storage{
		"retainedcheckpoints":        checkpoints,
		"retainedcheckpoints/config": registry.NewConfigStorage(checkpoints, s.feed.Content),
		"deploymentintents":          registry.NewDeploymentIntents(s.views.Intents, s.feed.Current),
	}
	if err := generic.InstallAPIGroup(&group); err != nil {
		return nil, fmt.Errorf("installing group %s: %w", views.GroupName, err)
	}
	return generic, nil
}

// run serves until ctx ends, then lets open requests finish. Views are kept up
// to date until the last request is answered.
func (s *server) run(ctx context.Context) error {
	generic, err := s.install()
	if err != nil {
		return err
	}
	feedCtx, stopFeed := context.WithCancel(context.WithoutCancel(ctx))
	var running sync.WaitGroup
	running.Go(func() { s.feed.Run(feedCtx) })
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

// Run serves what the options describe until ctx ends.
func Run(ctx context.Context, o *Options) error {
	// The server library offers the features of its own release. It goes by the version
	// that is stamped into the build, which is ours: read as one of Kubernetes, v0.1.0 has
	// no streaming lists yet.
	library := version.MustParseGeneric(baseversion.DefaultKubeBinaryVersion)
	if err := utilfeature.DefaultMutableFeatureGate.SetEmulationVersion(library); err != nil {
		return fmt.Errorf("choosing the features of Kubernetes %s: %w", library, err)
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
		return fmt.Errorf("making a client: %w", err)
	}
	stored, err := versioned.NewForConfig(clientConfig)
	if err != nil {
		return fmt.Errorf("making a client for stored objects: %w", err)
	}
	schemaless, err := dynamic.NewForConfig(clientConfig)
	if err != nil {
		return fmt.Errorf("making a client without schema: %w", err)
	}
	certificateOf(config).register(reg)
	metrics := viewfeed.NewMetrics(reg)
	caches := viewfeed.NewViews(time.Now(), metrics)
	feed := viewfeed.New(viewfeed.Config{
		Client:         viewfeed.ClusterClient(stored, core, schemaless),
		Namespaces:     o.Namespaces,
		WithoutSecrets: o.WithoutSecrets,
		Views:          caches,
		Metrics:        metrics,
	})
	replica, err := o.newReplica(clientConfig, caches, feed, reg)
	if err != nil {
		return err
	}
	return (&server{config, caches, feed, replica}).run(ctx)
}

// newReplica returns nil where there is one replica.
func (o *Options) newReplica(cluster *restclient.Config, views *viewfeed.Views, feed feed, reg prometheus.Registerer) (*active.Replica, error) {
	if !o.Active.Enabled() {
		return nil, nil
	}
	// A client of its own: renewals must not queue behind the reads of the first
	// round, and one that hangs must end in time for another try.
	config := restclient.CopyConfig(cluster)
	config.Timeout = active.RenewDeadline
	client, err := kubernetes.NewForConfig(config)
	if err != nil {
		return nil, fmt.Errorf("making a client for the Lease: %w", err)
	}
	host, err := os.Hostname()
	if err != nil {
		return nil, fmt.Errorf("finding a name for this replica: %w", err)
	}
	return active.New(active.Config{
		Settings: o.Active,
		HostName: host,
		Leases:   client.CoordinationV1().Leases(o.Active.Namespace),
		Slices:   client.DiscoveryV1().EndpointSlices(o.Active.Namespace),
		Views:    views,
		Ready:    feed.Ready,
		Lag:      o.ShutdownDelay,
		Metrics:  reg,
	})
}

// sendGoAway ends connections, after their open requests, while this replica
// is not the one that clients are led to. Where requests go through the Service's
// address, a kept connection would bring them here for good.
func sendGoAway(config *genericapiserver.Config, replica *active.Replica) {
	build := config.BuildHandlerChainFunc
	config.BuildHandlerChainFunc = func(api http.Handler, c *genericapiserver.Config) http.Handler {
		handler := build(api, c)
		return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
			if replica.Leaving() {
				// In HTTP/2 the server turns this into a GOAWAY.
				w.Header().Set("Connection", "close")
			}
			handler.ServeHTTP(w, req)
		})
	}
}
