package admit

import (
	"fmt"
	"maps"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/pack"
)

// DefaultStoredBytes is the size limit of a checkpoint, for callers that cannot ask package publish.
const DefaultStoredBytes = 1_286_480

// Strict mode counts against the limits of HAPTIC.
const (
	strictPlanBytes = 8 << 20
	strictFiles     = 4096
)

// A mark is the fraction of the fleet's capacity up to which a kind of change is admitted. More urgent kinds have higher
// marks, so that new routes cannot block edits, and edits cannot block certificate renewals. For example, a fleet that is
// 96% full refuses a new Ingress, but admits an ACME challenge.
const (
	// routeMark is for new routes, and editMark for edits that add none. Both are lower by largeMargin for a
	// namespace that has more than largeFraction of the fleet.
	routeMark     = 0.95
	editMark      = 0.97
	largeMargin   = 0.015
	largeFraction = 0.05
	// challengeMark is for ACME challenges. The first challenge of each namespace may fill the fleet completely.
	challengeMark = 0.985
	// maxChallenges is how many challenges a namespace may have beyond its limit and its mark.
	maxChallenges = 16
)

// Usage is the capacity that the Ingresses of a fleet use, in total and by namespace.
//
// A fleet has several limits, such as stored bytes and the number of files. Its nearest limit is the one of which it uses
// the largest fraction.
type Usage struct {
	parse.Size
	Namespaces map[string]parse.Size
	// strict means that checkpoints are not packed.
	strict bool
}

// Fullness returns how full the fleet is by its nearest limit, where 1 is full. storedLimit is in bytes. The result
// includes the template, and a reserve for the hosts and closed paths of pending revisions.
func (u *Usage) Fullness(storedLimit int) float64 {
	// The Ingress library alone takes 31 KiB. The rest is a margin, because it can compress less well beside routes.
	const templateBytes = 40 << 10
	pendingBytes := storedLimit / 20 // 5% of the limit
	reserve := parse.Size{StoredBytes: templateBytes + pendingBytes, PlanBytes: 512 << 10, SecretBytes: 64 * parse.FileBytes, Files: 64}
	// Each of the first certificates can start a pack.
	reserve.PackedBytes = reserve.StoredBytes + min(u.Files, pack.Buckets)*parse.PackReferenceBytes
	return u.fractionOf(u.Add(reserve), storedLimit)
}

// fractionOf returns the fraction of the fleet's nearest limit that a size takes.
func (u *Usage) fractionOf(s parse.Size, storedLimit int) float64 {
	if u.strict {
		return max(float64(s.StoredBytes)/float64(storedLimit), float64(s.PlanBytes)/strictPlanBytes, float64(s.Files)/strictFiles)
	}
	// The plan describes the files that are not from Secrets, so its count stands in for their size.
	total := float64(s.SecretBytes+s.PlanBytes) / checkpoint.MaxTotalBytes
	return max(float64(s.PackedBytes)/float64(storedLimit), float64(s.PlanBytes)/api.MaxPlanBytes, float64(s.Files)/api.MaxFiles, total)
}

// LargestNamespace returns the namespace that takes the most room, or "".
func (u *Usage) LargestNamespace(storedLimit int) (largest string) {
	for _, namespace := range slices.Sorted(maps.Keys(u.Namespaces)) {
		if u.fractionOf(u.Namespaces[namespace], storedLimit) > u.fractionOf(u.Namespaces[largest], storedLimit) {
			largest = namespace
		}
	}

	return largest
}

// Ledger counts what Ingresses and their Secrets can add to an output, and admits changes while there is room.
type Ledger struct {
	Usage
	secretBytes map[model.Object]int
	// uses counts the Ingresses that need each file from a Secret. A namespace is charged only once for each file.
	uses map[fileUse]int
	// challenges counts the ACME challenge paths of each namespace, and ingresses has its counted revisions.
	challenges map[string]int
	ingresses  map[string][]*parse.Ingress
}

type fileUse struct {
	namespace string
	parse.SecretUse
}

