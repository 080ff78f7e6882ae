package access

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/sliceutil"
)

// Two outputs are compared by routing sample paths through both. Regular expressions are not run, so a path has a list
// of possible routes: those of the expressions that may match, in order, and then one that certainly does.
//
// The work is counted in steps, one for each route or network that is handled, and is limited for each namespace.

const (
	// maxRemoved bounds Difference.Removed for each namespace, and maxAllRemoved in total. The oldest paths are forgotten.
	maxRemoved, maxAllRemoved = 300, 3000
	// maxLonger bounds Removed.longer. Further paths count as protected like the shorter one.
	maxLonger = 64
)

// Weakening is a change that may admit a request that used to be refused, or send it to a backend that is no longer verified.
type Weakening struct {
	Before, After *Access
	Reason        string
	// ByDefaults means that the fleet's defaults have changed, and that the protections of the object have not.
	ByDefaults bool
	// OverridesDefaults means that the object is new, and that Before is the access that the fleet's defaults would give it.
	OverridesDefaults bool
}

// Subject returns the object that had the protection. For the defaults, its namespace and name are "*".
func (w Weakening) Subject() model.Object {
	if w.ByDefaults {
		return model.Object{Kind: model.KindIngress, Namespace: "*", Name: "*"}
	}
	return w.Before.Object
}

// Removed is the last known protection of a path, an Ingress, a route or a Service that is not served now.
type Removed struct {
	access *Access
	// object is zero for a path.
	object     model.Object
	host, path string
	// scheme is empty for both schemes.
	scheme string
	// routes are the routes that a request for the path was matched against, in order. access belongs to the last of them.
	routes []possibleRoute
	// longer has the paths below path that had routes of their own, to which access did not apply.
	longer []string
	// isForgotten marks a result of forgottenHost.
	isForgotten bool
}

func (r Removed) isPath() bool { return len(r.routes) > 0 }

// isOnlyRedirect reports whether a path was public, and had only a redirect to HTTPS to lose.
func (r Removed) isOnlyRedirect() bool {
	return r.isPath() && r.routes[len(r.routes)-1].redirectsToHTTPS && !r.access.isProtected()
}

// Difference is the result of Compare.
type Difference struct {
	// Weakened is sorted by the namespace of Subject, and then has the most open results first.
	Weakened []Weakening
	// Removed must be passed to the next comparison, which then detects an object that is recreated or reopened with less protection.
	// See Memory.
	Removed []Removed
	// Changed has the objects whose access may be weaker or stronger. It is nil if that is unknown, because the newer output
	// is not from the built-in template.
	Changed sets.Set[model.Object]
	// Skipped are the namespaces whose comparison exceeded maxSteps, or that serve a host again whose protections are forgotten.
	Skipped []string
	// Incomplete means that nothing was compared, although one of the outputs is from the built-in template, or that a Memory was lost.
	Incomplete bool
}

// comparison looks for weakenings in one direction, from before to after.
type comparison struct {
	Difference
	before, after *Table
	// defaults is the result of after.defaultAccess.
	defaults *Access
	trust    trustComparison
	// compared has the results of compareRoutes.
	compared map[[2]*Access]bool
	// lostEncryption has the pairs that compareEncryption has reported, and owners the results of ownerOf.
	lostEncryption map[[2]*Access]bool
	owners         map[*rows.Site]string
	// lostVerifications has the pairs that compareVerification has reported.
	lostVerifications map[[2]*Access]bool
	// addedPaths caches the results of pathsAddedTo.
	addedPaths map[string][]string
	// stepsLeft is the work that the current host or removed path may still cause.
	stepsLeft int
	budget    budget
}

func newComparison(before, after *Table) *comparison {
	return &comparison{
		before:            before,
		after:             after,
		compared:          map[[2]*Access]bool{},
		lostEncryption:    map[[2]*Access]bool{},
		owners:            map[*rows.Site]string{},
		addedPaths:        map[string][]string{},
		lostVerifications: map[[2]*Access]bool{},
	}
}

