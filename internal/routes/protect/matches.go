package protect

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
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
	isVariable := e != nil && !e.IsCatchAll
	conditions := 0
	if given := draft.Path.Conditions; given != nil {
		isVariable = isVariable || given.RPC != ""
		conditions = given.Searches()
	}

	isRewritable := isVariable && c.rewrittenServices.Has(service)
	if draft.To == nil || !isRewritable && conditions == 0 {
		return
	}

	own := ownMatchOf(draft)
	if c.isPending {
		if !c.servedMatches.Has(own) {
			c.recordPendingMethod(s, draft)
		}
		return
	}

	// Only the paths that a served revision routes count toward the capacity and the limit on backtracking.
	if route := s.byKey[draft.Key()]; route == nil || route.Rank != c.rank {
		return
	}

	c.servedMatches.Insert(own)
	if c.pendingBudget.isDryRun {
		return
	}

	path := draft.Path
	if !c.countConditions(own.serviceMatch, path.Conditions) {
		if !isRewritable {
			return // refuseSiblings closes the routes that could bypass the match
		}

		path.Conditions = &model.Conditions{RPC: path.Conditions.RPC} // refuse all rewrites to the path
	}

	s.ProtectedMatches = append(s.ProtectedMatches, c.protectedMatch(draft, path))
}

// countConditions counts the conditions of a match toward the limit of its Service, and reports whether they can be tested.
func (p *protector) countConditions(match serviceMatch, conditions *model.Conditions) bool {
	match.Site = model.HostSite(match.Site.Host) // a match usually has the same row for both schemes, which counts once
	if conditions.Searches() == 0 || p.countedMatches.Has(match) {
		return true
	}
	if p.serviceConditions[match.service]+conditions.Searches() > maxServiceConditions || !rows.FitsProtectedMatch(conditions) {
		return false
	}

	p.countedMatches.Insert(match)
	p.serviceConditions[match.service] += conditions.Searches()
	return true
}

// recordPendingMethod handles a pending gRPC match that names only a method, such as Delete. It refuses the rewrites to
// that method, whatever the other conditions are.
func (c closer) recordPendingMethod(s *site, draft *parse.Draft) {
	if given := draft.Path.Conditions; given != nil && given.RPC != "" && c.rewrittenServices.Has(draft.Target()) {
		path := model.Prefix("/")
		path.Conditions = &model.Conditions{RPC: given.RPC}
		c.addMatchIfRoom(s, c.protectedMatch(draft, path))
	}
}

// recordUnservedMatch refuses the rewrites to a draft's Service if its expression or match is not served, and no literal
// start describes it. For example, while /[a-z]+/edit is held, /strip/(.*) must not be rewritten to /$1.
func (c closer) recordUnservedMatch(s *site, draft *parse.Draft, literalPrefix string) {
	e := draft.Path.Expression
	hasLiteralStart := literalPrefix != "/" || e != nil && (e.IsCatchAll || !slices.Contains(draft.Targets, "/"))
	if hasLiteralStart || draft.To == nil || !c.rewrittenServices.Has(draft.Target()) {
		return
	}

	match := c.protectedMatch(draft, model.Path{})
	match.IsUnserved = true
	c.addMatchIfRoom(s, match)
}

func (c closer) protectedMatch(draft *parse.Draft, path model.Path) model.ProtectedMatch {
	return model.ProtectedMatch{
		Service: draft.Target(), ProtectedBy: c.revision.Object, Path: path, Revision: draft.Access.Revision, Closed: draft.IsClosed(),
	}
}

// addMatchIfRoom adds a match that the capacity has not counted. Without room, it records an overflow for "/".
func (c closer) addMatchIfRoom(s *site, match model.ProtectedMatch) {
	const patternBytes = 100
	bytes := patternBytes + len(match.Service.Namespace) + len(match.Service.Name)
	if match.Path.Conditions != nil {
		bytes += patternBytes + match.Path.Conditions.Bytes()
	}
	if c.reserveRow(s, model.Prefix("/"), bytes) && !c.pendingBudget.isDryRun {
		s.ProtectedMatches = append(s.ProtectedMatches, match)
	}
}

type serviceMatch struct {
	service model.Object
	model.Key
}

type ownMatch struct {
	object model.Object
	serviceMatch
}

func ownMatchOf(draft *parse.Draft) ownMatch {
	return ownMatch{object: draft.From.Object, serviceMatch: serviceMatch{service: draft.Target(), Key: draft.Key()}}
}
