package rows

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// A host's row marks a table that has expressions with "^". HAProxy matches "^TABLE|PATH", followed by the description of
// the request, against the rows of the table's map of expressions. The first match replaces the table's name, and so selects
// a row of TablesMap:
//
//	^TABLE|/admin          TABLE/admin/          a literal path that precedes the expressions
//	^TABLE|/api/v[12]$     TABLE/?%2Fapi...      an expression
//	^TABLE|                TABLE                 the end: look the request's own path up
//
// A row also tests the conditions of its route, so that a request that does not meet them continues with the next row.
// Only such a row can test a model.Pattern, so a table is also scanned up to its last match with one.
const (
	scannedMark = "^"
	// In a key, the path's pattern is between these two texts. The description follows the path after a newline.
	patternStart, patternEnd = `\|(?=(?m)`, `)(?#)`
	// maxQueryBytes is the longest query that the description has in full.
	maxQueryBytes = 8192
)

// TableScanMaps are the maps that can have the expressions of tables. The built-in template divides the tables among the numbered
// ones, which keeps each scan short. Earlier checkpoints and custom templates have all tables in the first.
var TableScanMaps = func() []string {
	paths := []string{"maps/holdfast.gateway-expressions.map"}
	for number := range regexMaps {
		paths = append(paths, fmt.Sprintf("maps/holdfast.gateway-expressions-%d.map", number))
	}
	return paths
}()

// tableScanRow is a row of TableScanMaps without the name of its table.
type tableScanRow struct {
	caseFlag, pattern string
	// conditionsPattern tests the conditions. when has them for the readers of the row.
	conditionsPattern, when string
	// target is a model.Path.RowKey or pathTooLong. If it is empty, the request's own path is looked up.
	target string
}

// reference returns the text by which a host's row names the table.
func (t writtenTable) reference() string {
	if len(t.scan) > 0 {
		return scannedMark + t.name
	}
	return t.name
}

// scanMap returns the name of the table's map of expressions. Each map has two of the digits with which a name can start.
func (t writtenTable) scanMap() string {
	digit := strings.IndexByte("0123456789abcdef", t.name[0])
	return fmt.Sprint("gateway-expressions-", digit/2)
}

func scanOf(table *model.TableCopy) (scan []tableScanRow) {
	routes := model.Scanned(table.Routes)
	if len(routes) == 0 {
		return nil
	}

	isWritten := map[[3]string]bool{}
	add := func(row tableScanRow) {
		if key := [3]string{row.caseFlag, row.pattern, row.conditionsPattern}; !isWritten[key] {
			isWritten[key] = true
			scan = append(scan, row)
		}
	}

	if table.Shared {
		add(tableScanRow{pattern: urlpath.QuoteLiteral(urlpath.ACME)}) // no guest's expression gets a challenge
	}

	for _, r := range routes {
		if r.Path.Unscanned {
			continue
		}

		e := ExpressionOf(r.Path)
		if e.MaxPathBytes > 0 {
			tooLong := fmt.Sprintf("(?=%s).{%d}", urlpath.QuoteLiteral(e.Prefix), e.MaxPathBytes+1)
			add(tableScanRow{caseFlag: ignoreCase, pattern: tooLong, target: pathTooLong})
		}

		row := tableScanRow{
			pattern:           withinLine.Replace(e.Pattern),
			conditionsPattern: patternOf(r.Path.Conditions),
			when:              encodeConditions(r.Path.Conditions) + encodePatterns(r.Path.Conditions),
			target:            r.Path.RowKey(),
		}
		guardMatchesCase := r.Access.Guard != nil && r.Access.Guard.MatchCase
		if (r.Path.Kind == model.Expression || r.Path.IgnoresCase) && !guardMatchesCase {
			row.caseFlag = ignoreCase
		}

		if r.Path.RefusesLongValues {
			if tooLong := tooLongFor(r.Path.Conditions); tooLong != "" {
				add(tableScanRow{caseFlag: row.caseFlag, pattern: row.pattern, conditionsPattern: tooLong, target: pathTooLong})
			}
		}

		add(row)
	}

	add(tableScanRow{pattern: anyPath})
	return scan
}

// FitsScan reports whether a path's row in TableScanMaps fits into one command of HAProxy's runtime API.
func FitsScan(p model.Path) bool {
	key := ExpressionOf(p).Pattern + patternOf(p.Conditions)
	return len(key)+len(p.RowKey())+len(encodeConditions(p.Conditions)+encodePatterns(p.Conditions)) <= model.MaxRowBytes/2
}

