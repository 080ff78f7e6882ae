package parse

import (
	"errors"
	"net/netip"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// accessList has the allow and deny directives of a snippet. In nginx, the first match wins, but in model.Sources a
// denial always wins. addAccess therefore drops or rejects the directives whose order would matter.
type accessList struct {
	allow, deny []netip.Prefix
	// ended is true after "allow all" or "deny all", and deniesRest after the latter.
	ended, deniesRest bool
}

func (l *accessList) restricts() bool { return l.deniesRest || len(l.deny) > 0 }

func (l *accessList) addAccess(allows bool, clients string) error {
	if l.ended {
		return nil // nginx never reaches a directive after "allow all" or "deny all"
	}

	switch networks, err := parseNetworks([]string{clients}); {
	case clients == "all":
		l.ended = true
		l.deniesRest = !allows
	case err != nil:
		return errors.New("needs an IP address, a CIDR or all")
	case len(within(networks, slices.Concat(l.allow, l.deny))) > 0:
		return nil // an earlier directive decides, as in "deny 10.0.0.0/8; allow 10.0.0.1"
	case allows:
		l.allow = append(l.allow, networks[0])
	case len(within(l.allow, networks)) > 0:
		return errors.New("includes a network that an earlier directive allows; use deny all, or deny only the rest of the network")
	default:
		l.deny = append(l.deny, networks[0])
	}
	return nil
}

// narrow restricts s to the clients that the list admits.
func (l *accessList) narrow(s *model.Sources) {
	s.Deny = slices.Concat(s.Deny, l.deny)
	if l.deniesRest {
		if len(s.Allow) == 0 {
			s.Allow = model.AllNetworks
		}

		// Intersect the two allow lists. An empty Allow admits everyone, so an empty intersection must become a denial.
		s.Allow = sortNetworks(slices.Concat(within(s.Allow, l.allow), within(l.allow, s.Allow)))
		if len(s.Allow) == 0 {
			s.Deny = slices.Clone(model.AllNetworks)
		}
	}

	s.Deny = sortNetworks(s.Deny)
}

// within returns the networks of inner that one of outer contains.
func within(inner, outer []netip.Prefix) []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(inner), func(n netip.Prefix) bool {
		return !slices.ContainsFunc(outer, func(o netip.Prefix) bool { return o.Bits() <= n.Bits() && o.Contains(n.Addr()) })
	})
}