// NewLedger counts the Ingresses of the base, even if they exceed a limit. secretBytes has the data size of each Secret, and
// may omit Secrets below parse.FileBytes. The Ledger keeps and modifies that map. strict selects the count of strict mode.
func NewLedger(base []*parse.Ingress, secretBytes map[model.Object]int, strict bool) *Ledger {
	l := &Ledger{
		Usage: Usage{Namespaces: map[string]parse.Size{}, strict: strict}, secretBytes: secretBytes,
		uses: make(map[fileUse]int, len(base)), challenges: map[string]int{}, ingresses: map[string][]*parse.Ingress{},
	}

	for _, i := range base {
		l.replace(nil, i)
	}
	return l
}

// charge adds size to the usage of the fleet and of a namespace if sign is 1, and subtracts it if sign is -1.
func (l *Ledger) charge(namespace string, sign int, size parse.Size) {
	l.Size = l.Plus(sign, size)
	l.Namespaces[namespace] = l.Namespaces[namespace].Plus(sign, size)
}

// replace swaps two revisions, either of which may be nil.
func (l *Ledger) replace(before, after *parse.Ingress) {
	if before != nil {
		l.ingresses[before.Namespace] = slices.DeleteFunc(l.ingresses[before.Namespace], func(i *parse.Ingress) bool { return i == before })
		l.count(before, -1)
	}

	if after != nil {
		l.count(after, 1)
		l.ingresses[after.Namespace] = append(l.ingresses[after.Namespace], after)
	}
}

// count adds an Ingress to the usage if sign is 1, and removes it if sign is -1. l.ingresses must not contain it.
func (l *Ledger) count(i *parse.Ingress, sign int) {
	size := i.Cost.Size
	if len(l.ingresses[i.Namespace]) == 0 {
		// The only Ingress of a namespace pays for the namespace's name. That is stored in the plan,
		// in the configuration and in the list of files. Its repetitions compress.
		nameBytes := 44 + 4*len(i.Namespace)
		size.StoredBytes += nameBytes
		size.PackedBytes += nameBytes
	}
	if len(i.Cost.Challenges) > 0 {
		l.challenges[i.Namespace] += sign * len(i.Cost.Challenges)
	}
	for _, secret := range i.Cost.Secrets {
		use := fileUse{i.Namespace, secret}
		users := l.uses[use]
		l.uses[use] = users + sign
		isFirstOrLastUser := users == 0 || users+sign == 0
		if isFirstOrLastUser {
			size = size.Add(secret.Size(l.secretBytes[secret.Object]))
		}
	}
	l.charge(i.Namespace, sign, size)
}

// resize records the new size of a Secret, and charges the difference to each namespace that uses it.
func (l *Ledger) resize(secret model.Object, bytes int) {
	before := l.secretBytes[secret]
	l.secretBytes[secret] = bytes
	// Secrets are counted in steps of parse.FileBytes, so a change within one step affects no usage.
	if anyUse := (parse.SecretUse{}); anyUse.Size(before) == anyUse.Size(bytes) {
		return
	}
	for use, users := range l.uses {
		if use.Object == secret && users > 0 {
			l.charge(use.namespace, 1, use.Size(bytes).Sub(use.Size(before)))
		}
	}
}

// Room has the limits for one change. Routes is the limit of the namespace, or zero if it has no limit.
// StoredBytes is the size limit of a checkpoint.
type Room struct{ Routes, StoredBytes int }

// AdmitSecret counts a new size of a Secret, or explains to its owner why there is no room. A Secret counts as one more
// route for each parse.FileBytes of data, so its growth is checked like new routes.
func (l *Ledger) AdmitSecret(secret model.Object, bytes int, room Room) error {
	before := l.secretBytes[secret]
	routesBefore := l.Routes
	l.resize(secret, bytes)
	if l.Routes <= routesBefore {
		return nil
	}
	err := l.checkGrowth(secret, parse.SecretUse{}.Size(bytes).Routes, room)
	if err != nil {
		l.resize(secret, before)
	}
	return err
}

