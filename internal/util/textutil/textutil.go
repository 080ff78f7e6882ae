// Package textutil prepares text for messages.
package textutil

import (
	"fmt"
	"regexp"
	"slices"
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

// IsAlphanumeric reports whether r is an ASCII letter or digit.
func IsAlphanumeric(r rune) bool {
	return r <= unicode.MaxASCII && (unicode.IsLetter(r) || unicode.IsDigit(r))
}

// AndMore returns the end of a list from which items were omitted, such as "and 3 more".
func AndMore(omitted int) string { return fmt.Sprintf("and %d more", omitted) }

// Abridge returns a copy of the first limit items, followed by AndMore if that is fewer than total. total may exceed
// len(items) if the caller has only the start of a list.
func Abridge(items []string, limit, total int) []string {
	listed := slices.Clone(items[:min(len(items), limit)])
	if total > len(listed) {
		return append(listed, AndMore(total-len(listed)))
	}
	return listed
}

// List formats the first limit items and counts the others, as in "a, b and 3 more".
func List[T any](items []T, limit int) string { return PartialList(items, limit, len(items)) }

// PartialList is like List for a caller that has only the first of total items.
func PartialList[T any](items []T, limit, total int) string {
	var names []string
	for _, item := range items[:min(len(items), limit)] {
		names = append(names, fmt.Sprint(item))
	}
	text := strings.Join(names, ", ")
	if total > len(names) {
		text += " " + AndMore(total-len(names))
	}
	return text
}

var localAddress = regexp.MustCompile(`\b(tcp[46]?|udp[46]?) \S+->`)

// WithoutLocalAddress removes the client side of a connection from an error message. Its port differs for every
// attempt, which would make each failure look like a new one.
func WithoutLocalAddress(text string) string { return localAddress.ReplaceAllString(text, "$1 ") }
