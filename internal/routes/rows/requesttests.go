package rows

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// A directive with a model.RequestTest has its row in the site's scan like any other, which tests only the path. Its route has
// conditionalFlag, which makes HAProxy scan the map again, for a text with a line for each of model.RequestVariables:
//
//	HOST\nGET\nhttps\nexample.org\nexample.org:443\n?\n|PATH
//
// The rows of this second scan repeat those directives with their tests, and the rows that get the requests which fail them.
// They come last in the map, so that no other request is compared with them. Readers skip them, because they declare nothing:
// to a reader, the directive is an expression that may match. If none of them matches, the directive applies.
const (
	// RequestTestsSnippet is the snippet of the built-in template that runs the second scan.
	RequestTestsSnippet = "holdfast.requestTests"

	conditionalFlag = "conditional"
	// secondScanMark follows the host in a key of the second scan.
	secondScanMark = `\n`
)

// addSecondScan takes the routes of addScan, and writes nothing unless one of them is conditional.
func (w *writer) addSecondScan(site *model.Site, routes []*model.Route) {
	first := slices.IndexFunc(routes, func(r *model.Route) bool { return r.Path.IsConditional() })
	if first < 0 {
		return
	}

	scan := scanWriter{out: w, mapName: "regex-" + regexMapOf(site), host: site.Name.String(), writtenKeys: map[string]bool{}, isSecond: true}
	uses := expressionUseByNamespace(routes)

	// A request that fails the test of a path's directive stays with that path. After any other, it can take every route.
	var path model.Origin
	needsAll := false
	for _, r := range routes[first:] {
		if r.Path.IsConditional() {
			path = r.From
			needsAll = needsAll || r.Path.Snippet.WholeHost || r.Path.Snippet.AfterPaths
		}
		if needsAll || r.From == path {
			scan.addRoute(r, uses[r.From.Namespace])
		}
	}

	scan.add(matchCase, anyPath, keepRoute)
}

// secondScanKey is expressionKey for the second scan. directive may be nil.
func secondScanKey(host string, directive *model.Snippet, pattern string) string {
	var lookaheads strings.Builder
	if directive != nil {
		for _, test := range directive.Tests {
			sign := "="
			if test.Negated {
				sign = "!"
			}

			line := slices.Index(model.RequestVariables, test.Variable)
			fmt.Fprintf(&lookaheads, `(?%s%s(?m-s:%s))`, sign, skipLines(line), withinLine.Replace(test.Pattern))
		}
	}

	pattern, _ = urlpath.CutCondition(pattern)
	return "(?s)^" + urlpath.QuoteLiteral(host) + secondScanMark + lookaheads.String() + skipLines(len(model.RequestVariables)) + `\|` + pattern
}

func skipLines(count int) string { return fmt.Sprintf(`(?:[^\n]*+\n){%d}`, count) }

// isOfSecondScan reports whether the key of a row in one of routeMaps is a result of secondScanKey.
func isOfSecondScan(key string) bool {
	expression, isExpression := strings.CutPrefix(ReadKey(key), "(?s)^")
	if !isExpression {
		return false
	}

	host, _, _ := strings.Cut(expression, `\|`)
	return strings.Contains(host, secondScanMark)
}

// IsConditional reports whether the pattern of a ScanRow belongs to a directive that tests more than the path.
func IsConditional(pattern string) bool {
	_, condition := urlpath.CutCondition(pattern)
	return condition != ""
}
