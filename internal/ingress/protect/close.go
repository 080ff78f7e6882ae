package protect

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/ingress/admit"
	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/parse"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

// This file keeps open routes from getting the requests for a protected path. It works in two passes:
//  1. closeBypasses visits each revision of an Ingress, and adds closed routes for the protected paths that have no route.
//     Where that is not enough, it records a shadow. Where a pending revision has no room, it records an overflow.
//  2. closeIfShadowed visits each route, and closes it if a shadow or an overflow covers it.
//
// A pending revision is one that waits or is held. Its map rows count against a budget of bytes, called room, from which
// spend deducts. room.go also runs the first pass as a dry run, to measure how much room is needed.
//
// A site holds the routes of one host. If a host has no site of its own, siteFor returns the site that gets its requests
// instead, whose Host differs. A rank identifies an Ingress, and is lower for an older one.

// maxShadows bounds the shadows of a namespace's served revisions on one site. From the limit on, each Ingress gets one
// shadow for the whole host. maxPendingBytes bounds the shadows of pending revisions.
const maxShadows = 64

// shadow stands for a protected expression that is not served, or for a protection of a whole host. It closes the routes
// of the namespace's other Ingresses that start with prefix and have at most length bytes. Longer paths stay open,
// because ingress-nginx tries them first. For example, the shadow of /api/v[12] closes /api/v1, but not /api/v1/public.
type shadow struct {
	rank   int
	prefix string
	length int
}

// closures says which routes of a site closeIfShadowed closes. The keys are namespaces.
type closures struct {
	shadows map[string][]shadow
	// servedShadows counts the shadows of served revisions, which maxShadows limits.
	servedShadows map[string]int
	// overflow has the common start of the protected paths for whose rows there was no room.
	overflow map[string]string
}

func newClosures() closures {
	return closures{shadows: map[string][]shadow{}, servedShadows: map[string]int{}, overflow: map[string]string{}}
}

// closer closes paths for one revision.
type closer struct {
	*protector
	revision  *parse.Ingress
	rank      int
	isPending bool
}

// closeBypasses adds closed routes for the requests that the revision protects, but that its own routes do not match.
// For example, while a new Ingress with a password for /admin is held, an open route for / must not serve /admin.
// protected says whether the Ingress itself has a protection. If not, only the paths whose Service denies requests count.
func (c closer) closeBypasses(protected bool) {
	for _, rule := range c.revision.Rules {
		mayUse := rule.Host != "" && c.hosts.MayUse(c.revision.Namespace, c.hosts.SiteFor(rule.Host).Host)
		if mayUse && c.revision.ClosesHosts && !rule.Implicit {
			c.closeHost(rule)
		}
		if mayUse {
			c.protectSnippets(rule, protected)
		}
		for at := range rule.Claims {
			claim := &rule.Claims[at]
			service := claim.Target()
			if protected && claim.To != nil {
				c.services.raise(service, c.serviceProtection())
			}
			if mayUse && (protected || c.serviceProtects(service)) {
				c.protectClaim(rule, claim, protected)
			}
		}
	}
}

// serviceProtection returns the level that a protected revision gives to its Services.
func (c closer) serviceProtection() protectionLevel {
	if !c.isPending && c.revision.Protects() {
		return guardRequired
	}
	return guardOptional
}

// protectClaim closes the bypasses of one path. protected is false if only its Service denies requests.
func (c closer) protectClaim(rule parse.Rule, claim *parse.Claim, protected bool) {
	switch s := c.siteFor(rule.Host); {
	case s.Host != rule.Host:
		c.overflow(s, claim.Path) // there was no room to reserve the host
	case claim.Listed: // an element of http.paths
		c.protectPath(s, claim)
	case claim.Path.Kind == model.Fallback: // a default backend
		if protected && !rule.Implicit {
			c.recordProtectedPrefix(s, "/")
		}
		if c.isPending && (s.Owner == c.revision.Namespace || s.Host == model.AnyHost) {
			c.closePath(s, claim.From, claim.Path)
		}
	}
}

// closeHost closes the namespace's routes on a host, because an annotation for the whole host cannot be enforced.
func (c closer) closeHost(rule parse.Rule) {
	s := c.siteFor(rule.Host)
	if s.Host != rule.Host {
		c.overflow(s, model.Prefix("/"))
		return
	}

	c.addShadow(s, "/", math.MaxInt)
	// Only the owner can have a default backend, which this route hides.
	if s.Owner == c.revision.Namespace {
		c.closePath(s, rule.From, model.Prefix("/"))
	}
}