// AdmitIngress counts a new revision, or explains to its owner why there is no room. before may be nil.
//
// It applies the change, measures the growth, and undoes the change if that is too much. The first case that fits decides:
//  1. New routes, and challenges that are not renewals, must fit the namespace's limit and routeMark.
//  2. Other permanent growth, such as a longer annotation, must fit editMark.
//  3. A change without growth is always admitted.
//  4. What remains are challenges. They must fit challengeMark, but a namespace's only challenge may fill the fleet.
func (l *Ledger) AdmitIngress(before, after *parse.Ingress, room Room) (err error) {
	var earlier parse.Cost
	if before != nil {
		earlier = before.Cost
	}
	sizeBefore := l.Size
	l.replace(before, after)
	growth := l.Sub(sizeBefore)
	challengeGrowth := after.Cost.ChallengeSize().Sub(earlier.ChallengeSize())
	// lasting is the growth that remains when the ACME challenges are over. It includes the Secrets.
	lasting := growth.Sub(challengeGrowth)
	switch {
	case lasting.Routes > 0, growth.Routes > 0 && !l.isRenewal(after):
		err = l.checkGrowth(after.Object, after.Cost.Routes, room)
	case l.fractionOf(lasting, room.StoredBytes) > 0:
		err = l.checkMark(after.Object, "edits", editMark, room)
	case l.fractionOf(growth, room.StoredBytes) <= 0:
		return nil
	case l.challenges[after.Namespace] > 1:
		err = l.checkMark(after.Object, "further ACME challenges", challengeMark, room)
	default:
		err = l.checkMark(after.Object, "ACME challenges", 1, room)
	}

	if err != nil {
		l.replace(after, before)
	}
	return err
}

// AdmitServed admits an Ingress that the fleet already serves in an unknown revision. The marks do not apply, and the
// namespace may exceed its limit, which may have been lowered since. The Ingress is refused only if the fleet would be more
// than 100% full, or if this Ingress alone has more routes than the namespace's limit.
func (l *Ledger) AdmitServed(i *parse.Ingress, room Room) error {
	l.replace(nil, i)
	// The routes may have been admitted before strict mode was turned on, so measure them as in the default mode.
	packed := l.Usage
	packed.strict = false
	var err error
	if packed.Fullness(room.StoredBytes) > 1 {
		err = l.checkMark(i.Object, "served routes", 1, room)
	}
	if room.Routes > 0 && i.Cost.Lasting.Routes > room.Routes {
		err = l.checkGrowth(i.Object, i.Cost.Routes, room)
	}
	if err != nil {
		l.replace(i, nil)
	}
	return err
}

// isRenewal reports whether the challenges of an Ingress are for hosts that its namespace already uses, in another path or
// in spec.tls. It returns false if the namespace has more than maxChallenges.
func (l *Ledger) isRenewal(i *parse.Ingress) bool {
	if l.challenges[i.Namespace] > maxChallenges {
		return false
	}
	named := sets.New[string]()
	for _, other := range l.ingresses[i.Namespace] {
		for c := range other.Claims {
			if !c.IsChallenge() {
				named.Insert(c.Host)
			}
		}

		for _, entry := range other.TLS {
			for _, name := range entry.Names {
				named.Insert(name.Host)
			}
		}
	}

	return !slices.ContainsFunc(i.Cost.Challenges, func(host string) bool { return !named.HasAny(host, model.WildcardOf(host)) })
}

// checkGrowth checks a change that is already counted against the namespace's limit and routeMark. routes is only for the message.
func (l *Ledger) checkGrowth(o model.Object, routes int, room Room) error {
	own := l.Namespaces[o.Namespace]
	if room.Routes > 0 && own.Routes > room.Routes {
		return fmt.Errorf("namespace %s would exceed its limit of %d routes, and this %s counts as %d; delete unused routes, or ask the operator to raise namespaceLimits",
			o.Namespace, room.Routes, o.Kind, routes)
	}

	return l.checkMark(o, "new routes", routeMark, room)
}

// checkMark returns an error if the fleet is fuller than mark. what names the kind of change in the message.
func (l *Ledger) checkMark(o model.Object, what string, mark float64, room Room) error {
	isRouteOrEditMark := mark <= editMark
	if isRouteOrEditMark && l.fractionOf(l.Namespaces[o.Namespace], room.StoredBytes) > largeFraction {
		mark -= largeMargin
	}
	if l.Fullness(room.StoredBytes) <= mark {
		return nil
	}
	return fmt.Errorf("the fleet is full: %s of namespace %s may fill it to %.3g%%; delete unused routes, or ask the operator for the class of another fleet", what, o.Namespace, 100*mark)
}
