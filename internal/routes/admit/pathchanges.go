package admit

import (
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// pathChanges says what an edit does to the paths of the served revision.
type pathChanges struct {
	// kept has the valid paths of both revisions, in the order of the edit. If a path is declared twice, the first one counts.
	kept []draftPair
	// removesPath is also true for a default backend, and if the Widening of a path decreases, for example because /app
	// no longer matches /apple.
	removesPath bool
	// addsExpression means a new regular expression. That can change how the other paths of its host are matched, and so
	// hand requests to a protected one.
	addsExpression bool
	// startsHTTPSRedirect is also true if a path is no longer exempt from the fleet's redirect.
	startsHTTPSRedirect bool
	// changesAliases means that a name of server-alias is added, removed or moved to another host. Even a new one can deny
	// requests, because it takes its name from the alias of a newer Ingress, whose host may have other protections.
	changesAliases bool
}

type draftPair struct{ served, edited *parse.Draft }

func (c pathChanges) mayDeny() bool {
	return c.removesPath || c.addsExpression || c.startsHTTPSRedirect || c.changesAliases
}

// servedPath is a valid path of the served revision. Each Widening is the largest among the drafts of a revision.
type servedPath struct {
	first                    *parse.Draft
	widening, editedWidening model.Widening
	isKept                   bool
}

// comparePaths runs in every decision while the edit is held. The edit may have been refused for its size, so only the
// served revision is indexed.
func comparePaths(before, after *parse.Declaration) (changes pathChanges) {
	served := map[model.Key]*servedPath{}
	hosts := sets.New[string]()
	values := sets.New[string]()
	for draft := range before.Drafts {
		if draft.Err != nil || draft.IsChallenge() { // a challenge is removed when it is over, and not to deny requests
			continue
		}

		key := draft.Key()
		if served[key] == nil {
			served[key] = &servedPath{first: draft}
		}
		served[key].widening = max(served[key].widening, draft.Path.Widening)
		hosts.Insert(draft.Site.Host)
		values.Insert(draft.Path.Value)
	}

	for draft := range after.Drafts {
		isExpression := draft.Path.Expression != nil
		var path *servedPath
		if isExpression || values.Has(draft.Path.Value) && hosts.Has(draft.Site.Host) { // much cheaper than hashing the key
			path = served[draft.Key()]
		}
		if path == nil {
			changes.addsExpression = changes.addsExpression || isExpression
			continue
		}

		turnsOn := draft.Traffic.HTTPSOnly && !path.first.Traffic.HTTPSOnly
		endsExemption := path.first.Traffic.AllowHTTP && !draft.Traffic.AllowHTTP
		changes.startsHTTPSRedirect = changes.startsHTTPSRedirect || turnsOn || endsExemption
		if draft.Err != nil {
			continue
		}

		if !path.isKept {
			changes.kept = append(changes.kept, draftPair{served: path.first, edited: draft})
		}
		path.isKept = true
		path.editedWidening = max(path.editedWidening, draft.Path.Widening)
	}

	for _, path := range served {
		changes.removesPath = changes.removesPath || !path.isKept || path.editedWidening < path.widening
	}

	hasSameNames := sets.New(before.ServerAliases.Names...).Equal(sets.New(after.ServerAliases.Names...))
	changes.changesAliases = !hasSameNames || before.ServerAliases.Host != after.ServerAliases.Host
	return changes
}
