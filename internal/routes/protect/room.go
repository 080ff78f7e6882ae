package protect

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// A pending revision, which is waiting or held, serves nothing, but needs map rows that close its protected paths. It may
// have been refused for its size, so these limits keep those rows within the capacity that package admit reserves.
const (
	maxPendingBytes = 32 << 10
	// rowBytes is the size that is counted for each row besides its names. It includes model.Action.Revision.
	rowBytes = 20
	// conditionalRowBytes is added for a row with conditions, which repeats up to model.MaxRowBytes of other routes. That
	// compresses well, but must fit into the reserve of the plan.
	conditionalRowBytes = 1024
	// maxOverflows bounds the work for the protected paths of a namespace that get no row. Every decision repeats that work.
	maxOverflows = 1000
)

// account pays for the rows of a namespace's pending revisions. Sites (hosts) without routes have a separate account
// with a lower priority, because a row there only turns 404 into 403.
type account struct {
	namespace string
	emptySite bool
}

// pendingBudget limits the map rows that close paths for pending revisions.
type pendingBudget struct {
	// spent has the bytes of the rows so far, and room has their limits.
	spent, room map[account]int
	// overflowCount counts the paths without a row, by namespace.
	overflowCount map[string]int
	// isDryRun is true if the rows are only counted, and no route changes.
	isDryRun bool
}

// divideRoom returns the bytes that each account may spend. Namespaces get equal quotas, and pass on the part that they
// do not need. Sites without routes get the rest.
func (p *protector) divideRoom() map[account]int {
	// Measure what each account needs, by closing the paths in a protector that is then discarded.
	dryRun := newProtector(p.members, p.hosts, p.isServiceClosed, model.Problems{})
	dryRun.pendingBudget.isDryRun = true
	for _, m := range p.members {
		if m.Pending != nil {
			dryRun.closeBypassesOf(m)
		}
	}

	// The smallest needs are met first, each up to an equal part of what is left.
	needs := dryRun.pendingBudget.spent
	byNeed := slices.SortedFunc(maps.Keys(needs), func(a, b account) int {
		return cmp.Or(needs[a]-needs[b], cmp.Compare(a.namespace, b.namespace))
	})

	room := make(map[account]int, len(needs))
	left := maxPendingBytes
	for _, emptySite := range []bool{false, true} {
		group := slices.DeleteFunc(slices.Clone(byNeed), func(a account) bool { return a.emptySite != emptySite })
		for at, a := range group {
			room[a] = min(needs[a], left/(len(group)-at))
			left -= room[a]
		}
	}
	return room
}

// reserveRow charges a row that protects a path to its account, and reports whether it fits. Only pending revisions are
// charged. If the row does not fit, recordOverflow records the path, so that the namespace's routes that could get its
// requests are closed instead.
func (c closer) reserveRow(s *site, path model.Path, bytes int) bool {
	if !c.isPending {
		return true
	}

	a := account{namespace: c.revision.Namespace, emptySite: s.wasEmpty}
	room := c.pendingBudget.room[a]
	if c.pendingBudget.isDryRun {
		room = maxPendingBytes
	}

	bytes = s.withAliases(bytes + rowSize(s, c.revision.Object, path))
	if c.pendingBudget.spent[a]+bytes > room {
		c.recordOverflow(s, path)
		return false
	}

	c.pendingBudget.spent[a] += bytes
	return true
}

// rowSize returns the bytes that are counted for the row of a closed route, besides its path.
func rowSize(s *site, from model.Object, path model.Path) int {
	bytes := rowBytes + len(s.Name.String()) + len(from.Namespace) + len(from.Name)
	if path.Conditions != nil {
		bytes += conditionalRowBytes + path.Conditions.Bytes()
	}
	return bytes
}

// overflows has, by namespace, the common start of a site's protected paths for whose rows there was no room.
type overflows map[string]string

func (c closer) recordOverflow(s *site, path model.Path) {
	if !c.isPending {
		return // the host belongs to another namespace
	}

	start := path.Start()
	if earlier, ok := s.overflows[c.revision.Namespace]; ok {
		start = urlpath.CommonPrefix([]string{start, earlier})
	}

	s.overflows[c.revision.Namespace] = start
	c.pendingBudget.overflowCount[c.revision.Namespace]++

	if broader := c.hosts.Broader(s.Name); len(broader) > 0 {
		c.recordOverflow(c.siteFor(broader[0].Name), path)
	}
}

// closeRestIfOverflowing closes all of a namespace's routes on a rule's host, and returns true, if that host has an overflow
// and the namespace has more than maxOverflows. The remaining paths of the held revision then need no visit. Those of a
// table still do, because other listeners and hostnames can get their requests.
func (c closer) closeRestIfOverflowing(rule parse.Rule) bool {
	isHeld := c.isPending && c.members[c.rank].Held
	if !isHeld || rule.Site.IsTable() || c.pendingBudget.overflowCount[c.revision.Namespace] <= maxOverflows {
		return false
	}

	s := c.siteFor(rule.Site)
	_, hasOverflow := s.overflows[c.revision.Namespace]
	if hasOverflow {
		c.recordOverflow(s, model.Prefix("/"))
	}
	return hasOverflow
}

// covers reports whether a route could get the requests for such a path, or could rewrite a request to it.
func (o overflows) covers(r *model.Route) bool {
	start, hasOverflow := o[r.From.Namespace]
	mayRewrite := r.Traffic.Rewrite != nil || r.Traffic.NewPath != nil || r.HasSnippets
	return hasOverflow && (mayRewrite || overlap(start, strings.TrimSuffix(r.Path.Start(), "/")))
}

func overlap(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
