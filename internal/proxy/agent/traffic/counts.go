package traffic

// Counts are the requests of a period.
//
// HAProxy's own 2xx responses, shed requests, old workers and errors of the PROXY protocol count as neither forwarded
// nor refused. Nor does a forwarded request count if its response takes longer than two seconds.
type Counts struct {
	// Forwarded requests are those for which HAProxy tried to reach an application, whatever came back within
	// api.MaxObservedLatency.
	Forwarded int
	// Refused requests got HAProxy's own 3xx to 5xx response, or failed in the TLS handshake or the HTTP parser.
	Refused int
	// Addressed is how many of both have a client's address in their line.
	Addressed int
	// Discount is by how much the requests weigh less than 1 each, because they share an address. See visitors.
	Discount Weight
}

// Weight is an amount of forwarded and refused traffic.
type Weight struct{ Forwarded, Refused float64 }

func (w Weight) minus(other Weight) Weight {
	return Weight{Forwarded: w.Forwarded - other.Forwarded, Refused: w.Refused - other.Refused}
}

func (c *Counts) add(other Counts) {
	c.Forwarded += other.Forwarded
	c.Refused += other.Refused
	c.Addressed += other.Addressed
	c.Discount.Forwarded += other.Discount.Forwarded
	c.Discount.Refused += other.Discount.Refused
}

// Since returns the difference from an earlier total.
func (c Counts) Since(earlier Counts) Counts {
	return Counts{
		Forwarded: c.Forwarded - earlier.Forwarded, Refused: c.Refused - earlier.Refused,
		Addressed: c.Addressed - earlier.Addressed, Discount: c.Discount.minus(earlier.Discount),
	}
}

func (c Counts) requests() int { return c.Forwarded + c.Refused }

// weight is never negative, although a request can take weight from an earlier one that precedes the period.
func (c Counts) weight() Weight {
	return Weight{
		Forwarded: max(float64(c.Forwarded)-c.Discount.Forwarded, 0),
		Refused:   max(float64(c.Refused)-c.Discount.Refused, 0),
	}
}

// share returns the forwarded part of the weight. It is 1 without requests, so that a quiet period never lowers a share.
func (c Counts) share() float64 {
	w := c.weight()
	switch {
	case c.Refused == 0, w.Refused == 0:
		return 1
	case c.Forwarded == 0:
		return 0 // whatever rounding has left
	}
	return w.Forwarded / (w.Forwarded + w.Refused)
}

func sum(seconds []Counts) (total Counts) {
	for _, c := range seconds {
		total.add(c)
	}
	return total
}

// secondsWith returns in how many seconds there were forwarded requests, and in how many there were refused ones.
func secondsWith(seconds []Counts) (forwarded, refused int) {
	for _, c := range seconds {
		forwarded += min(c.Forwarded, 1)
		refused += min(c.Refused, 1)
	}
	return forwarded, refused
}

// hasAddresses reports whether the lines of a whole period name their clients. Those of older checkpoints do not.
// Refusals prove nothing, because a failed handshake never has an address.
func hasAddresses(seconds []Counts) bool {
	for _, c := range seconds {
		if c.Forwarded > 0 && c.Addressed == 0 {
			return false
		}
	}
	return sum(seconds).Addressed > 0
}

// unweighted gives each request the weight 1.
func unweighted(seconds []Counts) []Counts {
	result := make([]Counts, len(seconds))
	for i, c := range seconds {
		result[i] = Counts{Forwarded: c.Forwarded, Refused: c.Refused}
	}
	return result
}
