package protect

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// On a site of several namespaces, a snippet can refuse or answer only all requests of a path, as "return 503" does for
// maintenance. Package parse rejects the others.

// confineToNamespaces turns the routes of server-snippets into directives of each path of their own namespace.
func (p *protector) confineToNamespaces(s *site, forHost []*model.Route, byPath map[model.Origin][]*model.Route) {
	oldest := map[string]*model.Route{} // it leaves no request for the others
	for _, directive := range slices.Backward(forHost) {
		oldest[directive.From.Namespace] = directive
	}

	for _, r := range s.Routes {
		directive := oldest[r.From.Namespace]
		if directive == nil || !hasMember(r) || r.IsClosed() || r.Path.Challenge() != "" {
			continue
		}

		textBytes := 0
		if directive.Action.Kind == model.Respond {
			textBytes = len(*directive.Action.Text) // unlike that of a refusal, it has a row for each path
		}

		if p.reserveCopies(s, directive, textBytes, r) {
			byPath[r.From] = slices.Insert(byPath[r.From], 0, new(*directive))
		} else {
			p.reportOmitted(s, directive, r)
			closeRoute(r)
		}
	}
}

// closeChallengePrefix closes the paths that start with urlpath.ACME on a shared host, if they belong to a route that must
// pass no request on. No snippet applies to them there. The routes of challenges are longer, and keep their requests.
func (p *protector) closeChallengePrefix(s *site, byPath map[model.Origin][]*model.Route) {
	if !s.Shared {
		return
	}

	var receiver *model.Route
	longest := -1
	for _, r := range s.Routes {
		length := len(r.Path.Value)
		if r.Path.Kind == model.Fallback {
			length = 0
		}

		isPrefix := r.Path.Kind != model.Exact && r.Path.Kind != model.Expression && !r.Path.Shadow
		if isPrefix && strings.HasPrefix(urlpath.ACME, r.Path.Value) && length > longest {
			receiver = r
			longest = length
		}
	}

	answersAll := func(directive *model.Route) bool {
		return directive.Path.Snippet.AnyPath && directive.Action.Kind != model.Redirect
	}
	if receiver == nil || receiver.IsClosed() || !slices.ContainsFunc(byPath[receiver.From], answersAll) {
		return
	}

	path := model.Prefix(urlpath.ACME)
	path.Unscanned = true
	action := model.Action{Kind: model.Close}
	s.Routes = append(s.Routes, &model.Route{Site: s.Name, Path: path, Action: action, Rank: model.NoRank, Sequence: p.nextSequence()})
}
