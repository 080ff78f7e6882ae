package active

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/validation"
)

// The Lease has the controller's default timings, so that a slow control plane does not leave the API
// without an active replica. After a crash, a standby sees the last renewal within one jittered retry
// period, waits for the Lease to expire, and acquires it within another period: 15s + 2 * 2.2 * 0.4s,
// about 17s, where 2.2 is client-go's maximum jitter.
const (
	leaseDuration = 15 * time.Second
	// RenewDeadline is how long the leader retries a renewal. Use it as the timeout of the Lease
	// client too.
	RenewDeadline = 10 * time.Second
	// renewPeriod is how often the leader writes the Lease, and retryPeriod how often a standby reads it.
	renewPeriod = 2 * time.Second
	retryPeriod = 400 * time.Millisecond

	// defaultHandOverLimit is the default for Settings.HandOverLimit. It outlasts a Lease that could
	// not be released. Together with withdrawTimeout and the server's own shutdown, it must fit into
	// the pod's terminationGracePeriodSeconds.
	defaultHandOverLimit = 20 * time.Second
	withdrawTimeout      = 4 * time.Second
	// verdictWait is how long a standby without verdicts postpones a handover. The rest of
	// HandOverLimit is left for slow writes of the Lease.
	verdictWait = 7 * time.Second
)

// Settings configures the election of the active replica.
type Settings struct {
	// Lease is the name of the Lease. If it is empty, election is disabled: the only replica is
	// always active and uses neither a Lease nor an EndpointSlice.
	Lease string
	// Service is the name of the Service that routes clients to the active replica.
	Service string
	// Namespace is the namespace of the Lease and the Service.
	Namespace string
	// Address and Port are the IP address and port at which clients reach this replica.
	Address string
	Port    int32

	// HandOverLimit is how long a graceful shutdown waits for a successor.
	HandOverLimit time.Duration
}

// NewSettings returns the default settings, in which election is disabled.
func NewSettings() Settings { return Settings{HandOverLimit: defaultHandOverLimit} }

// Enabled reports whether election is enabled.
func (s *Settings) Enabled() bool { return s.Lease != "" }

// AddFlags registers the --active-* flags.
func (s *Settings) AddFlags(fs *pflag.FlagSet) {
	fs.StringVar(&s.Lease, "active-lease", s.Lease,
		"Name of the Lease used to elect the active replica. Leave empty for a single replica.")
	fs.StringVar(&s.Service, "active-service", s.Service,
		"Name of the Service, without a selector, that routes clients to the active replica. The active replica writes its address to the EndpointSlice <service>-active and to the Endpoints <service>.")
	fs.StringVar(&s.Namespace, "active-namespace", s.Namespace, "Namespace of the Lease and the Service.")
	fs.StringVar(&s.Address, "active-address", s.Address,
		"IP address at which clients reach this replica. Defaults to --bind-address.")
}

// Validate returns all validation errors.
func (s *Settings) Validate() []error {
	if !s.Enabled() {
		if s.Service != "" {
			return []error{fmt.Errorf("--active-service requires --active-lease")}
		}
		return nil
	}

	var errs []error
	for _, named := range []struct {
		flag, value string
		check       func(string) []string
	}{
		{"--active-lease", s.Lease, validation.IsDNS1123Subdomain},
		{"--active-service", s.Service, validation.IsDNS1035Label},
		{"--active-namespace", s.Namespace, validation.IsDNS1123Label},
	} {
		for _, problem := range named.check(named.value) {
			errs = append(errs, fmt.Errorf("%s: %q: %s", named.flag, named.value, problem))
		}
	}

	// Kubernetes rejects these addresses in an EndpointSlice, but that error would only appear at
	// takeover.
	if address, err := netip.ParseAddr(s.Address); err != nil || address.IsUnspecified() || address.IsLoopback() {
		errs = append(errs, fmt.Errorf("--active-address: %q is not an IP address that clients can reach", s.Address))
	}
	return errs
}
