package issuer

import (
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/validation"
)

const defaultHealthPort = "8081"

// ClusterOptions selects the cluster and the namespace.
type ClusterOptions struct{ Kubeconfig, Namespace string }

// AddFlags registers the flags. env looks up environment variables for defaults.
func (p *ClusterOptions) AddFlags(flags *pflag.FlagSet, env func(string) string) {
	flags.StringVar(&p.Kubeconfig, "kubeconfig", "", "path to a kubeconfig file; if empty, the pod's service account is used")
	flags.StringVar(&p.Namespace, "namespace", env("POD_NAMESPACE"), "namespace of the Secrets and the API server (defaults to $POD_NAMESPACE)")
}

// Options holds the command-line flags of the issuer.
type Options struct {
	ClusterOptions
	CASecret      string
	Servers       []string
	Clients       []string
	APIService    bool
	HealthAddress string
}

// AddFlags registers the flags. Defaults come from the downward API environment variables, which
// are looked up with env.
func (o *Options) AddFlags(flags *pflag.FlagSet, env func(string) string) {
	o.ClusterOptions.AddFlags(flags, env)
	flags.StringVar(&o.CASecret, "authority", "", "name of the Secret that holds the CA; only the issuer should be able to read it")
	flags.StringArrayVar(&o.Servers, "server", nil, "server certificate to maintain, as SECRET=NAME[,NAME] where each NAME is a DNS name; can be repeated")
	flags.StringArrayVar(&o.Clients, "client", nil, "client certificate to maintain, in the same format as --server; can be repeated")
	flags.BoolVar(&o.APIService, "api-service", false, "create the APIService once the API server in this namespace is available, and keep its spec up to date")
	flags.StringVar(&o.HealthAddress, "health-address", net.JoinHostPort(env("POD_IP"), defaultHealthPort),
		"listen address for /livez, /readyz and /metrics (the host defaults to $POD_IP)")
}

// Validate checks the flags and returns all errors together.
func (o *Options) Validate() error {
	_, problems := o.certificates()
	if o.Namespace == "" {
		problems = append(problems, errors.New("--namespace is required"))
	}
	if o.CASecret == "" {
		problems = append(problems, errors.New("--authority is required"))
	}
	if _, _, err := net.SplitHostPort(o.HealthAddress); err != nil {
		problems = append(problems, fmt.Errorf("--health-address: %w", err))
	}
	return errors.Join(problems...)
}

// certificates parses the --server and --client flags.
func (o *Options) certificates() (found []certificateSpec, problems []error) {
	for _, kind := range []struct {
		flag   string
		values []string
		usage  x509.ExtKeyUsage
	}{{"--server", o.Servers, x509.ExtKeyUsageServerAuth}, {"--client", o.Clients, x509.ExtKeyUsageClientAuth}} {
		for _, value := range kind.values {
			secret, list, _ := strings.Cut(value, "=")
			names := strings.Split(list, ",")
			if secret == "" || list == "" {
				problems = append(problems, fmt.Errorf("%s is %q, expected SECRET=NAME[,NAME]", kind.flag, value))
				continue
			}

			for _, name := range names {
				for _, problem := range validation.IsDNS1123Subdomain(name) {
					problems = append(problems, fmt.Errorf("%s: invalid DNS name %q for Secret %s: %s", kind.flag, name, secret, problem))
				}
			}

			if secret == o.CASecret || slices.ContainsFunc(found, func(c certificateSpec) bool { return c.secret == secret }) {
				problems = append(problems, fmt.Errorf("%s: Secret %s is specified more than once", kind.flag, secret))
			}

			found = append(found, certificateSpec{secret: secret, dnsNames: names, usage: kind.usage})
		}
	}

	if len(found) == 0 && len(problems) == 0 {
		problems = append(problems, errors.New("at least one --server or --client is required"))
	}
	return found, problems
}
