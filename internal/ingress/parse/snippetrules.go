package parse

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/ingress/model"
	"github.com/holdfast-project/holdfast/internal/ingress/urlpath"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// snippetRule is a return, a rewrite, or the response to the remaining requests of a location (see lastRuleOf).
// The first rule that matches a request decides.
type snippetRule struct {
	model.Snippet
	match *urlpath.Expression
	// The action is one of: refusalStatus, body for "return 200", or target for a redirect or a rewrite.
	// target.location is the Location header of a redirect. It is unrelated to nginx's location blocks.
	refusalStatus int
	body          *string
	target
	// precedence orders locations, the highest first.
	precedence int
}

func (r snippetRule) isRefusal() bool { return r.refusalStatus != 0 }

// makesPathIndirect reports whether the rule sets Claim.Indirect. Every redirect, rewrite and text does.
func (r snippetRule) makesPathIndirect() bool {
	refusesOnlySomePaths := r.isRefusal() && r.match != everyPath
	return !refusesOnlySomePaths
}

// block is a snippet, or a location in it.
//
// Parsing flattens the directives into rules, each of which later becomes a route. For example:
//
//	rewrite ^/old /new permanent;   an entry of rules
//	location /admin { deny all; }   an entry of locations, with the status 403
//	return 404;                     returned
//
// ordered lists them as nginx would try them. Other directives fill headerEdits and accessList.
type block struct {
	headerEdits
	accessList
	text string
	// inServer is true at the top level of a server-snippet.
	inServer bool
	// scope matches the paths of a location. It is nil outside a location.
	scope            *urlpath.Expression
	rules, locations []snippetRule
	// returned is the first return, after which nginx runs no further return or rewrite.
	returned *snippetRule
	// refusesAllowedClients is true if a location responds with 403 even to the clients that its allow and deny
	// directives admit. The owner then gets a warning.
	refusesAllowedClients bool
	// ignored and unusable have the names of directives, including those in locations.
	ignored, unusable []string
}

// maxListedDirectives keeps a message within the size limit of an event.
const maxListedDirectives = 16

var (
	everyPath, _    = urlpath.ParseSearch("^", false)
	literalLocation = regexp.MustCompile(`^/[\w/.~@:,+=*$-]*$`)
	redirectCodes   = []int{301, 302, 303, 307, 308}
	// refusalCodes are the statuses of the profile "closed" in the Ingress library.
	refusalCodes = []int{401, 403, 404, 405, 410, 503}
)

func (b *block) parse(text string, inServer bool) error {
	directives, err := parseDirectives(text)
	if errors.Is(err, errNoSemicolon) {
		return err
	}
	b.text = text
	b.inServer = inServer
	err = cmp.Or(b.addAll(directives), err)
	if names := sets.List(sets.New(b.unusable...)); len(names) > 1 {
		err = fmt.Errorf("several directives are unusable (%s), of which %w", textutil.List(names, maxListedDirectives), err)
	}
	if err != nil {
		*b = block{}
		return fmt.Errorf("%w; move what snippets do not support to annotations or to the application", err)
	}
	slices.SortStableFunc(b.locations, func(x, y snippetRule) int { return cmp.Compare(y.precedence, x.precedence) })
	return nil
}

// addAll applies all directives. It returns the first error, and records the names of all unusable directives.
func (b *block) addAll(directives []directive) (first error) {
	for at, d := range directives {
		unusableBefore := len(b.unusable)
		err := b.add(d)
		if err == nil {
			continue
		}
		name := d.words[0]
		first = cmp.Or(first, fmt.Errorf("directive %d%s %w", at+1, directiveLabel(name), err))
		if !directiveName.MatchString(name) {
			name = fmt.Sprint("directive ", at+1)
		}
		if len(b.unusable) == unusableBefore { // otherwise d is a location, and addLocation has recorded the directives in it
			b.unusable = append(b.unusable, name)
		}
	}
	return cmp.Or(first, b.checkTextHeaders())
}

// add applies one directive. A known name with the wrong number of arguments is reported as unsupported.
func (b *block) add(d directive) error {
	switch name, args := d.words[0], d.words[1:]; {
	case d.isMalformed:
		return errMalformed
	case slices.Contains(ignoredDirectives, name):
		return b.ignore(name, args)
	case name == "location" && (len(args) == 1 || len(args) == 2):
		return b.addLocation(args, d.block)
	case (name == "allow" || name == "deny") && len(args) == 1:
		return b.addAccess(name == "allow", args[0])
	case name == "return" && (len(args) == 1 || len(args) == 2):
		return b.addReturn(args)
	case name == "rewrite" && (len(args) == 2 || len(args) == 3):
		return b.addRewrite(args[0], args[1], strings.Join(args[2:], ""))
	case name == "default_type" && len(args) == 1:
		if !plainTextType.MatchString(args[0]) {
			return errNotPlainText
		}
		return nil
	case b.scope == nil, name == "add_header", name == "more_set_headers":
		return b.addDirective(name, args, b.inServer)
	case (name == "access_log" || name == "log_not_found") && slices.Equal(args, []string{"off"}):
		return nil
	}
	return errors.New("is not supported in a location")
}

func (b *block) addReturn(args []string) (err error) {
	if len(args) == 1 && absoluteLocationPattern.MatchString(args[0]) {
		args = []string{"302", args[0]}
	}
	rule := snippetRule{match: cmp.Or(b.scope, everyPath)}
	switch code, _ := strconv.Atoi(args[0]); {
	case slices.Contains(redirectCodes, code) && len(args) == 2 && args[1] != "":
		rule.target, err = parseRedirect(absolute(args[1]), code)
	case slices.Contains(refusalCodes, code):
		rule.refusalStatus = code
	case code == http.StatusOK:
		rule.body, err = parseText(strings.Join(args[1:], ""))
		if err != nil {
			return err
		}
	case code == 444: // nginx closes the connection
		rule.refusalStatus = http.StatusForbidden
	default:
		return fmt.Errorf("has an unsupported status; use 200 with a text, one of %v with a URL, or one of %v", redirectCodes, refusalCodes)
	}
	if err != nil {
		return fmt.Errorf("has an unsupported URL: %w", err)
	}
	b.returned = cmp.Or(b.returned, &rule)
	return nil
}

