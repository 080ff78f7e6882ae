package parse

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
)

// This file turns the rules of snippets, which are their return, rewrite and location directives, into claims. A rule of
// server-snippet (snippets.server) makes one claim for each host. A rule of configuration-snippet (snippets.location) makes
// one for each path. Package protect later puts their routes among those of the paths.

// maxSnippetRoutes bounds the product of the paths of an Ingress and the rules of its snippets.
const maxSnippetRoutes = 2000

// completeSnippets checks the snippets against the rest of the Ingress, and adds their allow and deny directives to its
// source lists. Snippets that fail the check are dropped, and count as an invalid annotation, which closes the routes.
func (p *parser) completeSnippets(options *Options) {
	server := &p.snippets.server
	location := &p.snippets.location
	if server.text == "" && location.text == "" {
		return
	}
	if err := p.validateSnippets(options); err != nil {
		p.invalid = append(p.invalid, err)
		// In nginx, the rules and the source list of a server-snippet also cover the other Ingresses of the host.
		p.invalidForHost = p.invalidForHost || len(server.ordered()) > 0 || server.restricts()
		p.snippets = snippets{}
		return
	}

	for _, b := range []*block{server, location} {
		if b.restricts() {
			b.narrow(&p.sources)
			p.accessDigest = model.Digest(p.accessDigest, fmt.Sprint(b.accessList))
		}
	}
	if server.restricts() {
		p.out.HostSources = model.Digest(fmt.Sprint(server.allow, server.deny, server.deniesRest))
	}
}

// validateSnippets returns an error if the snippets cannot be enforced with the hosts, paths and annotations of the Ingress.
func (p *parser) validateSnippets(options *Options) error {
	server := &p.snippets.server
	location := &p.snippets.location
	ingressRules := p.out.Source.Spec.Rules
	usesSharedHost := len(ingressRules) == 0 // the Ingress has only a defaultBackend, which names no host
	routes := 0
	for _, rule := range ingressRules {
		usesSharedHost = usesSharedHost || rule.Host == "" || options.IsShared(RuleHost(rule.Host))
		routes += len(server.ordered()) + (1+len(pathsOf(&rule)))*len(location.ordered())
	}

	switch {
	case usesSharedHost && slices.ContainsFunc(slices.Concat(server.ordered(), location.ordered()), snippetRule.returnsText):
		return errors.New("a snippet has return 200 on a host that other namespaces may use; serve that text from a Service")
	case usesSharedHost && (len(server.ordered()) > 0 || location.refuses()):
		return errors.New("a snippet has a location, return or rewrite that cannot be enforced on a host that other namespaces may use; give that path an Ingress with a source list or a redirect")
	case routes > maxSnippetRoutes:
		return fmt.Errorf("the location, return and rewrite directives need more than %d routes; split the Ingress", maxSnippetRoutes)
	case server.deniesRest && p.auth.satisfyAny:
		return errors.New("allow and deny in a server-snippet cannot be combined with satisfy: any; use allowlist-source-range")
	}
	return nil
}

// refusals returns a digest of the snippets if they refuse some paths, and otherwise "".
func (s *snippets) refusals() string {
	if !s.server.refuses() && !s.location.refuses() {
		return ""
	}
	return model.Digest(s.server.text, s.location.text)
}

// redirect returns the target of a return for all requests of the Ingress, or the zero value.
func (s *snippets) redirect() target {
	return cmp.Or(s.server.returned, s.location.returned, &snippetRule{}).target
}

// addSnippets fills rule.Snippets with the claims that the snippets make on the host of one Ingress rule.
func (p *parser) addSnippets(rule *Rule) {
	for _, each := range p.snippets.server.ordered() {
		each.WholeHost = true
		rule.Snippets = append(rule.Snippets, p.snippetClaim(p.claim(p.out.At(AnnotationsField), rule.Host, model.Prefix("/")), each))
	}
	rules := p.snippets.location.ordered()
	// An auth-url must not lead to a path that is marked Indirect. A path is marked if a rule redirects, rewrites or
	// returns text (status is 0), or if it refuses every request.
	makesIndirect := func(r snippetRule) bool { return r.status == 0 || r.match == everyPath }
	for at := range rule.Claims {
		c := &rule.Claims[at]
		if c.Err != nil || c.Action.AppRoot != nil {
			continue
		}
		if c.Path.Challenge() != "" {
			// An ACME challenge skips the rules. HasSnippets makes package protect close the other paths that its route matches.
			c.HasSnippets = len(rules) > 0 || p.snippets.redirect().location != nil
			continue
		}
		c.HasSnippets = len(rules) > 0
		c.Indirect = c.Indirect || slices.ContainsFunc(rules, makesIndirect)
		for _, each := range rules {
			rule.Snippets = append(rule.Snippets, p.snippetClaim(*c, each))
		}
	}
}

// snippetClaim returns the claim for those requests of c that a rule matches.
func (p *parser) snippetClaim(c Claim, rule snippetRule) Claim {
	// The pattern of the enclosing path also takes space in the map row, so keep a bound on its length for the capacity.
	c.outerBytes = len(urlpath.QuoteLiteral(c.Path.Value))
	if e := c.Path.Expression; e != nil {
		c.outerBytes = 2 * len(e.Pattern)
	}
	rule.Refuses = rule.status != 0
	c.Path = model.Path{Kind: model.Expression, Value: c.Path.Value, Declared: cmp.Or(rule.Declared, c.Path.Declared, "/"), Expression: rule.match, Snippet: &rule.Snippet}
	c.Action = model.Action{Text: rule.body}
	c.Targets = nil
	c.Traffic.Rewrite = nil
	c.Traffic.ForwardedPrefix = ""
	if rule.Refuses {
		c.Action = model.Action{Kind: model.Close, Status: rule.status}
	} else {
		rule.apply(&c, p.rewrite.forwardedPrefix)
	}
	return c
}
