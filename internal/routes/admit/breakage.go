package admit

import (
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// Breakage returns why an edit of an Ingress must be held, or nil. That is the case if a typo would close its paths, or if
// it moves a path from a Service port that exists to one that does not, unless it also repairs another path. before may be nil.
//
// backendErr returns an error if the Service port of a draft cannot get requests.
func Breakage(before, after *parse.Declaration, backendErr func(*parse.Draft) error) *model.Problem {
	if !mayKeep(before, after) {
		return nil
	}
	if after.Typo != nil {
		return after.Typo
	}
	if after.Standby != "" {
		return nil // that Service takes the requests of a missing one
	}

	served := draftsByPath(before)
	edited := draftsByPath(after)
	var breakage *model.Problem
	for c := range after.Drafts {
		old := served[c.Key()]
		if edited[c.Key()] != c || !forwards(old) {
			continue
		}

		var err error
		if forwards(c) {
			err = backendErr(c)
		}

		worked := backendErr(old) == nil
		works := needsNoService(c) || forwards(c) && err == nil
		if works && !worked {
			return nil // a hold would keep this path offline
		}
		if worked && err != nil && breakage == nil {
			breakage = new(model.NewProblem(c.From, model.ReasonWouldBreakPath,
				"host %s, path %s would get 503: %v; correct the backend or the Service", c.Site, model.Quote(c.Path.Declared), err))
		}
	}
	return breakage
}

// mayKeep reports whether an open Ingress may be served in place of its edit. It may not if the edit could deny a request.
// Even removing a protection can do that, for example if the client certificate policy of another Ingress then applies.
func mayKeep(before, after *parse.Declaration) bool {
	isEdit := before != nil && before.Kind == model.KindIngress && before.Meta.UID == after.Meta.UID
	if !isEdit || before.Closed || before.Canary || after.Canary {
		return false
	}

	after = after.WithoutTypo(before)
	mayDeny := changesProtection(before, after) || !parse.HaveSameAccessAnnotations(before.AsIngress, after.AsIngress)
	return !mayDeny && !removesPath(before, after) && !addsExpression(before, after) && !startsHTTPSRedirect(before, after)
}

// addsExpression reports whether an edit adds a regular expression. That can change how the other paths of its host are
// matched, and so hand requests to a protected one.
func addsExpression(before, after *parse.Declaration) bool {
	served := draftsByPath(before)
	for c := range after.Drafts {
		if c.Path.Expression != nil && served[c.Key()] == nil {
			return true
		}
	}
	return false
}

// startsHTTPSRedirect reports whether an edit turns on the redirect to HTTPS for a path, or ends its exemption from the
// fleet's redirect.
func startsHTTPSRedirect(before, after *parse.Declaration) bool {
	served := draftsByPath(before)
	for c := range after.Drafts {
		old := served[c.Key()]
		if old == nil {
			continue
		}

		turnsOn := c.Traffic.HTTPSOnly && !old.Traffic.HTTPSOnly
		endsExemption := old.Traffic.AllowHTTP && !c.Traffic.AllowHTTP
		if turnsOn || endsExemption {
			return true
		}
	}
	return false
}

// draftsByPath returns the valid drafts. If a path is declared twice, the first one counts.
func draftsByPath(d *parse.Declaration) map[model.Key]*parse.Draft {
	drafts := map[model.Key]*parse.Draft{}
	for c := range d.Drafts {
		if c.Err == nil && drafts[c.Key()] == nil {
			drafts[c.Key()] = c
		}
	}
	return drafts
}

// forwards reports whether a draft, which may be nil, sends requests to a Service.
func forwards(c *parse.Draft) bool {
	return c != nil && c.To != nil && !needsNoService(c)
}

// needsNoService reports whether the proxy responds itself, with a redirect or a fixed text.
func needsNoService(c *parse.Draft) bool {
	return c.Action.Location != nil || c.Action.AppRoot != nil || c.Action.Text != nil
}