// Compare finds the paths and objects whose access is weaker in after than in before, or than in removed.
// For example, a tenant deletes a protected /admin, and later recreates it without the password. It ignores the routes
// of single ACME challenges.
//
// Only the hosts whose rows differ are evaluated. Two expressions are assumed to overlap if their literal prefixes do.
// Every change of a CA file counts as a new CA.
func Compare(before, after rows.Maps, removed []Removed) Difference {
	return compare(before, after, removed, trustComparison{})
}

// CompareOutputs is like Compare, but reads the CA files. A change that trusts no further certificate is then no weakening.
func CompareOutputs(before, after *checkpoint.Output, removed []Removed) Difference {
	return compare(before.Plan.Maps, after.Plan.Maps, removed, trustComparison{before: before, after: after, widened: map[[2]string]bool{}})
}

func compare(before, after rows.Maps, removed []Removed, trust trustComparison) Difference {
	if !after.AreOfLibrary() {
		return Difference{Removed: removed, Incomplete: before.AreOfLibrary()}
	}

	changed := rows.ChangedHosts(before, after)
	if len(changed) == 0 {
		return Difference{Removed: removed, Changed: sets.New[model.Object]()}
	}

	isWanted := relevantHosts(changed, removed)
	from := newTable(before, isWanted)
	to := newTable(after, isWanted)
	if from.defaultsRevision == to.defaultsRevision {
		from.checks.InheritAllowHTTP(after)
	}

	c := newComparison(from.withoutChallenges(from.sites), to.withoutChallenges(to.sites))
	c.trust = trust
	c.defaults = to.defaultAccess()
	forgotten, removed := sliceutil.Partition(removed, func(r Removed) bool { return r.isForgotten })

	// 1. Compare the paths in removed with the routes that serve them now.
	for _, r := range removed {
		if r.isPath() {
			c.compareRemoved(r)
			c.compareBelow(r, changed)
		}
	}

	// 2. Compare the paths of each changed host, and list the objects whose access has changed either way.
	c.Changed = sets.New[model.Object]()
	c.noteCanaries(from.splits(), to.splits())
	c.compareBothWays(from, to, changed)

	// 3. Compare the most open route of each object (see objectsOf), which finds a route that was both moved and weakened.
	// A new object is compared with the fleet's defaults.
	c.compareExposure(changed, removed)

	// 4. The steps above assume that HAProxy finds the right row. A key that is too long can give its object the requests of any host.
	for _, o := range after.ObjectsWithLongKeys() {
		c.Weakened = append(c.Weakened, Weakening{
			Before: &Access{Object: o, Level: None}, After: &Access{Object: o, Level: Public}, Reason: pathTooLong,
		})
	}

	c.Weakened = withoutRepeatedRefusals(c.Weakened)
	c.Removed = append(c.compareForgotten(forgotten, changed), limitRemoved(c.Removed)...)
	slices.SortStableFunc(c.Weakened, func(a, b Weakening) int {
		return cmp.Or(cmp.Compare(a.Subject().Namespace, b.Subject().Namespace), cmp.Compare(a.After.Level, b.After.Level))
	})
	return c.Difference
}

// relevantHosts selects the hosts whose rows can route a request for a changed host or a removed path.
func relevantHosts(changed map[string]bool, removed []Removed) func(host string) bool {
	wanted := map[string]bool{model.AnyHost: true}
	want := func(host string) {
		for _, key := range rows.SitesFor(host) {
			wanted[key] = true
		}
	}
	for host := range changed {
		want(host)
	}

	for _, r := range removed {
		want(r.host)
	}
	return func(host string) bool { return wanted[host] }
}

// compareBothWays fills Weakened, Skipped and Changed for the changed hosts. from and to include the ACME challenges.
//
// What is weaker in the reverse direction is an added protection. It belongs in Changed, because a lagging pod does
// not enforce it yet. If either direction runs out of budget, all objects of the host count as changed.
func (c *comparison) compareBothWays(from, to *Table, changed map[string]bool) {
	reverse := newComparison(to, from)
	skipped := map[string]bool{}
	for _, host := range slices.Sorted(maps.Keys(changed)) {
		if model.ParseSiteName(host).IsTable() {
			continue // it is compared as a part of its hosts
		}

		owner := c.payerFor(host, changed)
		complete := c.compareWithinBudget(owner, host)
		if !complete {
			c.skip(owner)
		}

		comparedBothWays := complete && reverse.compareWithinBudget(owner, host)
		if !comparedBothWays {
			for _, key := range slices.Concat([]string{host}, from.site(host).TableNames(), to.site(host).TableNames()) {
				skipped[key] = true
			}
		}
	}

	c.noteRows(from, to, changed, skipped)
	for _, w := range slices.Concat(c.Weakened, reverse.Weakened) {
		c.Changed.Insert(w.Before.Object)
	}
}

func (c *comparison) skip(namespace string) {
	if !slices.Contains(c.Skipped, namespace) {
		c.Skipped = append(c.Skipped, namespace)
	}
}

// compareHost compares sample paths at and below each path of the host. It returns false if it runs out of steps.
func (c *comparison) compareHost(host string) bool {
	before := c.before.site(host)
	after := c.after.site(host)
	sites := c.before.withTables(before)
	mayLoseRedirect := c.mayLoseRedirect(host)
	if !mayLoseRedirect && !slices.ContainsFunc(sites, c.before.hasProtection) {
		return true
	}

	schemes := schemesOf(before, after)
	if mayLoseRedirect && !slices.Contains(schemes, model.HTTP) {
		schemes = append(schemes, model.HTTP)
	}

	sites = append(sites, c.after.withTables(after)...)
	paths := startsOf(sites...)
	expressions := 0
	for _, s := range sites {
		expressions += len(s.Scan)
	}

	if expressions > 0 {
		// withOtherCases compares every pair of paths.
		if !c.takeSteps(len(paths) * len(paths)) {
			return false
		}

		var ok bool
		if paths, ok = withOtherCases(paths); !ok {
			return false
		}
	} else {
		paths = c.withRefusedCases(schemes[0], host, paths)
	}

	for _, start := range paths {
		longer := pathsBelow(start, paths)
		// The samples for /app/ are /app, /app/, and a path below it that has no route of its own.
		for _, path := range []string{cmp.Or(strings.TrimSuffix(start, "/"), "/"), start, start + unroutedSuffix} {
			c.takeSteps(expressions)
			for _, scheme := range schemes {
				c.comparePath(scheme, host, path, longer)
			}
		}

		if c.isOutOfSteps() {
			return false
		}
	}
	return true
}

// comparePath compares each pair of routes that one request can take before and after. An expression that is in both outputs
// matches the request in both or in neither.
func (c *comparison) comparePath(scheme, host, path string, longer []string) {
	before := c.earlierRoutes(scheme, host, path)
	after := c.after.routesByScheme(scheme, host, path)
	unmatched := map[string]bool{}
	for i, route := range before {
		// The route is not known to be removed yet. compareSuccessors decides whether to keep this value.
		c.compareSuccessors(Removed{
			access: route.Access,
			scheme: scheme,
			host:   host,
			path:   path,
			routes: before[:i+1],
			longer: longer,
		}, after, unmatched)
		unmatched[route.pattern] = true
	}
}

// compareRemoved continues the comparison of a path that an earlier output stopped serving.
func (c *comparison) compareRemoved(r Removed) {
	s := c.after.site(r.host)
	if r.scheme == "" && dependsOnScheme(s) {
		// The removed route served both schemes, but the host now routes each of them differently.
		for _, scheme := range schemesOf(s) {
			r.scheme = scheme
			c.compareRemoved(r)
		}
		return
	}

	after := c.after.routesByScheme(r.scheme, r.host, r.path)
	if len(after) > 1 && !s.IsGatewayHost() && after[len(after)-1].isUnserved() {
		after = after[:len(after)-1] // an expression has taken the path over
	}

	r.routes = withConditionsOf(after, r.routes)
	unmatched := map[string]bool{}
	for _, earlier := range r.routes[:len(r.routes)-1] {
		unmatched[earlier.pattern] = true
	}

	c.stepsLeft = maxSteps
	c.compareSuccessors(r, after, unmatched)
}

// compareBelow compares a removed prefix with the new paths below it. For example, a protected HTTPRoute for / is deleted,
// and a public Ingress for /admin follows.
func (c *comparison) compareBelow(r Removed, changed map[string]bool) {
	prefix, isPrefix := strings.CutSuffix(r.path, unroutedSuffix)
	isHostChanged := slices.ContainsFunc(rows.SitesFor(r.host), func(key string) bool { return changed[key] })
	if !isPrefix || !isHostChanged {
		return
	}

	for _, path := range pathsBelow(prefix, c.pathsAddedTo(r.host)) {
		if c.budget.isExceeded(r.access.Namespace) {
			c.skip(r.access.Namespace)
			return
		}

		hadOwnRoute := slices.ContainsFunc(r.longer, func(own string) bool {
			return strings.HasPrefix(path+"/", strings.TrimSuffix(own, "/")+"/")
		})
		if !hadOwnRoute {
			r.path = path
			c.compareRemoved(r)
			c.budget.spend(r.access.Namespace, maxSteps-c.stepsLeft)
		}
	}
}

func (c *comparison) pathsAddedTo(host string) []string {
	if _, known := c.addedPaths[host]; !known {
		earlier := sets.New(startsOf(c.before.withTables(c.before.site(host))...)...)
		c.addedPaths[host] = slices.DeleteFunc(startsOf(c.after.withTables(c.after.site(host))...), earlier.Has)
	}
	return c.addedPaths[host]
}

// pathsBelow returns the part of a sorted list that starts with prefix and is longer.
func pathsBelow(prefix string, sorted []string) []string {
	from, _ := slices.BinarySearch(sorted, prefix+"\x00")
	to, _ := slices.BinarySearch(sorted, prefix+"\xff")
	return sorted[from:to]
}

// compareSuccessors compares an earlier route with each route in successors that can take its requests. unmatched has the
// patterns of the expressions that were tried before that route. Its requests did not match them, so they are skipped.
//
// If the requests now have no route, or one that is suspended (closed until its protections can be enforced), their future
// access is unknown. Unless a weakening was found, the earlier route is then added to Removed, for the next comparison.
func (c *comparison) compareSuccessors(earlier Removed, successors []possibleRoute, unmatched map[string]bool) {
	taken := earlier.routes[len(earlier.routes)-1]
	wasProtected := earlier.access.isProtected()
	var isUndecided, isWeakened bool
	for _, next := range successors {
		if !c.takeSteps(1) {
			return
		}

		hadSomethingToLose := wasProtected || taken.requiresHTTPS() || taken.passesThrough() || taken.verification.isUsed()
		isStillRefused := earlier.access.isRefusal && next.isRefusal
		mayBeWeaker := hadSomethingToLose && !next.redirectsToHTTPS && !isStillRefused
		mayBeWeaker = mayBeWeaker && (!next.isConditionalResponse() || next.pattern == taken.pattern)
		if mayBeWeaker && !unmatched[next.pattern] && c.mayTake(next, earlier.routes) {
			hidesAccess := next.suspended && !earlier.access.isClosedLike(next.Access)
			switch {
			case next.isUnserved() || hidesAccess:
				isUndecided = true
			case wasProtected && c.compareRoutes(earlier.access, next.Access):
				isWeakened = true
			case c.compareEncryption(taken, next.Access):
				isWeakened = true
			}

			if c.compareVerification(taken, next) {
				isWeakened = true
			}
			if taken.verification.isUsed() && next.verification.isPending {
				isUndecided = true
			}
		}

		meetsConditions := next.when != "" && taken.when.Implies(next.when)
		if next.pattern == taken.pattern || meetsConditions {
			break // this route certainly matches, so no later route gets these requests
		}
	}

	if isUndecided && !isWeakened {
		// Copy the strings, because Removed outlives the output whose rows they can be parts of.
		earlier.host = strings.Clone(earlier.host)
		earlier.path = strings.Clone(earlier.path)
		earlier.longer = slices.Clone(earlier.longer[:min(len(earlier.longer), maxLonger)])
		for i, path := range earlier.longer {
			earlier.longer[i] = strings.Clone(path)
		}

		c.Removed = append(c.Removed, earlier)
	}
}

