package parse

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// A challenge is a literal path with one token of ACME's HTTP-01. cert-manager either creates an object that has nothing
// else, or adds the path to an Ingress, in a new rule if that lacks the host. A challenge is not a site: its draft has no
// traffic settings, and a rule that has only challenges takes no part in the decisions about its host.

// IsChallenge reports whether the draft answers one ACME HTTP-01 challenge.
func (c *Draft) IsChallenge() bool { return c.Err == nil && !c.Unmatchable && c.Path.Challenge() != "" }

// AreChallenges reports whether there are drafts, and all are challenges.
func AreChallenges(drafts []Draft) bool {
	return len(drafts) > 0 && !slices.ContainsFunc(drafts, func(c Draft) bool { return !c.IsChallenge() })
}

// ServesWithoutPaths reports whether a rule would still get requests without its challenges, for example through the
// default backend or the redirect of its Ingress.
func (r Rule) ServesWithoutPaths() bool { return len(r.Snippets) > 0 || !AreChallenges(r.Drafts) }

// WithChallengesApart moves the rules that list only challenges from Rules to Challenges, unless they are a site. The
// result is d itself if it has no such rule. isSite is called in the order of the rules.
func (d *Declaration) WithChallengesApart(isSite func(Rule) bool) *Declaration {
	if !slices.ContainsFunc(d.Rules, func(r Rule) bool { return r.ListsOnlyChallenges }) {
		return d
	}

	out := *d
	out.Rules = nil
	for _, rule := range d.Rules {
		if rule.Implicit && len(out.Rules) > 0 {
			continue // it is the last rule, and the default backend is for the hosts of the others
		}
		if !rule.ListsOnlyChallenges || isSite(rule) {
			out.Rules = append(out.Rules, rule)
			continue
		}

		rule.Drafts = slices.DeleteFunc(slices.Clone(rule.Drafts), func(c Draft) bool { return !c.IsChallenge() })
		rule.Snippets = nil
		out.Challenges = append(out.Challenges, rule)
	}

	out.UnlistedHosts = slices.DeleteFunc(slices.Clone(d.UnlistedHosts), func(host string) bool { return !out.Names(model.HostSite(host)) })
	if len(out.Rules) == 0 {
		out.TLS = nil
		out.Inherited.Deviates = false // challenges skip the default protections anyway
	}
	return &out
}
