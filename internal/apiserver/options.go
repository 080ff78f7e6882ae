package apiserver

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/spf13/pflag"
	utilerrors "k8s.io/apimachinery/pkg/util/errors"
	"k8s.io/apimachinery/pkg/util/validation"
	genericoptions "k8s.io/apiserver/pkg/server/options"
	restclient "k8s.io/client-go/rest"
	cliflag "k8s.io/component-base/cli/flag"
	netutils "k8s.io/utils/net"

	"github.com/holdfast-project/holdfast/internal/apiserver/active"
	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/util/kubeconfig"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	defaultPort = 8443
	// defaultShutdownDelay covers the time during which a removed endpoint still receives
	// requests.
	defaultShutdownDelay = 3 * time.Second
	// watchTerminationGracePeriod limits the time to close open watches at shutdown. If it were
	// zero, open watches would delay shutdown by a minute.
	watchTerminationGracePeriod = 5 * time.Second
	// maxStreams is the limit of HTTP/2 streams per connection. It is high because the aggregator
	// multiplexes the requests of all users.
	maxStreams = 1000
	// clientQPS and clientBurst limit requests to kube-apiserver. They matter mostly when many
	// files must be fetched one by one.
	clientQPS, clientBurst = 200, 400
)

// discoveryPaths serve static content, which authenticated users may read without a
// SubjectAccessReview. Many clients fail if discovery fails for any group, so it must work even
// while reviews do not.
var discoveryPaths = []string{"/apis", "/apis/" + views.GroupName, "/apis/" + views.SchemeGroupVersion.String()}

// Options holds the command-line options of the server.
type Options struct {
	SecureServing  *genericoptions.SecureServingOptionsWithLoopback
	Authentication *genericoptions.DelegatingAuthenticationOptions
	Authorization  *genericoptions.DelegatingAuthorizationOptions
	Audit          *genericoptions.AuditOptions
	// Profiling enables the endpoints under /debug/pprof/.
	Profiling bool

	// Kubeconfig is the path to the kubeconfig of the cluster to watch. Empty means the in-cluster
	// configuration.
	Kubeconfig string
	// Namespaces lists the namespaces to serve. Empty means all namespaces, which requires a
	// ClusterRole.
	Namespaces []string
	// WithoutSecrets disables reading Secrets. Certificates then have the verdict Unknown.
	WithoutSecrets bool
	// RouteFleets says which fleets may report on which namespaces. Empty disables ServedRoutes.
	RouteFleets []string
	// Active configures the election of the active replica.
	Active    active.Settings
	ChangeLog ChangeLogOptions
	// LargeFleets raises the limits of ServedRoutes and change records, which bound the memory.
	LargeFleets bool
	// ShutdownDelay is how long requests are still accepted after SIGTERM.
	ShutdownDelay time.Duration
}

// NewOptions returns the default options.
func NewOptions() *Options {
	serving := genericoptions.NewSecureServingOptions()
	serving.BindPort = defaultPort
	serving.HTTP2MaxStreamsPerConnection = maxStreams
	serving.MinTLSVersion = "VersionTLS13"

	// If no certificate files are given, generate a certificate in memory. By default the library
	// writes it to the working directory, which is read-only in the container.
	serving.ServerCert.CertDirectory = ""

	return &Options{
		SecureServing:  serving.WithLoopback(),
		Authentication: genericoptions.NewDelegatingAuthenticationOptions(),
		Authorization:  genericoptions.NewDelegatingAuthorizationOptions().WithAlwaysAllowPaths(discoveryPaths...),
		Audit:          genericoptions.NewAuditOptions(),
		Active:         active.NewSettings(),
		ChangeLog:      ChangeLogOptions{Limits: record.DefaultLimits()},
		ShutdownDelay:  defaultShutdownDelay,
	}
}

