package parse

import (
	"errors"
	"regexp/syntax"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

var errHeaderPattern = errors.New("the regular expression of a header is invalid or too costly; use RE2 syntax, and repeat at most one character or class")

// withinHeader confines a result of toPCRE to the value in a line "name: value\r\n". Literals are escaped, so they contain none of these texts.
var withinHeader = strings.NewReplacer(subjectStart, `(?<=:\x20)`, "$", `(?=\r)`, ".", `[^\r\n]`)

// HeaderPattern translates an expression for the whole value of a header. It has the limits of canary-by-header-pattern.
func HeaderPattern(name, expression string) (model.Pattern, error) {
	out := model.Pattern{Name: name}
	parsed := parseASCIIPattern(expression)
	if parsed == nil {
		return out, errHeaderPattern
	}

	// As in a search, ".*" at either end does not count as the one repetition.
	parts := []*syntax.Regexp{parsed}
	if parsed.Op == syntax.OpConcat {
		parts = parsed.Sub
	}
	parts, _ = trimParts(parts, func(re *syntax.Regexp) bool { return re.Op == syntax.OpBeginText }, 0)
	parts, _ = trimParts(parts, func(re *syntax.Regexp) bool { return re.Op == syntax.OpEndText }, len(parts)-1)
	parts, hasAnyEnd := trimParts(parts, isAnyText, len(parts)-1)
	parts, hasAnyStart := trimParts(parts, isAnyText, 0)

	core := &syntax.Regexp{Op: syntax.OpConcat, Sub: parts}
	removeLineBreaks(core)
	pattern, choices := toPCRE(core)
	hasLineBreak := strings.Contains(pattern, `\x0a`) || strings.Contains(pattern, `\x0d`)
	if choices > maxSubjectChoices || len(pattern) > 4*maxSubjectPatternBytes || hasLineBreak {
		return out, errHeaderPattern
	}

	out.Steps = choices
	if hasAnyStart {
		pattern = ".*?" + pattern
		out.Steps *= model.MaxPatternValueBytes
	}
	if hasAnyEnd {
		pattern += ".*+"
	}

	out.Expression = "(?:" + withinHeader.Replace(pattern) + ")"
	return out, nil
}

// trimParts removes the part at an index if it exists and fits.
func trimParts(parts []*syntax.Regexp, fits func(*syntax.Regexp) bool, at int) (_ []*syntax.Regexp, isTrimmed bool) {
	if len(parts) == 0 || !fits(parts[at]) {
		return parts, false
	}
	return slices.Delete(parts, at, at+1), true
}

func isAnyText(re *syntax.Regexp) bool {
	return re.Op == syntax.OpStar && (re.Sub[0].Op == syntax.OpAnyChar || re.Sub[0].Op == syntax.OpAnyCharNotNL)
}

// removeLineBreaks takes them out of all classes, so that [^a]* cannot continue in the next header.
func removeLineBreaks(re *syntax.Regexp) {
	for _, sub := range re.Sub {
		removeLineBreaks(sub)
	}
	if re.Op != syntax.OpCharClass {
		return
	}

	var ranges []rune
	for each := range slices.Chunk(re.Rune, 2) {
		for _, allowed := range [][2]rune{{0, '\n' - 1}, {'\n' + 1, '\r' - 1}, {'\r' + 1, each[1]}} {
			if low, high := max(each[0], allowed[0]), min(each[1], allowed[1]); low <= high {
				ranges = append(ranges, low, high)
			}
		}
	}
	re.Rune = ranges
}
