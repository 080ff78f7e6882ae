package render

import (
	"bytes"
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
	uses        []syntax.Patterns
}

func limitsOf(path string, isMap bool, configuration []byte) fileLimits {
	limits := fileLimits{isLineBased: isMap}
	isOfOtherFile := func(p syntax.Patterns) bool { return !strings.HasSuffix(p.File, path) }
	for line := range strings.Lines(string(configuration)) {
		if strings.Contains(line, path) {
			limits.uses = append(limits.uses, slices.DeleteFunc(syntax.PatternsOf(line), isOfOtherFile)...)
			limits.isLineBased = limits.isLineBased || len(limits.uses) > 0 || slices.Contains(syntax.Words(line), "crt-list")
		}
	}
	return limits
}

func (l fileLimits) validate(line string) *Error {
	if l.isLineBased && len(line) > maxLineBytes {
		return beyondLimit(line, "the line has %d bytes, which exceeds HAProxy's limit of %d", len(line), maxLineBytes)
	}
	if strings.HasPrefix(line, "#") {
		return nil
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
