package traffic

import (
	"net/netip"
	"time"
)

// maxVisitors bounds the addresses of one second. Each request of a further address has the weight 1.
const maxVisitors = 10_000

// visitorOf parses a client's address, and returns zero if it is unknown. An IPv6 /64 counts as one visitor.
func visitorOf(text string) netip.Addr {
	address, err := netip.ParseAddr(text)
	address = address.Unmap()
	switch {
	case err != nil, address.IsUnspecified(): // 0.0.0.0 stands for any client whom a trusted proxy does not name.
		return netip.Addr{}
	case address.Is6():
		return netip.PrefixFrom(address, 64).Masked().Addr()
	}
	return address
}

// visitors gives each address the weight 1 in each second, split between its forwarded and its refused requests. For
// example, nine forwarded requests and a refused one weigh 0.9 and 0.1. The zero value is ready to use.
type visitors struct {
	second   int64
	requests map[netip.Addr]visits
}

// visits are the requests of one address in the current second.
type visits struct{ forwarded, refused int }

func (v visits) weight() Weight {
	total := float64(max(v.forwarded+v.refused, 1))
	return Weight{Forwarded: float64(v.forwarded) / total, Refused: float64(v.refused) / total}
}

// advance forgets the addresses of an earlier second.
func (v *visitors) advance(now time.Time) {
	if v.requests == nil || now.Unix() != v.second {
		v.second = now.Unix()
		v.requests = map[netip.Addr]visits{}
	}
}

// weigh adds Addressed and Discount to the counts of one line.
func (v *visitors) weigh(visitor netip.Addr, c Counts) Counts {
	if !visitor.IsValid() || c.requests() == 0 {
		return c
	}

	c.Addressed = c.requests()
	before, isKnown := v.requests[visitor]
	if !isKnown && len(v.requests) >= maxVisitors {
		return c
	}

	after := visits{forwarded: before.forwarded + c.Forwarded, refused: before.refused + c.Refused}
	v.requests[visitor] = after
	gain := after.weight().minus(before.weight())
	c.Discount = Weight{Forwarded: float64(c.Forwarded), Refused: float64(c.Refused)}.minus(gain)
	return c
}
