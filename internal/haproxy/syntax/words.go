package syntax

import (
	"slices"
	"strings"
)

var sectionKeywords = []string{
	"acme", "backend", "cache", "crt-store", "defaults", "fcgi-app", "frontend", "global", "healthcheck", "http-errors", "listen",
	"log-forward", "log-profile", "mailers", "peers", "program", "resolvers", "ring", "traces", "userlist",
}

// StartsSection reports whether a line that begins with keyword starts a section.
func StartsSection(keyword string) bool { return slices.Contains(sectionKeywords, keyword) }

// Keyword returns the first word of a line as it is written, or "" for a blank line or a comment. It does not allocate.
func Keyword(line string) string {
	for word := range strings.FieldsSeq(line) {
		keyword, _, _ := strings.Cut(word, "#")
		return keyword
	}
	return ""
}

// Words returns the words of a line, with quotation marks and escapes resolved. It does not expand variables.
func Words(line string) []string {
	var words []string
	Scan(line, KeepVariable, func(word string) { words = append(words, word) })
	return words
}

// Fields removes the comment of a line and splits the rest at all whitespace. Unlike Words, it keeps quotation marks
// and escapes, for callers that repeat the text or accept only plain words.
func Fields(line string) []string {
	if strings.Contains(line, "#") {
		line = Scan(line, KeepVariable, nil)
	}
	return strings.Fields(line)
}

// KeepVariable is an expand function for Scan that leaves a variable as it is written.
func KeepVariable(text string) (value string, length int) {
	if !strings.HasPrefix(text, "${") {
		return "$", 1
	}
	// A quotation mark in the default value does not end the string.
	end := strings.IndexByte(text, '}')
	if end < 0 {
		return text, len(text) // HAProxy rejects the line
	}
	return text[:end+1], end + 1
}
