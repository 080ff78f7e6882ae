package parse

import (
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// An alias copies the routes of all Ingresses of its host, so its cost belongs to no single object. Each Ingress states
// what a copy of its own routes takes, and admit.Ledger multiplies that by the aliases of the host.

// HostCost is the cost of copying the routes that some Ingresses have on one host. Lasting omits the ACME challenges.
type HostCost struct{ All, Lasting CopyCost }

// Plus returns c + times * other.
func (c HostCost) Plus(times int, other HostCost) HostCost {
	return HostCost{All: c.All.plus(times, other.All), Lasting: c.Lasting.plus(times, other.Lasting)}
}

// HostCosts has the costs of an Ingress, sorted by host. Most have one host, for which a map would take a kilobyte more.
type HostCosts []namedHostCost

type namedHostCost struct {
	host string
	cost HostCost
}

// All yields each host with its cost.
func (c HostCosts) All(yield func(string, HostCost) bool) {
	for _, named := range c {
		if !yield(named.host, named.cost) {
			return
		}
	}
}

// Of returns the cost of a host, which is zero if the Ingress has no routes on it.
func (c HostCosts) Of(host string) HostCost {
	at, found := slices.BinarySearchFunc(c, host, func(named namedHostCost, host string) int { return strings.Compare(named.host, host) })
	if !found {
		return HostCost{}
	}
	return c[at].cost
}

// CopyCost is the cost of one copy of some routes, without the name of the alias.
type CopyCost struct {
	// size has the number of paths in Routes.
	size Size
	// rules is the number of rules that declare the routes.
	rules int
}

func (c CopyCost) plus(times int, other CopyCost) CopyCost {
	return CopyCost{size: c.size.Plus(times, other.size), rules: c.rules + times*other.rules}
}

// Times returns the size of the copies for some aliases, whose names have nameBytes together.
func (c CopyCost) Times(aliases, nameBytes int) Size {
	size := Size{}.Plus(aliases, c.size)
	size.StoredBytes += 3 * c.rules * nameBytes // as in meter.addHost
	size.PackedBytes = size.StoredBytes
	if size.Routes > 0 {
		size.Routes = max(size.Routes, routesByBytes(size, nil))
	}
	return size
}

// hostCostsOf returns Cost.Hosts. lastingRules are the rules whose routes count as lasting.
func hostCostsOf(d *Declaration, lastingRules []Rule, options *Options) HostCosts {
	if d.AsIngress == nil {
		return nil
	}

	perObject := meter{}
	perObject.addAnnotations(d)
	perObject.addDefaults(d, &options.Defaults)

	costs := map[string]HostCost{}
	for _, rule := range d.Rules {
		host := rule.Site.Host
		costs[host] = costs[host].Plus(1, HostCost{All: copyCostOf(d, rule, perObject.routeValueBytes)})
	}

	for _, rule := range lastingRules {
		host := rule.Site.Host
		costs[host] = costs[host].Plus(1, HostCost{Lasting: copyCostOf(d, rule, perObject.routeValueBytes)})
	}

	delete(costs, model.AnyHost)
	list := make(HostCosts, 0, len(costs))
	for _, host := range slices.Sorted(maps.Keys(costs)) {
		list = append(list, namedHostCost{host: host, cost: costs[host]})
	}
	return list
}

// copyCostOf measures the rows of a rule. Its backends and the settings of its Ingress are not copied.
func copyCostOf(d *Declaration, rule Rule, routeValueBytes int) CopyCost {
	// Each row has the name of the alias, in which an expression escapes the dots.
	const nameBytes = 2 * validation.DNS1123SubdomainMaxLength

	m := meter{routeValueBytes: routeValueBytes + nameBytes}
	m.addRule(d, rule)
	m.addSplits(d, []Rule{rule})
	m.Routes = m.pathsAndBareHosts

	m.addHost(d, rule.Site.Host)
	m.addRows(2, nameBytes) // the name in the host map and the TLS map
	return CopyCost{size: m.Size, rules: 1}
}
