package access

import (
	"cmp"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// A step is the work to handle one route or network.
const (
	// maxSteps bounds the work for the hosts of one namespace, which grows faster than their size.
	maxSteps = 1_000_000
	// reducedMaxSteps replaces maxSteps once all namespaces together have exceeded softTotalSteps.
	reducedMaxSteps = maxSteps / 100
	softTotalSteps  = 5_000_000
	hardTotalSteps  = 2 * softTotalSteps

	defaultNetworksPerStep = 4
)

// prefixLookupSteps is the cost of literalRoute, which hashes each prefix of a path.
func prefixLookupSteps(path string) int {
	const bytesPerStep = 4096
	return min(maxSteps+1, len(path)*len(path)/bytesPerStep)
}

// budget limits the work that the routes of one namespace can cause. It counts steps; see maxSteps.
type budget struct {
	spent map[string]int
	total int
}

// remaining returns the steps that a namespace has left. The result is negative if it has exceeded its limit.
func (b *budget) remaining(namespace string) int {
	switch {
	case b.total > hardTotalSteps:
		return -1
	case b.total > softTotalSteps:
		return reducedMaxSteps - b.spent[namespace]
	}
	return maxSteps - b.spent[namespace]
}

func (b *budget) isExceeded(namespace string) bool { return b.remaining(namespace) < 0 }

func (b *budget) spend(namespace string, steps int) {
	if b.spent == nil {
		b.spent = map[string]int{}
	}
	b.spent[namespace] += steps
	b.total += steps
}

// ownerOf returns the namespace of a site's routes. If there are several, it returns the alphabetically last.
func ownerOf(s *rows.Site) (owner string) {
	for _, values := range []map[string]string{s.Exact, s.Prefixes} {
		for _, value := range values {
			for c := range rows.Choices(value) {
				owner = max(owner, rows.ReadRoute(c.Route).Namespace)
			}
		}
	}

	for _, row := range s.Scan {
		owner = max(owner, rows.ReadRoute(row.Value).Namespace)
	}
	return cmp.Or(owner, rows.ReadRoute(s.Fallback).Namespace)
}

// payerFor returns the namespace that is charged for comparing a host. Of the owners of its changed tables, that is the one with
// the most steps left. A tenant that edits a table of many hosts therefore hides no other tenant's change.
func (c *comparison) payerFor(host string, changed map[string]bool) string {
	before := c.before.site(host)
	after := c.after.site(host)
	var sites []*rows.Site
	if own := c.before.sites[host]; own != nil && !own.IsGatewayHost() {
		sites = append(sites, own)
	}

	for _, name := range slices.Concat(before.TableNames(), after.TableNames()) {
		isInBoth := slices.Contains(before.TableNames(), name) && slices.Contains(after.TableNames(), name)
		if changed[name] || !isInBoth {
			sites = append(sites, cmp.Or(c.before.sites[name], c.after.sites[name], noSite))
		}
	}

	if len(sites) == 0 {
		sites = append(sites, after)
	}

	var owners []string
	for _, s := range sites {
		if _, known := c.owners[s]; !known {
			c.owners[s] = ownerOf(s)
		}

		owners = append(owners, c.owners[s])
	}
	return slices.MaxFunc(owners, func(a, b string) int { return cmp.Compare(c.budget.remaining(a), c.budget.remaining(b)) })
}

// compareWithinBudget compares a host, and charges the work to the namespace owner. It returns false if the budget
// ran out.
func (c *comparison) compareWithinBudget(owner, host string) bool {
	allowed := c.budget.remaining(owner)
	c.stepsLeft = allowed
	if c.isOutOfSteps() {
		return false
	}
	complete := c.compareHost(host)
	used := allowed - c.stepsLeft
	// used can include steps that were refused and never ran, so charge only enough to exhaust the namespace's budget.
	c.budget.spend(owner, min(used, allowed+1))
	return complete
}

// takeSteps deducts steps from stepsLeft, and reports whether there were enough.
func (c *comparison) takeSteps(steps int) bool {
	c.stepsLeft -= steps
	return !c.isOutOfSteps()
}

func (c *comparison) isOutOfSteps() bool { return c.stepsLeft < 0 }
