package ingress

import (
	"cmp"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress/admit"
	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
	"github.com/holdfast-project/holdfast/internal/ingress/secrets"
)

// Changes says how the Objects of an Input differ from the base. Objects of the base are never refused.
type Changes struct {
	// Changed names the Ingresses and Secrets that were created or edited. Before has their revisions in the base.
	Changed sets.Set[model.Object]
	Before  Objects
	// ServedRoutes and ServedTLSNames describe what the fleet serves, for Ingresses that the base lacks.
	// ServedRoutes counts the open routes of each Ingress. Both may be nil.
	ServedRoutes   map[model.Object]int
	ServedTLSNames sets.Set[string]
}

// Refusal is the outcome of a change for which there is no room.
type Refusal struct {
	model.Outcome
	// Expendable means that an Ingress may be left out even if its earlier revision is lost. Either nothing of it is
	// served, or its namespace has outgrown its own limit.
	Expendable bool
}

// Admit returns a refusal for each change for which there is no room. It renders nothing. storedLimit is the size limit
// of a checkpoint in bytes. Ingresses that are served go first, and then the oldest.
//
//  1. Count the base in a ledger: the unchanged objects, and the earlier revisions of the changed ones.
//  2. Add the changed Secrets, smallest first.
//  3. Add the changed Ingresses, by priority and then by age. A refused change leaves the ledger as it was.
//
// An Ingress can be served although the base lacks it. Its served revision is then unknown, and refusing it would remove
// live routes, so it gets a higher priority and more lenient limits.
func (d *Decider) Admit(in *Input, changes Changes, storedLimit int) (refused []Refusal) {
	base, changed, before := d.separateChanges(in, changes)
	sizes := secretSizes(in.Secrets)
	maps.DeleteFunc(sizes, func(o model.Object, _ int) bool { return changes.Changed.Has(o) })
	maps.Copy(sizes, secretSizes(changes.Before.Secrets))
	ledger := admit.NewLedger(base, sizes, d.Strict)

	roomFor := func(o model.Object) admit.Room {
		return admit.Room{Routes: d.Options.LimitsOf(o.Namespace).Routes, StoredBytes: storedLimit}
	}
	refuseOnError := func(from model.Origin, expendable bool, err error) {
		if err != nil {
			outcome := model.Outcome{From: from, State: model.OverCapacity, Problems: []model.Problem{model.NewProblem(from, model.ReasonCapacityExceeded, "%v", err)}}
			refused = append(refused, Refusal{Outcome: outcome, Expendable: expendable})
		}
	}

	resized := slices.DeleteFunc(slices.Clone(in.Secrets), func(s *secrets.Secret) bool { return !changes.Changed.Has(s.Object) })
	slices.SortFunc(resized, func(a, b *secrets.Secret) int { return cmp.Or(a.Bytes-b.Bytes, a.Compare(b.Object)) })
	for _, s := range resized {
		refuseOnError(model.Origin{Object: s.Object}, false, ledger.AdmitSecret(s.Object, s.Bytes, roomFor(s.Object)))
	}

	// Edits that shrink go first, because they free capacity. Challenges go last, because their hosts must be known.
	// A namespace that has outgrown its limit must not take the room of the routes that other namespaces serve.
	const shrinking, served, servedOverLimit, other, challenge = 0, 1, 2, 3, 4
	outgrown := d.outgrownNamespaces(changed, changes.ServedRoutes)
	priority := func(i *parse.Ingress) int {
		switch earlier := before[i.Object]; {
		case earlier != nil && i.Cost.Routes < earlier.Cost.Routes:
			return shrinking
		case earlier == nil && changes.ServedRoutes[i.Object] > 0:
			if outgrown.Has(i.Namespace) {
				return servedOverLimit
			}
			return served
		case i.IsACMEChallenge():
			return challenge
		}

		return other
	}

	slices.SortFunc(changed, func(a, b *parse.Ingress) int { return cmp.Or(priority(a)-priority(b), parse.ByAge(a.Source, b.Source)) })
	// A served TLS name that no Ingress with served routes lists may come from an Ingress that has only spec.tls.
	unlistedNames := changes.ServedTLSNames.Clone()
	for _, i := range changed {
		if p := priority(i); p == served || p == servedOverLimit {
			unlistedNames.Delete(tlsNamesOf(i)...)
			refuseOnError(i.Origin, p == servedOverLimit, ledger.AdmitServed(i, roomFor(i.Object)))
		} else {
			servesNothing := !unlistedNames.HasAny(tlsNamesOf(i)...)
			refuseOnError(i.Origin, servesNothing, ledger.AdmitIngress(before[i.Object], i, roomFor(i.Object)))
		}
	}

	if len(refused) > 0 {
		// Decide normally prunes this cache, but it does not run after a refusal.
		for _, i := range changed {
			delete(d.parsed, i.Source)
		}
	}

	return refused
}

// separateChanges returns the fleet's Ingresses as they were without the changes, the new revisions of the changed
// ones, and their earlier revisions.
func (d *Decider) separateChanges(in *Input, changes Changes) (base, changed []*parse.Ingress, before map[model.Object]*parse.Ingress) {
	inFleet := d.membership(in)
	before = map[model.Object]*parse.Ingress{}
	for _, source := range changes.Before.Ingresses {
		if inFleet(source) {
			i := parse.NewIngress(source, &d.Options)
			before[i.Object] = i
		}
	}

	for _, i := range d.parseAll(in.Ingresses, inFleet) {
		if !changes.Changed.Has(i.Object) {
			base = append(base, i)
			continue
		}

		changed = append(changed, i)
		if earlier := before[i.Object]; earlier != nil {
			base = append(base, earlier)
		}
	}

	return base, changed, before
}

// outgrownNamespaces returns the namespaces whose served routes are within their limit, but whose served Ingresses now
// declare more. If the served routes exceed the limit too, the operator has lowered it, which must remove no route.
// It counts paths and not their cost, because the cost of the served revision is unknown.
func (d *Decider) outgrownNamespaces(ingresses []*parse.Ingress, servedRoutes map[model.Object]int) sets.Set[string] {
	served := map[string]int{}
	declared := map[string]int{}
	for _, i := range ingresses {
		if routes := servedRoutes[i.Object]; routes > 0 && !i.IsACMEChallenge() {
			served[i.Namespace] += routes
			declared[i.Namespace] += pathsOf(i)
		}
	}
	outgrown := sets.New[string]()
	for namespace := range served {
		if limit := d.Options.LimitsOf(namespace).Routes; served[namespace] <= limit && limit < declared[namespace] {
			outgrown.Insert(namespace)
		}
	}
	return outgrown
}

func pathsOf(i *parse.Ingress) (paths int) {
	for _, rule := range i.Source.Spec.Rules {
		if rule.HTTP != nil {
			paths += len(rule.HTTP.Paths)
		}
	}
	return paths
}

func tlsNamesOf(i *parse.Ingress) (hosts []string) {
	for _, entry := range i.TLS {
		for _, name := range entry.Names {
			hosts = append(hosts, name.Host)
		}
	}
	return hosts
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
