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

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/apiserver/active"
	"github.com/holdfast-project/holdfast/pkg/kubeconfig"
)

const (
	defaultPort = 8443
	// defaultShutdownDelay covers the time in which a removed endpoint still
	// gets requests.
	defaultShutdownDelay = 3 * time.Second
	// watchTerminationGracePeriod ends open watches at shutdown. With zero the
	// server would wait a minute for each of them.
	watchTerminationGracePeriod = 5 * time.Second
	// maxStreams suits a client that is one proxy with the requests of all users.
	maxStreams = 1000
	// clientQPS and clientBurst bound the live reads of the first round.
	clientQPS, clientBurst = 200, 400
)

// discoveryPaths say what is served, which never changes. Authenticated users may
// read them without an access review: discovery of all groups is one operation
// for many clients, so while the cluster cannot be asked, ours must not fail it.
var discoveryPaths = []string{"/apis", "/apis/" + views.GroupName, "/apis/" + views.SchemeGroupVersion.String()}

// Options are everything that flags can set.
type Options struct {
	SecureServing  *genericoptions.SecureServingOptionsWithLoopback
	Authentication *genericoptions.DelegatingAuthenticationOptions
	Authorization  *genericoptions.DelegatingAuthorizationOptions
	Audit          *genericoptions.AuditOptions
	// Profiling serves profiles.
	Profiling bool

	// Kubeconfig leads to the cluster whose objects are viewed. Empty means the
	// cluster this process runs in.
	Kubeconfig string
	// Namespaces that are served. Empty means all, and needs a ClusterRole.
	Namespaces []string
	// WithoutSecrets never reads a Secret. Certificates are then Unknown.
	WithoutSecrets bool
	// Active says how several replicas find out which of them clients reach.
	Active active.Settings
	// ShutdownDelay is how long requests are still accepted after SIGTERM.
	ShutdownDelay time.Duration
}

// NewOptions returns the defaults.
func NewOptions() *Options {
	serving := genericoptions.NewSecureServingOptions()
	serving.BindPort = defaultPort
	serving.HTTP2MaxStreamsPerConnection = maxStreams
	serving.MinTLSVersion = "VersionTLS13"
	// Without certificate files, one is made in memory: the library's default
	// would write into the working directory, which is read-only in a container.
	serving.ServerCert.CertDirectory = ""

	return &Options{
		SecureServing:  serving.WithLoopback(),
		Authentication: genericoptions.NewDelegatingAuthenticationOptions(),
		Authorization:  genericoptions.NewDelegatingAuthorizationOptions().WithAlwaysAllowPaths(discoveryPaths...),
		Audit:          genericoptions.NewAuditOptions(),
		Active:         active.NewSettings(),
		ShutdownDelay:  defaultShutdownDelay,
	}
}

// AddFlags adds a flag for every option.
func (o *Options) AddFlags(fs *pflag.FlagSet) {
	o.SecureServing.AddFlags(fs)
	o.Authentication.AddFlags(fs)
	o.Authorization.AddFlags(fs)
	o.Audit.AddFlags(fs)
	fs.BoolVar(&o.Profiling, "profiling", o.Profiling,
		"Serve profiles under /debug/pprof/ to those who may read that path.")
	fs.StringVar(&o.Kubeconfig, "kubeconfig", o.Kubeconfig,
		"Kubeconfig of the cluster whose objects are viewed. Empty means the cluster this process runs in. "+
			"Also used for authentication and authorization unless those have a kubeconfig of their own.")
	fs.StringSliceVar(&o.Namespaces, "namespaces", o.Namespaces,
		"Namespaces to serve, comma separated. Empty means all, and needs cluster-wide read rights.")
	fs.BoolVar(&o.WithoutSecrets, "without-secrets", o.WithoutSecrets,
		"Never read a Secret. Certificates and CA bundles are then Unknown, and the rest is judged.")
	o.Active.AddFlags(fs)
	fs.DurationVar(&o.ShutdownDelay, "shutdown-delay-duration", o.ShutdownDelay,
		"How long requests are still accepted after a termination signal, while readiness is already gone.")
}

// Complete fills in what follows from other options.
func (o *Options) Complete() error {
	o.Authentication.RemoteKubeConfigFile = cmp.Or(o.Authentication.RemoteKubeConfigFile, o.Kubeconfig)
	o.Authorization.RemoteKubeConfigFile = cmp.Or(o.Authorization.RemoteKubeConfigFile, o.Kubeconfig)
	o.Active.Port = int32(o.SecureServing.BindPort)
	if o.Active.Enabled() && o.Active.Address == "" {
		o.Active.Address = o.SecureServing.BindAddress.String()
	}
	err := o.SecureServing.MaybeDefaultWithSelfSignedCerts("localhost", nil, []net.IP{netutils.ParseIPSloppy("127.0.0.1")})
	if err != nil {
		return fmt.Errorf("making a serving certificate: %w", err)
	}
	return nil
}

// Validate returns every mistake at once.
func (o *Options) Validate() error {
	errs := slices.Concat(o.SecureServing.Validate(), checkTLSVersion(o.SecureServing.MinTLSVersion),
		o.Authentication.Validate(), o.Authorization.Validate(), o.Audit.Validate(), o.Active.Validate())
	for _, namespace := range o.Namespaces {
		for _, problem := range validation.IsDNS1123Label(namespace) {
			errs = append(errs, fmt.Errorf("--namespaces: %q: %s", namespace, problem))
		}
	}
	if o.ShutdownDelay < 0 {
		errs = append(errs, fmt.Errorf("--shutdown-delay-duration may not be negative: %s", o.ShutdownDelay))
	}
	return utilerrors.NewAggregate(errs)
}

// checkTLSVersion refuses what the library would still serve: versions before 1.2
// are broken.
func checkTLSVersion(given string) []error {
	version, err := cliflag.TLSVersion(given)
	if err != nil || version < tls.VersionTLS12 {
		return []error{fmt.Errorf("--tls-min-version: found %q, expected VersionTLS12 or later", given)}
	}
	return nil
}

// clientConfig leads to the cluster whose objects are viewed.
func (o *Options) clientConfig() (*restclient.Config, error) {
	config, err := kubeconfig.Load(o.Kubeconfig)
	if err != nil {
		return nil, fmt.Errorf("finding the cluster: %w", err)
	}
	config.QPS, config.Burst = clientQPS, clientBurst
	config.UserAgent = "holdfast-apiserver"
	return config, nil
}
