package render

import (
	"bytes"
	"iter"
	"path"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
)

// This file enforces the limits that HAProxy does not check itself, for any template. Beyond them, "haproxy -c" passes, but
// one tenant's text can take the requests of another. Package routes refuses such text earlier, path by path.

// maxLineBytes is the longest line that HAProxy reads as one entry of a map or list file. It parses the remainder as a
// separate entry. tune.bufsize does not change this, because it takes effect after the files are read.
const maxLineBytes = 16382

// fileLimits are the limits for the lines of one file. They depend on how the configuration uses it.
type fileLimits struct {
	isLineBased bool
	// isSPOE is true for the configuration of an SPOE filter, which can have ACLs of its own.
	isSPOE bool
	uses   []syntax.Patterns
}

// limitsOf finds the uses of a file in the configuration, and in those of files that HAProxy reads as an SPOE configuration
// or as a log format.
func limitsOf(file string, isMap bool, configuration []byte, files map[string][]byte) fileLimits {
	limits := fileLimits{isLineBased: isMap}
	name := path.Base(file)
	addUses := func(text []byte, patternsOf func(line string) []syntax.Patterns) {
		for line := range strings.Lines(string(text)) {
			if strings.Contains(line, name) {
				limits.uses = append(limits.uses, slices.DeleteFunc(patternsOf(line), func(p syntax.Patterns) bool { return !p.Loads(file) })...)
			}
		}
	}

	addUses(configuration, syntax.PatternsOf)
	for keyword, included := range inclusionsOf(configuration) {
		switch keyword {
		case "crt-list":
			limits.isLineBased = limits.isLineBased || included == file
		case "config":
			limits.isSPOE = limits.isSPOE || included == file
			addUses(files[included], syntax.PatternsOf)
		case "lf-file":
			addUses(files[included], syntax.MapsOf)
		}
	}

	limits.isLineBased = limits.isLineBased || len(limits.uses) > 0
	return limits
}

// includingKeywords are followed by the path of a file that HAProxy parses.
var includingKeywords = []string{"crt-list", "config", "lf-file"}

// inclusionsOf yields each of includingKeywords in a configuration, with its path.
func inclusionsOf(configuration []byte) iter.Seq2[string, string] {
	return func(yield func(keyword, file string) bool) {
		for line := range strings.Lines(string(configuration)) {
			if !slices.ContainsFunc(includingKeywords, func(keyword string) bool { return strings.Contains(line, keyword) }) {
				continue
			}

			words := syntax.Words(line)
			for at := 1; at < len(words); at++ {
				if slices.Contains(includingKeywords, words[at-1]) && !yield(words[at-1], path.Clean(words[at])) {
					return
				}
			}
		}
	}
}

func (l fileLimits) validate(line string) *Error {
	if l.isLineBased && len(line) > maxLineBytes {
		return beyondLimit(line, "the line has %d bytes, which exceeds HAProxy's limit of %d", len(line), maxLineBytes)
	}
	if strings.HasPrefix(line, "#") {
		return nil
	}
	if l.isSPOE {
		return validateInlineKeys(line)
	}

	for _, use := range l.uses {
		key := strings.TrimLeft(strings.TrimSuffix(line, "\r"), " \t")
		if end := strings.IndexAny(key, " \t"); use.HasValues && end >= 0 {
			key = key[:end]
		}
		if problem := validateKey(key, use); problem != nil {
			return problem
		}
	}
	return nil
}

// validateInlineKeys checks the patterns that a line of the configuration spells out.
func validateInlineKeys(line string) *Error {
	if len(line) <= syntax.MaxKeyBytes {
		return nil
	}

	for _, p := range syntax.PatternsOf(line) {
		if problem := validateKey(p.Inline, p); problem != nil {
			return problem
		}
	}
	return nil
}

func validateKey(key string, use syntax.Patterns) *Error {
	if use.InTree && len(key) > syntax.MaxKeyBytes {
		return beyondLimit(key, "the key has %d bytes, but HAProxy matches at most %d reliably; shorten it", len(key), syntax.MaxKeyBytes)
	}
	return nil
}

// hasLongLine reports whether a line may exceed a limit.
func hasLongLine(content []byte) bool {
	for len(content) > syntax.MaxKeyBytes {
		end := bytes.LastIndexByte(content[:syntax.MaxKeyBytes+1], '\n')
		if end < 0 {
			return true
		}

		content = content[end+1:]
	}
	return false
}

func beyondLimit(value, format string, args ...any) *Error {
	problem := renderFailed(value, format, args...)
	problem.Reason = ReasonTooLarge
	return problem
}
