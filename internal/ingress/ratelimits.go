package ingress

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"time"
)

const (
	defaultBurstMultiplier = 5
	// maxRateLimit keeps the arithmetic of the library's rules within 64 bits.
	maxRateLimit = 1_000_000_000
)

// rateLimits apply to each client address. Zero means no limit.
type rateLimits struct {
	perSecond, perMinute, connections, burstMultiplier int64
	exempt                                             []netip.Prefix
}

var _ = register(feature[rateLimits]{
	annotations: []annotation[rateLimits]{
		{
			keys: keys(ingressNginx, "limit-rps"), parse: func(l *rateLimits, value string) error { return parseRateLimit(&l.perSecond, value) },
			description: "The requests per second that each proxy accepts from one client address. Further requests get 503. See [Rate limits](#rate-limits).",
		},
		{
			keys: keys(ingressNginx, "limit-rpm"), parse: func(l *rateLimits, value string) error { return parseRateLimit(&l.perMinute, value) },
			description: "Like `limit-rps`, but per minute.",
		},
		{
			keys: keys(ingressNginx, "limit-connections"), parse: func(l *rateLimits, value string) error { return parseRateLimit(&l.connections, value) },
			description: "The concurrent requests and WebSockets that each proxy accepts from one client address.",
		},
		{
			keys: keys(ingressNginx, "limit-burst-multiplier"), parse: func(l *rateLimits, value string) error { return parseRateLimit(&l.burstMultiplier, value) },
			description: "A client may exceed `limit-rps` or `limit-rpm` by a burst of this many times the limit. The default is 5.",
		},
		{
			keys: keys(ingressNginx, "limit-allowlist limit-whitelist"), parse: parseExemptClients,
			description: "IP addresses and CIDRs, separated by commas, to which no limit applies. If both keys are set, they must list the same networks.",
		},
	},
	protects: (*rateLimits).protects,
	resolve:  (*rateLimits).resolve,
	apply:    (*rateLimits).apply,
})

func (l *rateLimits) protects() bool { return l.perSecond > 0 || l.perMinute > 0 || l.connections > 0 }

func (l *rateLimits) resolve(d *decision, c *ingressInfo) error {
	if !l.protects() {
		return nil
	}
	return d.reserveNetworks(c.Namespace, len(l.exempt))
}

func (l *rateLimits) apply(r *routeConfig) {
	if !l.protects() {
		return
	}
	r.flag("limits")
	r.set("limits", l.bucket(l.perSecond, time.Second)+":"+l.bucket(l.perMinute, time.Minute)+":"+strconv.FormatInt(cmp.Or(l.connections, maxRateLimit), 10))
	r.setNetworks("unlimited", l.exempt, "exempt")
}

// bucket returns the parameters of a leaky bucket: how much a request adds, how much leaks per millisecond, and the
// highest level at which a request is accepted. HAProxy stores the level in 32 bits.
func (l *rateLimits) bucket(limit int64, period time.Duration) string {
	if limit == 0 {
		return "0:0:0"
	}
	cost := period.Milliseconds()
	burst := min(limit*cmp.Or(l.burstMultiplier, defaultBurstMultiplier), math.MaxUint32/cost-1)
	return fmt.Sprintf("%d:%d:%d", cost, limit, burst*cost)
}

func parseRateLimit(limit *int64, value string) error {
	number, err := strconv.ParseInt(value, 10, 64)
	if err != nil || number < 0 {
		return errors.New("expected a whole number that is not negative")
	}
	*limit = min(number, maxRateLimit)
	return nil
}

func parseExemptClients(l *rateLimits, value string) error {
	if value == "" {
		return nil
	}
	networks, err := parseSourceList(value)
	if err == nil && l.exempt != nil && !slices.Equal(l.exempt, networks) {
		return errors.New("it differs from limit-allowlist")
	}
	l.exempt = networks
	return err
}
