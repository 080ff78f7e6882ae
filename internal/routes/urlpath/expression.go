package urlpath

import (
	"errors"
	"fmt"
	"regexp"
	"regexp/syntax"
	"slices"
	"strconv"
	"strings"
	"unicode"
)

// HAProxy matches expressions with PCRE, which backtracks, and treats an evaluation that reaches a limit as no match.
// The grammar and the limits in this file keep every evaluation far below PCRE's limits.
const (
	maxExpressionBytes = 512
	// maxGroups is below PCRE's limit for nested parentheses.
	maxGroups = 64
	// maxCaptures is the number of groups that HAProxy can refer to.
	maxCaptures = 9
	// maxExpressionSteps bounds the backtracking of one expression on the longest path that it accepts.
	maxExpressionSteps = 300_000
	// lookaheadName marks a negative lookahead as a named group, because Go's parser does not know lookaheads.
	lookaheadName = "negative_lookahead"
)

// pathLimits are the possible values of Expression.MaxPathBytes.
var pathLimits = []int{4096, 1024, 256}

// Expression is a path that is a regular expression. It matches the start of a decoded path.
type Expression struct {
	// Pattern is printed from the parsed source. It has no white space, and is safe to append to another pattern.
	Pattern string
	// LinePattern is Pattern for a text of several lines. It matches a newline only with a dot or a negated class.
	LinePattern string
	// Prefix is the common prefix of Starts, in lower case. Compare it with a path plus a final slash: /app$ matches
	// /app, and its Prefix is /app/.
	Prefix string
	// Starts are literal prefixes, one of which begins every match. For /(api|web)/.*, they are /api/ and /web/,
	// and Prefix is /.
	Starts   []string
	captures []*syntax.Regexp
	// Steps bounds the work for a path of up to MaxPathBytes. If MaxPathBytes is 0, the work does not depend on the path.
	Steps, MaxPathBytes int
	// IsCatchAll is true for the usual ways to match everything below a prefix, such as /app(/|$)(.*).
	// It depends only on the form of the source, so it is also true for /app$, and for /app parsed as exact.
	IsCatchAll bool
}

// catchAllSource matches a plain prefix followed only by (/|$), ($|/), .*, .+, slashes, parentheses and question marks.
// The anchors ^ and $ are optional.
var catchAllSource = regexp.MustCompile(`^\^?[\w/.~(-]*(?:/\|\$\)|\$\|/\)|[()/?]|\.[*+])*\$?$`)

// ParseExpression validates an expression. If exact is true, it must match the whole path.
//
// The source is never copied to HAProxy. It is parsed with Go's parser, and the syntax tree is then walked three ways:
// expressionPrinter prints it for PCRE, startsOf finds its literal prefixes, and worstCaseSteps estimates its cost.
func ParseExpression(source string, exact bool) (*Expression, error) {
	tree, err := parseTree(source)
	if err != nil {
		return nil, err
	}
	return newExpression(source, tree, exact)
}

// ParseWholePath is ParseExpression for an expression that must match the whole path. Its Pattern matches a newline only
// with a dot or a negated class.
//
// A final .* replaces the end anchor. It matches the same paths, but the matcher need not backtrack to reach the end.
func ParseWholePath(source string) (*Expression, error) {
	tree, err := parseTree(source)
	if err != nil {
		return nil, err
	}
	if !removeNewlines(tree) {
		return nil, errors.New("the regular expression has a newline, which no path has; remove it")
	}

	if last := len(tree.Sub) - 1; tree.Op == syntax.OpConcat && tree.Sub[last].Op == syntax.OpEndText {
		tree.Sub = tree.Sub[:last]
	}
	return newExpression(source, tree, !endsWithAnything(tree))
}

func endsWithAnything(re *syntax.Regexp) bool {
	if re.Op == syntax.OpConcat || re.Op == syntax.OpCapture && re.Name != lookaheadName {
		return endsWithAnything(re.Sub[len(re.Sub)-1])
	}
	return re.Op == syntax.OpStar && re.Sub[0].Op == syntax.OpAnyChar
}

