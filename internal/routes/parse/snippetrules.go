package parse

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// snippetRule is a return, a rewrite, or the response to the remaining requests of a location (see fallbackRuleOf).
// The first rule that matches a request decides.
type snippetRule struct {
	model.Snippet
	match *urlpath.Expression
	// The action is one of: refusalStatus with an optional body, body for "return 200", or destination for a redirect or a rewrite.
	refusalStatus int
	body          *string
	destination
	// condition describes Tests to users, and testSteps bounds the work for them.
	condition string
	testSteps int
	// precedence orders locations, the highest first.
	precedence int
	// isUnlogged is true for a location with "access_log off".
	isUnlogged bool
}

// everyPath is the match of a return outside any location. It is compared by its pointer.
var everyPath, _ = urlpath.ParseSearch("^", false)

func (r snippetRule) isRefusal() bool { return r.refusalStatus != 0 }

// answersAll reports whether the rule responds to every request with the same status and text.
func (r snippetRule) answersAll() bool {
	return r.match == everyPath && len(r.Tests) == 0 && (r.isRefusal() || r.returnsText())
}

// makesPathIndirect reports whether the rule sets Draft.Indirect. Every redirect, rewrite and text does.
func (r snippetRule) makesPathIndirect() bool {
	return !r.isRefusal() || r.match == everyPath
}

type blockKind int

const (
	configurationSnippet blockKind = iota
	serverSnippet
	locationBlock
)

// block is a snippet, or a location or an if in it.
//
// Parsing flattens the directives into rules, each of which later becomes a route. For example:
//
//	rewrite ^/old /new permanent;    an entry of rewrites
//	if ($https = "") { return 403; } an entry of rewrites, with a test of the scheme
//	limit_except GET { deny all; }   methodLimit
//	location /admin { deny all; }    an entry of locations, with the status 403
//	return 404;                      firstReturn
//
// orderedRules lists them as nginx would try them. Other directives fill headerEdits and accessList.
type block struct {
	headerEdits
	accessList
	text string
	kind blockKind
	// scope matches the paths of a locationBlock. It is nil for other blocks, and for an if that does not test the path.
	scope               *urlpath.Expression
	rewrites, locations []snippetRule
	// After firstReturn, nginx runs no further return or rewrite.
	firstReturn *snippetRule
	// methodLimit has the rule of limit_except, if there is one.
	methodLimit []snippetRule
	// refusesAllowedClients is true if a location responds with 403 even to the clients that its allow and deny
	// directives admit. The owner then gets a warning.
	refusesAllowedClients bool
	responseEdits         responseDirectives
	// isUnlogged is true after "access_log off".
	isUnlogged bool
	// expiry is nil without an expires directive.
	expiry *model.Expiry
	// unsentText says why the text of a refusal is not sent.
	unsentText error
	// aliases maps the variables that auth_request_set defines to their values.
	aliases map[string]string
	// ignored and unusable have the names of directives, including those in locations.
	ignored, unusable []string
}

// maxListedDirectives keeps a message within the size limit of an event.
const maxListedDirectives = 16

// parse fills b from the text of an annotation. After an error, b has no rules, so that a snippet never applies in part.
func (b *block) parse(text string, kind blockKind) error {
	directives, err := parseDirectives(text)
	if errors.Is(err, errNoSemicolon) {
		return err
	}

	b.text = text
	b.kind = kind
	err = cmp.Or(b.addAll(directives), err)
	if names := sets.List(sets.New(b.unusable...)); len(names) > 1 {
		err = fmt.Errorf("several directives are unusable (%s), of which %w", textutil.List(names, maxListedDirectives), err)
	}
	if err != nil {
		*b = block{isUnlogged: b.isUnlogged} // the requests for a closed route have the same tokens
		if testsMethod(directives) {
			err = fmt.Errorf("%w; to restrict methods in another way, ask the operator for a rule in spec.ingress.requestRules, and to answer preflight requests, set enable-cors", err)
		}
		return fmt.Errorf("%w; move what snippets do not support to annotations or to the application", err)
	}

	slices.SortStableFunc(b.locations, func(x, y snippetRule) int { return cmp.Compare(y.precedence, x.precedence) })
	return nil
}

// testsMethod reports whether a snippet has limit_except, or an if on the request's method.
func testsMethod(directives []directive) bool {
	return slices.ContainsFunc(directives, func(d directive) bool {
		isCondition := strings.HasPrefix(d.words[0], "if") && strings.Contains(strings.Join(d.words, " "), "request_method")
		return isCondition || d.words[0] == "limit_except" || testsMethod(d.block)
	})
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
		if !isDirectiveName(name) {
			name = fmt.Sprint("directive ", at+1)
		}

		blamedNestedDirectives := len(b.unusable) > unusableBefore
		if !blamedNestedDirectives {
			b.unusable = append(b.unusable, name)
		}
	}
	return cmp.Or(first, b.checkTextHeaders())
}

