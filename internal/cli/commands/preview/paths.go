package preview

import (
	"fmt"
	"reflect"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

const (
	// nonLiteralChars are some of the characters that Holdfast does not read literally in an ImplementationSpecific path. Without
	// use-regex, it refuses such a path as a likely regular expression, except that it reads a trailing /* as a prefix.
	nonLiteralChars = `*()[]|$`
	// operatorsAllowedInPrefix are operators of regular expressions that Holdfast accepts in a Prefix path, and reads literally.
	operatorsAllowedInPrefix = `()[]$+`
	// operatorsRefusedInPrefix make Holdfast refuse a Prefix path too.
	operatorsRefusedInPrefix = `|^*{}\`
	// regexOperators end the literal start of a path that ingress-nginx reads as a regular expression.
	regexOperators = `()[]{}|$*+?\`
)

const lastSlashDifference = "ingress-nginx redirects a request without the last slash, but Holdfast passes it on"

// noteGuards points out the Ingresses with a route that rejects ambiguous paths. Servers disagree on the meaning of such
// paths, so a request could match an open route in the proxy, and yet reach a protected path of the application. For
// example, the application may read /public/../admin as /admin.
func (p *preview) noteGuards() {
	for r := range p.decision.Fleet.Routes {
		if result := p.results[r.From.Object]; result != nil && r.Access.Guard != nil && !r.IsClosed() {
			result.add(newFinding(Works, findingPathMatching, "ambiguous paths such as //api/x or /a/../b get 400, because they could lead around a protection", ""))
			if r.Access.Guard.LiteralSeparators {
				result.add(newFinding(Differs, findingPathMatching, "host "+r.Site.Host+": paths with a semicolon, %2F or // get 400, because they could lead around a snippet's refusal or a protected expression",
					"if the application uses such paths, protect a literal prefix instead, as in location /metrics"))
			}
		}
	}
}

// comparePaths reports each path of a host for which ingress-nginx and Holdfast do not match the same set of requests.
func (p *preview) comparePaths(host string, locations []location) {
	if slices.ContainsFunc(locations, location.needsRegex) {
		p.compareRegexPaths(host, locations)
		return
	}

	for _, l := range locations {
		if l.isRoot() {
			continue
		}

		switch ptr.Deref(l.PathType, networkingv1.PathTypeImplementationSpecific) {
		case networkingv1.PathTypePrefix:
			if strings.HasSuffix(l.Path, "/") {
				p.resultOf(l.owner).add(newFinding(
					Works, findingPathMatching,
					fmt.Sprintf("Prefix path %.80q: %s, as the Ingress API specifies", l.Path, lastSlashDifference), "",
				))
			}
		case networkingv1.PathTypeImplementationSpecific:
			p.compareImplementationSpecific(host, l, locations)
		}
	}
}

// isRoot reports whether the path is / or empty. As a prefix or as a regular expression, it matches every request.
func (l location) isRoot() bool { return l.Path == "" || l.Path == "/" }

// isChallenge reports whether the path is that of an ACME challenge, which cert-manager can add to any Ingress. The CA
// requests exactly that path, so it does not matter which other requests the path matches.
func (l location) isChallenge() bool { return strings.HasPrefix(l.Path, acmePrefix) }

// compareImplementationSpecific handles a path that ingress-nginx reads as a literal string prefix: /app matches /apple too.
func (p *preview) compareImplementationSpecific(host string, l location, locations []location) {
	const readsLiterally = "ingress-nginx reads it literally without use-regex, but Holdfast does not"
	const usePrefix = "use the path type Prefix, or set use-regex"
	report := func(verdict Compatibility, message, fix string) {
		message = fmt.Sprintf("host %s, ImplementationSpecific path %.80q: %s", host, l.Path, message)
		p.resultOf(l.owner).add(newFinding(verdict, findingPathMatching, message, fix))
	}

	prefix, isWildcard := l.wildcardPrefix()
	switch {
	case l.isChallenge():
		return
	case isWildcard && l.servesLike(nginxLocationFor(prefix, locations)):
		report(Works, "ingress-nginx reads the * literally, but the same Service gets its requests through another path", "")
	case isWildcard:
		report(Differs, readsLiterally, "remove the * if the Service should get all requests below that path, or else remove the path")
	case strings.ContainsAny(l.Path, operatorsRefusedInPrefix):
		report(Differs, readsLiterally, "set use-regex if it is an expression, or else use the path type Exact")
	case strings.ContainsAny(l.Path, nonLiteralChars):
		report(Differs, readsLiterally, usePrefix)
	case p.isStringPrefix(host, l.Path):
		return
	case strings.HasSuffix(l.Path, "/"):
		p.resultOf(l.owner).add(newFinding(
			Works, findingPathMatching, fmt.Sprintf("ImplementationSpecific path %.80q: %s", l.Path, lastSlashDifference), "",
		))
	default:
		report(Differs, fmt.Sprintf("ingress-nginx also matches %.80q, but Holdfast matches whole segments on shared hosts and beside protections", l.Path+"x"), usePrefix)
	}
}

// wildcardPrefix returns /app/ for the ImplementationSpecific path /app/*, which Holdfast reads as that prefix.
func (l location) wildcardPrefix() (prefix string, isWildcard bool) {
	prefix = strings.TrimSuffix(l.Path, "*")
	isSpecific := keyOf("", l.HTTPIngressPath).pathType == networkingv1.PathTypeImplementationSpecific
	return prefix, isSpecific && strings.HasSuffix(l.Path, "/*") && !strings.ContainsAny(prefix, nonLiteralChars)
}

// nginxLocationFor returns the location that gets the requests below a directory on a host without expressions, or nil.
func nginxLocationFor(directory string, locations []location) (longest *location) {
	for _, l := range locations {
		key := keyOf("", l.HTTPIngressPath)
		if key.pathType == networkingv1.PathTypePrefix {
			key.path = strings.TrimRight(key.path, "/") + "/"
		}

		matches := key.pathType != networkingv1.PathTypeExact && strings.HasPrefix(directory, key.path)
		if matches && (longest == nil || len(l.Path) > len(longest.Path)) {
			longest = &l
		}
	}
	return longest
}

// servesLike reports whether two locations have the same Service and the same annotations of ingress-nginx. other may be nil.
func (l location) servesLike(other *location) bool {
	if other == nil || l.owner.Namespace != other.owner.Namespace || !reflect.DeepEqual(l.Backend, other.Backend) {
		return false
	}

	for key := range sets.KeySet(l.owner.Annotations).Union(sets.KeySet(other.owner.Annotations)) {
		if strings.HasPrefix(key, "nginx.ingress.kubernetes.io/") && l.owner.Annotations[key] != other.owner.Annotations[key] {
			return false
		}
	}
	return true
}

// isStringPrefix reports whether Holdfast lets a path such as /app also match /apple. host is a result of parse.RuleHost.
func (p *preview) isStringPrefix(host, path string) bool {
	site := p.decision.Fleet.Site(host)
	return site != nil && slices.ContainsFunc(site.Routes, func(r *model.Route) bool { return r.Path.Widened && r.Path.Declared == path })
}

// compareRegexPaths handles a host on which ingress-nginx reads every path as an expression, and tries the longest first.
func (p *preview) compareRegexPaths(host string, locations []location) {
	for _, l := range locations {
		if message, fix := p.regexPathDifference(host, l); message != "" {
			p.resultOf(l.owner).add(newFinding(
				Differs, findingPathMatching, fmt.Sprintf("host %s, path %.80q: %s", host, l.Path, message), fix,
			))
		}
		if l.needsRegex() {
			p.reportOverlaps(host, l, locations)
		}
	}
}

// regexPathDifference says how Holdfast matches a path differently on a host with regular expressions.
// The message is empty if it does not.
func (p *preview) regexPathDifference(host string, l location) (message, fix string) {
	if l.isChallenge() {
		return "", ""
	}

	isExact := ptr.Deref(l.PathType, "") == networkingv1.PathTypeExact
	isAnchored := strings.HasSuffix(l.Path, "$") // as an expression, it matches no longer paths either
	if isExact && !isAnchored {
		return "ingress-nginx ignores the type Exact on a host with regular expressions, but Holdfast does not", "change the type if longer paths must match too"
	}
	if l.needsRegex() {
		return "", "" // the path's own Ingress asks for an expression, so Holdfast reads it as one too
	}
	if prefix, isWildcard := l.wildcardPrefix(); len(l.Path) <= 1 || (isWildcard && prefix == "/") {
		return "", "" // the root matches every request either way
	}
	if p.matchesLikeRegex(host, l.Path) {
		return "", ""
	}
	return "another path of the host makes ingress-nginx read this one as a regular expression, but Holdfast matches whole segments", "set use-regex on this Ingress too"
}

// matchesLikeRegex reports whether Holdfast matches a plain path such as /app like the expression (?i)^/app.
func (p *preview) matchesLikeRegex(host, path string) bool {
	site := p.decision.Fleet.Site(host)
	if site == nil || !site.HasExpressions() || strings.ContainsAny(path, operatorsAllowedInPrefix) {
		return false
	}

	// A path with a last slash need not be a string prefix, because the expression ^/app/ does not match /apple either.
	endsAtSegment := strings.HasSuffix(path, "/")
	// On a shared host, another namespace's expression does not make Holdfast ignore case.
	ignoresCase := !site.Shared
	return (endsAtSegment && ignoresCase) || p.isStringPrefix(host, path)
}

// reportOverlaps reports the paths of other Ingresses that an expression hides in ingress-nginx. Holdfast may serve
// them, because it prefers protected paths and, on a shared host, specific ones.
func (p *preview) reportOverlaps(host string, l location, locations []location) {
	expression, err := regexp.Compile("(?i)^" + l.Path)
	if err != nil {
		return
	}

	for _, other := range locations {
		isDuplicate := other.Path == l.Path && other.needsRegex() && ptr.Equal(other.PathType, l.PathType)
		if other.owner == l.owner || isDuplicate {
			continue
		}

		// ingress-nginx tries longer paths first, so an expression cannot hide a path that is longer than itself.
		isHidden := len(other.Path) <= len(l.Path) && expression.MatchString(literalStart(other.Path))
		if !isHidden {
			continue
		}

		f := newFinding(Differs, findingPathMatching, fmt.Sprintf("host %s: the expression %.80q of %s also matches the path %.80q of %s, and only one of them gets those requests",
			host, l.Path, parse.ObjectOf(l.owner), other.Path, parse.ObjectOf(other.owner)), "change the paths so that they do not overlap, because Holdfast may choose the other one")
		p.resultOf(l.owner).add(f)
		p.resultOf(other.owner).add(f)
	}
}

// literalStart returns a path up to its first operator, such as /api/v for /api/v[0-9]+. It serves as a sample request.
func literalStart(path string) string {
	if end := strings.IndexAny(path, regexOperators); end >= 0 {
		return path[:end]
	}
	return path
}
