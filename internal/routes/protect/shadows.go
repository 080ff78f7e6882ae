package protect

import (
	"math"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// maxShadows bounds the shadows of a namespace's served revisions on one site. From the limit on, each object gets one
// shadow for the whole host. maxPendingBytes bounds the shadows of pending revisions.
const maxShadows = 64

// shadow stands for a protected expression that is not served, or for a protection of a whole host. It closes the routes
// of the namespace's other objects that start with prefix and have at most maxLength bytes. Longer paths stay open,
// because ingress-nginx tries them first. For example, the shadow of /api/v[12] closes /api/v1, but not /api/v1/public.
type shadow struct {
	rank      int
	prefix    string
	maxLength int
}

// anyLength is the maxLength of a shadow that covers all paths with its prefix.
const anyLength = math.MaxInt

// shadows has the shadows of one site.
type shadows struct {
	byNamespace map[string][]shadow
	// servedCount counts, by namespace, the shadows of served revisions.
	servedCount map[string]int
}

func newShadows() shadows {
	return shadows{byNamespace: map[string][]shadow{}, servedCount: map[string]int{}}
}

// addShadow records a shadow for closeIfCovered. For served revisions, shadows from maxShadows on are widened to the
// whole host. Each object needs its own, because a shadow spares the routes of its object.
func (c closer) addShadow(s *site, prefix string, maxLength int) {
	namespace := c.revision.Namespace
	if !c.isPending {
		s.shadows.servedCount[namespace]++
	}

	existing := s.shadows.byNamespace[namespace]
	if c.isPending || s.shadows.servedCount[namespace] < maxShadows {
		if c.reserveRow(s, model.Prefix(prefix), len(prefix)) {
			s.shadows.byNamespace[namespace] = append(existing, shadow{rank: c.rank, prefix: prefix, maxLength: maxLength})
		}
		return
	}

	wholeHost := shadow{rank: c.rank, prefix: "/", maxLength: anyLength}
	if !slices.Contains(existing, wholeHost) {
		s.shadows.byNamespace[namespace] = append(existing, wholeHost)
	}
}

// closeIfCovered closes a route that a shadow or an overflow covers. ACME challenges stay open, so that certificates are
// renewed.
func (p *protector) closeIfCovered(s *site, r *model.Route) {
	path, length := shadowKey(r)
	isChallenge := r.Path.Kind != model.Expression && urlpath.InACME(path)
	if r.IsClosed() || isChallenge {
		return
	}
	if s.overflows.covers(r) {
		p.problems.Report(r.From, model.ReasonAccessRuleRejected, "host %s: requests get 403, because the held or waiting Ingresses of this namespace "+
			"have too many protected paths to close them individually; correct those Ingresses", s.Name)
		closeRoute(r)
		return
	}

	for _, each := range s.shadows.byNamespace[r.From.Namespace] {
		isCovered := length <= each.maxLength && hasPrefixFold(path, each.prefix)
		// On a host, closeHost hides the default backend behind a closed route. Without a host, that would hide those of other namespaces.
		isSpared := r.Path.Kind == model.Fallback && (s.Name != model.AnySite || each.maxLength != anyLength || !hasMember(r))
		if isCovered && each.rank != r.Rank && !isSpared {
			p.problems.Report(r.From, model.ReasonPathTaken,
				"host %s, path %s: requests get 403, because %s protects them with a regular expression or an annotation for the whole host",
				s.Name.Host, model.Quote(path), p.members[each.rank].Object)
			closeRoute(r)
			return
		}
	}
}

// shadowKey returns the values of a route that are compared with the prefix and the maxLength of a shadow.
func shadowKey(r *model.Route) (path string, length int) {
	path = r.Path.Value
	length = len(urlpath.Decode(strings.TrimSuffix(path, "/"))) // like the source of an expression, which is not escaped
	if r.Path.Kind == model.Exact {
		path += "/" // the prefix of /admin(/|$) ends with a slash
	}
	if e := r.Path.Expression; e != nil {
		path = e.Prefix
		length = max(1, len(r.Path.Declared))
	}
	return path, length
}

func hasPrefixFold(text, prefix string) bool {
	return len(text) >= len(prefix) && strings.EqualFold(text[:len(prefix)], prefix)
}
