// Package textutil prepares text for messages.
package textutil

import (
	"regexp"
	"strings"
	"unicode"
)

// Truncate shortens text to at most limit bytes, including a trailing ellipsis. limit must be at
// least 3. The result is always valid UTF-8, as the Kubernetes API requires.
func Truncate(text string, limit int) string {
	text = strings.ToValidUTF8(text, "?")
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-len("…")], "") + "…"
}

// Printable replaces each character that is not printable with a question mark.
func Printable(text string) string {
	return strings.Map(func(r rune) rune {
		if unicode.IsPrint(r) {
			return r
		}
		return '?'
	}, text)
}

var localAddress = regexp.MustCompile(`\b(tcp[46]?|udp[46]?) \S+->`)

// WithoutLocalAddress removes the client side of a connection from an error message. Its port differs for every
// attempt, which would make each failure look like a new one.
func WithoutLocalAddress(text string) string { return localAddress.ReplaceAllString(text, "$1 ") }
