package capacity

// maxFitRenders bounds the renders with which FitServers narrows a range.
const maxFitRenders = 10

// Size describes one render. The zero value stands for a render that is too large to be measured.
type Size struct {
	// Bytes is the stored size of the checkpoint, or more if another limit is closer.
	Bytes, Servers int
	// AtMaxServers is true if a budget has omitted servers.
	AtMaxServers bool
}

// ServerBudget is the number of servers that fit beside the admitted routes. The zero value means that
// all fit. A budget is reused until it is outdated, so that an endpoint change needs only one render.
type ServerBudget struct {
	MaxServers int
	// bytes is the size of the output for which the budget was found.
	bytes int
}

// BudgetFor returns the budget that produced a result of FitServers.
func BudgetFor(s Size) ServerBudget {
	if !s.AtMaxServers {
		return ServerBudget{}
	}
	return ServerBudget{MaxServers: s.Servers, bytes: s.Bytes}
}

// IsOutdated reports whether an output that was rendered with the budget is too large, or has shrunk
// enough to make room for omitted servers.
func (b ServerBudget) IsOutdated(l Limit, s Size) bool {
	return s.Bytes > l.Bytes() && s.Servers > 0 || s.AtMaxServers && s.Bytes < b.bytes-l.fraction(tolerance)
}

// FitServers searches for a number of servers that nearly fills the limit. render renders the same
// inputs as current with at most the given number of servers. FitServers returns current or a result of
// render, which exceeds the limit only if no budget fits.
//
// It interpolates between measured sizes, because the size of a server depends on how well its address
// compresses. That usually takes two or three renders. It bisects while the upper bound has no size.
func (l Limit) FitServers(current Size, render func(maxServers int) Size) Size {
	fits := func(s Size) bool { return s.Bytes > 0 && s.Bytes <= l.Bytes() }

	// 1. Find one budget that fits and one that does not.
	low := current
	high := current
	highServers := current.Servers
	if !fits(current) {
		if low = render(1); !fits(low) {
			return current
		}
		if current.Bytes == 0 {
			high = low
		}
	}
	for fits(high) {
		if low = high; !low.AtMaxServers || low.Servers < highServers {
			return low
		}
		highServers = 2 * low.Servers
		high = render(highServers)
	}

	// 2. Narrow the range. The target leaves room for the next changes.
	target := max(l.fraction(fitTarget), (low.Bytes+l.Bytes())/2)
	for i := 0; i < maxFitRenders && (high.Bytes == 0 || high.Bytes > target); i++ {
		servers := (low.Servers + highServers) / 2
		if high.Bytes > 0 {
			servers = low.Servers + (high.Servers-low.Servers)*(target-low.Bytes)/(high.Bytes-low.Bytes)
		}
		if servers <= low.Servers {
			break
		}
		next := render(servers)
		if !fits(next) || next.Bytes > (target+l.Bytes())/2 {
			high = next
			highServers = servers
		} else if low = next; low.Bytes >= target-l.fraction(tolerance) {
			break
		}
	}
	return low
}
