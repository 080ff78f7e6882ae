// Package urlpath has the spellings of request paths, and the regular expressions that may match them. A canonical
// path is a result of Escape and Normalize.
package urlpath

import (
	"fmt"
	"net/url"
	stdpath "path"
	"regexp"
	"strings"
)

// ACME is the directory of HTTP-01 challenges. Whoever controls it can obtain a public certificate for the host.
const ACME = "/.well-known/acme-challenge"

var challenge = regexp.MustCompile(`^` + regexp.QuoteMeta(ACME) + `/[A-Za-z0-9_-]{1,128}$`)

// IsChallenge reports whether a path is that of one challenge.
func IsChallenge(path string) bool { return InACME(path) && challenge.MatchString(path) }

// InACME reports whether a path is below ACME.
func InACME(path string) bool { return strings.HasPrefix(path, ACME+"/") }

const (
	// MaxBytes is the length of the longest canonical path that is served, without a final slash.
	MaxBytes = 1500
	// maxPrefixBytes bounds the prefix that closes a longer path. It exceeds MaxBytes, so that no served path can win over
	// such a prefix. The rest of syntax.MaxKeyBytes is for the name of a host or table, which has up to 280 bytes.
	maxPrefixBytes = 1600
)

// CheckLength returns an error if a canonical path is too long to be served.
func CheckLength(path string) error {
	if length := len(strings.TrimSuffix(path, "/")); length > MaxBytes {
		return fmt.Errorf("the path has %d bytes after percent-encoding, and the limit is %d; shorten it", length, MaxBytes)
	}
	return nil
}

// Truncate returns a prefix of a canonical path that fits into the key of a row. It never cuts within an escape.
func Truncate(path string) string {
	if len(path) <= maxPrefixBytes {
		return path
	}

	end := maxPrefixBytes
	if at := strings.LastIndexByte(path[:end], '%'); at > end-len("%00") {
		end = at
	}
	return path[:end]
}

// pathParameters matches the ";key=value" part of a path segment, which many servers ignore.
var pathParameters = regexp.MustCompile(`;[^/]*`)

// Normalize decodes %2F, removes path parameters and resolves dot segments and repeated
// slashes. It must match the request rules of the built-in template.
func Normalize(path string) string {
	if strings.ContainsAny(path, "%;") {
		path = pathParameters.ReplaceAllString(strings.ReplaceAll(path, "%2F", "/"), "")
	}
	if clean := stdpath.Clean(path); clean == "/" || !strings.HasSuffix(path, "/") {
		return clean
	}
	return stdpath.Clean(path) + "/"
}

// Escape percent-encodes a path to match the result of the template's normalize-uri rules:
// unreserved characters are decoded, and other escapes are upper-cased.
func Escape(path string) string {
	var out strings.Builder
	for i := 0; i < len(path); i++ {
		c := path[i]
		switch {
		case c == '%' && startsWithHexByte(path[i+1:]):
			if plain, _ := url.PathUnescape(path[i : i+3]); isUnreserved(plain[0]) {
				out.WriteByte(plain[0])
			} else {
				out.WriteString(strings.ToUpper(path[i : i+3]))
			}

			i += 2
		case c <= ' ' || c >= 0x7f || strings.IndexByte("%\"#<>?`{}", c) >= 0:
			fmt.Fprintf(&out, "%%%02X", c)
		default:
			out.WriteByte(c)
		}
	}
	return out.String()
}

func startsWithHexByte(text string) bool {
	return len(text) >= 2 && isHex(text[0]) && isHex(text[1])
}

func isUnreserved(c byte) bool {
	switch {
	case 'a' <= c && c <= 'z', 'A' <= c && c <= 'Z', '0' <= c && c <= '9':
		return true
	}
	return strings.IndexByte("-._~", c) >= 0
}

func isHex(c byte) bool { return strings.IndexByte("0123456789abcdefABCDEF", c) >= 0 }

// Decode decodes a canonical path as the built-in template does, which leaves NUL and newline encoded.
func Decode(path string) string {
	decoded, err := url.PathUnescape(strings.ReplaceAll(strings.ReplaceAll(path, "%00", "%2500"), "%0A", "%250A"))
	if err != nil {
		return path
	}
	return decoded
}

// maxRespellings bounds the routes that Respellings adds for one path.
const maxRespellings = 4

// reservedCharacter matches the characters that routing distinguishes from their escapes, although
// most applications do not.
var reservedCharacter = regexp.MustCompile(`[!$&'()*+,:=@\[\]^|]|%(2[146789ABC]|3[AD]|40|5[BDE]|7C)`)

// Respellings returns prefixes that match every other spelling of the reserved characters
// in a canonical path, such as /%40 for /@me.
func Respellings(path string) (out []string) {
	for _, at := range reservedCharacter.FindAllStringIndex(path, maxRespellings) {
		before := path[:at[0]]
		spelling := path[at[0]:at[1]]
		other, _ := url.PathUnescape(spelling) // the pattern matches only valid escapes
		switch {
		case len(out) == maxRespellings-1:
			other = "" // the last prefix ends before the character, so it covers all further spellings
		case other == spelling: // the character is not escaped
			other = fmt.Sprintf("%%%02X", spelling[0])
		}

		out = append(out, before+other)
	}
	return out
}

// These patterns match parts of a PCRE expression.
const (
	quotedText     = `\\Q.*?\\E`    // \Q(a|b)\E
	escapeSequence = `\\c?.`        // \( or the control character \c(
	inlineComment  = `\(\?#[^)]*\)` // (?#a|b)
	posixClass     = `\[:\^?\w+:\]` // [:alpha:]
	// characterClass matches [(|)] or [^[:alpha:]|]. A "]" at the start of a class does not end it.
	characterClass = `\[\^?\]?(?:` + posixClass + `|` + quotedText + `|` + escapeSequence + `|[^\]])*\]`
)

var (
	// literalParts matches the parts of a PCRE expression in which "(", ")" and "|" are ordinary characters.
	// For example, /a[|(]\) has no group and no alternative.
	literalParts = regexp.MustCompile(quotedText + `|` + escapeSequence + `|` + inlineComment + `|` + characterClass)
	// segmentEnd matches a leading (/|$) or ($|/), unless a quantifier can make it optional.
	segmentEnd = regexp.MustCompile(`^\((?:/\|\$|\$\|/)\)(?:[^?*{]|$)`)
)

// LiteralPrefix returns a canonical prefix of all paths that a regular expression can match. It
// does not end with a slash if the expression can continue its last segment. For example, it returns /api/ for
// /api(/|$)(.*), and /app for /apps?.
func LiteralPrefix(expression string) string {
	expression = strings.TrimPrefix(expression, "^")

	// An alternative outside of all groups, as in /a|/b, can start with anything.
	depth := 0
	for _, c := range literalParts.ReplaceAllString(expression, "") {
		switch c {
		case '(':
			depth++
		case ')':
			depth--
		case '|':
			if depth <= 0 {
				return "/"
			}
		}
	}

	end := strings.IndexAny(expression, `()[]{}|^$*+?\#`)
	if end < 0 {
		end = len(expression)
	}

	literal := expression[:end]
	rest := expression[end:]

	// The last character can be optional, as in /apps?, or a wildcard, as in /app.+.
	lastCanVary := rest != "" && (strings.Contains("*?{", rest[:1]) || strings.HasSuffix(literal, "."))
	switch {
	case segmentEnd.MatchString(rest), rest == "$":
		literal += "/"
	case lastCanVary && literal != "":
		literal = literal[:len(literal)-1]
	}

	if literal = Escape(literal); !strings.HasPrefix(literal, "/") {
		return "/"
	}
	return Truncate(Normalize(literal))
}
