package display

import (
	"fmt"
	"regexp"
	"strings"
	"time"
)

// CommandLabel marks a command, which is never wrapped so that it can be copied.
const CommandLabel = "run"

// ScreenWidth is the column at which text is wrapped.
const ScreenWidth = 80

// defaultIndent is the column at which the text after a label starts.
const defaultIndent = 13

// Wrap writes a label followed by text that is wrapped at ScreenWidth. Long words are not split,
// so that they can be copied.
func Wrap(out *strings.Builder, label, text string) { WrapAt(out, defaultIndent, label, text) }

// WrapAt is like Wrap, but starts the text in the given column.
func WrapAt(out *strings.Builder, indent int, label, text string) {
	fmt.Fprintf(out, "  %-*s", indent-2, label)
	column := indent
	for i, word := range strings.Fields(text) {
		if i > 0 && label != CommandLabel && column+1+len(word) > ScreenWidth {
			out.WriteString("\n" + strings.Repeat(" ", indent))
			column = indent
		} else if i > 0 {
			out.WriteByte(' ')
			column++
		}

		out.WriteString(word)
		column += len(word)
	}

	out.WriteByte('\n')
}

// LongDigest matches a file digest, including one that is part of an object name. Group 2 is its first eight digits.
var LongDigest = regexp.MustCompile(`"?([a-z0-9-]+:)?([0-9a-fA-F]{8})[0-9a-fA-F]{24,}"?`)

// FormatTime formats a time in UTC, with whole seconds.
func FormatTime(t time.Time) string { return t.UTC().Format(time.RFC3339) }
