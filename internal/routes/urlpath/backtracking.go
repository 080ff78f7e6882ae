package urlpath

import (
	"math"
	"regexp/syntax"
	"slices"
	"unicode"
)

// This file estimates the worst-case work of a backtracking matcher such as PCRE. It walks an expression from its end to
// its start, because the cost of a repetition depends on what follows it.

// remainder describes the part of an expression from some point to its end.
type remainder struct {
	// steps bounds the work of one attempt to match it. It saturates at maxExpressionSteps.
	steps int
	// first has the characters with which a match can start. rejectSteps bounds the work if the text starts with any
	// other character.
	first       characters
	rejectSteps int
	// The matcher never backtracks out of a remainder that alwaysMatches.
	alwaysMatches bool
}

// worstCaseSteps bounds the work of matching the whole expression against a path.
func worstCaseSteps(tree *syntax.Regexp, pathBytes int) int {
	end := remainder{alwaysMatches: true}
	return prepend(tree, end, pathBytes).steps
}

// prepend returns the remainder that consists of re followed by rest.
// re must be in the grammar of expressionPrinter.
func prepend(re *syntax.Regexp, rest remainder, pathBytes int) remainder {
	switch re.Op {
	case syntax.OpEmptyMatch, syntax.OpBeginText: // these add no work
	case syntax.OpConcat:
		for _, sub := range slices.Backward(re.Sub) {
			rest = prepend(sub, rest, pathBytes)
		}
	case syntax.OpCapture:
		if re.Name != lookaheadName {
			return prepend(re.Sub[0], rest, pathBytes)
		}

		// This group stands for a negative lookahead. The matcher tries both it and rest at the same position, as in a
		// choice. The lookahead can reject the text.
		rest = either(rest, prepend(re.Sub[0], remainder{steps: 1, rejectSteps: 1}, pathBytes))
		rest.alwaysMatches = false
	case syntax.OpAlternate:
		var all remainder
		for _, sub := range re.Sub {
			all = either(all, prepend(sub, rest, pathBytes))
		}

		rest = all
	case syntax.OpQuest:
		rest = either(rest, prepend(re.Sub[0], rest, pathBytes))
	case syntax.OpStar, syntax.OpPlus, syntax.OpRepeat:
		rest = prependRepetition(re, rest, pathBytes)
	case syntax.OpEndText:
		rest = remainder{steps: 1 + rest.rejectSteps, rejectSteps: 1}
	case syntax.OpWordBoundary:
		rest = remainder{steps: 1 + rest.steps, rejectSteps: 1 + rest.rejectSteps, first: rest.first}
	default: // a literal, a character class or a dot
		rest = remainder{steps: 1 + len(re.Rune)/8 + rest.steps, rejectSteps: 1, first: firstCharacters(re)}
	}

	rest.steps = min(rest.steps, maxExpressionSteps)
	rest.rejectSteps = min(rest.rejectSteps, maxExpressionSteps)
	return rest
}

// either returns the remainder for a choice between a and b. If they start with different characters, one fails at
// once.
func either(a, b remainder) remainder {
	out := remainder{
		steps:         a.steps + b.steps,
		rejectSteps:   a.rejectSteps + b.rejectSteps,
		first:         a.first.union(b.first),
		alwaysMatches: a.alwaysMatches || b.alwaysMatches,
	}
	if !a.first.overlaps(b.first) {
		out.steps = max(a.steps+b.rejectSteps, b.steps+a.rejectSteps)
	}
	return out
}

// prependRepetition handles a repeated character. Whenever rest fails, the matcher retries it with another
// number of repetitions.
func prependRepetition(re *syntax.Regexp, rest remainder, pathBytes int) remainder {
	out := remainder{first: firstCharacters(re.Sub[0]), rejectSteps: 1}
	retries := pathBytes
	if re.Op == syntax.OpRepeat && re.Max >= 0 {
		retries = re.Max - re.Min
	}

	out.steps = 1 + re.Min + rest.steps
	if !rest.alwaysMatches {
		// In [a-z]+/x, each retry fails at its first character. In .+/x, each retry may run all of the rest.
		stepsPerRetry := rest.rejectSteps
		if out.first.overlaps(rest.first) {
			stepsPerRetry = rest.steps
		}

		out.steps += retries * (1 + stepsPerRetry)
	}

	mayMatchEmpty := re.Op != syntax.OpPlus && re.Min == 0
	if mayMatchEmpty {
		out.first = out.first.union(rest.first)
		out.rejectSteps += rest.rejectSteps
		out.alwaysMatches = rest.alwaysMatches
	}
	return out
}

// characters is a bit set of lower-case ASCII characters. Bit 127 also stands for all bytes that are not ASCII.
type characters [2]uint64

func (c characters) union(other characters) characters {
	return characters{c[0] | other[0], c[1] | other[1]}
}

func (c characters) overlaps(other characters) bool { return c[0]&other[0] != 0 || c[1]&other[1] != 0 }

// firstCharacters returns the characters with which a literal, a class or a dot can start.
func firstCharacters(re *syntax.Regexp) (set characters) {
	var ranges []rune
	switch re.Op {
	case syntax.OpLiteral:
		ranges = []rune{re.Rune[0], re.Rune[0]}
	case syntax.OpCharClass:
		ranges = re.Rune
	default:
		return characters{math.MaxUint64, math.MaxUint64}
	}

	for pair := range slices.Chunk(ranges, 2) {
		for c := min(pair[0], unicode.MaxASCII); c <= min(pair[1], unicode.MaxASCII); c++ {
			lower := unicode.ToLower(c)
			set[lower/64] |= 1 << (lower % 64)
		}
	}
	return set
}