// removeNewlines removes the newline from classes such as \s. It returns false if a literal has one.
func removeNewlines(re *syntax.Regexp) bool {
	isNegated := len(re.Rune) > 0 && re.Rune[len(re.Rune)-1] == unicode.MaxRune
	if re.Op == syntax.OpCharClass && !isNegated {
		var ranges []rune
		for pair := range slices.Chunk(re.Rune, 2) {
			if pair[0] < '\n' {
				ranges = append(ranges, pair[0], min(pair[1], '\n'-1))
			}
			if pair[1] > '\n' {
				ranges = append(ranges, max(pair[0], '\n'+1), pair[1])
			}
		}

		re.Rune = ranges
	}

	hasNewline := re.Op == syntax.OpLiteral && slices.Contains(re.Rune, '\n')
	return !hasNewline && !slices.ContainsFunc(re.Sub, func(sub *syntax.Regexp) bool { return !removeNewlines(sub) })
}

func parseTree(source string) (*syntax.Regexp, error) {
	if len(source) > maxExpressionBytes {
		return nil, fmt.Errorf("the regular expression is longer than %d bytes; split it into several paths", maxExpressionBytes)
	}
	text := strings.ReplaceAll(source, "(?!", "(?P<"+lookaheadName+">")
	tree, err := syntax.Parse(text, syntax.Perl|syntax.DotNL)
	// The counts differ if a "(?!" was no lookahead, as in [(?!], or if the source uses lookaheadName itself.
	if err != nil || strings.Count(strings.Join(tree.CapNames(), " "), lookaheadName) != strings.Count(source, "(?!") {
		return nil, errors.New("the regular expression is invalid or unsupported; use RE2 syntax")
	}
	return tree, nil
}

func newExpression(source string, tree *syntax.Regexp, exact bool) (*Expression, error) {
	if exact {
		tree = &syntax.Regexp{Op: syntax.OpConcat, Sub: []*syntax.Regexp{tree, {Op: syntax.OpEndText}}}
	}

	var p expressionPrinter
	p.print(tree)
	if p.err != nil {
		return nil, p.err
	}

	e := &Expression{Pattern: p.String(), captures: p.captures, IsCatchAll: catchAllSource.MatchString(source)}
	if strings.Count(e.Pattern, "(") > maxGroups || len(e.Pattern) > 4*maxExpressionBytes {
		return nil, errors.New("the regular expression has too many groups or classes; split it into several paths")
	}

	e.Starts, _ = startsOf(tree)
	e.Prefix = CleanPrefix(CommonPrefix(e.Starts))
	if err := e.limitWork(tree); err != nil {
		return nil, err
	}

	var line expressionPrinter
	canMatch := removeNewlines(tree)
	line.print(tree)
	e.LinePattern = line.String()
	if !canMatch || line.err != nil {
		e.LinePattern = "(?!)" // no path has a newline
	}
	return e, nil
}

// limitWork sets Steps and MaxPathBytes. If the work is the same for an empty and a long path, paths need no limit.
// Otherwise it takes the highest of pathLimits that keeps the work below maxExpressionSteps.
func (e *Expression) limitWork(tree *syntax.Regexp) error {
	if steps := worstCaseSteps(tree, 0); steps < maxExpressionSteps && steps == worstCaseSteps(tree, pathLimits[0]) {
		e.Steps = steps
		return nil
	}

	for _, limit := range pathLimits {
		e.Steps = worstCaseSteps(tree, limit)
		e.MaxPathBytes = limit
		if e.Steps < maxExpressionSteps {
			return nil
		}
	}
	return errors.New("the regular expression can backtrack too much; replace .* with [^/]* where it stands for one segment")
}

// expressionPrinter prints a syntax tree for PCRE, and rejects what is not in the grammar.
type expressionPrinter struct {
	strings.Builder
	captures []*syntax.Regexp
	err      error
}

