package parse

import (
	"errors"
	"fmt"
	"regexp/syntax"
	"strings"
	"unicode"
)

// This file translates a tenant's regular expression into one that HAProxy can safely run with PCRE. It handles
// auth-tls-match-cn, and also canary-by-header-pattern, whose header value takes the place of the certificate's subject.
//
// The expressions of all tenants share one map. To keep them apart, both the row and the text that HAProxy matches start
// with the ID of the client certificate policy:
//
//	annotation   CN=(alice|bob)
//	translation  .*?CN\x3d(?:alice|bob)
//	key of row   ^0123456789abcdef.*?CN\x3d(?:alice|bob)
//	matched text 0123456789abcdefCN=alice,O=Example
//
// PCRE backtracks, so an expression is refused if there are too many ways to try it.

const (
	// subjectIDBytes is the length of the policy's ID, which precedes a subject when it is matched.
	subjectIDBytes = 16
	// maxSubjectBytes is the length of the longest subject that the built-in template matches.
	maxSubjectBytes = 512
	// maxSubjectPatternBytes bounds an expression, and maxSubjectChoices the ways in which PCRE can try it at
	// one position. A tenant can issue a certificate with the worst subject for its own expression.
	maxSubjectPatternBytes = 1024
	maxSubjectChoices      = 2 * maxSubjectBytes
)

// subjectStart matches where a subject starts, which is after the policy's ID.
var subjectStart = fmt.Sprintf("(?<=^.{%d})", subjectIDBytes)

// subjectPattern translates the value of auth-tls-match-cn. The result is rebuilt from the syntax tree, because a copy of
// a value such as CN=a|.* would escape from the ID, and match the subjects of other policies.
func subjectPattern(value string) (string, error) {
	// ingress-nginx copies the value into its configuration, so users quote it.
	if n := len(value); n > 1 && value[0] == value[n-1] && strings.Contains(`"'`, value[:1]) {
		value = value[1 : n-1]
	}
	parsed := parseASCIIPattern(value)
	if parsed == nil || !strings.Contains(value, "CN=") {
		return "", fmt.Errorf("expected an ASCII regular expression of up to %d bytes that contains CN=", maxSubjectPatternBytes)
	}
	return searchPattern(parsed)
}

// parseASCIIPattern returns nil if an expression is invalid, too long or not ASCII.
func parseASCIIPattern(value string) *syntax.Regexp {
	if len(value) > maxSubjectPatternBytes || strings.ContainsFunc(value, func(r rune) bool { return r > unicode.MaxASCII }) {
		return nil
	}
	parsed, _ := syntax.Parse(value, syntax.Perl&^syntax.UnicodeGroups) // nil on error
	return parsed
}

// searchPattern returns a PCRE expression that finds parsed anywhere in a text.
func searchPattern(parsed *syntax.Regexp) (string, error) {
	pattern, choices := toPCRE(parsed)
	if choices > maxSubjectChoices || len(pattern) > 4*maxSubjectPatternBytes {
		return "", errors.New("the expression is too costly; use alternatives, and repeat at most one character or class")
	}
	return ".*?" + pattern, nil
}

// toPCRE converts a syntax tree to PCRE syntax. choices is the number of ways in which PCRE can try it at one position:
// alternatives add up, and the parts of a sequence multiply. It exceeds maxSubjectChoices for an unsupported
// expression.
func toPCRE(re *syntax.Regexp) (pattern string, choices int) {
	const unsupported = maxSubjectChoices + 1
	var parts []string

	// sum and product combine the choices of the subexpressions. Both are capped, so that they cannot overflow.
	sum := 0
	product := 1
	for _, sub := range re.Sub {
		part, n := toPCRE(sub)
		parts = append(parts, part)
		sum = min(sum+n, unsupported)
		product = min(product*n, unsupported)
	}

	switch re.Op {
	case syntax.OpLiteral:
		for _, r := range re.Rune {
			parts = append(parts, escapeForPCRE(r))
		}

		if re.Flags&syntax.FoldCase != 0 {
			return "(?i:" + strings.Join(parts, "") + ")", 1
		}
		return strings.Join(parts, ""), 1
	case syntax.OpCharClass:
		for i := 0; i < len(re.Rune); i += 2 {
			parts = append(parts, escapeForPCRE(re.Rune[i])+"-"+escapeForPCRE(re.Rune[i+1]))
		}
		return `[\xff` + strings.Join(parts, "") + "]", 1 // \xff keeps an empty class valid
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		return ".", 1
	case syntax.OpBeginText:
		return subjectStart, 1
	case syntax.OpEndText:
		return "$", 1
	case syntax.OpEmptyMatch, syntax.OpCapture, syntax.OpConcat:
		return strings.Join(parts, ""), product
	case syntax.OpAlternate:
		return "(?:" + strings.Join(parts, "|") + ")", sum
	case syntax.OpQuest:
		return "(?:" + parts[0] + ")?", sum + 1
	case syntax.OpStar, syntax.OpPlus, syntax.OpRepeat:
		sub := re.Sub[0]
		isOneLiteral := sub.Op == syntax.OpLiteral && len(sub.Rune) <= 1
		repeatsCharacter := isOneLiteral || sub.Op == syntax.OpCharClass || parts[0] == "."
		if !repeatsCharacter {
			return "", unsupported
		}
		if re.Op == syntax.OpPlus {
			return parts[0] + "+", maxSubjectBytes
		}
		if re.Op == syntax.OpStar || re.Max < 0 {
			return fmt.Sprintf("%s{%d,}", parts[0], re.Min), maxSubjectBytes
		}
		return fmt.Sprintf("%s{%d,%d}", parts[0], re.Min, re.Max), re.Max - re.Min + 1
	default:
		return "", unsupported
	}
}

// escapeForPCRE escapes all but letters and digits. A subject is ASCII, so \xff stands for all other characters.
func escapeForPCRE(r rune) string {
	if r <= unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r)) {
		return string(r)
	}
	return fmt.Sprintf(`\x%02x`, min(r, 0xff))
}
