package resolve

import (
	"cmp"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// An auth-url such as https://$host/oauth2/auth leads to the Service that an object has for that path. The routes do not
// exist yet when the URL is resolved, so this file predicts the match from the paths that the objects declare.

// declaredPaths are the paths that the objects of one namespace declare for one site.
type declaredPaths struct {
	// literal has the paths, read as plain text and not as regular expressions. The host in its keys is empty.
	literal map[model.Key]declaredPath
	// expressions has those of routes, which are never read as plain text. It omits catch-alls such as /.*.
	expressions []declaredPath
	// isIncomplete is true if literal lacks a path, such as /(a|b), that is invalid as plain text.
	isIncomplete bool
	// mayUseExpressions is false only if every path is certain to be served as plain text.
	mayUseExpressions bool
}

// declaredPath is a path with the state of its revision. Draft is nil if there is no such path.
type declaredPath struct {
	*parse.Draft
	servingState
}

// servingState says whether a revision of an object is served, and whether it is closed or withdrawn.
type servingState struct{ served, closed bool }

// variableSpellings gives one spelling to each variable that match looks for.
var variableSpellings = strings.NewReplacer(
	"${request_uri}", "$request_uri", "${is_args}", "$is_args", "${args}", "$args", "$query_string", "$args", "${query_string}", "$args",
)

// match returns the path that a request would be routed by. It returns no path if that is uncertain: a variable may
// select the path, or a prefix may match within a segment, as /auth may match /authorize.
func (p declaredPaths) match(u *parse.AuthURL) declaredPath {
	withoutQuery := strings.TrimSuffix(variableSpellings.Replace(u.Path), "$is_args$args")
	path, rest, hasVariable := strings.Cut(withoutQuery, "$")
	if strings.HasPrefix(rest, "request_uri") {
		// Its value starts with a slash. Longer paths are ignored, so that a client cannot choose the server.
		path += "/"
	} else if hasVariable && p.variableMaySelectPath(path) {
		return declaredPath{}
	}
	if found, ok := p.literal[model.Key{Kind: model.Exact, Value: path}]; ok && !hasVariable {
		return found
	}

	prefix := p.longestPrefix(path)
	var matching []declaredPath
	for _, each := range p.expressions {
		switch possible, certain := mayMatch(each.Path.Expression, path, hasVariable); {
		case possible && !certain:
			return declaredPath{}
		case possible:
			matching = append(matching, each)
		}
	}

	if len(matching) == 0 {
		return prefix
	}

	// Give up if another path competes with the first expression, because their order depends on their protections,
	// which are not known yet.
	first := matching[0]
	isOtherPath := func(other declaredPath) bool { return other.Key() != first.Key() }
	hasLongerPrefix := prefix.exists() && len(prefix.Path.Start()) > len(first.Path.Start())
	if hasLongerPrefix || slices.ContainsFunc(matching, isOtherPath) {
		return declaredPath{}
	}
	return first
}

// mayMatch reports whether an expression may match a path, which a variable may follow, and whether that is certain.
func mayMatch(e *urlpath.Expression, path string, hasVariable bool) (possible, certain bool) {
	start := urlpath.Lower(urlpath.Decode(path))
	if !strings.HasPrefix(start+"/", e.Prefix) {
		return hasVariable && strings.HasPrefix(e.Prefix, start), false
	}

	compiled, err := regexp.Compile("(?i)^(?:" + e.Pattern + ")") // this fails for a lookahead
	if err != nil {
		return true, false
	}

	matches := compiled.MatchString(start)
	return matches || hasVariable, matches && (!hasVariable || e.IsCatchAll)
}

// longestPrefix returns the longest prefix that matches a path, or no path if that is uncertain.
func (p declaredPaths) longestPrefix(path string) declaredPath {
	for end := len(path); end > 1; end-- {
		prefix := path[:end] + "/"
		declared, ok := p.literal[model.Key{Kind: model.Segments, Value: prefix}]
		if !ok {
			continue
		}

		endsAtSegment := end == len(path) || path[end] == '/'
		if endsAtSegment {
			return declared
		}

		// The prefix ends within a segment, as /auth does in /authorize. It gets the request only if it is widened.
		if p.widens(declared.Literal.Widening) {
			return declaredPath{}
		}
	}
	return p.literal[model.Key{Kind: model.Segments, Value: "/"}]
}

// variableMaySelectPath reports whether a declared path matches only some values of a variable that follows start.
// For /auth/$host, that is true of /auth/example.org, but not of the prefix /auth.
func (p declaredPaths) variableMaySelectPath(start string) bool {
	matchesAllValues := model.Key{Kind: model.Segments, Value: start}
	for key := range p.literal {
		if key != matchesAllValues && strings.HasPrefix(key.Value, start) {
			return true
		}
	}
	return false
}

// widens reports whether a prefix such as /auth also matches /authorize on this host.
func (p *declaredPaths) widens(mode model.Widening) bool {
	if mode == model.WidenBesideExpressions {
		return p.mayUseExpressions
	}
	return mode == model.WidenAlways
}

// exists is false for the zero value, which match returns if no path matches or the match is uncertain.
func (p declaredPath) exists() bool { return p.Draft != nil }

// isCatchAll reports whether the path is the prefix "/".
func (p declaredPath) isCatchAll() bool {
	return p.exists() && p.Literal.Kind == model.Segments && p.Literal.Value == "/"
}

// isDirect reports whether the path exists and is open, and does not redirect, rewrite or authenticate its requests.
func (p declaredPath) isDirect() bool { return p.exists() && !p.closed && !p.Indirect }

// declaredPathsOf returns the paths of a namespace by site. Those of pending revisions are included, so that a shorter
// path is not mistaken for an authentication server that is not served yet.
func (r *resolver) declaredPathsOf(namespace string) map[model.SiteName]*declaredPaths {
	if sites, known := r.declared[namespace]; known {
		return sites
	}

	sites := map[model.SiteName]*declaredPaths{}
	r.declared[namespace] = sites
	var edits []*parse.Declaration
	for _, m := range r.Members {
		if m.Namespace != namespace {
			continue
		}

		addDeclaredPaths(sites, m.Declaration, servingState{served: m.Served, closed: m.Closed || m.Withdrawn})
		if m.Served && m.Pending != nil {
			edits = append(edits, m.Pending)
		}
	}

	// Add the pending edits last, because the first declaration of a path stays, and a served one must win.
	for _, edit := range edits {
		addDeclaredPaths(sites, edit, servingState{served: false})
	}
	return sites
}

// declaredPathsOn is declaredPathsOf for one site. It never returns nil.
func (r *resolver) declaredPathsOn(namespace string, site model.SiteName) *declaredPaths {
	return cmp.Or(r.declaredPathsOf(namespace)[site], &declaredPaths{})
}

// addDeclaredPaths adds the paths of a revision to sites. If a path is declared twice, the first one stays.
func addDeclaredPaths(sites map[model.SiteName]*declaredPaths, revision *parse.Declaration, state servingState) {
	for draft := range revision.Drafts {
		if !draft.Listed { // not an element of http.paths
			continue
		}
		if sites[draft.Site] == nil {
			sites[draft.Site] = &declaredPaths{literal: map[model.Key]declaredPath{}}
		}

		paths := sites[draft.Site]
		if e := draft.Path.Expression; e != nil && draft.Site.IsTable() {
			matchesEveryPath := e.IsCatchAll && e.Prefix == "/"
			if !matchesEveryPath {
				paths.expressions = append(paths.expressions, declaredPath{Draft: draft, servingState: state})
			}

			continue
		}

		isPlainText := draft.Literal.Kind != ""
		if !isPlainText {
			paths.isIncomplete = true
		}
		if !isPlainText || draft.Path.Kind == model.Expression || draft.Err != nil {
			paths.mayUseExpressions = true
		}
		if key := (model.Key{Kind: draft.Literal.Kind, Value: draft.Literal.Value}); !paths.literal[key].exists() {
			paths.literal[key] = declaredPath{Draft: draft, servingState: state}
		}
	}
}
