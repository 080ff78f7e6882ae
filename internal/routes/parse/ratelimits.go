package parse

import (
	"errors"
	"slices"
	"strconv"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// rateLimitsAnnotations are enforced by each proxy. Requests that different threads handle at the same instant can count as
// one, and the burst of limit-rpm is at most 71,581 requests.
//
// A proxy keeps the counts of 51,200 clients, which other clients cannot evict. Further clients of all tenants share a
// second table of that size. There, a new client evicts the one that has been idle longest, which then gets a new burst.
var rateLimitsAnnotations = []annotation[model.RateLimits]{
	{
		keys:        keys(ingressNginx, "limit-rps"),
		parse:       func(l *model.RateLimits, value string) error { return parseRateLimit(&l.PerSecond, value) },
		description: "The requests per second that each proxy accepts from one client address. Further requests get 503, or `spec.ingress.traffic.rateLimitStatus`. See [Rate limits](#rate-limits).",
	},
	{
		keys:        keys(ingressNginx, "limit-rpm"),
		parse:       func(l *model.RateLimits, value string) error { return parseRateLimit(&l.PerMinute, value) },
		description: "Like `limit-rps`, but per minute.",
	},
	{
		keys:        keys(ingressNginx, "limit-connections"),
		parse:       func(l *model.RateLimits, value string) error { return parseRateLimit(&l.Connections, value) },
		description: "The concurrent requests and WebSockets that each proxy accepts from one client address.",
	},
	{
		keys:        keys(ingressNginx, "limit-burst-multiplier"),
		parse:       func(l *model.RateLimits, value string) error { return parseRateLimit(&l.BurstMultiplier, value) },
		description: "A client may exceed `limit-rps` or `limit-rpm` by a burst of this many times the limit. The default is 5.",
	},
	{
		keys: keys(ingressNginx, "limit-allowlist limit-whitelist"), parse: parseExemptClients,
		description: "IP addresses and CIDRs, separated by commas, to which no limit applies. If both keys are set, they must list the same networks.",
	},
}

func parseRateLimit(limit *int64, value string) error {
	number, err := strconv.ParseInt(value, 10, 64)
	if err != nil || number < 0 {
		return withValue(value, errors.New("expected a whole number that is not negative"))
	}
	*limit = min(number, model.MaxRateLimit)
	return nil
}

func parseExemptClients(l *model.RateLimits, value string) error {
	if value == "" {
		return nil
	}
	networks, err := parseSourceList(value)
	if err == nil && l.Exempt != nil && !slices.Equal(l.Exempt, networks) {
		return errors.New("it differs from limit-allowlist")
	}
	l.Exempt = networks
	return err
}
