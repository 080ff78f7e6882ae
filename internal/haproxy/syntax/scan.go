// Package syntax reads a line of a configuration or a crt-list as HAProxy does. The package is pure.
package syntax

import (
	"strconv"
	"strings"
)

// Scan resolves the quotation marks, escapes and environment variables of a line, and passes each non-empty word to
// emit, which may be nil. A word can share the memory of line. Scan returns the line without its comment.
//
// HAProxy expands variables only inside double quotes. There, expand receives the rest of the line from each "$". It
// returns the value and the number of bytes that the value replaces, which must be at least 1.
func Scan(line string, expand func(text string) (value string, length int), emit func(word string)) string {
	word := make([]byte, 0, 256)
	var quote byte // the open quotation mark, or 0
	endWord := func() {
		if emit != nil && len(word) > 0 {
			emit(string(word))
		}

		word = word[:0]
	}
	for i := 0; i < len(line); i++ {
		if quote == 0 && len(word) == 0 {
			// Most words need no copy.
			if length := plainWordLength(line[i:]); length > 0 {
				if emit != nil {
					emit(line[i : i+length])
				}

				i += length - 1
				continue
			}
		}

		switch c := line[i]; {
		case c == quote && c != 0:
			quote = 0
		case quote == '\'':
			word = append(word, c)
		case c == '\\':
			value, length := unescape(line[i:], quote == '"')
			word = append(word, value)
			i += length - 1
		case quote == '"' && c == '$':
			value, length := expand(line[i:])
			word = append(word, value...)
			i += length - 1
		case quote != 0:
			word = append(word, c)
		case c == '"' || c == '\'':
			quote = c
		case c == '#':
			line = line[:i] // drops the comment, which also ends the loop
		case isSpace(c):
			endWord()
		default:
			word = append(word, c)
		}
	}

	endWord()
	return line
}

// plainWordLength returns the length of the word with which text starts, or 0 if that has a character with a special meaning.
func plainWordLength(text string) int {
	for i := range len(text) {
		switch c := text[i]; {
		case c > '\'' && c != '\\':
		case isSpace(c):
			return i
		case c == '"', c == '\'', c == '#', c == '\\':
			return 0
		}
	}
	return len(text)
}

// unescape returns the value and the length of the escape sequence at the start of text.
func unescape(text string, inDoubleQuotes bool) (value byte, length int) {
	if len(text) >= 4 && text[1] == 'x' {
		if code, err := strconv.ParseUint(text[2:4], 16, 8); err == nil {
			return byte(code), 4
		}
	}

	// Outside double quotes, "$" has no special meaning, so "\$" is no escape sequence and keeps its backslash.
	if len(text) >= 2 && (text[1] != '$' || inDoubleQuotes) {
		// The second string has the value of each escape character at the same index.
		if at := strings.IndexByte(` #\'"$rnt`, text[1]); at >= 0 {
			return " #\\'\"$\r\n\t"[at], 2
		}
	}
	return '\\', 1
}

func isSpace(c byte) bool { return c == ' ' || ('\t' <= c && c <= '\r') }
