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
	// IsServed reports whether the fleet serves an Ingress that the base lacks. It may be nil.
	IsServed func(model.Object) bool
}

// Admit returns an outcome for each change for which there is no room. It renders nothing. storedLimit is the size limit
// of a checkpoint in bytes. Ingresses that are served go first, and then the oldest.
func (d *Decider) Admit(in *Input, changes Changes, storedLimit int) (refused []model.Outcome) {
	inFleet := d.membership(in)
	before := map[model.Object]*parse.Ingress{}
	for _, source := range changes.Before.Ingresses {
		if inFleet(source) {
			i := parse.NewIngress(source, &d.Options)
			before[i.Object] = i
		}
	}

	var base, changed []*parse.Ingress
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

	sizes := secretSizes(in.Secrets)
	maps.DeleteFunc(sizes, func(o model.Object, _ int) bool { return changes.Changed.Has(o) })
	maps.Copy(sizes, secretSizes(changes.Before.Secrets))
	ledger := admit.NewLedger(base, sizes, d.Strict)

	roomFor := func(o model.Object) admit.Room {
		return admit.Room{Routes: d.Options.LimitsOf(o.Namespace).Routes, StoredBytes: storedLimit}
	}
	record := func(from model.Origin, err error) {
		if err != nil {
			refused = append(refused, model.Outcome{From: from, State: model.OverCapacity, Problems: []model.Problem{model.NewProblem(from, model.ReasonCapacityExceeded, "%v", err)}})
		}
	}

	resized := slices.DeleteFunc(slices.Clone(in.Secrets), func(s *secrets.Secret) bool { return !changes.Changed.Has(s.Object) })
	slices.SortFunc(resized, func(a, b *secrets.Secret) int { return cmp.Or(a.Bytes-b.Bytes, a.Compare(b.Object)) })
	for _, s := range resized {
		record(model.Origin{Object: s.Object}, ledger.AdmitSecret(s.Object, s.Bytes, roomFor(s.Object)))
	}

	// Edits that shrink go first, because they free capacity. Challenges go last, because their hosts must be known.
	const shrinking, served, other, challenge = 0, 1, 2, 3
	priority := func(i *parse.Ingress) int {
		switch earlier := before[i.Object]; {
		case earlier != nil && i.Cost.Routes < earlier.Cost.Routes:
			return shrinking
		case earlier == nil && changes.IsServed != nil && changes.IsServed(i.Object):
			return served
		case i.IsACMEChallenge():
			return challenge
		}

		return other
	}

	slices.SortFunc(changed, func(a, b *parse.Ingress) int { return cmp.Or(priority(a)-priority(b), parse.ByAge(a.Source, b.Source)) })
	for _, i := range changed {
		if priority(i) == served {
			record(i.Origin, ledger.AdmitServed(i, roomFor(i.Object)))
		} else {
			record(i.Origin, ledger.AdmitIngress(before[i.Object], i, roomFor(i.Object)))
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