// withinLine keeps a pattern from matching beyond the path. Literal text is quoted, so it contains neither of these texts.
var withinLine = strings.NewReplacer(`[^`, `[^\n`, `\z`, `$`)

// patternOf returns a lookahead for each condition. As in a row of TablesMap, only the first occurrence of a name counts.
func patternOf(conditions *model.Conditions) (pattern string) {
	for _, c := range conditionsOf(conditions) {
		name := urlpath.QuoteLiteral(c.name)
		value := urlpath.QuoteLiteral(c.value)
		if c.mark == headerMark {
			pattern += fmt.Sprintf(`(?=(?:(?!%[1]s).*+\n)*+%[1]s%[2]s\r)`, name, value)
		} else {
			// A query that was cut also selects the row, which then refuses it.
			pattern += fmt.Sprintf(`(?=.*+\n.*+\n\r(?:(?:&++(?!%[1]s)[^&\n]*+)*+&*+%[1]s%[2]s&|&.{%[3]d}&))`, name, value, maxQueryBytes+1)
		}
	}

	if conditions.HasPatterns() {
		for _, p := range conditions.Patterns {
			pattern += routersReadingOf(p)
		}
	}
	return pattern
}

// addTableScans writes TableScanMaps. Smaller tables come first, so that larger ones do not slow them.
func (w *writer) addTableScans(tables []writtenTable) {
	tables = slices.DeleteFunc(slices.Clone(tables), func(t writtenTable) bool { return len(t.scan) == 0 })
	if len(tables) == 0 {
		return
	}

	slices.SortStableFunc(tables, func(a, b writtenTable) int { return len(a.scan) - len(b.scan) })

	w.add("gateway-expressions", `\A([^^|]+)\|`, `\1`) // a table without expressions keeps its name
	for _, table := range tables {
		for _, row := range table.scan {
			value := table.name + row.target + "|" + row.when
			if row.target == pathTooLong {
				value = pathTooLong
			}

			pattern := patternStart + row.caseFlag + row.pattern + patternEnd + row.conditionsPattern
			key := `(*LF)\A` + urlpath.QuoteLiteral(table.reference()) + pattern
			w.add(table.scanMap(), key, value)
			w.add("gateway-expressions", key, value)
		}
	}
}

// HasTableScans reports whether a route of the Gateway API has an expression.
func (t *Tables) HasTableScans() bool { return len(t.maps["gateway-expressions"]) > 0 }

// tableScans returns the rows of TableScanMaps. Those of one table are in order.
func (m Maps) tableScans() (entries []plan.MapEntry) {
	for _, file := range TableScanMaps {
		entries = append(entries, m[file].Entries...)
	}
	return entries
}

// readTableScans adds the rows of TableScanMaps to the tables among some sites.
func readTableScans(entries []plan.MapEntry, sites map[string]*Site) {
	for _, entry := range entries {
		target, when, _ := strings.Cut(entry.Value, "|")
		name, key := SplitKey(target)
		table := sites[name]
		_, pattern, _ := strings.Cut(entry.Key, patternStart)
		pattern, _, isRow := strings.Cut(pattern, patternEnd)
		if table == nil || table.IsGatewayHost() || !isRow || pattern == anyPath {
			continue
		}

		row := PatternRow(strings.ReplaceAll(pattern, `[^\n`, `[^`))
		row.When = Conditions(strings.TrimSuffix(when, conditionEnd))
		row.repeatsLiteralRoute = !strings.HasPrefix(key, model.ExpressionMark)
		row.Value = table.rowFor(key)
		row.rowKey = key
		table.Scan = append(table.Scan, row)
	}
}

// These match the usual endings of an expression that ScanRow.Match can evaluate, such as that of /app(/|$)(.*).
var (
	anyRest      = regexp.MustCompile(`^(\(\.\*\)|\.\*)+$`)
	segmentsRest = regexp.MustCompile(`^\((\?:)?/\|\$\)(\(\.\*\)|\.\*)*$`)
)

// PatternRow returns a row without a route for the pattern of a table's path, which may start with the flag that ignores case.
func PatternRow(pattern string) ScanRow {
	row := readScanRow(pattern, ReadKey(pattern), keepRoute)
	switch {
	case anyRest.MatchString(row.rest):
		row.rest = ""
	case segmentsRest.MatchString(row.rest):
		row.rest = `(?:/|\z)`
	}
	return row
}

// Matches returns a condition that stands for a match of the row's pattern. It lets a reader treat an expression that it
// cannot evaluate like a header that a request may have.
func (r *ScanRow) Matches() Conditions {
	return Conditions(expressionCondition + model.Digest(ReadKey(r.Key)) + ":%20yes")
}

const expressionCondition = headerMark + ":path-"