// protectPath handles one protected element of http.paths. An expression that has a route is only recorded, for the
// guards. Otherwise, it closes these paths, unless this Ingress or an older one routes them:
//   - the path itself, or the literal prefix of an expression or of an invalid path;
//   - its string prefix, if other controllers would match /admin against /admin.php too;
//   - its other spellings, such as /%40 for /@me.
func (c closer) protectPath(s *site, claim *parse.Claim) {
	e := claim.Path.Expression
	if e != nil && c.isRouted(s, claim.Key()) {
		c.recordServedExpression(s, claim)
		return
	}

	path := model.Path{Kind: claim.Path.Kind, Value: claim.Path.Value}
	if e != nil || claim.Err != nil {
		// The expression is not served, so close everything that it could match.
		path = model.Prefix(path.Value)
		c.addShadow(s, path.Value, len(claim.Path.Declared))
		for _, prefix := range claim.Targets {
			c.recordProtectedTarget(s, claim, prefix)
		}
		c.problems.Report(claim.From, model.ReasonPathUnsupported, "host %s: requests that could match the protected path %s get 403", s.Host, model.Quote(claim.Path.Declared))
	} else if claim.Loose {
		c.closePath(s, claim.From, model.Prefix(strings.TrimSuffix(path.Value, "/")))
	}

	if c.closePath(s, claim.From, path) {
		c.recordProtectedTarget(s, claim, path.Start())
	}
	if path.Kind != model.Exact {
		c.recordProtectedPrefix(s, path.Value)
	}
	for _, prefix := range urlpath.Respellings(path.Value) {
		other := model.Prefix(prefix)
		other.Unscanned = true
		c.closePath(s, claim.From, other)
	}
}

// recordServedExpression records what the guards of other routes need to know about a protected expression.
func (c closer) recordServedExpression(s *site, claim *parse.Claim) {
	e := claim.Path.Expression
	if e.MaxPathBytes > 0 && claim.To != nil {
		s.protected.patterns[claim.Target()] = append(s.protected.patterns[claim.Target()], c.revision.Object)
	}
	c.recordProtectedPrefix(s, urlpath.Escape(urlpath.CleanPrefix(e.Prefix+"/")))
	for _, prefix := range claim.Targets {
		c.recordProtectedTarget(s, claim, prefix)
	}
}

// isRouted reports whether this Ingress or an older one has a route with the key.
func (c closer) isRouted(s *site, key model.Key) bool {
	return s.byKey[key] != nil && s.byKey[key].Rank <= c.rank
}

// closePath adds a closed route, which replaces that of a newer Ingress. It reports whether the path is now routed.
func (c closer) closePath(s *site, from model.Origin, path model.Path) bool {
	c.sequence++
	closed := &model.Route{From: from, Host: s.Host, Path: path, Action: model.Action{Kind: model.Close}, Rank: c.rank, Sequence: c.sequence}
	closed.Action.Suspended = c.isPending && !c.revision.Closed
	closed.Action.Revision = c.revision.AccessRevision()
	if c.isRouted(s, closed.Key()) {
		return true
	}
	if c.hosts.IsReserved(from.Namespace, s.Host, path.Value) || !c.spend(s, path, len(urlpath.QuoteLiteral(path.Value))) {
		return false
	}
	if c.budget.isDryRun {
		// Storing the route makes the path free for later Ingresses, because isRouted then finds it. Do not store a pending
		// one on a site that several namespaces use: this namespace may get no room, so the others must count the row too.
		isExclusive := !s.Shared && s.Host != model.AnyHost
		if !c.isPending || isExclusive {
			s.byKey[closed.Key()] = closed
		}
		return true
	}
	if newer := s.byKey[closed.Key()]; newer != nil {
		c.problems.Add(admit.PathTaken(newer, closed))
		*newer = *closed
		return true
	}

	s.byKey[closed.Key()] = closed
	s.Routes = append(s.Routes, closed)
	return true
}

// overflow records a protected path for whose row there is no room. closeIfShadowed then closes the namespace's routes that
// could get its requests, and those that rewrite requests.
func (c closer) overflow(s *site, path model.Path) {
	if !c.isPending {
		return // the host belongs to another namespace
	}

	start := path.Start()
	if earlier, ok := s.closures.overflow[c.revision.Namespace]; ok {
		start = urlpath.CommonPrefix([]string{start, earlier})
	}
	s.closures.overflow[c.revision.Namespace] = start
}

