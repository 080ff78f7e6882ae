package parse

import (
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// A challenge is a literal path with one token of ACME's HTTP-01. cert-manager either creates an object that has nothing
// else, or adds the path to an Ingress, in a new rule if that lacks the host. A challenge is not a site: its draft has no
// traffic settings, and a rule that has only challenges takes no part in the decisions about its host.

// IsChallenge reports whether the draft answers one ACME HTTP-01 challenge.
func (c *Draft) IsChallenge() bool { return c.Err == nil && !c.Unmatchable && c.Path.Challenge() != "" }

// IsPathless reports whether a rule lists no paths, apart from challenges.
func (r Rule) IsPathless() bool {
	for at := range r.Drafts {
		if c := &r.Drafts[at]; c.Listed && !c.IsChallenge() {
			return false
		}
	}
	return true
}

// ListsOnlyChallenges reports whether a rule lists paths, and all are challenges. Its other drafts are those of a rule
// without paths.
func (r Rule) ListsOnlyChallenges() bool {
	return len(r.Drafts) > 0 && r.Drafts[0].Listed && r.IsPathless() // the listed paths come first
}

// WithChallengesApart moves the rules that list only challenges from Rules to Challenges, unless they are a site. The
// result is d itself if it has no such rule.
func (d *Declaration) WithChallengesApart(isSite func(Rule) bool) *Declaration {
	if !slices.ContainsFunc(d.Rules, Rule.ListsOnlyChallenges) {
		return d
	}

	out := *d
	out.Rules = nil
	for _, rule := range d.Rules {
		switch {
		case rule.Implicit && len(out.Rules) > 0:
			// It is the last rule, and the default backend is for the hosts of the others.
		case !rule.ListsOnlyChallenges() || isSite(rule):
			out.Rules = append(out.Rules, rule)
		default:
			rule.Drafts = slices.DeleteFunc(slices.Clone(rule.Drafts), func(c Draft) bool { return !c.IsChallenge() })
			rule.Snippets = nil
			out.Challenges = append(out.Challenges, rule)
		}
	}

	out.closeIfSnippetsAreUnenforceable()
	out.limitTLSToRules()
	if len(out.Rules) == 0 {
		out.TLS = nil
		out.Inherited.Deviates = false // challenges skip the default protections anyway
	}
	return &out
}

// closeIfSnippetsAreUnenforceable completes validateSnippets for the rules that have turned out to be sites.
func (d *Declaration) closeIfSnippetsAreUnenforceable() {
	at := slices.IndexFunc(d.Rules, func(r Rule) bool { return r.snippetErr != nil })
	if at < 0 {
		return
	}

	d.Closed = true
	d.ClosesHosts = d.ClosesHosts || d.hasHostSnippet
	d.Typo = nil
	d.Problems = append(slices.Clip(d.Problems),
		model.NewProblem(d.At(AnnotationsField), model.ReasonAnnotationInvalid, "requests get 403 because %v", d.Rules[at].snippetErr))
}

// limitTLSToRules drops the TLS names that were derived from a rule which is no longer in Rules.
func (d *Declaration) limitTLSToRules() {
	hosts := sets.New[string]()
	for _, rule := range d.Rules {
		hosts.Insert(rule.Site.Host)
	}

	d.UnlistedHosts = slices.DeleteFunc(slices.Clone(d.UnlistedHosts), func(host string) bool { return !hosts.Has(host) })
	d.TLS = slices.Clone(d.TLS)
	for at, given := range d.specTLS()[:len(d.TLS)] { // a canary has no TLS entries
		if len(given.Hosts) == 0 {
			d.TLS[at].Names = slices.DeleteFunc(slices.Clone(d.TLS[at].Names), func(name TLSName) bool { return !hosts.Has(name.Host) })
		}
	}
}
