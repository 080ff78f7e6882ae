package access

import (
	"cmp"
	"maps"
	"slices"
	"strings"
	"unicode"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

const (
	// maxSteps bounds the work for the hosts of one namespace, which grows faster than their size. A step handles one route or
	// network. Once all namespaces together have used maxAllSteps, budget.remaining lowers the bound.
	maxSteps, maxAllSteps = 1_000_000, 5_000_000
	// maxRemoved bounds Difference.Removed for each namespace, and maxAllRemoved in total. The oldest paths are forgotten.
	maxRemoved, maxAllRemoved = 300, 3000
)

// Weakening is a change that may admit a request that used to be refused.
type Weakening struct {
	Before, After *Access
	Reason        string
	// ByDefaults means that the fleet's defaults have changed, and that the protections of the Ingress have not.
	ByDefaults bool
}

// Subject returns the Ingress that had the protection. For the defaults, its namespace and name are "*".
func (w Weakening) Subject() model.Object {
	if w.ByDefaults {
		return model.Object{Namespace: "*", Name: "*"}
	}
	return model.Object{Namespace: w.Before.Namespace, Name: w.Before.Ingress}
}

// Removed is the last known protection of a path, an Ingress or a Service that is not served now.
type Removed struct {
	access *Access
	// object is zero for a path.
	object     model.Object
	host, path string
	// routes are the path's candidates, up to and including the one with the access.
	routes []candidate
}

func (r Removed) isPath() bool { return r.object == model.Object{} }

// Difference is the result of Compare.
type Difference struct {
	// Weakened is sorted by the namespace of Subject, and then has the most open results first.
	Weakened []Weakening
	// Removed must be passed to the next comparison, which then detects an Ingress that is recreated or reopened with less protection.
	Removed []Removed
	// Changed lists, by namespace, the Ingresses whose access may be weaker or stronger. Nil stands for all Ingresses.
	Changed map[string][]string
	// Skipped are the namespaces whose comparison exceeded maxSteps.
	Skipped []string
	// Incomplete means that nothing was compared, although one of the outputs is from the Ingress library.
	Incomplete bool
}

type comparison struct {
	Difference
	before, after *Table
	// compared has the results of compareRoutes.
	compared map[[2]*Access]bool
	// steps is the work done for the namespace whose host is being compared.
	steps  int
	budget budget
}

// Compare finds the paths, Ingresses and Services whose access is weaker in after than in before, or than in removed.
// For example, a tenant deletes a protected /admin, and later recreates it without the password. It ignores the routes
// of single ACME challenges.
//
// Only the hosts whose rows differ are evaluated. Two expressions are assumed to overlap if their literal prefixes do.
//
//  1. Compare the paths in removed with the routes that serve them now.
//  2. For each changed host, route sample paths through both outputs, and compare the access of the results.
//  3. Compare the most open route of each Ingress and Service, which finds a route that was both moved and weakened.
func Compare(before, after rows.Maps, removed []Removed) Difference {
	if !after.AreOfLibrary() {
		return Difference{Removed: removed, Incomplete: before.AreOfLibrary()}
	}
	changed := rows.ChangedHosts(before, after)
	if len(changed) == 0 {
		return Difference{Removed: removed, Changed: map[string][]string{}}
	}
	wanted := map[string]bool{model.AnyHost: true}
	want := func(host string) {
		wanted[host] = true
		wanted[model.WildcardOf(host)] = true
	}
	for host := range changed {
		want(host)
	}
	for _, r := range removed {
		want(r.host)
	}
	isWanted := func(host string) bool { return wanted[host] }
	// The reverse comparison finds the added protections, which a lagging pod does not enforce yet. It includes challenges.
	from := newTable(before, isWanted)
	to := newTable(after, isWanted)
	reverse := comparison{before: to, after: from, compared: map[[2]*Access]bool{}}
	c := comparison{before: from.withoutChallenges(from.sites), after: to.withoutChallenges(to.sites), compared: map[[2]*Access]bool{}}

	for _, r := range removed {
		if r.isPath() {
			c.compareRemoved(r)
		}
	}
	c.Changed = map[string][]string{}
	c.noteCanaries(before.Splits(), after.Splits())
	for _, host := range slices.Sorted(maps.Keys(changed)) {
		owner := ownerOf(cmp.Or(from.sites[host], to.site(host)))
		complete := c.compareWithinBudget(owner, host)
		if !complete {
			c.skip(owner)
		}
		comparedBothWays := complete && reverse.compareWithinBudget(owner, host)
		c.noteRows(from, to, host, !comparedBothWays)
	}
	for _, w := range slices.Concat(c.Weakened, reverse.Weakened) {
		c.noteChanged(w.Before.Namespace, w.Before.Ingress)
	}
	c.compareExposure(changed, removed)

	c.Removed = limitRemoved(c.Removed)
	slices.SortStableFunc(c.Weakened, func(a, b Weakening) int {
		return cmp.Or(cmp.Compare(a.Subject().Namespace, b.Subject().Namespace), cmp.Compare(a.After.Level, b.After.Level))
	})
	return c.Difference
}

func (c *comparison) skip(namespace string) {
	if !slices.Contains(c.Skipped, namespace) {
		c.Skipped = append(c.Skipped, namespace)
	}
}

// noteCanaries notes the canaries that have joined or left a route, because they have the access of their routes.
func (c *comparison) noteCanaries(before, after map[string][]rows.Split) {
	// Look in both directions, for a canary that pair[0] has and pair[1] lacks.
	for _, pair := range [][2]map[string][]rows.Split{{before, after}, {after, before}} {
		for _, id := range slices.Sorted(maps.Keys(pair[0])) {
			for _, split := range pair[0][id] {
				if split.IsCanary() && !slices.ContainsFunc(pair[1][id], func(other rows.Split) bool { return other.Ingress == split.Ingress }) {
					c.noteChanged(split.Namespace, split.Ingress)
				}
			}
		}
	}
}

// ownerOf returns the namespace of a site's routes. If there are several, it returns the alphabetically last.
func ownerOf(s *rows.Site) (owner string) {
	for _, values := range []map[string]string{s.Exact, s.Prefixes} {
		for _, value := range values {
			owner = max(owner, rows.ReadRoute(value).Namespace)
		}
	}
	for _, row := range s.Scan {
		owner = max(owner, rows.ReadRoute(row.Value).Namespace)
	}
	return cmp.Or(owner, rows.ReadRoute(s.Fallback).Namespace)
}

// compareWithinBudget compares a host, and charges the work to the namespace owner. It returns false if the budget
// ran out.
func (c *comparison) compareWithinBudget(owner, host string) bool {
	// compareHost stops at maxSteps, so start counting where exactly the remaining budget is left.
	start := maxSteps - c.budget.remaining(owner)
	c.steps = start
	complete := start <= maxSteps && c.compareHost(host)
	c.budget.spend(owner, min(c.steps, maxSteps+1)-min(start, maxSteps+1))
	return complete
}

// compareHost compares sample paths at and below each path of the host. It returns false if it exceeds maxSteps.
func (c *comparison) compareHost(host string) bool {
	before := c.before.site(host)
	after := c.after.site(host)
	if !c.before.hasProtection(before) {
		return true
	}
	paths := startsOf(before, after)
	scanned := len(before.Scan) + len(after.Scan)
	if scanned > 0 {
		c.steps += len(paths) * len(paths)
		if c.steps > maxSteps {
			return false
		}
		paths = withOtherCases(paths)
	}

	for _, start := range paths {
		// No route contains NUL, so the third path stands for all paths below start that have no route of their own.
		for _, path := range []string{cmp.Or(strings.TrimSuffix(start, "/"), "/"), start, start + "\x00"} {
			c.steps += scanned
			c.comparePath(host, path, c.before.candidates(before, path), c.after.candidates(after, path))
		}
		if c.steps > maxSteps {
			return false
		}
	}
	return len(paths) > 0 // empty if withOtherCases gave up
}

// comparePath compares each pair of routes that one request can take before and after. An expression that is in both outputs
// matches the request in both or in neither.
func (c *comparison) comparePath(host, path string, before, after []candidate) {
	unmatched := map[string]bool{}
	for at, was := range before {
		c.compareSuccessors(Removed{access: was.Access, host: host, path: path, routes: before[:at+1]}, after, unmatched)
		unmatched[was.key] = true
	}
}

// compareRemoved continues the comparison of a path that an earlier output stopped serving.
func (c *comparison) compareRemoved(r Removed) {
	after := c.after.candidates(c.after.site(r.host), r.path)
	if len(after) > 1 && after[len(after)-1].Namespace == "" {
		after = after[:len(after)-1] // an expression has taken the path over
	}
	unmatched := map[string]bool{}
	for _, earlier := range r.routes[:len(r.routes)-1] {
		unmatched[earlier.key] = true
	}
	c.steps = 0
	c.compareSuccessors(r, after, unmatched)
}

// compareSuccessors compares an earlier route with each route in after that can take its requests. unmatched has the
// keys of the expressions that preceded it. Its requests did not match those, so they are skipped.
//
// If the requests now have no route, or a suspended one, their future access is unknown. Unless a weakening was found,
// the earlier route is then added to Removed, for the next comparison.
func (c *comparison) compareSuccessors(was Removed, after []candidate, unmatched map[string]bool) {
	var isUndecided, isWeakened bool
	for _, is := range after {
		c.steps++
		if c.steps > maxSteps {
			return
		}
		if !unmatched[is.key] && was.access.isProtected() {
			hasNoRoute := is.Namespace == "" && is.Level == None
			hidesAccess := is.suspended && !was.access.isClosedLike(is.Access)
			if hasNoRoute || hidesAccess {
				isUndecided = true
			} else if c.compareRoutes(was.access, is.Access) {
				isWeakened = true
			}
		}
		if is.key == was.routes[len(was.routes)-1].key {
			break // the same expression still matches, so no later route gets these requests
		}
	}
	if isUndecided && !isWeakened {
		was.host = strings.Clone(was.host)
		was.path = strings.Clone(was.path)
		c.Removed = append(c.Removed, was)
	}
}

// compareRoutes returns true if the second route is weaker. It reports each pair once.
func (c *comparison) compareRoutes(was, is *Access) bool {
	pair := [2]*Access{was, is}
	if _, known := c.compared[pair]; !known {
		c.steps += was.listed + is.listed
		reason := was.weakenedBy(is)
		c.compared[pair] = reason != ""
		if reason != "" {
			c.report(was, is, reason)
		}
	}
	return c.compared[pair]
}

func (c *comparison) report(was, is *Access, reason string) {
	unchanged := was.ingress() == is.ingress() && (was.revision == is.revision || was.Level == None)
	c.Weakened = append(c.Weakened, Weakening{was, is, reason, unchanged && c.before.defaultsRevision != c.after.defaultsRevision})
}

// startsOf returns the paths at which the choice of a route can change.
func startsOf(sites ...*rows.Site) []string {
	paths := []string{"/"}
	for _, s := range sites {
		paths = slices.AppendSeq(slices.AppendSeq(paths, maps.Keys(s.Exact)), maps.Keys(s.Prefixes))
		for _, row := range s.Scan {
			if start := urlpath.Escape(strings.ReplaceAll(row.Start, "%", "%25")); strings.HasPrefix(start, "/") {
				paths = append(paths, start, strings.TrimSuffix(start, "/")+"/")
			}
		}
	}
	slices.Sort(paths)
	return slices.Compact(paths)
}

// withOtherCases adds variants of the paths in another letter case. An expression still matches such a variant, whereas
// ordinary routing sends it to a shorter path. It returns nil if there are too many variants.
func withOtherCases(paths []string) []string {
	all := slices.Clone(paths)
	for _, path := range paths {
		if len(all)*len(paths) > maxSteps {
			return nil
		}
		for _, start := range paths {
			if len(start) < len(path) && strings.EqualFold(start, path[:len(start)]) {
				all = append(all, start+strings.Map(swapCase, path[len(start):]))
			}
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

func swapCase(r rune) rune {
	if unicode.IsUpper(r) {
		return unicode.ToLower(r)
	}
	return unicode.ToUpper(r)
}

func limitRemoved(all []Removed) (kept []Removed) {
	counts := map[string]int{}
	for _, r := range slices.Backward(all) {
		counts[r.access.Namespace]++
		if counts[r.access.Namespace] <= maxRemoved && len(kept) < maxAllRemoved {
			kept = append(kept, r)
		}
	}
	slices.Reverse(kept)
	return kept
}