// recordProtectedPrefix lets guard recognize the routes of other Ingresses below a protected prefix.
func (c closer) recordProtectedPrefix(s *site, prefix string) {
	prefix = strings.ToLower(prefix)
	s.protected.prefixes[prefix] = cmp.Or(s.protected.prefixes[prefix], c.revision.Object)
}

// addShadow records a shadow for closeIfShadowed. For served revisions, shadows from maxShadows on are widened to the
// whole host. Each Ingress needs its own, because a shadow spares the routes of its Ingress.
func (c closer) addShadow(s *site, prefix string, length int) {
	namespace := c.revision.Namespace
	if !c.isPending {
		s.closures.servedShadows[namespace]++
	}
	wholeHost := shadow{rank: c.rank, prefix: "/", length: math.MaxInt}
	switch count := s.closures.servedShadows[namespace]; {
	case c.isPending, count < maxShadows:
		if c.spend(s, model.Prefix(prefix), len(prefix)) {
			s.closures.shadows[namespace] = append(s.closures.shadows[namespace], shadow{rank: c.rank, prefix: prefix, length: length})
		}
	case !slices.Contains(s.closures.shadows[namespace], wholeHost):
		s.closures.shadows[namespace] = append(s.closures.shadows[namespace], wholeHost)
	}
}

// closeIfShadowed closes a route that a shadow or an overflow covers. ACME challenges stay open, so that certificates are
// renewed.
func (p *protector) closeIfShadowed(s *site, r *model.Route) {
	path, length := shadowKey(r)
	isChallenge := r.Path.Kind != model.Expression && urlpath.InACME(path)
	if r.IsClosed() || isChallenge {
		return
	}
	mayRewrite := r.Traffic.Rewrite != nil || r.HasSnippets
	start, hasOverflow := s.closures.overflow[r.From.Namespace]
	if hasOverflow && (mayRewrite || overlap(start, strings.TrimSuffix(r.Path.Start(), "/"))) {
		p.problems.Report(r.From, model.ReasonAccessRuleRejected, "host %s: requests get 403, because the held or waiting Ingresses of this namespace "+
			"have too many protected paths to close them individually; correct or delete those Ingresses", s.Host)
		closeRoute(r)
		return
	}

	for _, each := range s.closures.shadows[r.From.Namespace] {
		isCovered := length <= each.length && hasPrefixFold(path, each.prefix)
		if isCovered && each.rank != r.Rank && r.Path.Kind != model.Fallback {
			p.problems.Report(r.From, model.ReasonPathTaken, "host %s, path %s: requests get 403, because %s protects them with a regular expression or an annotation for the whole host",
				s.Host, model.Quote(path), p.ingresses[each.rank].Object)
			closeRoute(r)
			return
		}
	}
}

// shadowKey returns the values of a route that are compared with the prefix and the length of a shadow.
func shadowKey(r *model.Route) (path string, length int) {
	path = r.Path.Value
	length = len(strings.TrimSuffix(path, "/"))
	if r.Path.Kind == model.Exact {
		path += "/" // the prefix of /admin(/|$) ends with a slash
	}
	if e := r.Path.Expression; e != nil {
		path = e.Prefix
		length = max(1, len(r.Path.Declared))
	}
	return path, length
}

// reserveChallenges closes the ACME directory of a shared host if a guest's prefix, such as /, would get its requests.
// A guest is a namespace other than the host's owner, and could otherwise obtain a certificate for the host.
// The owner's routes below the directory still apply.
func (p *protector) reserveChallenges(s *site) {
	if !s.Shared {
		return
	}
	directory := model.Prefix(urlpath.ACME + "/")
	var longest *model.Route
	for _, r := range s.Routes {
		isPrefix := r.Path.Kind == model.Segments || r.Path.Kind == model.StringPrefix
		coversDirectory := isPrefix && strings.HasPrefix(directory.Value, r.Path.Value)
		if coversDirectory && (longest == nil || len(r.Path.Value) > len(longest.Path.Value)) {
			longest = r
		}
	}
	if longest == nil || longest.IsClosed() || !p.hosts.IsReserved(longest.From.Namespace, s.Host, directory.Value) {
		return
	}

	directory.Unscanned = true // expressions never get these requests
	p.sequence++
	// The route belongs to no Ingress. Otherwise, each challenge of the owner would count as a weakening of that Ingress.
	s.Routes = append(s.Routes, &model.Route{Host: s.Host, Path: directory, Action: model.Action{Kind: model.Close}, Rank: -1, Sequence: p.sequence})
}

func hasPrefixFold(text, prefix string) bool {
	return len(text) >= len(prefix) && strings.EqualFold(text[:len(prefix)], prefix)
}

func overlap(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }
