package syntax

import (
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// CRTListSeparators end a word in a line of a crt-list. A crt-list has no quotation marks and no escapes.
const CRTListSeparators = " \t\n\v\f\r[]"

// CRTListLine tells HAProxy which certificate to serve for which hosts (the SNI filters):
//
//	ssl/shop.pem *.example.com !admin.example.com
//	ssl/api.pem [verify optional ca-file ssl/clients.crt] api.example.com
//
// The zero value is a blank line or a comment.
type CRTListLine struct {
	Certificate      string
	Options, Filters []string
	// Words has every word of the line, including those that HAProxy ignores or rejects.
	Words []string
	// misplacedBrackets means that the line has other brackets than one pair directly after the certificate.
	misplacedBrackets bool
}

// ParseCRTListLine splits a line of a crt-list as HAProxy does. HAProxy skips a line that starts with "#" or a
// carriage return. Anywhere else, "#" is part of a word.
func ParseCRTListLine(text string) CRTListLine {
	if strings.HasPrefix(text, "#") || strings.HasPrefix(text, "\r") {
		return CRTListLine{}
	}

	// 1. Split the line at the first pair of brackets.
	before, rest, isOpened := strings.Cut(text, "[")
	inside, after, isClosed := strings.Cut(rest, "]")
	words := appendCRTListWords(make([]string, 0, 2), before)
	optionsStart := len(words)
	words = appendCRTListWords(words, inside)
	optionsEnd := len(words)
	words = appendCRTListWords(words, after)
	if len(words) == 0 {
		return CRTListLine{}
	}

	// 2. Assign the words.
	line := CRTListLine{Certificate: words[0], Filters: words[1:], Words: words}
	hasOptions := isOpened && isClosed && optionsStart > 0
	if hasOptions {
		line.Options = words[optionsStart:optionsEnd]
		line.Filters = words[optionsEnd:]
	}

	brackets := strings.Count(text, "[") + strings.Count(text, "]")
	line.misplacedBrackets = brackets > 0 && (!hasOptions || optionsStart != 1 || brackets != 2)
	return line
}

// isCRTListSeparator is CRTListSeparators as a table, because each change parses a line for every certificate.
var isCRTListSeparator = tableOf(CRTListSeparators)

func tableOf(characters string) (table [256]bool) {
	for _, c := range []byte(characters) {
		table[c] = true
	}
	return table
}

func appendCRTListWords(words []string, text string) []string {
	for start := 0; start < len(text); start++ {
		end := start
		for end < len(text) && !isCRTListSeparator[text[end]] {
			end++
		}
		if end > start {
			words = append(words, text[start:end])
		}

		start = end
	}
	return words
}

// Option returns the argument of an option such as ca-file, or "".
func (l CRTListLine) Option(name string) string {
	if at := slices.Index(l.Options, name); at >= 0 && at+1 < len(l.Options) {
		return l.Options[at+1]
	}
	return ""
}

// IsPlain reports whether a line has only a certificate, the options that verify clients in the order in which HAProxy
// reports them, and filters that are hosts or wildcards. Other options can conflict with those of other lines, and
// the filter "*" selects a default certificate.
func (l CRTListLine) IsPlain() bool {
	for _, filter := range l.Filters {
		if !IsPlainPath(strings.TrimPrefix(strings.TrimPrefix(filter, "!"), "*.")) {
			return false
		}
	}
	return IsPlainPath(l.Certificate) && !l.misplacedBrackets && (len(l.Options) == 0 || verifiesClients(l.Options))
}

// verifiesClients reports whether options are "verify optional|required ca-file FILE [crl-file FILE]".
func verifiesClients(options []string) bool {
	if len(options) == 6 && options[4] == "crl-file" && IsPlainPath(options[5]) {
		options = options[:4]
	}
	return len(options) == 4 && options[0] == "verify" && (options[1] == "optional" || options[1] == "required") &&
		options[2] == "ca-file" && IsPlainPath(options[3])
}

// String returns a plain line as HAProxy reports it.
func (l CRTListLine) String() string {
	words := append(make([]string, 0, 4), l.Certificate)
	if len(l.Options) > 0 {
		words = append(words, "["+strings.Join(l.Options, " ")+"]")
	}
	return strings.Join(append(words, l.Filters...), " ")
}

var isPathCharacter = tableOf("ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_./-")

// IsPlainPath reports whether a path is safe as a CLI argument without escaping.
func IsPlainPath(path string) bool {
	for i := range len(path) {
		if !isPathCharacter[path[i]] {
			return false
		}
	}
	return path != "" && textutil.IsAlphanumeric(rune(path[0]))
}
