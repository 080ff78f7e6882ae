package rows

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// This file writes the lookaheads for each model.Pattern. They search the description of a request, like those of patternOf.

// longValue matches the start of a header's value that is too long to evaluate.
var longValue = fmt.Sprintf(`[^\r]{%d}`, model.MaxPatternValueBytes+1)

// toHeader returns an expression that skips to the first value of a header.
func toHeader(name string) string {
	return fmt.Sprintf(`(?:(?!%[1]s).*+\n)*+%[1]s`, urlpath.QuoteLiteral(name+": "))
}

// routersReadingOf returns the lookahead for the first value of a name.
func routersReadingOf(p model.Pattern) string {
	switch {
	case p.IsQuery: // a query that was cut may have the parameter
		return fmt.Sprintf(`(?=.*+\n.*+\n\r(?:.*&%s[=&]|&.{%d}&))`, urlpath.QuoteLiteral(p.Name), maxQueryBytes+1)
	case p.Expression == "":
		return "(?=" + toHeader(p.Name) + ")"
	}
	return fmt.Sprintf(`(?=%s(?!%s)%s\r)`, toHeader(p.Name), longValue, p.Expression)
}

// anyReadingOfPattern returns the lookahead for a request that an application may take for a match. It evaluates only one
// value, so a repeated header, another spelling of its name and a value that is too long all count as a match.
func anyReadingOfPattern(p model.Pattern) string {
	if p.IsQuery {
		return routersReadingOf(p)
	}

	spelling := anySpellingOf(p.Name)
	return fmt.Sprintf(`(?=%s|(?s:.*)\n(?!%s)%[3]s|%s(?:%s|(?s:.*)\n%[3]s))`,
		routersReadingOf(p), urlpath.QuoteLiteral(p.Name+": "), spelling, toHeader(p.Name), longValue)
}

// tooLongFor returns the lookaheads for a request that may meet some conditions, but has a value that is too long to
// evaluate. It returns "" if they have no expression.
func tooLongFor(conditions *model.Conditions) string {
	var anyIsLong []string
	for _, p := range conditions.Patterns {
		if p.Expression != "" {
			anyIsLong = append(anyIsLong, toHeader(p.Name)+longValue)
		}
	}

	if len(anyIsLong) == 0 {
		return ""
	}
	return patternOf(conditions.WithoutExpressions()) + "(?=" + strings.Join(anyIsLong, "|") + ")"
}

// patternSuffix separates a name from the digest of its pattern. No name has an escaped question mark.
const patternSuffix = "%3F"

// encodePatterns is encodeConditions for the readers of a scan. Each pattern appears as a name of its own, which ends
// with a digest, because it excludes no other condition for the same header.
func encodePatterns(c *model.Conditions) (text string) {
	if !c.HasPatterns() {
		return ""
	}

	for _, p := range c.Patterns {
		name := strings.ReplaceAll(url.PathEscape(p.Name), "&", "%26") + patternSuffix + model.Digest(p.Expression)
		if p.IsQuery {
			text += queryMark + name + "=yes" + conditionEnd
		} else {
			text += headerMark + name + ":%20yes" + conditionEnd
		}
	}
	return text
}