func (p *expressionPrinter) print(re *syntax.Regexp) {
	switch re.Op {
	case syntax.OpEmptyMatch:
	case syntax.OpBeginText:
		// The pattern is anchored behind its host anyway.
		if p.Len() > 0 {
			p.err = errors.New("the regular expression has a ^ after its start; remove it")
		}
	case syntax.OpEndText:
		p.WriteString("$")
	case syntax.OpWordBoundary:
		p.WriteString(`\b`)
	case syntax.OpAnyChar, syntax.OpAnyCharNotNL:
		p.WriteString(".")
	case syntax.OpLiteral:
		if re.Flags&syntax.FoldCase != 0 {
			p.WriteString("(?i:" + QuoteLiteral(string(re.Rune)) + ")")
		} else {
			p.WriteString(QuoteLiteral(string(re.Rune)))
		}
	case syntax.OpCharClass:
		p.printClass(re.Rune)
	case syntax.OpConcat:
		for _, sub := range re.Sub {
			p.print(sub)
		}
	case syntax.OpAlternate:
		p.printGroup("(?:", re)
	case syntax.OpCapture:
		p.printCapture(re)
	case syntax.OpQuest, syntax.OpStar, syntax.OpPlus, syntax.OpRepeat:
		p.printRepetition(re)
	default:
		p.err = errors.New("the regular expression has an unsupported assertion; remove it")
	}
}

func (p *expressionPrinter) printCapture(re *syntax.Regexp) {
	switch {
	case re.Name == lookaheadName:
		p.printGroup("(?!", re.Sub[0])
	case len(p.captures) < maxCaptures:
		p.captures = append(p.captures, re)
		p.printGroup("(", re.Sub[0])
	default:
		p.printGroup("(?:", re.Sub[0])
	}
}

func (p *expressionPrinter) printGroup(open string, re *syntax.Regexp) {
	p.WriteString(open)
	alternatives := []*syntax.Regexp{re}
	if re.Op == syntax.OpAlternate {
		alternatives = re.Sub
	}

	for i, sub := range alternatives {
		if i > 0 {
			p.WriteString("|")
		}

		p.print(sub)
	}

	p.WriteString(")")
}

// printRepetition repeats only single characters, because each repetition of a group takes space on PCRE's stack.
func (p *expressionPrinter) printRepetition(re *syntax.Regexp) {
	sub := re.Sub[0]
	switch {
	case !isCharacter(sub) && re.Op != syntax.OpQuest:
		p.err = errors.New("the regular expression repeats a group; repeat a character class such as [a-z/] instead")
	case !isCharacter(sub):
		p.printGroup("(?:", sub)
	case sub.Op == syntax.OpLiteral && sub.Flags&syntax.FoldCase != 0:
		p.WriteString("[" + QuoteLiteral(string(sub.Rune)+strings.ToLower(string(sub.Rune))) + "]")
	default:
		p.print(sub)
	}

	switch {
	case re.Op == syntax.OpQuest:
		p.WriteString("?")
	case re.Op == syntax.OpStar:
		p.WriteString("*")
	case re.Op == syntax.OpPlus:
		p.WriteString("+")
	case re.Max < 0:
		p.WriteString("{" + strconv.Itoa(re.Min) + ",}")
	default:
		p.WriteString("{" + strconv.Itoa(re.Min) + "," + strconv.Itoa(re.Max) + "}")
	}

	if re.Flags&syntax.NonGreedy != 0 {
		p.WriteString("?")
	}
}

// printClass keeps a negated class negated. Written as ranges, [^a] would contain A, and would then match a too,
// because matching ignores case.
func (p *expressionPrinter) printClass(ranges []rune) {
	p.WriteString("[")
	if len(ranges) > 0 && ranges[len(ranges)-1] == unicode.MaxRune {
		p.WriteString("^")
		// The parser stores [^a] as the ranges 0 to a-1 and a+1 to MaxRune. Turn the ranges into the gaps between them.
		// Prepending -1 pairs the end of each range with the start of the next: (-1, 0) and (a-1, a+1). Shrinking each
		// pair by one at both ends gives (0, -1), which is empty and skipped below, and (a, a).
		ranges = slices.Concat([]rune{-1}, ranges[:len(ranges)-1])
		for i := 0; i < len(ranges); i += 2 {
			ranges[i]++
			ranges[i+1]--
		}
	}

	start := p.Len()
	for pair := range slices.Chunk(ranges, 2) {
		first := pair[0]
		last := pair[1]
		isCaseVariant := first == last && (first == '\u017f' || first == '\u212a') // (?i) adds these for s and k
		if first > last || isCaseVariant {
			continue
		}
		if last > unicode.MaxASCII {
			p.err = errors.New("the regular expression has a character class that is not ASCII; use [^/] instead")
			continue
		}

		p.WriteString(QuoteLiteral(string(first)))
		if last > first {
			p.WriteString("-" + QuoteLiteral(string(last)))
		}
	}

	if p.Len() == start && p.err == nil {
		p.err = errors.New("the regular expression has an empty character class; remove it")
	}

	p.WriteString("]")
}

