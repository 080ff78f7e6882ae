package parse

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// addLocation adds rules for all requests of a location. It inherits no proxy_pass, so none of them reaches a Service.
func (b *block) addLocation(args []string, directives []directive) error {
	head, err := parseLocationHead(args)
	inner := block{kind: locationBlock, scope: head.match}
	if err == nil {
		err = inner.addAll(directives)
	}

	b.ignored = append(b.ignored, inner.ignored...)
	b.unusable = append(b.unusable, inner.unusable...)
	b.unsentText = cmp.Or(b.unsentText, inner.unsentText)
	if err != nil {
		return fmt.Errorf("is unusable: %w", err)
	}

	fallback, err := b.fallbackRuleOf(&inner)
	if err != nil {
		return err
	}

	for _, rule := range append(inner.rewrites, fallback) {
		rule.Snippet = head.Snippet
		rule.precedence = head.precedence
		rule.isUnlogged = inner.isUnlogged
		b.locations = append(b.locations, rule)
	}
	return nil
}

// An exact location comes first, and then the regular expressions in their order. A prefix's precedence is its length.
const (
	exactPrecedence = math.MaxInt
	regexPrecedence = math.MaxInt - 1
)

var literalLocation = regexp.MustCompile(`^/[\w/.~@:,+=*$-]*$`)

// anchoredLiteral matches the expressions that only spell out a prefix or a whole path, such as ^/metrics or ^/a\.txt$.
var anchoredLiteral = regexp.MustCompile(`^(\(\?i\))?\^([\w/~@:,=-]|\\[./-])+(\.\*|\(\.\*\)|(/\?)?\$|\(/\|\$\))?$`)

// parseLocationHead parses the arguments of a location, such as "= /health", into a rule without an action.
func parseLocationHead(args []string) (head snippetRule, err error) {
	path := args[len(args)-1]
	head.Snippet = model.Snippet{Declared: strings.Join(args, " "), Literal: true}
	head.precedence = len(path)
	switch modifier := strings.Join(args[:len(args)-1], ""); {
	case modifier == "~", modifier == "~*":
		head.Literal = anchoredLiteral.MatchString(path)
		if head.Literal {
			// In nginx, ^/metrics$ also matches /metrics%0A, because $ matches before a final newline.
			// HAProxy does not decode %0A, and no other rule refuses it for a literal path, so match it here.
			path = strings.Replace(path, "$", "(?:%0A)?$", 1)
		}

		head.precedence = regexPrecedence
		head.match, err = urlpath.ParseSearch(path, modifier == "~*")
	case !literalLocation.MatchString(path), !slices.Contains([]string{"", "=", "^~"}, modifier):
		err = errors.New("expected a plain path or a regular expression")
	case modifier == "=":
		head.precedence = exactPrecedence
		head.match, err = urlpath.ParseSearch("^"+regexp.QuoteMeta(path)+"$", false)
	default:
		head.PrefixBytes = len(path)
		head.match, err = urlpath.ParseSearch("^"+regexp.QuoteMeta(path), false)
	}
	return head, err
}

// fallbackRuleOf returns the rule for those requests of the location inner that none of its rewrites matches. It also
// updates b.refusesAllowedClients.
func (b *block) fallbackRuleOf(inner *block) (snippetRule, error) {
	fallback := snippetRule{match: inner.scope, refusalStatus: http.StatusNotFound}
	returnsText := inner.firstReturn != nil && inner.firstReturn.returnsText()
	switch {
	case returnsText && strings.HasPrefix(inner.scope.Prefix, urlpath.ACME):
		return snippetRule{}, errors.New("would answer ACME challenges; route them to a Service")
	case returnsText && inner.restricts(): // the author does not want every client to read the text
		fallback.refusalStatus = http.StatusForbidden
		b.refusesAllowedClients = true
	case inner.firstReturn != nil: // nginx returns before it checks access
		fallback = *inner.firstReturn
	case inner.restricts():
		fallback.refusalStatus = http.StatusForbidden
		admitsSomeClients := len(inner.allow) > 0 || !inner.deniesRest
		b.refusesAllowedClients = b.refusesAllowedClients || admitsSomeClients
	case len(inner.rewrites) == 0:
		return snippetRule{}, errors.New("has no deny, return or rewrite")
	}
	return fallback, nil
}