// AddFlags registers the server's flags.
func (o *Options) AddFlags(fs *pflag.FlagSet) {
	o.SecureServing.AddFlags(fs)
	o.Authentication.AddFlags(fs)
	o.Authorization.AddFlags(fs)
	o.Audit.AddFlags(fs)
	fs.BoolVar(&o.Profiling, "profiling", o.Profiling,
		"Serve profiling data at /debug/pprof/. Clients need RBAC permission for that path.")
	fs.StringVar(&o.Kubeconfig, "kubeconfig", o.Kubeconfig,
		"Path to the kubeconfig of the cluster to watch. Defaults to the in-cluster configuration. "+
			"Also the default for --authentication-kubeconfig and --authorization-kubeconfig.")
	fs.StringSliceVar(&o.Namespaces, "namespaces", o.Namespaces,
		"Comma-separated list of namespaces to serve. Defaults to all namespaces, which requires cluster-wide read permissions.")
	fs.BoolVar(&o.WithoutSecrets, "without-secrets", o.WithoutSecrets,
		"Do not read Secrets. Certificates and CA bundles are reported as Unknown; all other files are still verified.")
	fs.StringSliceVar(&o.RouteFleets, "route-fleets", o.RouteFleets,
		"Comma-separated list of the fleets that may report on Ingresses and routes: FLEET_NAMESPACE for all namespaces, or FLEET_NAMESPACE=NAMESPACE for one. If empty, no ServedRoutes are served.")
	o.Active.AddFlags(fs)
	fs.BoolVar(&o.LargeFleets, "large-fleets", false,
		"raise the size limits of ServedRoutes and change records for fleets with the capacity Large; needs 2.5 times the memory")
	o.ChangeLog.addFlags(fs)
	fs.DurationVar(&o.ShutdownDelay, "shutdown-delay-duration", o.ShutdownDelay,
		"How long to keep serving requests after a termination signal. The readiness check fails during this time.")
}

// Complete sets the defaults that depend on other options. It generates a self-signed serving
// certificate if none is configured.
func (o *Options) Complete() error {
	o.Authentication.RemoteKubeConfigFile = cmp.Or(o.Authentication.RemoteKubeConfigFile, o.Kubeconfig)
	o.Authorization.RemoteKubeConfigFile = cmp.Or(o.Authorization.RemoteKubeConfigFile, o.Kubeconfig)
	o.Active.Port = int32(o.SecureServing.BindPort)
	if o.Active.Enabled() && o.Active.Address == "" {
		o.Active.Address = o.SecureServing.BindAddress.String()
	}

	err := o.SecureServing.MaybeDefaultWithSelfSignedCerts("localhost", nil, []net.IP{netutils.ParseIPSloppy("127.0.0.1")})
	if err != nil {
		return fmt.Errorf("generating a self-signed serving certificate: %w", err)
	}
	return nil
}

// Validate returns an aggregate of all validation errors, or nil.
func (o *Options) Validate() error {
	errs := slices.Concat(o.SecureServing.Validate(), validateTLSVersion(o.SecureServing.MinTLSVersion),
		o.Authentication.Validate(), o.Authorization.Validate(), o.Audit.Validate(), o.Active.Validate(),
		o.ChangeLog.validate(o.Namespaces))
	for _, namespace := range o.Namespaces {
		for _, problem := range validation.IsDNS1123Label(namespace) {
			errs = append(errs, fmt.Errorf("--namespaces: %q: %s", namespace, problem))
		}
	}

	if o.ShutdownDelay < 0 {
		errs = append(errs, fmt.Errorf("--shutdown-delay-duration must not be negative: %s", o.ShutdownDelay))
	}
	return utilerrors.NewAggregate(errs)
}

// validateTLSVersion rejects TLS versions before 1.2. They are insecure, but the library accepts
// them.
func validateTLSVersion(given string) []error {
	version, err := cliflag.TLSVersion(given)
	if err != nil || version < tls.VersionTLS12 {
		return []error{fmt.Errorf("--tls-min-version: found %q, expected VersionTLS12 or later", given)}
	}
	return nil
}

// clientConfig returns the client configuration for the cluster to watch.
func (o *Options) clientConfig() (*restclient.Config, error) {
	config, err := kubeconfig.Load(o.Kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("loading kubeconfig: %w", err)
	}
	config.QPS = clientQPS
	config.Burst = clientBurst
	// Compressing large responses costs CPU time on both sides, and this server runs in the cluster.
	config.DisableCompression = true
	config.UserAgent = "holdfast-apiserver"
	return config, nil
}
