package contents

import (
	"fmt"
	"maps"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// Excess is a loss beyond spec.rollout.maxRemovedPercent.
type Excess struct {
	// Subject identifies the loss. It is hashed into the ID of the refusal, so an override allows only this loss.
	// Message describes the loss without route keys, which can be credentials.
	Subject, Message string
}

// ExcessRemovals is the removal check's rule for a new template. It returns nil if the proposal may replace the served table.
// It compares counts, so that a template may rename its backends and map keys. unusable are the TLS names whose Secret
// has no valid certificate. percent is spec.rollout.maxRemovedPercent.
//
// Backends that are merged into another one, or whose traffic split has ended, do not count as removed.
// The Gateways' routes are counted separately, so that many Ingresses cannot hide the loss of all of them.
func ExcessRemovals(served, proposal *Table, unusable []string, percent int) *Excess {
	before := served.Counts()
	after := proposal.Counts()
	before.BackendsWithServers -= MergedBackends(served, proposal)
	loss := Lost(served, proposal)

	// A certificate that its owner has made unusable is not the template's fault, so count its names as still served.
	after.TLSNames += len(loss.TLSNames) - len(loss.Without(Loss{TLSNames: unusable}).TLSNames)

	type counted struct {
		what          string
		before, after int
	}
	tls := counted{"TLS names", before.TLSNames, after.TLSNames}
	if !served.KnowsTLSNames() {
		// A recreated template has no checkpoint, and pods report only the files of their certificates.
		tls = counted{"certificates", served.CertificateFiles(), proposal.CertificateFiles() + len(unusable)}
	}

	gateways := counted{"routes of Gateways", len(served.gatewayRoutes().backends), len(proposal.gatewayRoutes().backends)}
	var excess []string
	for _, count := range []counted{
		{"routes", before.Routes - gateways.before, after.Routes - gateways.after + countMoved(served, proposal)},
		gateways,
		{"backends with servers", before.BackendsWithServers, after.BackendsWithServers},
		tls,
	} {
		removed := count.before - count.after
		// One removal is allowed unless it is the last. For example, two routes may become one, although that is 50%.
		exceedsPercent := 100*removed > percent*count.before
		if exceedsPercent && (removed > 1 || count.after == 0) {
			excess = append(excess, fmt.Sprintf("%d of %d %s", removed, count.before, count.what))
		}
	}

	if len(excess) == 0 {
		return nil
	}

	message := fmt.Sprintf("the new configuration would remove %s, but spec.rollout.maxRemovedPercent is %d", strings.Join(excess, ", "), percent)
	if loss.IsEmpty() {
		return &Excess{Subject: message, Message: message}
	}
	return &Excess{Subject: loss.Digest(), Message: message + ". It would remove " + loss.String()}
}

// WithoutRoutesOf returns a table for ExcessRemovals in which the routes of some objects do not count, and neither do the
// backends that only they use.
func (t *Table) WithoutRoutesOf(objects sets.Set[model.Object]) *Table {
	if t == nil || len(objects) == 0 {
		return t
	}

	rest := *t
	rest.maps = make(map[string]*routeMap, len(t.maps))
	theirBackends := sets.New[string]()
	otherBackends := sets.New[string]()
	for path, m := range t.maps {
		rest.maps[path] = &routeMap{entries: m.entries, backends: maps.Clone(m.backends), idle: m.idle}
		for key, choice := range m.choices(path) {
			if route := rows.ReadRoute(choice.Route); !objects.Has(route.Object()) {
				otherBackends.Insert(m.backends[key])
				continue
			}

			theirBackends.Insert(m.backends[key])
			delete(rest.maps[path].backends, key)
			rest.counts.Routes--
		}
	}

	for backend := range theirBackends.Difference(otherBackends) {
		if t.serverCount(backend) > 0 {
			rest.counts.BackendsWithServers--
		}
	}
	return &rest
}

// countMoved counts the removed routes of Ingresses whose host the Gateways now forward, as after setting
// gatewayAPI.exclusive. The opposite direction is a removal, because a mistyped class would cause it.
func countMoved(served, proposal *Table) int {
	hosts := sets.New[string]()
	for key, backend := range proposal.gatewayRoutes().backends {
		if !rows.RespondsItself(backend) {
			hosts.Insert(rows.HostOfName(key))
		}
	}

	removed := diffRoutes(served.orEmpty(), proposal.orEmpty()).Removed
	return len(filter(removed, func(r Route) bool { return r.Map != rows.TablesMap && hosts.Has(rows.HostOfName(r.Key)) }))
}
