package parse

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// This file turns the rules of snippets, which are directives such as return, rewrite and location, into drafts. A rule of
// server-snippet makes one draft for each host. A rule of configuration-snippet makes one for each path. Package protect
// later puts their routes among those of the paths.

// maxSnippetRoutes bounds the product of the paths of an Ingress and the rules of its snippets.
const maxSnippetRoutes = 2000

// completeSnippets checks the snippets against the rest of the Ingress, and adds their allow and deny directives to its
// source lists. Snippets that fail the check are dropped, and count as an invalid annotation, which closes the routes.
func (p *parser) completeSnippets(source *networkingv1.Ingress, options *Options) {
	server := &p.snippets.server
	configuration := &p.snippets.configuration
	if server.text == "" && configuration.text == "" {
		return
	}

	p.out.hasHostSnippet = len(server.orderedRules()) > 0 || server.restricts()
	if err := p.validateSnippets(source, options); err != nil {
		p.invalid = append(p.invalid, err)
		p.invalidForHost = p.invalidForHost || p.out.hasHostSnippet
		p.snippets = snippets{configuration: block{isUnlogged: server.isUnlogged || configuration.isUnlogged}}
		return
	}

	if cors := p.cors.result(); cors != nil && cors.AnyOrigin {
		configuration.sparePreflights()
	}

	if err := p.completeAuthHeaders(); err != nil {
		p.invalid = append(p.invalid, err)
	}

	for _, b := range []*block{server, configuration} {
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
//
// A rule that has only challenges may be no site, so addSnippets checks its host instead.
func (p *parser) validateSnippets(source *networkingv1.Ingress, options *Options) error {
	server := &p.snippets.server
	configuration := &p.snippets.configuration
	ingressRules := source.Spec.Rules
	usesSharedHost := len(ingressRules) == 0 // the Ingress has only a defaultBackend, which names no host
	routes := 0
	for _, ingressRule := range ingressRules {
		isShared := ingressRule.Host == "" || options.IsShared(RuleHost(ingressRule.Host))
		usesSharedHost = usesSharedHost || isShared && (ingressRule.HTTP == nil || hasOrdinaryPath(ingressRule))
		routes += len(server.orderedRules()) + (1+len(pathsOf(&ingressRule)))*len(configuration.orderedRules())
	}

	switch err := p.snippets.validateForSharedHost(); {
	case usesSharedHost && err != nil:
		return err
	case options.LacksRequestTests && p.snippets.hasTests():
		return errors.New("the fleet's template cannot enforce limit_except or this if; ask the operator to update its copy of the built-in template")
	case routes > maxSnippetRoutes:
		return fmt.Errorf("the location, return and rewrite directives need more than %d routes; split the Ingress", maxSnippetRoutes)
	case server.deniesRest && p.auth.satisfyAny:
		return errors.New("allow and deny in a server-snippet cannot be combined with satisfy: any; use allowlist-source-range")
	}
	return nil
}

// validateForSharedHost returns an error if the snippets cannot be enforced on a shared host, or in a rule without a host.
// A return for all requests can, because package protect limits it to the paths of its namespace.
func (s *snippets) validateForSharedHost() error {
	server := slices.DeleteFunc(slices.Clone(s.server.orderedRules()), snippetRule.answersAll)
	configuration := slices.DeleteFunc(slices.Clone(s.configuration.orderedRules()), snippetRule.answersAll)
	switch {
	case slices.ContainsFunc(slices.Concat(server, configuration), snippetRule.returnsText):
		return errors.New("a snippet has return 200 for some requests on a host that other namespaces may use; serve that text from a Service")
	case len(server) > 0 || slices.ContainsFunc(configuration, snippetRule.isRefusal):
		return errors.New("a snippet has a location, if, limit_except, return or rewrite that cannot be enforced on a host that other namespaces may use; " +
			"give that path an Ingress with a source list or a redirect, or ask the operator for a rule in spec.ingress.requestRules")
	}
	return nil
}

// refusals returns a digest of the snippets if they refuse some paths, and otherwise "".
func (s *snippets) refusals() string {
	if !s.server.refuses() && !s.configuration.refuses() {
		return ""
	}
	return model.Digest(s.server.text, s.configuration.text)
}

// redirect returns the destination of a return for all requests of the Ingress, or the zero value.
func (s *snippets) redirect() destination {
	return cmp.Or(s.server.firstReturn, s.configuration.firstReturn, &snippetRule{}).destination
}

// addSnippets fills host.Snippets with the drafts that both snippets make on one host.
func (p *parser) addSnippets(host *Rule, options *Options) {
	for _, rule := range p.snippets.server.orderedRules() {
		rule.WholeHost = true
		allPaths := p.draft(p.out.At(AnnotationsField), host.Site, model.Prefix("/"))
		host.Snippets = append(host.Snippets, p.snippetDraft(allPaths, rule))
	}
	p.addConfigurationSnippet(host)

	if err := p.snippets.validateForSharedHost(); err != nil && (host.Site == model.AnySite || options.IsShared(host.Site.Host)) {
		host.Snippets = nil
		host.snippetErr = err
	}
}

// addSnippetAfterPaths applies the configuration-snippet to the requests that match no path of a host, as ingress-nginx
// does for a rule without paths.
func (p *parser) addSnippetAfterPaths(host *Rule) {
	for _, rule := range p.snippets.configuration.responses() {
		rule.AfterPaths = true
		allPaths := p.draft(p.out.At(AnnotationsField), host.Site, model.Prefix("/"))
		host.Snippets = append(host.Snippets, p.snippetDraft(allPaths, rule))
	}
}

// addConfigurationSnippet adds a draft for each path and rule, and marks the paths that snippets affect.
func (p *parser) addConfigurationSnippet(host *Rule) {
	rules := p.snippets.configuration.orderedRules()
	for at := range host.Drafts {
		c := &host.Drafts[at]
		if c.Err != nil || c.Action.AppRoot != nil {
			continue
		}
		if c.Path.Challenge() != "" {
			// An ACME challenge skips the rules. HasSnippets makes package protect close the other paths that its route matches.
			c.HasSnippets = len(rules) > 0 || p.snippets.redirect().isRedirect()
			continue
		}

		c.HasSnippets = len(rules) > 0
		c.Indirect = c.Indirect || slices.ContainsFunc(rules, snippetRule.makesPathIndirect)
		for _, rule := range rules {
			host.Snippets = append(host.Snippets, p.snippetDraft(*c, rule))
		}
	}
}

// snippetDraft returns the draft for those requests of c that a rule matches.
func (p *parser) snippetDraft(c Draft, rule snippetRule) Draft {
	c.enclosingPatternBytes = maxLookaheadBytes(c.Path)
	rule.Refuses = rule.isRefusal()
	rule.AnyPath = rule.match == everyPath
	if len(rule.Tests) > 0 {
		rule.match = rule.match.WithCondition(rule.condition, rule.testSteps)
	}

	c.Path = model.Path{
		Kind:       model.Expression,
		Value:      c.Path.Value,
		Declared:   cmp.Or(rule.Declared, c.Path.Declared, "/"),
		Expression: rule.match,
		Snippet:    &rule.Snippet,
	}
	c.Action = model.Action{Text: rule.body}
	c.Targets = nil
	c.Traffic.Rewrite = nil
	c.Traffic.ForwardedPrefix = ""
	c.Traffic.Unlogged = c.Traffic.Unlogged || rule.isUnlogged
	if rule.Refuses {
		c.Action = model.Action{Kind: model.Close, Status: rule.refusalStatus, Text: rule.body}
	} else {
		rule.apply(&c, p.rewrite.forwardedPrefix)
	}
	return c
}

// maxLookaheadBytes bounds the length of a path's pattern once urlpath.Expression.Within has copied it into that of a rule.
func maxLookaheadBytes(path model.Path) int {
	if path.Expression == nil {
		return len(urlpath.QuoteLiteral(path.Value))
	}
	const maxGrowth = len("(?:)") / len("()") // Within makes each group non-capturing
	return maxGrowth * len(path.Expression.Pattern)
}
