package parse

import (
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// This file turns if and limit_except into rules. A test of the path becomes the rule's expression, like that of a location.
// Any other becomes a model.RequestTest.

// maxConditionBytes keeps the rows of a condition within one command of HAProxy's runtime API.
const maxConditionBytes = 256

// condition is the comparison of an if, such as $host != "example.org".
type condition struct {
	variable, value                    string
	isExpression, ignoresCase, negated bool
	// text is the condition as its author wrote it, without quotes.
	text string
}

var (
	conditionVariables = []string{"host", "http_host", "request_method", "scheme", "https", "uri", "request_uri"}
	conditionOperators = []string{"=", "!=", "~", "~*", "!~", "!~*"}
)

// parseCondition parses the words between if and its block.
func parseCondition(args []string) (c condition, err error) {
	words, ok := withoutParentheses(args)
	if !ok {
		return c, fmt.Errorf("%w; put one comparison in parentheses", errMalformed)
	}

	c.text = strings.Join(words, " ")
	if slices.Equal(words, []string{"$https"}) {
		words = []string{"$https", "=", "on"}
	}

	name, isVariable := strings.CutPrefix(words[0], "$")
	switch {
	case !isVariable || !slices.Contains(conditionVariables, name):
		return c, fmt.Errorf("%w with this variable; test one of $%s", errUnsupported, strings.Join(conditionVariables, ", $"))
	case len(words) != 3 || !slices.Contains(conditionOperators, words[1]):
		return c, fmt.Errorf("%w with this comparison; use one of %s, with a space on each side", errUnsupported, strings.Join(conditionOperators, " "))
	case len(c.text) > maxConditionBytes || !printableASCII.MatchString(c.text):
		return c, fmt.Errorf("needs a condition of up to %d ASCII characters", maxConditionBytes)
	}

	c.variable = name
	c.value = words[2]
	c.isExpression = strings.Contains(words[1], "~")
	c.ignoresCase = strings.HasSuffix(words[1], "*")
	c.negated = strings.HasPrefix(words[1], "!")
	if !c.isExpression && strings.Contains(c.value, "$") {
		return c, errors.New("compares with a variable; compare with a fixed text")
	}
	return c, nil
}

// withoutParentheses removes the parentheses around a condition, each of which may be a word of its own.
func withoutParentheses(args []string) (words []string, ok bool) {
	if len(args) == 0 || !strings.HasPrefix(args[0], "(") || !strings.HasSuffix(args[len(args)-1], ")") {
		return nil, false
	}

	words = slices.Clone(args)
	words[0] = strings.TrimPrefix(words[0], "(")
	words[len(words)-1] = strings.TrimSuffix(words[len(words)-1], ")")
	if args[len(args)-1] == ")" {
		words = words[:len(words)-1]
	}
	if args[0] == "(" {
		words = words[1:]
	}
	return words, len(words) > 0
}

// source returns the regular expression that the condition searches for.
func (c condition) source() string {
	if c.isExpression {
		return c.value
	}
	return "^" + regexp.QuoteMeta(c.value) + "$"
}

// addIf adds a rule for each directive of an if.
func (b *block) addIf(args []string, directives []directive) error {
	c, err := parseCondition(args)
	if err != nil {
		return err
	}

	isAction := func(d directive) bool { return d.words[0] == "return" || d.words[0] == "rewrite" }
	if len(directives) == 0 || slices.ContainsFunc(directives, func(d directive) bool { return !isAction(d) }) {
		return fmt.Errorf("%w with this content; use only return, or rewrite with redirect or permanent", errUnsupported)
	}

	refuses := slices.ContainsFunc(directives, isRefusingReturn)
	cases, err := c.cases(refuses)
	if err != nil {
		return err
	}

	directives, err = c.adaptURLs(directives)
	if err != nil {
		return err
	}

	for _, requests := range cases {
		if err := b.addCase(requests, directives); err != nil {
			return err
		}
	}
	return nil
}

func isRefusingReturn(d directive) bool {
	var b block
	return d.words[0] == "return" && b.add(d) == nil && b.firstReturn.isRefusal()
}

// addCase adds the directives of an if for the requests that a rule without an action describes.
func (b *block) addCase(requests snippetRule, directives []directive) error {
	inner := block{kind: locationBlock, scope: requests.match}
	if err := inner.addAll(directives); err != nil {
		return fmt.Errorf("is unusable: %w", err)
	}
	if b.firstReturn != nil {
		return nil
	}

	if inner.unsentText != nil {
		b.unsentText = inner.unsentText
	}
	for _, rule := range inner.orderedRules() {
		rule.Snippet = requests.Snippet
		rule.condition = requests.condition
		rule.testSteps = requests.testSteps
		b.rewrites = append(b.rewrites, rule)
	}
	return nil
}

// cases returns rules without actions. The condition holds for a request that meets any of them.
//
// A protection holds in any letter case, and with or without a port, a final slash or a query. If refuses is true, the rules
// therefore cover those spellings of what the condition names. A negated condition covers them anyway.
func (c condition) cases(refuses bool) ([]snippetRule, error) {
	coversSpellings := refuses && !c.negated
	c.ignoresCase = c.ignoresCase || coversSpellings
	switch c.variable {
	case "uri":
		rule, err := c.pathCase(coversSpellings)
		return []snippetRule{rule}, err
	case "request_uri":
		return c.requestURICases(coversSpellings)
	case "https":
		return c.httpsCases()
	case "http_host":
		if coversSpellings && !strings.Contains(strings.ReplaceAll(c.value, "(?:", "("), ":") {
			c.variable = "host"
		}
	}

	e, err := urlpath.ParseSearch(c.source(), c.ignoresCase)
	if err != nil {
		return nil, fmt.Errorf("is unusable: %w", err)
	}

	var rule snippetRule
	rule.addTest("if "+c.text, model.RequestTest{Variable: c.variable, Pattern: e.ValuePattern(), Negated: c.negated})
	rule.testSteps = e.Steps
	return []snippetRule{rule}, nil
}

func (r *snippetRule) addTest(description string, test model.RequestTest) {
	r.Tests = append(slices.Clip(r.Tests), test)
	r.condition = strings.TrimPrefix(r.condition+", "+description, ", ")
}

// httpsCases tests the scheme instead of $https, which is "on" or empty.
func (c condition) httpsCases() (cases []snippetRule, err error) {
	source := c.source()
	if c.ignoresCase && c.isExpression {
		source = "(?i)" + source
	}

	compiled, err := regexp.Compile(source)
	if err != nil {
		return nil, errors.New("has an invalid regular expression")
	}

	var schemes []string
	for _, each := range [][2]string{{"", model.HTTP}, {"on", model.HTTPS}} {
		if compiled.MatchString(each[0]) != c.negated {
			schemes = append(schemes, each[1])
		}
	}

	// Without a scheme, the pattern matches no request, like $https = off in nginx.
	var rule snippetRule
	rule.addTest("if "+c.text, model.RequestTest{Variable: "scheme", Pattern: "(?-i)(?:" + strings.Join(schemes, "|") + ")$"})
	return []snippetRule{rule}, nil
}

// pathCase returns the rule for a condition on the path.
func (c condition) pathCase(coversSpellings bool) (snippetRule, error) {
	source := c.source()
	if path, isExact := strings.CutSuffix(source, "$"); isExact && coversSpellings && anchoredLiteral.MatchString(source) && path != "^/" {
		source = strings.TrimSuffix(strings.TrimSuffix(path, "?"), "/") + "/?$"
	}

	modifier := "~"
	if c.ignoresCase {
		modifier = "~*"
	}

	rule, err := parseLocationHead([]string{modifier, source})
	if err == nil && c.negated {
		rule.match, err = urlpath.ParseSearch(source, c.ignoresCase) // without the further spellings that a location matches
	}
	if err != nil {
		return snippetRule{}, fmt.Errorf("is unusable: %w", err)
	}

	if c.negated {
		rule.match = rule.match.Negated()
	}
	rule.Declared = "if " + c.text
	return rule, nil
}

var (
	// rawSpelling matches the parts of an expression that only a query, or a path before its normalization, can have.
	rawSpelling = regexp.MustCompile(`\\\?|\[\?\]|[=&%]|//|\\\.\\\.`)
	anyStart    = regexp.MustCompile(`^(\(\?i\))?\^?(\.[*+]|\(\.[*+]\))?`)
)

// requestURICases returns the rules for $request_uri, which is the path and the query. They test the path, and only whether
// there is a query.
func (c condition) requestURICases(coversSpellings bool) ([]snippetRule, error) {
	if rawSpelling.MatchString(c.source()) || coversSpellings && !namesPath(c.source()) {
		return nil, errors.New("may test the query or an unusual spelling of the path; test a path that starts with a slash, in $uri")
	}

	rule, err := c.pathCase(coversSpellings)
	matchesNoQuery := !c.isExpression || strings.HasSuffix(c.value, "$") && !strings.ContainsAny(c.value, "*+")
	if err != nil || coversSpellings || !matchesNoQuery {
		return []snippetRule{rule}, err
	}

	hasQuery := model.RequestTest{Variable: "is_args", Pattern: "."}
	if c.negated {
		var withQuery snippetRule
		withQuery.addTest("with a query", hasQuery)
		return []snippetRule{rule, withQuery}, nil
	}

	hasQuery.Negated = true
	rule.addTest("without a query", hasQuery)
	return []snippetRule{rule}, nil
}

// namesPath reports whether an expression searches for a slash or a file extension. One such as (union|select) is meant for
// the query too.
func namesPath(source string) bool {
	e, err := urlpath.ParseExpression(anyStart.ReplaceAllString(source, ""), false)
	return err != nil || !slices.ContainsFunc(e.Starts, func(start string) bool {
		return !strings.HasPrefix(start, "/") && !strings.HasPrefix(start, ".")
	})
}

// capturesRest matches an expression whose last group takes the rest of the text.
var capturesRest = regexp.MustCompile(`\(/?\.[*+]\)\$?$`)

// adaptURLs returns the directives with URLs that mean in a route what they mean in the if.
func (c condition) adaptURLs(directives []directive) ([]directive, error) {
	testsHost := c.variable == "host" || c.variable == "http_host"
	hasPathGroups := (c.variable == "uri" || c.variable == "request_uri") && c.isExpression && !c.negated
	adapted := slices.Clone(directives)
	for at, d := range directives {
		if testsHost && strings.Contains(strings.Join(d.words, " "), "server_name") {
			return nil, errors.New("redirects to $server_name, which is the request's host; name the host")
		}

		url := d.words[len(d.words)-1]
		if d.words[0] != "return" || !refersToGroup(url) {
			continue
		}
		if !hasPathGroups {
			return nil, errors.New("refers to a group that is not of the path; name the host in the URL, or set from-to-www-redirect")
		}

		if c.variable == "request_uri" && capturesRest.MatchString(c.value) && endsWithLastGroup(url, c.value) {
			adapted[at].words = slices.Clone(d.words)
			adapted[at].words[len(d.words)-1] += "$is_args$args" // that group has the query too
		}
	}
	return adapted, nil
}

func endsWithLastGroup(url, source string) bool {
	e, err := urlpath.ParseSearch(source, false)
	return err == nil && strings.HasSuffix(url, fmt.Sprint("$", e.Groups()))
}

// limitableMethods are the methods that nginx accepts in limit_except.
var limitableMethods = strings.Fields("GET HEAD POST PUT DELETE MKCOL COPY MOVE OPTIONS PROPFIND PROPPATCH LOCK UNLOCK PATCH")

// addLimitExcept applies "limit_except METHOD... { deny all; }".
func (b *block) addLimitExcept(args []string, directives []directive) error {
	methods := strings.Fields(strings.ToUpper(strings.Join(args, " ")))
	isUnknown := func(method string) bool { return !slices.Contains(limitableMethods, method) }
	switch {
	case b.kind != configurationSnippet:
		return fmt.Errorf("%w here; put it directly in a configuration-snippet", errUnsupported)
	case len(b.methodLimit) > 0:
		return errors.New("is repeated; list all methods in one")
	case len(methods) == 0 || slices.ContainsFunc(methods, isUnknown):
		return fmt.Errorf("needs methods among %s", strings.Join(limitableMethods, ", "))
	case len(directives) != 1 || directives[0].err != nil || !slices.Equal(directives[0].words, []string{"deny", "all"}):
		return fmt.Errorf("%w with this content; use only deny all", errUnsupported)
	}

	if slices.Contains(methods, http.MethodGet) {
		methods = append(methods, http.MethodHead)
	}
	methods = slices.Compact(slices.Sorted(slices.Values(methods)))

	rule := snippetRule{match: everyPath, refusalStatus: http.StatusForbidden}
	rule.addTest("limit_except "+strings.Join(methods, " "), exceptMethods(methods...))
	b.methodLimit = []snippetRule{rule}
	return nil
}

func exceptMethods(methods ...string) model.RequestTest {
	return model.RequestTest{Variable: "request_method", Pattern: "(?-i)(?:" + strings.Join(methods, "|") + ")$", Negated: true}
}

// sparePreflights keeps an if on the method from refusing OPTIONS. ingress-nginx answers those requests before it runs the
// configuration-snippet. Call it only if enable-cors answers all of them.
func (b *block) sparePreflights() {
	for at := range b.rewrites {
		if rule := &b.rewrites[at]; len(rule.Tests) > 0 && rule.Tests[0].Variable == "request_method" {
			rule.addTest("except for preflights", exceptMethods(http.MethodOptions))
		}
	}
}

// hasTests reports whether a rule needs a model.RequestTest.
func (s *snippets) hasTests() bool {
	return slices.ContainsFunc(slices.Concat(s.server.orderedRules(), s.configuration.orderedRules()), func(r snippetRule) bool { return len(r.Tests) > 0 })
}