func isCharacter(re *syntax.Regexp) bool {
	if re.Op == syntax.OpLiteral {
		return len(re.Rune) == 1 && re.Rune[0] <= unicode.MaxASCII
	}
	return re.Op == syntax.OpAnyChar || re.Op == syntax.OpAnyCharNotNL || re.Op == syntax.OpCharClass
}

// QuoteLiteral returns a pattern that matches the bytes of text, also within a character class.
func QuoteLiteral(text string) string {
	var out strings.Builder
	for _, c := range []byte(text) {
		switch {
		case c == '.' || c == '-':
			out.Write([]byte{'\\', c})
		case isUnreserved(c) || c == '/':
			out.WriteByte(c)
		default:
			fmt.Fprintf(&out, `\x%02x`, c)
		}
	}
	return out.String()
}

// maxStarts bounds the result of startsOf.
const maxStarts = 16

// startsOf returns prefixes such that every match begins with one of them. complete is true if they are whole matches, so
// that the starts of what follows re can be appended. The end of the path counts as a slash: /app$ gives /app/.
func startsOf(re *syntax.Regexp) (starts []string, complete bool) {
	switch re.Op {
	case syntax.OpEmptyMatch, syntax.OpBeginText, syntax.OpWordBoundary:
		return []string{""}, true
	case syntax.OpLiteral:
		return []string{string(re.Rune)}, true
	case syntax.OpEndText:
		return []string{"/"}, false
	case syntax.OpCapture:
		if re.Name == lookaheadName {
			return []string{""}, true
		}
		return startsOf(re.Sub[0])
	case syntax.OpConcat:
		return startsOfSequence(re.Sub)
	case syntax.OpAlternate:
		complete = true
		for _, sub := range re.Sub {
			more, whole := startsOf(sub)
			starts = append(starts, more...)
			complete = complete && whole
		}

		if len(starts) > maxStarts {
			return []string{CommonPrefix(starts)}, false
		}
		return starts, complete
	default:
		return []string{""}, false
	}
}

func startsOfSequence(parts []*syntax.Regexp) (starts []string, complete bool) {
	starts = []string{""}
	for _, part := range parts {
		next, whole := startsOf(part)
		if len(starts)*len(next) > maxStarts {
			return starts, false
		}

		var longer []string
		for _, start := range starts {
			for _, text := range next {
				longer = append(longer, start+text)
			}
		}

		if !whole {
			return longer, false
		}

		starts = longer
	}
	return starts, true
}

// CommonPrefix returns the longest common prefix of texts, which must not be empty.
func CommonPrefix(texts []string) string {
	prefix := texts[0]
	for _, other := range texts[1:] {
		for !strings.HasPrefix(other, prefix) {
			prefix = prefix[:len(prefix)-1]
		}
	}
	return prefix
}

var repeatedSlashes = regexp.MustCompile(`//+`)

// CleanPrefix returns the start of a decoded path in the form in which prefixes are compared.
func CleanPrefix(prefix string) string {
	return repeatedSlashes.ReplaceAllString("/"+Lower(prefix), "/")
}

// Lower converts only ASCII letters to lower case, as HAProxy does.
func Lower(text string) string {
	out := []byte(text)
	for i, c := range out {
		if 'A' <= c && c <= 'Z' {
			out[i] = c - 'A' + 'a'
		}
	}
	return string(out)
}

// Groups returns the number of groups that a rewrite can refer to.
func (e *Expression) Groups() int { return len(e.captures) }

// GroupStarts is like Starts, but for one group. The first group is 0.
func (e *Expression) GroupStarts(group int) []string {
	starts, _ := startsOf(e.captures[group])
	return starts
}

// MarshalText returns the pattern.
func (e *Expression) MarshalText() ([]byte, error) { return []byte(e.Pattern), nil }