func (b *block) addRewrite(source, replacement, flag string) error {
	match, err := urlpath.ParseSearch(source, false)
	if err != nil {
		return fmt.Errorf("is unusable: %w", err)
	}
	rule := snippetRule{match: match, Snippet: model.Snippet{Declared: source}}
	forwards := flag == "break" && !b.inServer && b.scope == nil
	switch {
	case flag == "permanent":
		rule.target, err = parseReplacement(absolute(replacement), http.StatusMovedPermanently)
	case flag == "redirect", absoluteLocationPattern.MatchString(replacement):
		rule.target, err = parseReplacement(absolute(replacement), http.StatusFound)
	case forwards:
		rule.target, err = parseReplacement(replacement, http.StatusFound)
	default:
		return errors.New("would make nginx choose a location again, or serve a file; end it with redirect or permanent, or with break directly in a configuration-snippet")
	}
	if err != nil {
		return fmt.Errorf("has an unsupported replacement: %w", err)
	}
	if rule.location == nil && !forwards {
		return errors.New("needs a path or a URL")
	}
	if b.scope != nil {
		rule.match = match.Within(b.scope)
	}
	if b.returned == nil {
		b.rules = append(b.rules, rule)
	}
	return nil
}

// addLocation adds rules for all requests of a location. It inherits no proxy_pass, so none of them reaches a Service.
func (b *block) addLocation(args []string, directives []directive) error {
	head, err := parseLocationHead(args)
	inner := block{scope: head.match}
	if err == nil {
		err = inner.addAll(directives)
	}
	b.ignored = append(b.ignored, inner.ignored...)
	b.unusable = append(b.unusable, inner.unusable...)
	if err != nil {
		return fmt.Errorf("is unusable: %w", err)
	}

	last, err := b.lastRuleOf(&inner)
	if err != nil {
		return err
	}
	for _, rule := range append(inner.rules, last) {
		rule.Snippet = head.Snippet
		rule.precedence = head.precedence
		b.locations = append(b.locations, rule)
	}
	return nil
}

// parseLocationHead parses the arguments of a location, such as "= /health", into a rule without an action.
func parseLocationHead(args []string) (head snippetRule, err error) {
	path := args[len(args)-1]
	head.Snippet = model.Snippet{Declared: strings.Join(args, " "), Literal: true}
	// An exact location comes first, then the regular expressions in their order, and then the longest prefix.
	head.precedence = len(path)
	switch modifier := strings.Join(args[:len(args)-1], ""); {
	case modifier == "~", modifier == "~*":
		head.Literal = false
		head.precedence = math.MaxInt - 1
		head.match, err = urlpath.ParseSearch(path, modifier == "~*")
	case !literalLocation.MatchString(path), !slices.Contains([]string{"", "=", "^~"}, modifier):
		err = errors.New("expected a plain path or a regular expression")
	case modifier == "=":
		head.precedence = math.MaxInt
		head.match, err = urlpath.ParseSearch("^"+regexp.QuoteMeta(path)+"$", false)
	default:
		head.PrefixBytes = len(path)
		head.match, err = urlpath.ParseSearch("^"+regexp.QuoteMeta(path), false)
	}
	return head, err
}

// lastRuleOf returns the rule for those requests of the location inner that none of its rewrites matches. It also
// updates b.refusesAllowedClients.
func (b *block) lastRuleOf(inner *block) (snippetRule, error) {
	last := snippetRule{match: inner.scope, refusalStatus: http.StatusNotFound}
	returnsText := inner.returned != nil && inner.returned.returnsText()
	switch {
	case returnsText && strings.HasPrefix(inner.scope.Prefix, urlpath.ACME):
		return snippetRule{}, errors.New("would answer ACME challenges; route them to a Service")
	case returnsText && inner.restricts(): // the author does not want every client to read the text
		last.refusalStatus = http.StatusForbidden
		b.refusesAllowedClients = true
	case inner.returned != nil: // nginx returns before it checks access
		last = *inner.returned
	case inner.restricts():
		last.refusalStatus = http.StatusForbidden
		admitsSomeClients := len(inner.allow) > 0 || !inner.deniesRest
		b.refusesAllowedClients = b.refusesAllowedClients || admitsSomeClients
	case len(inner.rules) == 0:
		return snippetRule{}, errors.New("has no deny, return or rewrite")
	}
	return last, nil
}

// ordered returns the rules in the order of nginx. The top-level rules come before the locations in a server-snippet,
// and after them in a configuration-snippet.
func (b *block) ordered() []snippetRule {
	rules := b.rules
	// In a configuration-snippet, a redirect such as "return 301 /new/$1" can refer to the capture groups of the
	// Ingress's path. The route of that path therefore sends it, and it needs no rule.
	sentByPathRoute := b.returned != nil && !b.inServer && b.returned.location != nil
	if b.returned != nil && !sentByPathRoute {
		rules = append(slices.Clip(rules), *b.returned)
	}
	if b.inServer {
		return slices.Concat(rules, b.locations)
	}
	return slices.Concat(b.locations, rules)
}

func (b *block) refuses() bool {
	return slices.ContainsFunc(b.ordered(), snippetRule.isRefusal)
}
