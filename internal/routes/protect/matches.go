package protect

import (
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// maxServiceConditions bounds the conditions of the protected matches of one Service, because each searches the request.
const maxServiceConditions = 256

// recordProtectedMatch makes the other routes to a draft's Service test the request that the Service would receive.
// That is needed where a closed prefix cannot describe the requests that the router misses:
//   - A rewrite of /strip/(.*) to /$1 turns /strip/ann/edit into a match of /[a-z]+/edit.
//   - An application can read a match of the header X-Admin from X_Admin, or from a second value.
func (c closer) recordProtectedMatch(s *site, draft *parse.Draft) {
	service := draft.Target()
	e := draft.Path.Expression
	conditions := 0
	if given := draft.Path.Conditions; given != nil {
		conditions = len(given.Headers) + len(given.Query)
	}

	isRewritable := e != nil && !e.IsCatchAll && c.rewrittenServices.Has(service)
	if draft.To == nil || !isRewritable && conditions == 0 {
		return
	}

	// Only the paths that a served revision routes count toward the capacity and the limit on backtracking.
	route := s.byKey[draft.Key()]
	if c.isPending || c.pendingBudget.isDryRun || route == nil || route.Rank != c.rank {
		return
	}

	// A match usually has the same row for both schemes, which counts once.
	key := serviceMatch{service: service, Key: draft.Key()}
	key.Site = model.HostSite(s.Name.Host)
	if c.countedMatches.Has(key) {
		conditions = 0
	}

	path := draft.Path
	switch {
	case c.serviceConditions[service]+conditions <= maxServiceConditions:
		c.countedMatches.Insert(key)
		c.serviceConditions[service] += conditions
	case isRewritable:
		path.Conditions = nil // refuse all rewrites to the path
	default:
		return
	}

	s.ProtectedMatches = append(s.ProtectedMatches, model.ProtectedMatch{
		Service: service, ProtectedBy: c.revision.Object, Path: path, Revision: draft.Access.Revision, Closed: draft.IsClosed(),
	})
}

type serviceMatch struct {
	service model.Object
	model.Key
}
