package rows

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// protectedIndex has the rows of ProtectedPathsMap by their keys, and the results of explainMatch by their Service.
type protectedIndex struct {
	paths   map[string]string
	matches map[string][]explainedMatch
}

type explainedMatch struct {
	listRow
	site    model.SiteName
	pattern ScanRow
	when    Conditions
}

func newProtectedIndex(m Maps) *protectedIndex {
	x := &protectedIndex{paths: map[string]string{}, matches: map[string][]explainedMatch{}}
	for _, row := range m[ProtectedPathsMap].Entries {
		setFirst(x.paths, row.Key, row.Value)
	}

	for _, row := range m[ProtectedMatchesMap].Entries {
		_, when, _ := strings.Cut(row.Key, conditionsComment)
		if fields := strings.SplitN(row.Value, "|", 5); len(fields) == 5 {
			x.matches[fields[2]] = append(x.matches[fields[2]], explainedMatch{
				listRow: readListRow(fields[1]),
				site:    model.ParseSiteName(fields[3]),
				pattern: PatternRow(ignoreCase + fields[4]),
				when:    Conditions(strings.TrimSuffix(strings.TrimSuffix(when, ")"), conditionEnd)),
			})
		}
	}
	return x
}

// readListRow returns the zero value, which refuses nothing, for a malformed row.
func readListRow(value string) listRow {
	fields := strings.SplitN(value, ";", 4)
	length, err := strconv.Atoi(fields[0])
	if err != nil || len(fields) < 4 {
		return listRow{}
	}
	return listRow{length: length, checks: fields[1], needsMatch: fields[2] == matchMark, protector: fields[3]}
}

func (r listRow) refuses(s *model.Siblings) bool {
	return r.length > s.SpelledBytes && r.checks != s.Checks
}

// closedRoute returns a route that stands for the refusal. It is suspended, because the protected route may take its place.
func (r listRow) closedRoute() string {
	namespace, rest, _ := strings.Cut(r.protector, "/")
	rowName, revision, _ := strings.Cut(rest, "/")
	return strings.Join([]string{ClosedBackend, namespace, rowName, "", suspendedID + revision, "," + refusalFlag + ","}, "|")
}

// refusalFlag is in no output.
const refusalFlag = "refusal"

// IsRefusal reports whether the route is a result of Refusals.
func (r Route) IsRefusal() bool { return r.hasFlag(refusalFlag) }

// Refusals returns the requests for a host and a path that a route certainly refuses, because a sibling protects them.
// Each result has the form of a closed route, and has the sibling's name and conditions. The outputs of release
// 0.2.0 and earlier have none. The rewrites of Ingresses are not evaluated.
func (r *CheckReader) Refusals(host, path, value string) (refusals []Choice) {
	siblings := readSiblings(value)
	if siblings == nil {
		return nil
	}

	route := ReadRoute(value)
	if siblings.Rewritten {
		if !route.hasFlag("new-prefix") {
			return nil
		}

		replaced, replacement, _ := strings.Cut(r.setting(route.PathID, "new-prefix"), "|")
		path = replacement + path[min(len(replaced), len(path)):]
	}
	if r.protected == nil {
		r.protected = newProtectedIndex(r.Maps)
	}

	decoded := urlpath.Decode(path)
	needsMatch := false
	for _, list := range siblings.Lists {
		row := r.longestRow(list, decoded)
		if row.refuses(siblings) {
			return []Choice{{Route: row.closedRoute()}}
		}

		needsMatch = needsMatch || row.needsMatch
	}
	if !needsMatch {
		return nil
	}

	service := route.ServiceObject()
	for _, m := range r.protected.matches[service.Namespace+"/"+service.Name] {
		r.Steps++
		possible, certain := m.pattern.Match(decoded)
		if !possible || !m.site.Covers(host) || !m.refuses(siblings) {
			continue
		}

		when := m.when
		if !certain {
			when = when.And(m.pattern.Matches())
		}

		refusals = append(refusals, Choice{Route: m.closedRoute(), When: when})
	}
	return refusals
}

// longestRow looks a decoded path up as the built-in template does.
func (r *CheckReader) longestRow(list, path string) listRow {
	path = urlpath.Lower(strings.TrimRight(path[:min(len(path), MaxListedBytes+2)], "/"))
	key := fmt.Sprintf("%s%X%s", list, path+"/", exactMark)
	r.Steps += 1 + len(key)/itemsPerStep
	for ; len(key) > len(list); key = key[:len(key)-1] {
		if value, found := r.protected.paths[key]; found {
			return readListRow(value)
		}
	}
	return listRow{}
}