// compareRoutes returns true if the second route is weaker. It reports each pair once.
func (c *comparison) compareRoutes(before, after *Access) bool {
	pair := [2]*Access{before, after}
	if _, known := c.compared[pair]; !known {
		c.takeSteps(before.listedNetworks + after.listedNetworks)
		earlier := c.withEqualTrust(before, after)
		reason := earlier.weakeningReason(after)
		c.compared[pair] = reason != ""
		if reason != "" {
			c.report(earlier, after, reason)
		}
	}
	return c.compared[pair]
}

func (c *comparison) report(before, after *Access, reason string) {
	objectUnchanged := before.Object == after.Object && (before.revision == after.revision || before.Level == None)
	byDefaults := objectUnchanged && c.before.defaultsRevision != c.after.defaultsRevision
	c.Weakened = append(c.Weakened, Weakening{Before: before, After: after, Reason: reason, ByDefaults: byDefaults})
}

// startsOf returns the paths at which the choice of a route can change.
func startsOf(sites ...*rows.Site) []string {
	paths := []string{"/"}
	for _, s := range sites {
		paths = slices.AppendSeq(slices.AppendSeq(paths, maps.Keys(s.Exact)), maps.Keys(s.Prefixes))
		for _, row := range s.Scan {
			if start := encodePath(row.Start); strings.HasPrefix(start, "/") {
				paths = append(paths, start, strings.TrimSuffix(start, "/")+"/")
			}
		}
	}

	slices.Sort(paths)
	return slices.Compact(paths)
}

// withOtherCases adds variants of the paths in another letter case. An expression still matches such a variant, whereas
// literal routing sends it to a shorter path. For example, /app/ and /app/admin/ add /app/ADMIN/.
// It returns false if there are too many variants.
func withOtherCases(paths []string) ([]string, bool) {
	all := slices.Clone(paths)
	for _, path := range paths {
		if len(all)*len(paths) > maxSteps {
			return nil, false
		}

		for _, start := range paths {
			if len(start) < len(path) && strings.EqualFold(start, path[:len(start)]) {
				all = append(all, start+strings.Map(swapCase, path[len(start):]))
			}
		}
	}

	slices.Sort(all)
	return slices.Compact(all), true
}

func swapCase(r rune) rune {
	if unicode.IsUpper(r) {
		return unicode.ToLower(r)
	}
	return unicode.ToUpper(r)
}

// limitRemoved keeps the newest entries that fit into maxRemoved and maxAllRemoved.
func limitRemoved(all []Removed) (kept []Removed) {
	// Most sites have a redirect to HTTPS, so those are forgotten first.
	redirects, others := sliceutil.Partition(all, Removed.isOnlyRedirect)
	counts := map[string]int{}
	for _, r := range slices.Backward(append(redirects, others...)) {
		counts[r.access.Namespace]++
		if counts[r.access.Namespace] <= maxRemoved && len(kept) < maxAllRemoved {
			kept = append(kept, r)
		}
	}
	slices.Reverse(kept)
	return kept
}
