package rows

import (
	"cmp"
	"encoding/base64"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// ProtectedPathsMap has a row for each model.ProtectedPath, which HAProxy finds by the longest prefix. A key is the ID of a
// list, and the path in lower case and in hex, with a final slash. That of an exact path ends with a dot:
//
//	field of a route   SPELLED BYTES;CHECKS;LIST;LIST
//	LIST2F612F         LENGTH;CHECKS;match;NAMESPACE/ROW NAME/REVISION
//
// The route refuses a request for /a if LENGTH exceeds SPELLED BYTES, and the CHECKS differ. If the row has the word
// "match", the route also asks ProtectedMatchesMap. A row includes the effect of the shorter ones that it hides.
//
// The map also has the model.Access.ForgedHeaders of routes, under their digest.
const ProtectedPathsMap = "maps/holdfast.protected-paths.map"

// These are positions in the value of a route, counted from 0.
const (
	guardField = 7 + iota
	siblingsField
	rewriteSiblingsField
	forgedHeadersField
)

const (
	listIDBytes = 16
	// MaxListedBytes is less than the 512 bytes of a path that the built-in template looks up. A longer path needs a match.
	MaxListedBytes = 500
	exactMark      = "."
	matchMark      = "match"
)

// encodeSiblings returns siblingsField and rewriteSiblingsField. s may be nil.
func encodeSiblings(s *model.Siblings) string {
	if s == nil {
		return "|"
	}

	field := fmt.Sprintf("%d;%s;%s", s.SpelledBytes, s.Checks, strings.Join(s.Lists, ";"))
	if s.Rewritten {
		return "|" + field
	}
	return field + "|"
}

// listRow is the value of a row in ProtectedPathsMap.
type listRow struct {
	length            int
	checks, protector string
	needsMatch        bool
}

func (r listRow) String() string {
	mark := ""
	if r.needsMatch {
		mark = matchMark
	}
	return fmt.Sprintf("%d;%s;%s;%s", r.length, r.checks, mark, r.protector)
}

func listKey(list string, path model.Path) string {
	start := path.Start()
	key := fmt.Sprintf("%s%X", list, start[:min(len(start), MaxListedBytes)])
	if path.Kind == model.Exact && len(start) <= MaxListedBytes {
		key += exactMark
	}
	return key
}

// protectorOf names the object that protects a path, for the readers of an output.
func protectorOf(p *model.ProtectedPath) string {
	return p.ProtectedBy.QualifiedName() + "/" + p.Revision[:min(len(p.Revision), accessDigestBytes)]
}

func (w *writer) addProtectedPaths(f *model.Fleet) {
	if f.LacksProtectedPaths {
		w.addRewriteTargets(f.Sites)
		return
	}

	all := map[string]listRow{}
	for _, site := range f.Sites {
		for _, p := range site.ProtectedPaths {
			key := listKey(p.List, p.Path)
			all[key] = all[key].with(&p)
		}
	}

	for _, key := range slices.Sorted(maps.Keys(all)) {
		row := all[key]
		for end := len(key) - 1; end > listIDBytes; end-- {
			shorter := all[key[:end]]
			row.needsMatch = row.needsMatch || shorter.needsMatch
			if row.length == 0 {
				row.length = shorter.length
				row.checks = shorter.checks
				row.protector = shorter.protector
			}
		}

		w.add("protected-paths", key, row.String())
	}
}

// with adds a path to the row for its key. If several have different checks, no route has those of the row.
func (r listRow) with(p *model.ProtectedPath) listRow {
	switch {
	case p.NeedsMatch:
		r.needsMatch = true
		return r
	case r.length == 0:
		r.checks = p.Checks
		r.protector = protectorOf(p)
	case r.checks != p.Checks:
		r.checks = "several"
	}

	r.length = max(r.length, len(p.Path.Start()))
	return r
}

// addRewriteTargets writes the paths to which Ingresses must not rewrite requests, for a template without
// ProtectedPathsMap. Each row has the form "HOST|NAMESPACE|SERVICE|HEX_PREFIX PREFIX_LENGTH|INGRESS".
func (w *writer) addRewriteTargets(sites []*model.Site) {
	for _, site := range sites {
		for _, p := range site.ProtectedPaths {
			start := p.Path.Start()
			key := fmt.Sprintf("%s|%s|%s|%X", site.Name, p.Service.Namespace, p.Service.Name, start[:min(len(start), MaxListedBytes)])
			if p.Rewritten && !p.NeedsMatch && !site.Name.IsTable() && !w.written[key] {
				w.written[key] = true
				w.add("sources", key, fmt.Sprintf("%d|%s", len(start), p.ProtectedBy.Name))
			}
		}
	}
}

// explainMatch returns the row of ProtectedMatchesMap for a path, with what Refusals needs to know about it:
//
//	KEY(?#CONDITIONS)   deny|LENGTH;CHECKS;;PROTECTOR|SERVICE|SITE|PATTERN
//
// The conditions are in the key, because WithoutValues hides its end.
func explainMatch(key string, site model.SiteName, p *model.ProtectedPath) plan.MapEntry {
	start := p.Path.Start()
	row := listRow{length: len(start), checks: p.Checks, protector: protectorOf(p)}
	pattern := ExpressionOf(p.Path).Pattern
	if p.Path.Expression != nil {
		// A route that spells out only the start is no exception, unless that is a match already.
		if compiled, err := regexp.Compile("(?i)^(?:" + pattern + ")"); err == nil && !compiled.MatchString(start) {
			row.length++
		}
	} else if c := p.Path.Conditions; c != nil && c.RPC != "" {
		row.length++
	}

	entry := plan.MapEntry{
		Key:   key + conditionsComment + encodeConditions(p.Path.Conditions) + encodePatterns(p.Path.Conditions) + ")",
		Value: strings.Join([]string{"deny", row.String(), p.Service.Namespace + "/" + p.Service.Name, site.String(), pattern}, "|"),
	}
	if len(entry.Key)+len(entry.Value) > model.MaxRowBytes {
		return plan.MapEntry{Key: key, Value: "deny"} // the row must fit into one command, so readers assume no refusal
	}
	return entry
}

// conditionsComment starts the comment at the end of such a key. The conditions have no parentheses, which are escaped.
const conditionsComment = "(?#if"

// Dashed returns the name of a header as CGI, PHP and WSGI compare it: in lower case, with dashes for all punctuation.
func Dashed(name string) string {
	return headerPunctuation.ReplaceAllString(strings.ToLower(name), "-")
}

func forgedHeadersID(names []string) string {
	if len(names) == 0 {
		return ""
	}
	return model.Digest(names...)
}

// addForgedHeaders writes the names as addHeaders does, followed by their spellings as addSpellings does.
func (w *writer) addForgedHeaders(names []string) {
	id := forgedHeadersID(names)
	if id == "" || w.written[id] {
		return
	}

	var list []byte
	var spellings string
	for _, name := range names {
		list = appendWithLength(list, name)
		spellings += fmt.Sprintf(";%s=%%%02X", name, len(name))
	}

	w.written[id] = true
	w.add("protected-paths", id, base64.StdEncoding.EncodeToString(append(list, 0))+spellings)
}

// fieldOf returns a field of a route's value, or "".
func fieldOf(value string, position int) string {
	value, _, _ = strings.Cut(value, rewriteMark)
	for range position {
		_, value, _ = strings.Cut(value, "|")
	}

	field, _, _ := strings.Cut(value, "|")
	return field
}

// readSiblings is the inverse of encodeSiblings, for the whole value of a route.
func readSiblings(value string) *model.Siblings {
	rewritten := fieldOf(value, rewriteSiblingsField)
	field := cmp.Or(fieldOf(value, siblingsField), rewritten)
	if strings.Count(field, ";") < 2 {
		return nil
	}

	parts := strings.SplitN(field, ";", 4)
	spelled, err := strconv.Atoi(parts[0])
	if err != nil {
		return nil
	}
	return &model.Siblings{SpelledBytes: spelled, Checks: parts[1], Lists: parts[2:], Rewritten: rewritten != ""}
}
