package ingress

import (
	"maps"
	"reflect"
	"slices"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// maxChanged is the number of changed Ingresses above which a full recomputation is faster.
const maxChanged = 32

// Decider computes a Result for each of a series of inputs. It is not safe for concurrent use.
//
// If only Secrets changed, or Ingresses were created, it updates its previous decision
// incrementally. That is correct because a full computation also adds Ingresses oldest first, and
// because only the choice of certificates depends on the Secrets that no annotation names. Objects are
// compared by pointer, so a caller must replace a changed object rather than modify it.
type Decider struct {
	// Options must have been passed through Complete and must not change afterwards.
	Options Options
	last    *decision
}

// Decide computes the routes, backends and certificates of all Ingresses. Errors in tenants'
// objects are returned as Problems, and so is an unusable default certificate. Decide does not
// modify earlier results.
func (dec *Decider) Decide(in *Input) *Result {
	d := dec.last
	dec.last = nil
	secretsChanged := d != nil && d.certificatesOutdated(in)
	created, incremental := d.tryIncremental(in)
	if !incremental {
		// 1. Apply the operator's options, which take precedence over Ingresses.
		d = newDecision(in, &dec.Options)
		created = d.selectIngresses(in.Ingresses, in.Omitted)
	}
	if !incremental || len(created) > 0 {
		// 2. Assign each host to a namespace. Omitted Ingresses count too, unless their namespace
		//    is being deleted.
		d.claimHosts(created)
		if !incremental {
			d.chooseClientPolicies()
		}
		// 3. Add paths and their backends. The older Ingress wins a conflict.
		for _, c := range created {
			if c.isServed() {
				d.addRoutes(c)
			}
			if !c.ignored {
				d.closeBypasses(c)
			}
		}
		d.closeRemoved(created)
		d.addWWWRedirects(created)
		d.result.Exact = d.closeShadowed(d.result.Exact)
		d.result.Prefixes = d.closeShadowed(d.result.Prefixes)
		d.guardProtectedServices()
		d.markStringPrefixes()
		d.buildRegexMaps()
	}
	if !incremental || len(created) > 0 || secretsChanged {
		// 4. Choose certificates for the hosts that now have an owner. A newer Ingress can resolve
		//    a certificate problem, so those are not carried over to the next call.
		routeProblems := maps.Clone(d.problems)
		routeProblemCounts := maps.Clone(d.problemCounts)
		d.certificatesValidUntil = time.Time{}
		d.assignCertificates(d.served())
		d.reportWildcardExceptions()
		d.countUsage()
		d.sortResult()
		d.problems = routeProblems
		d.problemCounts = routeProblemCounts
	}
	d.result.Served = slices.Grow([]*networkingv1.Ingress(nil), len(d.ingresses))
	d.result.Unserved = nil
	for _, c := range d.ingresses {
		if d.isAdmitted(c) {
			d.result.Served = append(d.result.Served, c.Ingress)
		}
		if !c.hasHost {
			d.result.Unserved = append(d.result.Unserved, c.Ingress)
		}
	}
	dec.last = d
	return d.result
}

// certificatesOutdated reports whether the certificates must be chosen again. A decision does not change if it is
// given its own certificates, which is what follows each deployment.
func (d *decision) certificatesOutdated(in *Input) bool {
	hasPassed := func(t time.Time) bool { return !t.IsZero() && !in.Now.Before(t) }
	clockWentBack := in.Now.Round(0).Before(d.in.Now) // Round removes the monotonic clock reading
	return !sameElements(d.in.Secrets, in.Secrets) || !sameElements(d.in.RejectedSecrets, in.RejectedSecrets) ||
		in.Served != d.in.Served && in.Served != d.result.ServedCertificates ||
		hasPassed(d.result.RenderAgainAt) || hasPassed(d.certificatesValidUntil) || clockWentBack
}

// nowFor returns the time with which to compare the validity period of a certificate. It notes when such a
// comparison will have another result.
func (d *decision) nowFor(pair *KeyPair) time.Time {
	for _, boundary := range []time.Time{pair.notBefore, pair.notAfter.Add(time.Nanosecond)} {
		if d.in.Now.Before(boundary) && (d.certificatesValidUntil.IsZero() || boundary.Before(d.certificatesValidUntil)) {
			d.certificatesValidUntil = boundary
		}
	}
	return d.in.Now
}

func (d *decision) isValidNow(pair *KeyPair) bool { return pair.isValidAt(d.nowFor(pair)) }

// tryIncremental switches d to the next input and returns the newly created Ingresses. It succeeds
// only if they are newer than all known Ingresses and everything else, except for
// Secrets, is unchanged. After a failure, d must be discarded.
func (d *decision) tryIncremental(in *Input) (created []*ingressInfo, ok bool) {
	if d == nil || !sameElements(d.in.Classes, in.Classes) ||
		!sameElements(d.in.Omitted, in.Omitted) || !sameElements(d.in.Services, in.Services) ||
		!sameElements(d.in.RejectedIngresses, in.RejectedIngresses) || !sameElements(d.in.RejectedServices, in.RejectedServices) ||
		!sameElements(d.in.Namespaces, in.Namespaces) || d.references.areOutdatedBy(d.in, in) {
		return nil, false
	}
	var removed sets.Set[*networkingv1.Ingress]
	var added []*networkingv1.Ingress
	if !slices.Equal(d.in.Ingresses, in.Ingresses) {
		was := sets.New(d.in.Ingresses...)
		is := sets.New(in.Ingresses...)
		removed = was.Difference(is)
		added = is.Difference(was).UnsortedList()
	}
	if len(added) > maxChanged || len(added) > 0 && d.hasWWWRedirects {
		return nil, false
	}
	for _, c := range d.ingresses {
		if removed.Has(c.accepted) { // for example, after a status update
			at := slices.IndexFunc(added, c.sameRouting)
			if at < 0 || c.Ingress != c.accepted {
				return nil, false
			}
			c.Ingress = added[at]
			c.accepted = added[at]
			added = slices.Delete(added, at, at+1)
		}
	}
	// The paths that a quarantined revision closes depend on the hosts and routes of newer Ingresses.
	if len(added) > 0 && len(in.RejectedIngresses)+len(in.Omitted) > 0 {
		return nil, false
	}
	hasPolicy := func(i *networkingv1.Ingress) bool { return clientAuthOf(i) != nil }
	if slices.ContainsFunc(added, hasPolicy) {
		return nil, false // a policy for client certificates also applies to other Ingresses
	}
	// A new Ingress can be the target of an older one's auth-url.
	if slices.ContainsFunc(added, func(i *networkingv1.Ingress) bool { return d.declaredPaths[i.Namespace] != nil }) {
		return nil, false
	}
	next := *d.result
	next.Backends = slices.Clone(next.Backends)
	d.in = in
	d.references.existing = nil
	d.result = &next
	created = d.selectIngresses(added, nil)
	return created, len(created) == 0 || len(d.ingresses) == 0 || byAge(d.ingresses[len(d.ingresses)-1], created[0]) < 0
}

func (c *ingressInfo) sameRouting(other *networkingv1.Ingress) bool {
	return byAge(c, &ingressInfo{Ingress: other}) == 0 && maps.Equal(c.Annotations, other.Annotations) && reflect.DeepEqual(c.Spec, other.Spec)
}

func sameElements[T comparable](a, b []T) bool {
	removed, added := sliceutil.Diff(a, b)
	return len(removed) == 0 && len(added) == 0
}
