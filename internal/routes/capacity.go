package routes

import (
	"cmp"
	"maps"
	"slices"
	"sync"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/gateway"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/secrets"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// Changes says how the Objects of an Input differ from the base, which is the objects of the last recorded output. Only a
// change can be refused. For example, if the edit of an Ingress is refused, its revision in the base stays in use.
type Changes struct {
	// Changed names the Ingresses, routes, Gateways, ListenerSets, policies, Secrets and ConfigMaps that were created or edited.
	// Before has their revisions in the base.
	Changed sets.Set[model.Object]
	Before  Objects
	// LostRevisions names the edited objects that Before lacks, because only a hash of their earlier revision was stored.
	LostRevisions sets.Set[model.Object]
	// ServedRoutes and ServedTLSNames describe what the fleet serves, for objects that the base lacks.
	// ServedRoutes counts the open routes of each object. Both may be nil.
	ServedRoutes   map[model.Object]int
	ServedTLSNames sets.Set[string]
	// Deployed has the revisions of objects that the proxies run, or ran before a rollback. They
	// have passed the capacity check before. It is empty if they are unknown.
	Deployed sets.Set[StoredRevision]
}

func (c *Changes) hasDeployed(d *parse.Declaration) bool {
	return c.Deployed.Has(StoredRevision{Object: d.Object, Digest: d.Digest})
}

// Refusal is the outcome of a change that must be held.
type Refusal struct {
	model.Outcome
	// Expendable means that an object may be left out even if its earlier revision is lost. Either nothing of it is
	// served, or its namespace has outgrown its own limit.
	Expendable bool
}

// Admit returns a refusal for each edit that would take a path offline (see admit.Breakage), and for each other change for
// which there is no room. It renders nothing. storedLimit is the size limit of a checkpoint in bytes.
//
//  1. Count the base in a ledger: the unchanged objects, and the earlier revisions of the changed ones.
//     The Gateways count with their new revisions. If that overfills the fleet, only their changes are refused.
//  2. Add the changed ListenerSets of tenants; see addSets. If one does not fit, the rest is left to the next call.
//  3. Add the changed Secrets, smallest first.
//  4. Add the changed Ingresses, routes and policies, in the order of compareMembers. A refused change leaves the ledger as it was.
//
// An object can be served although the base lacks it, for example if a new leader could not restore the stored inputs.
// Its served revision is then unknown, and refusing it would remove live routes, so it gets a higher priority and more
// lenient limits.
func (d *Decider) Admit(in *Input, changes Changes, storedLimit int) (refused []Refusal) {
	graph := d.newGraph(in)
	base, changed := d.separateChanges(in, graph, changes)
	breaking, changed := d.separateBreaking(in, changed)

	base, setChanges := d.separateSetChanges(in, graph, changes, base, changed)

	a := admission{
		ledger:      admit.NewLedger(base, baseSecretSizes(in, changes), d.Mode),
		options:     &d.Options,
		storedLimit: storedLimit,
		changes:     changes,
	}
	a.outgrown = d.outgrownNamespaces(changed, changes.ServedRoutes)
	refused = d.checkGateways(&a, in, graph)
	if len(refused) == 0 {
		refused = a.addSets(setChanges, changed, d.outgrownNamespaces(withoutEdits(changed), changes.ServedRoutes))
	}
	if len(refused) == 0 {
		refused = append(a.addSecrets(in.Secrets, changed), a.addMembers(changed)...)
	}

	refused = append(refused, a.refuseBreaking(breaking)...)

	if len(refused) > 0 {
		// Decide normally prunes this cache, but it does not run after a refusal.
		maps.DeleteFunc(d.parsed, func(_ any, r *revision) bool { return changes.Changed.Has(r.Object) })
	}

	return refused
}

// changedMember is the new revision of an Ingress, a route or a policy that was created or edited.
type changedMember struct {
	*parse.Declaration
	// inBase is the earlier revision, or nil if the base lacks the object.
	inBase *parse.Declaration
}

func (m changedMember) pathCount() (paths int) {
	for c := range m.Drafts {
		if c.Listed {
			paths++
		}
	}
	return paths
}

// separateChanges returns the fleet's declarations as they were without the changes, and the changed ones.
func (d *Decider) separateChanges(in *Input, graph *gateway.Graph, changes Changes) (base []*parse.Declaration, changed []changedMember) {
	isMember := d.membership(in)
	before := map[model.Object]*parse.Declaration{}
	for _, decl := range append(d.parseMembers(&changes.Before, isMember, graph), policyCharges(&changes.Before)...) {
		before[decl.Object] = decl
	}

	base = graph.Gateways()
	for _, decl := range append(d.parseMembers(&in.Objects, isMember, graph), policyCharges(&in.Objects)...) {
		if !changes.Changed.Has(decl.Object) {
			base = append(base, decl)
			continue
		}

		inBase := before[decl.Object]
		changed = append(changed, changedMember{Declaration: decl, inBase: inBase})
		if inBase != nil {
			base = append(base, inBase)
		}
	}

	return base, changed
}

func policyCharges(objects *Objects) (all []*parse.Declaration) {
	for _, p := range objects.GatewayAPI.BackendTLS {
		all = append(all, p.Charge)
	}
	return all
}

// checkGateways refuses the changes of Gateways and of their own ListenerSets if their listeners multiply the routes
// beyond the fleet's limit.
func (d *Decider) checkGateways(a *admission, in *Input, graph *gateway.Graph) (refused []Refusal) {
	changed, unchanged := sliceutil.Partition(in.GatewayAPI.Gateways, func(g *gateway.Gateway) bool {
		return a.changes.Changed.Has(g.Object())
	})
	changed = slices.DeleteFunc(changed, graph.IsTenantsSet)
	sizeBefore := sync.OnceValue(func() parse.Size {
		earlier := *in
		earlier.GatewayAPI.Gateways = slices.Concat(unchanged, a.changes.Before.GatewayAPI.Gateways)
		base, _ := d.separateChanges(&earlier, d.newGraph(&earlier), a.changes)
		return admit.NewLedger(base, baseSecretSizes(in, a.changes), d.Mode).Size
	})

	parents := gateway.Parents{Config: d.Options.GatewayAPI}
	for _, g := range changed {
		if err := a.ledger.AdmitGateway(g.Object(), sizeBefore, a.roomFor(g.Namespace)); err != nil && parents.Includes(g.Link()) {
			refused = append(refused, Refusal{Outcome: overCapacity(g.Declaration().Origin, err)})
		}
	}
	return refused
}

func baseSecretSizes(in *Input, changes Changes) map[model.Object]int {
	sizes := secretSizes(in.Secrets)
	maps.DeleteFunc(sizes, func(o model.Object, _ int) bool { return changes.Changed.Has(o) })
	maps.Copy(sizes, secretSizes(changes.Before.Secrets))
	return sizes
}

// secretSizes returns the sizes in bytes of the Secrets that are large enough to be charged for their size.
func secretSizes(all []*secrets.Secret) map[model.Object]int {
	sizes := map[model.Object]int{}
	for _, s := range all {
		if s.Bytes >= parse.FileBytes {
			sizes[s.Object] = s.Bytes
		}
	}
	return sizes
}

// outgrownNamespaces returns the namespaces whose served routes are within their limit, but whose served objects now
// declare more. If the served routes exceed the limit too, the operator has lowered it, which must remove no route.
// It counts paths and not their cost, because the cost of the served revision is unknown.
func (d *Decider) outgrownNamespaces(members []changedMember, servedRoutes map[model.Object]int) sets.Set[string] {
	type pathCounts struct{ served, declared int }
	byNamespace := map[string]pathCounts{}
	for _, m := range members {
		if routes := servedRoutes[m.Object]; routes > 0 && !m.IsACMEChallenge() {
			paths := byNamespace[m.Namespace]
			paths.served += routes
			paths.declared += m.pathCount()
			byNamespace[m.Namespace] = paths
		}
	}

	outgrown := sets.New[string]()
	for namespace, paths := range byNamespace {
		if limit := int(d.Options.LimitsOf(namespace).Routes); paths.served <= limit && limit < paths.declared {
			outgrown.Insert(namespace)
		}
	}
	return outgrown
}

// admission is the state of one call of Admit.
type admission struct {
	ledger      *admit.Ledger
	options     *parse.Options
	storedLimit int
	changes     Changes
	// outgrown is the result of outgrownNamespaces.
	outgrown sets.Set[string]
}

// addSecrets counts the changed Secrets among all, and returns a refusal for each that does not fit. members are the changed
// Ingresses, routes and policies.
//
// After a rollback, both the Secrets and the served objects that use them look new. The ledger charges only for a Secret
// that is in use, so it counts those objects during the check. A tenant could otherwise enlarge its Secrets without limit.
func (a *admission) addSecrets(all []*secrets.Secret, members []changedMember) (refused []Refusal) {
	changed := slices.DeleteFunc(slices.Clone(all), func(s *secrets.Secret) bool { return !a.changes.Changed.Has(s.Object) })
	slices.SortFunc(changed, func(x, y *secrets.Secret) int { return cmp.Or(x.Bytes-y.Bytes, x.Compare(y.Object)) })

	reserved := a.reserveServed(members, nil)
	defer a.release(reserved, nil)
	lacksServedObjects := len(reserved) > 0

	for _, s := range changed {
		admitSecret := a.ledger.AdmitSecret
		if lacksServedObjects || a.changes.LostRevisions.Has(s.Object) {
			admitSecret = a.ledger.AdmitServedSecret
		}

		if err := admitSecret(s.Object, s.Bytes, a.roomFor(s.Namespace)); err != nil {
			refused = append(refused, Refusal{Outcome: overCapacity(model.Origin{Object: s.Object}, err)})
		}
	}
	return refused
}

// addMembers sorts and counts the changed members, and returns a refusal for each that does not fit.
func (a *admission) addMembers(changed []changedMember) (refused []Refusal) {
	slices.SortFunc(changed, a.compareMembers)

	// An Ingress without served routes may still provide a served certificate, if it has only spec.tls. The Ingresses with
	// served routes come earlier in the order, and remove their TLS names from namesWithoutSource. A later Ingress that lists a
	// remaining name may be its only source, and so is not expendable.
	namesWithoutSource := a.changes.ServedTLSNames.Clone()
	for _, d := range changed {
		var expendable bool
		var err error
		if p := a.priorityOf(d); p == priorityServed || p == priorityOutgrown {
			namesWithoutSource.Delete(d.TLSNames()...)
			expendable = p == priorityOutgrown
			err = a.ledger.AdmitServed(d.Declaration, a.roomFor(d.Namespace))
		} else {
			expendable = !namesWithoutSource.HasAny(d.TLSNames()...)
			err = a.ledger.AdmitRevision(d.inBase, d.Declaration, a.roomFor(d.Namespace))
		}
		if err != nil {
			refused = append(refused, Refusal{Outcome: overCapacity(d.Origin, err), Expendable: expendable})
		}
	}
	return refused
}

// compareMembers orders members by priority and then by age. Among policies, smaller ones come first, because all of them
// look new after a rollback. A tenant could otherwise enlarge its older policies, and displace those of others.
func (a *admission) compareMembers(x, y changedMember) int {
	order := cmp.Compare(a.priorityOf(x), a.priorityOf(y))
	if order == 0 && a.priorityOf(x) == priorityPolicy {
		order = cmp.Compare(a.ledger.RoutesWithSecrets(x.Declaration), a.ledger.RoutesWithSecrets(y.Declaration))
	}
	return cmp.Or(order, parse.ByAge(x.Declaration, y.Declaration))
}

// priority is the order in which changed members are admitted.
type priority int

const (
	// priorityShrinking is for edits that free capacity.
	priorityShrinking priority = iota
	// priorityServed is for objects that are served, although the base lacks them.
	priorityServed
	// priorityOutgrown replaces priorityServed in a namespace that has outgrown its limit. It must not take the room of
	// the routes that other namespaces serve.
	priorityOutgrown
	// priorityDeployed is for unchanged objects that were in use before a rollback, but have no routes. An example is an
	// Ingress without rules, which only provides a certificate in spec.tls.
	priorityDeployed
	// priorityPolicy precedes new routes, because the routes of a refused BackendTLSPolicy respond with 500.
	priorityPolicy
	priorityNormal
	// priorityChallenge is last, because the hosts of ACME challenges must be known.
	priorityChallenge
)

func (a *admission) priorityOf(m changedMember) priority {
	switch {
	case m.inBase != nil && m.Cost.Routes < m.inBase.Cost.Routes:
		return priorityShrinking
	case m.inBase == nil && a.changes.ServedRoutes[m.Object] > 0:
		if a.outgrown.Has(m.Namespace) {
			return priorityOutgrown
		}
		return priorityServed
	case m.Kind == model.KindBackendTLSPolicy:
		return priorityPolicy
	case m.IsACMEChallenge():
		return priorityChallenge
	case m.inBase == nil && a.changes.hasDeployed(m.Declaration):
		return priorityDeployed
	}
	return priorityNormal
}

func (a *admission) roomFor(namespace string) admit.Room {
	return admit.Room{Routes: int(a.options.LimitsOf(namespace).Routes), StoredBytes: a.storedLimit}
}

func overCapacity(from model.Origin, err error) model.Outcome {
	return model.Outcome{
		From:     from,
		State:    model.OverCapacity,
		Problems: []model.Problem{model.NewProblem(from, model.ReasonCapacityExceeded, "%v", err)},
	}
}
