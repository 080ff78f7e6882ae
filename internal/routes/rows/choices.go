package rows

import (
	"fmt"
	"iter"
	"net/url"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

const (
	// maxShares is the number of backends of one match that the built-in template reads.
	maxShares = 16
	// maxNameBytes bounds the hostnames and the path in the name of a table's route, which each match repeats.
	maxNameBytes = 256
)

// Choice is one backend of one match in a row. The row of an Ingress has one choice. A row of the Gateway API
// lists matches. For example, "*100*90:ROUTE*100:ROUTE" is one match with two choices, of the weights 90 and 10.
type Choice struct {
	// Route is a value for ReadRoute.
	Route string
	When  Conditions
	// Share numbers the backends of a match from 0. Weight and Total are 0 if there is only one.
	Share, Weight, Total int
	// IsCopy means that the route belongs to another row, such as that of a shorter path.
	IsCopy bool
}

// IsIdle reports whether the backend has the weight 0.
func (c Choice) IsIdle() bool { return c.Total > 0 && c.Weight == 0 }

// Choices reads the value of a route's row, in order of precedence. The value may be malformed.
func Choices(value string) iter.Seq[Choice] {
	return func(yield func(Choice) bool) {
		// The rewrite of an Ingress can contain separators, so only the first byte tells whether this is a list.
		if !strings.ContainsAny(value[:min(len(value), 1)], "@&"+weightMark) {
			route, isCopy := strings.CutPrefix(value, copiedRoute)
			yield(Choice{Route: route, IsCopy: isCopy})
			return
		}
		if len(value) > model.MaxRowBytes {
			return
		}

		isCopy := false
		for line := range strings.SplitSeq(value, lineBreak) {
			isCopy = isCopy || line == copiedRoute
			for _, c := range readMatch(line) {
				c.IsCopy = isCopy
				if strings.Count(c.Route, "|") >= MinSeparators && !yield(c) {
					return
				}
			}
		}
	}
}

// MinSeparators is the least number of "|" in each route of a list of matches.
const MinSeparators = 3

// readMatch is the inverse of Match.encode.
func readMatch(line string) (choices []Choice) {
	var when Conditions
	if at := strings.LastIndex(line, conditionEnd); at >= 0 {
		when = Conditions(line[:at])
		line = line[at+len(conditionEnd):]
	}
	if !strings.HasPrefix(line, weightMark) {
		return []Choice{{Route: line, When: when}}
	}

	fields := strings.SplitN(line[len(weightMark):], weightMark, 1+maxShares)
	total, _ := strconv.Atoi(fields[0]) // if that fails, no backend counts as idle
	reached := 0
	for share, field := range fields[1:] {
		number, route, _ := strings.Cut(field, ":")
		sum, _ := strconv.Atoi(number)
		sum = max(sum, reached)
		choices = append(choices, Choice{Route: route, When: when, Share: share, Weight: sum - reached, Total: total})
		reached = sum
	}
	return choices
}

// Conditions are those of a match, as its row has them. They can contain credentials, so show only their names.
type Conditions string

// all yields the encoded name and value of each condition.
func (c Conditions) all(yield func(name, value string) bool) {
	for condition := range strings.SplitSeq(string(c), conditionEnd) {
		separator := ":%20"
		if strings.HasPrefix(condition, "&") {
			separator = "="
		}
		if name, value, found := strings.Cut(condition, separator); found && !yield(name, value) {
			return
		}
	}
}

var conditionKinds = strings.NewReplacer("@:method", "method", "@:rpc", "gRPC method", "@:grpc", "gRPC content type", "@", "header ", "&",
	"query ")

// Names returns texts such as "method", "header x-beta" and "query debug". They are not validated.
func (c Conditions) Names() (names []string) {
	for encoded, value := range c.all {
		encoded, _, _ = strings.Cut(encoded, patternSuffix)
		name, _ := url.PathUnescape(encoded) // a malformed name stays empty
		if name == "@:grpc" && value == "" {
			name = "no " + name
		}

		names = append(names, conditionKinds.Replace(name))
	}
	return names
}

// opaqueCondition starts a result of Opaque. No header has such a name.
const opaqueCondition = headerMark + ":digest-"

// Opaque returns one condition that stands for all of c, and reveals no value. It excludes and implies no other condition.
func (c Conditions) Opaque() Conditions {
	if c == "" || c.IsOpaque() {
		return c
	}
	return Conditions(opaqueCondition + model.Digest(string(c)) + ":%20yes")
}

// IsOpaque reports whether c is a result of Opaque for some conditions.
func (c Conditions) IsOpaque() bool { return strings.HasPrefix(string(c), opaqueCondition) }

// String returns only the names.
func (c Conditions) String() string { return strings.Join(c.Names(), ", ") }

var (
	// conditionsInMap matches all conditions of one match, which follow the row's key or a lineBreak.
	conditionsInMap = regexp.MustCompile(`( |` + lineBreak + `)((?:[@&]\S*?` + conditionEnd + `)+)`)
	// conditionsInScan matches the conditions in the key of a row of TableScanMaps, its target, and the conditions after that.
	conditionsInScan = regexp.MustCompile(`(\(\?#\))\S* ([^|\s]*)\S*`)
	conditionsInKey  = regexp.MustCompile(regexp.QuoteMeta(conditionsMark) + `\S*`)
	headerFilterRow  = regexp.MustCompile(`(?m)^(\S+/=\w+\|headers) .*`)
)

// WithoutValues returns the text of a file without the values of the Gateway API's matches and header filters. It also
// spells out the paths that the file has in hex.
func WithoutValues(file string, text []byte) string {
	if slices.Contains(TableScanMaps, "maps/"+path.Base(file)) {
		return conditionsInScan.ReplaceAllString(string(text), "$1 $2")
	}

	switch path.Base(file) {
	case path.Base(TablesMap):
		return conditionsInMap.ReplaceAllStringFunc(string(text), func(match string) string {
			parts := conditionsInMap.FindStringSubmatch(match)
			return fmt.Sprintf("%s(%s)", parts[1], Conditions(parts[2]))
		})
	case path.Base(ProtectedMatchesMap):
		return conditionsInKey.ReplaceAllString(string(text), "")
	case path.Base(ProtectedPathsMap):
		return withReadableListKeys(string(text))
	case path.Base(SettingsMap):
		return headerFilterRow.ReplaceAllString(string(text), "$1 "+Hidden)
	}
	return string(text)
}

// Implies reports whether each request that meets c also meets other.
func (c Conditions) Implies(other Conditions) bool {
	for name, wanted := range other.all {
		if value, found := c.valueOf(name); !found || value != wanted {
			return false
		}
	}
	return true
}

// MayMeet reports whether a request that has only the conditions c can meet other. Every request has some method.
func (c Conditions) MayMeet(other Conditions) bool {
	for name, wanted := range other.all {
		value, found := c.valueOf(name)
		isAnyMethod := !found && strings.HasPrefix(name, "@:")
		if value != wanted && !isAnyMethod {
			return false
		}
	}
	return true
}

// And returns the conditions of both.
func (c Conditions) And(other Conditions) Conditions {
	switch {
	case c.Implies(other):
		return c
	case c == "":
		return other
	}
	return c + conditionEnd + other
}

// WithoutExpressions removes the results of ScanRow.Matches.
func (c Conditions) WithoutExpressions() Conditions {
	all := strings.Split(string(c), conditionEnd)
	all = slices.DeleteFunc(all, func(condition string) bool { return strings.HasPrefix(condition, expressionCondition) })
	return Conditions(strings.Join(all, conditionEnd))
}

// Excludes reports whether no request meets both. Of repeated headers or parameters, only the first counts.
func (c Conditions) Excludes(other Conditions) bool {
	for name, wanted := range other.all {
		if value, found := c.valueOf(name); found && value != wanted {
			return true
		}
	}
	return false
}

func (c Conditions) valueOf(wanted string) (value string, found bool) {
	for name, value := range c.all {
		if name == wanted {
			return value, true
		}
	}
	return "", false
}

// NamedChoices yields each route that a row of a map declares, with a name for it. Diffs and the removal check match the routes of two
// outputs by these names, so a name stays the same if another route, a weight or the value of a condition is edited.
// Routes that the row only repeats from another row are skipped.
//
// The row of an Ingress has one route, whose name is the row's key. A row in TablesMap has one for each match and backend.
// For example, this is the second backend of the first match on /shop for which the HTTPRoute shop/site tests the header beta:
//
//	a.x.org@https/shop/ (header beta; shop/httproute:site #1) (backend 2)
//
// A name omits the digest of its table, so several copies of a table yield the same names.
func NamedChoices(file string, row plan.MapEntry) iter.Seq2[string, Choice] {
	return func(yield func(string, Choice) bool) {
		if file != TablesMap {
			if !strings.HasPrefix(row.Value, copiedRoute) {
				yield(ReadKey(row.Key), Choice{Route: row.Value})
			}
			return
		}

		key := nameOfTableRow(row.Key)
		matches := map[string]int{}
		for c := range Choices(row.Value) {
			if c.IsCopy {
				return
			}

			name := key
			if c.When != "" {
				match := fmt.Sprintf("%s; %s", c.When, ReadRoute(c.Route).Object().QualifiedName())
				if c.Share == 0 {
					matches[match]++
				}

				name += fmt.Sprintf(" (%s #%d)", match, matches[match])
			}
			if c.Share > 0 {
				name += fmt.Sprintf(" (backend %d)", c.Share+1)
			}
			if !yield(name, c) {
				return
			}
		}
	}
}

func nameOfTableRow(key string) string {
	name := withoutDigest(key)
	table, rowKey := SplitKey(name)
	tableKey, digest := model.SplitRowKey(rowKey)
	if digest != "" {
		name = table + tableKey
		digest = " (patterns " + digest + ")"
	}

	if path, isExact := strings.CutSuffix(name, model.ExactSuffix); isExact {
		name = path + " (Exact)"
	} else if table, pattern, isExpression := cutExpression(name); isExpression {
		name = nameOfExpression(table, pattern)
	}
	if len(name) > maxNameBytes {
		return name[:maxNameBytes] + "..." + model.Digest(name) + digest
	}
	return name + digest
}

// cutExpression splits the key of an expression's row in TablesMap. A long pattern is shortened.
func cutExpression(key string) (table, pattern string, found bool) {
	table, escaped, found := strings.Cut(key, model.ExpressionMark)
	pattern, _ = url.PathUnescape(strings.TrimSuffix(escaped, "/")) // a malformed pattern stays empty
	return table, pattern, found
}

// withoutDigest removes the digest from the name of a table, or from a key of TablesMap.
func withoutDigest(name string) string {
	_, rest, _ := strings.Cut(name, "~")
	return rest
}
