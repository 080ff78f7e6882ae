package protect

import (
	"net/http"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// confineChallenges narrows the ACME routes that skip a snippet to the exact path of their challenge.
func (p *protector) confineChallenges(s *site) {
	for _, r := range s.Routes {
		if r.Path.Challenge() != "" && (r.HasSnippets || p.lacksHostSources(s, r)) {
			s.Routes = append(s.Routes, p.closeExceptChallenge(s, r)...)
		}
	}
}

// closeExceptChallenge closes a route, unless it matches only the exact path of an ACME challenge. For a prefix that
// names a challenge, it returns an exact route that keeps the challenge reachable. The caller adds that to the site.
func (p *protector) closeExceptChallenge(s *site, r *model.Route) []*model.Route {
	exact := *r
	exact.Path = model.Path{Kind: model.Exact, Value: r.Path.Challenge(), Declared: r.Path.Declared}
	if exact.Key() == r.Key() {
		return nil
	}

	closeRoute(r)
	if exact.Path.Value == "" || exact.IsClosed() {
		return nil // r names no challenge, or was closed before this call
	}

	r.Action.Status = http.StatusForbidden
	if p.siteFor(s.Name).byKey[exact.Key()] != nil {
		return nil
	}
	return []*model.Route{&exact}
}

// reserveChallenges closes the ACME directory of a shared host if a guest's prefix, such as /, would get its requests.
// A guest is a namespace other than the host's owner and the Gateway's, and could otherwise obtain a certificate for the host.
// The owner's routes below the directory still apply.
func (p *protector) reserveChallenges(s *site) {
	if !s.Shared {
		return
	}

	directory := model.Prefix(urlpath.ACME + "/")

	// These are the lengths of the longest prefixes that cover the directory. Conditions can let a request pass the owner's.
	var ofGuests, ofOwner int
	for _, r := range s.Routes {
		isPrefix := r.Path.Kind == model.Segments || r.Path.Kind == model.StringPrefix
		if !isPrefix || !strings.HasPrefix(directory.Value, r.Path.Value) {
			continue
		}

		if !r.IsClosed() && p.hosts.IsReserved(r.From.Namespace, s.Name, directory.Value) {
			ofGuests = max(ofGuests, len(r.Path.Value))
		} else if r.Path.Conditions == nil {
			ofOwner = max(ofOwner, len(r.Path.Value))
		}
	}

	if ofGuests == 0 || ofGuests < ofOwner {
		return
	}

	directory.Unscanned = true // expressions never get these requests

	// The route belongs to no object. Otherwise, each challenge of the owner would count as a weakening of that object.
	action := model.Action{Kind: model.Close}
	s.Routes = append(s.Routes, &model.Route{Site: s.Name, Path: directory, Action: action, Rank: model.NoRank, Sequence: p.nextSequence()})
}
