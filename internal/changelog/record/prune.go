package record

import (
	"cmp"
	"slices"
	"time"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Limits bounds the log. All values must be positive.
type Limits struct {
	MaxAge time.Duration
	// MaxRecords applies to each chain.
	MaxRecords int
	// MaxBytes applies to the installation. It counts records before compression, because the server
	// holds them in memory, and content after compression.
	MaxBytes int64
}

// DefaultLimits returns 90 days, 10,000 records and 64 MiB.
func DefaultLimits() Limits {
	return Limits{MaxAge: 90 * 24 * time.Hour, MaxRecords: 10000, MaxBytes: 64 << 20}
}

// Span is a unit of pruning: a segment (consecutive records that are stored together), or a group of content (see Compress).
type Span struct {
	// Last is the highest sequence number in the span.
	Last  int64
	Bytes int64
	// Records counts the records, and Newest is the last time that they describe. They are set only for a segment.
	Records int
	Newest  time.Time
}

// Usage describes what one chain stores.
type Usage struct {
	Fleet Fleet
	Chain views.Chain
	// Segments and Groups are sorted by Last.
	Segments, Groups []Span
	// Keep is the sequence number from which records are never pruned.
	Keep int64
}

// Cut holds the sequence numbers up to which a chain's records and content are pruned.
type Cut struct{ Records, Content int64 }

// Max returns the cut that includes both c and other.
func (c Cut) Max(other Cut) Cut {
	return Cut{Records: max(c.Records, other.Records), Content: max(c.Content, other.Content)}
}

// pruning is what remains of a chain after its cut.
type pruning struct {
	Usage
	cut     Cut
	bytes   int64
	records int
}

func (p *pruning) canDropSegment() bool { return len(p.Segments) > 0 && p.Segments[0].Last < p.Keep }

func (p *pruning) dropSegment() {
	p.cut.Records = p.Segments[0].Last
	p.bytes -= p.Segments[0].Bytes
	p.records -= p.Segments[0].Records
	p.Segments = p.Segments[1:]
	for len(p.Groups) > 0 && p.Groups[0].Last <= p.cut.Records {
		p.dropGroup()
	}
}

func (p *pruning) dropGroup() {
	p.cut.Content = p.Groups[0].Last
	p.bytes -= p.Groups[0].Bytes
	p.Groups = p.Groups[1:]
}

// expendability ranks the chains of a namespace, and the highest is pruned first. Content goes before records, and
// the records of deployments go before other records.
func (p *pruning) expendability() int {
	switch {
	case len(p.Groups) > 0:
		return 2
	case p.Chain == views.ChainDeployments:
		return 1
	}
	return 0
}

// Cuts returns the cut for each chain that brings the log within the limits. Space is taken from the
// namespace that uses the most, so creating more templates does not increase a namespace's share.
func (l Limits) Cuts(usage []Usage, now time.Time) []Cut {
	chains := make([]*pruning, len(usage))
	for i, u := range usage {
		chains[i] = l.limitChain(u, now)
	}

	l.limitTotalBytes(chains)

	cuts := make([]Cut, len(chains))
	for i, p := range chains {
		cuts[i] = p.cut
	}
	return cuts
}

// limitChain drops the oldest segments of a chain that exceeds MaxRecords or MaxAge.
func (l Limits) limitChain(u Usage, now time.Time) *pruning {
	p := &pruning{Usage: u}
	for _, span := range slices.Concat(u.Segments, u.Groups) {
		p.bytes += span.Bytes
		p.records += span.Records
	}
	for p.canDropSegment() && (p.records > l.MaxRecords || now.Sub(p.Segments[0].Newest) > l.MaxAge) {
		p.dropSegment()
	}
	return p
}

// limitTotalBytes drops one span at a time until the chains fit into MaxBytes. A namespace within its equal share
// loses nothing, even if the others have nothing left to prune.
func (l Limits) limitTotalBytes(chains []*pruning) {
	byNamespace := map[string]int64{}
	var total int64
	for _, p := range chains {
		byNamespace[p.Fleet.Namespace] += p.bytes
		total += p.bytes
	}

	candidates := slices.Clone(chains)
	for total > l.MaxBytes {
		candidates = slices.DeleteFunc(candidates, func(p *pruning) bool {
			withinShare := byNamespace[p.Fleet.Namespace] <= l.MaxBytes/int64(len(byNamespace))
			nothingToPrune := len(p.Groups) == 0 && !p.canDropSegment()
			return withinShare || nothingToPrune
		})
		if len(candidates) == 0 {
			break
		}

		p := slices.MaxFunc(candidates, func(a, b *pruning) int {
			return cmp.Or(cmp.Compare(byNamespace[a.Fleet.Namespace], byNamespace[b.Fleet.Namespace]),
				cmp.Compare(a.expendability(), b.expendability()), cmp.Compare(a.bytes, b.bytes))
		})
		before := p.bytes
		if len(p.Groups) > 0 {
			p.dropGroup()
		} else {
			p.dropSegment()
		}

		byNamespace[p.Fleet.Namespace] -= before - p.bytes
		total -= before - p.bytes
	}
}
