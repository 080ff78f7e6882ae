package parse

import (
	"errors"
	"regexp"
	"strings"
)

// valueError has the text for model.Problem.Value, which is not part of its message.
type valueError struct {
	error
	value string
}

var (
	plainWord = regexp.MustCompile(`^[\w.:/*$%,+(){}-]{1,80}$`)
	urlOrigin = regexp.MustCompile(`^[\w$+.-]{1,32}://[\w.*$-]{1,253}(:\d{1,6})?([/?#]|$)`)
)

// withValue names the offending value in an error. Callers never pass a header's value or other free text. As a
// precaution, only a single word is named, without a query, and only the origin of a URL.
func withValue(value string, err error) error {
	if strings.Contains(value, "://") {
		return withOrigin(value, err)
	}

	word, _, hasQuery := strings.Cut(value, "?")
	switch {
	case !plainWord.MatchString(word), strings.Contains(value, "@"):
		return err
	case hasQuery:
		word += "?…"
	}
	return valueError{err, word}
}

// withOrigin names the origin of a URL that has no user. The path and the query can contain tokens.
func withOrigin(url string, err error) error {
	origin := urlOrigin.FindString(url)
	switch {
	case err == nil, origin == "", strings.Contains(url, "@"):
		return err
	case origin != url:
		origin += "…"
	}
	return valueError{err, origin}
}

// valueOf returns the value that an error names, or "".
func valueOf(err error) string {
	named, _ := errors.AsType[valueError](err)
	return named.value
}
