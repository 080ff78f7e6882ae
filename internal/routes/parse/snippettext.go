package parse

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// maxTextBytes bounds the text of a return. Each of its routes has a copy in a map row.
const maxTextBytes = 1 << 10

var (
	plainTextType   = regexp.MustCompile(`(?i)^text/plain(; ?charset=utf-8)?$`)
	errNotPlainText = errors.New("sets a Content-Type other than text/plain; serve that response from the application")
)

// parseText validates the text of a return.
func parseText(text string) (*string, error) {
	switch {
	case len(text) > maxTextBytes:
		return nil, fmt.Errorf("has a text of more than %d bytes", maxTextBytes)
	case strings.Contains(text, "$"):
		return nil, errors.New("has a variable in its text")
	case strings.Contains(text, "\x00"), !utf8.ValidString(text):
		return nil, errors.New("has binary data in its text")
	}
	return &text, nil
}

// refusalText returns the body for a return with an error status, or nil for the proxy's own. The request is refused either
// way, so a text that cannot be sent is only reported.
func (b *block) refusalText(text string) *string {
	if text == "" {
		return nil
	}

	body, err := parseText(text)
	b.unsentText = cmp.Or(b.unsentText, err)
	return body
}

// returnsText reports whether the rule is a "return 200".
func (r snippetRule) returnsText() bool { return r.body != nil && !r.isRefusal() }

// checkTextHeaders returns an error if the block sets a response header that Holdfast would not send:
//   - The body of "return 200" is always sent as text/plain, so no other Content-Type is allowed with it.
//   - Headers cannot be set for a single location, so a location may set nothing but that Content-Type.
//
// Requests below /.well-known/acme-challenge get 404 instead of the text, and a location for that directory closes the
// Ingress. If the location of a text denies some clients, all get 403.
func (b *block) checkTextHeaders() error {
	hasText := b.firstReturn != nil && b.firstReturn.body != nil
	for _, h := range slices.Concat(b.replaced, b.added, b.addedOnSuccess) {
		isBodyContentType := hasText && h.name == "content-type"
		if isBodyContentType && b.firstReturn.returnsText() && !plainTextType.MatchString(h.value) {
			return fmt.Errorf("the block with return 200 %w", errNotPlainText)
		}
		if b.kind == locationBlock && !isBodyContentType {
			return withValue(h.name, errors.New("add_header and more_set_headers in a location can set only the Content-Type of a text"))
		}
	}
	return nil
}