// add applies one directive. A known name with the wrong number of arguments is reported as unsupported.
func (b *block) add(d directive) error {
	switch name, args := d.words[0], d.words[1:]; {
	case d.err != nil:
		return d.err
	case name == "location" && (len(args) == 1 || len(args) == 2):
		return b.addLocation(args, d.block)
	case name == "if":
		return b.addIf(args, d.block)
	case name == "limit_except":
		return b.addLimitExcept(args, d.block)
	default:
		return b.addFromTable(name, args)
	}
}

var (
	redirectCodes = []int{301, 302, 303, 307, 308}
	// refusalCodes are the statuses of the profile "closed" in the built-in template.
	refusalCodes = []int{401, 403, 404, 405, 410, 503}
)

// addReturn applies "return CODE [TEXT or URL]". A second return is validated, but has no effect.
func (b *block) addReturn(args []string) (err error) {
	// In nginx, "return URL" is short for "return 302 URL".
	if len(args) == 1 && absoluteLocationPattern.MatchString(args[0]) {
		args = []string{"302", args[0]}
	}

	rule := snippetRule{match: cmp.Or(b.scope, everyPath)}
	switch code, _ := strconv.Atoi(args[0]); {
	case slices.Contains(redirectCodes, code) && len(args) == 2 && args[1] != "":
		rule.destination, err = parseRedirect(absoluteURL(args[1]), code)
	case slices.Contains(refusalCodes, code):
		rule.refusalStatus = code
		rule.body = b.refusalText(strings.Join(args[1:], ""))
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

	b.firstReturn = cmp.Or(b.firstReturn, &rule)
	return nil
}

var (
	namedVariable = regexp.MustCompile(`\$\{?[A-Za-z_]`)
	// commonVariable matches the variables that an error may quote. Other text after a $ may be part of a credential.
	commonVariable = regexp.MustCompile(`\$\{?((request_|document_)?uri|(is_)?args|query_string|host|scheme|namespace|` +
		`(arg|http|cookie|request|remote|server|service|ingress)_[a-z_]{1,32})\b\}?`)
)

// addRewrite applies "rewrite SOURCE REPLACEMENT [FLAG]". It supports redirects, and rewrites that go straight to the Service.
func (b *block) addRewrite(source, replacement, flag string) error {
	match, err := urlpath.ParseSearch(source, false)
	if err != nil {
		return fmt.Errorf("is unusable: %w", err)
	}

	rule := snippetRule{match: match, Snippet: model.Snippet{Declared: source}}
	forwards := flag == "break" && b.kind == configurationSnippet
	switch {
	case flag == "permanent":
		rule.destination, err = parseReplacement(absoluteURL(replacement), http.StatusMovedPermanently)
	case flag == "redirect", absoluteLocationPattern.MatchString(replacement):
		rule.destination, err = parseReplacement(absoluteURL(replacement), http.StatusFound)
	case namedVariable.MatchString(replacement):
		return fmt.Errorf("has the unsupported variable %s in its path; use only $1 to $9 for the groups of the expression, or remove the directive if it only restores the original path",
			cmp.Or(commonVariable.FindString(replacement), "$NAME"))
	default:
		rule.destination, err = parseReplacement(replacement, http.StatusFound)
		if err == nil && !forwards {
			return errors.New("would make nginx choose a location again, or serve a file; end it with redirect or permanent, or with break directly in a configuration-snippet")
		}
	}

	if err != nil {
		return fmt.Errorf("has an unsupported replacement: %w", err)
	}
	if !rule.isRedirect() && !forwards {
		return errors.New("needs a path or a URL")
	}
	if b.scope != nil {
		rule.match = match.Within(b.scope)
	}
	if b.firstReturn == nil {
		b.rewrites = append(b.rewrites, rule)
	}
	return nil
}

// orderedRules returns the rules in the order of nginx. The top-level rules come before the locations in a server-snippet,
// and after them in a configuration-snippet. For a method that limit_except denies, nginx runs no return or rewrite.
func (b *block) orderedRules() []snippetRule {
	rules := b.rewrites

	// In a configuration-snippet, a redirect such as "return 301 /new/$1" can refer to the capture groups of the
	// Ingress's path. The route of that path therefore sends it, and it needs no rule.
	sentByPathRoute := b.firstReturn != nil && b.kind == configurationSnippet && b.firstReturn.isRedirect()
	if b.firstReturn != nil && !sentByPathRoute {
		rules = append(slices.Clip(rules), *b.firstReturn)
	}
	if b.kind == serverSnippet {
		return slices.Concat(rules, b.locations)
	}
	return slices.Concat(b.locations, b.methodLimit, rules)
}

// responses returns the rules that need no Service, up to the first one that does, because that one ends the search.
func (b *block) responses() []snippetRule {
	rules := b.orderedRules()
	forwards := func(r snippetRule) bool { return r.rewrite != nil && !r.isRedirect() }
	if at := slices.IndexFunc(rules, forwards); at >= 0 {
		return rules[:at]
	}
	return rules
}

func (b *block) refuses() bool {
	return slices.ContainsFunc(b.orderedRules(), snippetRule.isRefusal)
}
