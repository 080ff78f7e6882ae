package rows

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

func (s *settings) addAccess(a *model.Access) {
	s.addAppliedDefaults(a.Defaults)
	if a.Sources != nil {
		s.addSourceLists(a.Sources.Allow, a.Sources.Deny)
	}
	if a.Authentication != nil {
		s.addAuthentication(a.Authentication)
	}
	if a.Limits != nil {
		s.addRateLimits(a.Limits)
	}
}

func (s *settings) addSourceLists(allow, deny []netip.Prefix) {
	// A client passes a source list only if it matches a "pass" row, so that missing rows deny access. A deny list
	// therefore also needs "pass" rows for 0.0.0.0/0 and ::/0. The longest matching network wins.
	if len(allow) > 0 {
		s.flag("allowlist")
		s.setNetworks("allow", allow, "pass")
	}

	if len(deny) > 0 {
		s.flag("denylist")
		s.setNetworks("deny", deny, "deny")
		others := slices.DeleteFunc(slices.Clone(model.AllNetworks), func(n netip.Prefix) bool { return slices.Contains(deny, n) })
		s.setNetworks("deny", others, "pass")
	}
}

func (s *settings) addAuthentication(auth *model.Authentication) {
	s.enable("auth", auth.Policy.Encode())
	s.flagIf(auth.Policy.Basic != nil, "auth-basic")
	s.flagIf(auth.Policy.External != nil, "auth-url")
	s.flagIf(auth.Policy.External != nil, "client") // the route needs the client's address
	s.flagIf(auth.AlwaysSetCookie, "auth-cookies")
	s.flagIf(auth.Policy.Any, "auth-any")
}

func (s *settings) addRateLimits(l *model.RateLimits) {
	perSecond := encodeBucket(l, l.PerSecond, time.Second)
	perMinute := encodeBucket(l, l.PerMinute, time.Minute)
	connections := cmp.Or(l.Connections, model.MaxRateLimit)
	s.enable("limits", fmt.Sprintf("%s:%s:%d", perSecond, perMinute, connections))
	s.setNetworks("unlimited", l.Exempt, "exempt")
}

// encodeBucket returns the parameters of a leaky bucket: how much a request adds, how much leaks per millisecond, and the
// highest level at which a request is accepted. HAProxy stores the level in 32 bits.
func encodeBucket(l *model.RateLimits, limit int64, period time.Duration) string {
	if limit == 0 {
		return "0:0:0"
	}
	costPerRequest := period.Milliseconds()
	burst := min(limit*cmp.Or(l.BurstMultiplier, model.DefaultBurstMultiplier), math.MaxUint32/costPerRequest-1)
	return fmt.Sprintf("%d:%d:%d", costPerRequest, limit, burst*costPerRequest)
}

// clientPolicyID starts the keys of a client policy's rows. It depends only on the name of the Ingress, so edits do not
// change it.
func clientPolicyID(p *model.ClientPolicy) string { return model.Digest(p.From.String()) }

// addClientPolicy adds the rows for checking client certificates. The CA and the options share one row, so that
// they are updated atomically.
func (s *settings) addClientPolicy(p *model.ClientPolicy) {
	if p == nil {
		return
	}

	s.flag("client-cert")
	s.flagIf(urlpath.InACME(s.route.Path.Value), "client-cert-acme")
	if p.CA == "" {
		return // the policy cannot be enforced, and the flag without a row closes the host
	}

	options := "," + p.Mode + ","
	if p.Subject != "" {
		options += "subject,"
	}
	if p.PassCertificate {
		options += "pass,"
	}

	s.addRow(s.route.Site.String(), "client-cert", p.CA+"|"+clientPolicyID(p)+"|"+options)
	if p.ErrorPage != "" {
		s.addRow(clientPolicyID(p), "client-error-page", p.ErrorPage)
	}
}
