package active

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/spf13/pflag"
	"k8s.io/apimachinery/pkg/util/validation"
)

// A standby notices a sudden death at most one jittered retry after the last
// renewal, waits for the Lease to run out and tries again within another one:
// 3 s + 2 x 2.2 x 0.4 s. What remains of six seconds is the aggregator's.
const (
	leaseDuration = 3 * time.Second
	// RenewDeadline also bounds each request for the Lease.
	RenewDeadline = 2 * time.Second
	retryPeriod   = 400 * time.Millisecond
	// defaultHandOverLimit bounds what a graceful stop waits for a successor. It
	// must fit into the pod's grace period, beside what the server needs.
	defaultHandOverLimit = 10 * time.Second
)

// Settings say by which objects replicas find out who is active.
type Settings struct {
	// Lease that the active replica holds. Empty means that there is one replica,
	// which is always active, and nothing is read or written.
	Lease string
	// Service that leads clients to the active replica, by an EndpointSlice.
	Service string
	// Namespace of both.
	Namespace string
	// Address and Port of this replica as clients reach it.
	Address string
	Port    int32

	// HandOverLimit bounds what a graceful stop waits for a successor.
	HandOverLimit time.Duration
}

// NewSettings returns the defaults, of one replica.
func NewSettings() Settings { return Settings{HandOverLimit: defaultHandOverLimit} }

// Enabled tells whether there may be other replicas.
func (s *Settings) Enabled() bool { return s.Lease != "" }

// AddFlags adds the flags that name objects and address.
func (s *Settings) AddFlags(fs *pflag.FlagSet) {
	fs.StringVar(&s.Lease, "active-lease", s.Lease,
		"Lease that the active one of several replicas holds. Empty means that there is one replica, and then nothing is written to the cluster.")
	fs.StringVar(&s.Service, "active-service", s.Service,
		"Service, without a selector, that leads clients to the active replica. That one writes its address into the EndpointSlice of the same name with -active behind it.")
	fs.StringVar(&s.Namespace, "active-namespace", s.Namespace, "Namespace of the Lease and of the Service.")
	fs.StringVar(&s.Address, "active-address", s.Address,
		"Address of this replica as clients reach it. Empty means that of --bind-address.")
}

// Validate returns every mistake at once.
func (s *Settings) Validate() []error {
	if !s.Enabled() {
		if s.Service != "" {
			return []error{fmt.Errorf("--active-service needs --active-lease")}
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
	// An EndpointSlice refuses these too, but only when it is too late.
	if address, err := netip.ParseAddr(s.Address); err != nil || address.IsUnspecified() || address.IsLoopback() {
		errs = append(errs, fmt.Errorf("--active-address: %q is no address that clients could reach", s.Address))
	}
	return errs
}
