package parse

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// fixedExpiries has nginx's values for the keywords of expires. "off" is the zero value.
var fixedExpiries = map[string]model.Expiry{
	"off":   {},
	"epoch": {CacheControl: "no-cache", Date: "Thu, 01 Jan 1970 00:00:01 GMT"},
	"max":   {CacheControl: "max-age=315360000", Date: "Thu, 31 Dec 2037 23:55:55 GMT"},
}

// addExpires applies "expires [+|-]TIME|epoch|max|off".
func (b *block) addExpires(_ string, args []string) error {
	if b.kind == locationBlock {
		return errNotInLocation
	}

	expiry, ok := parseExpiry(args[0])
	if !ok || len(args) > 1 {
		return errors.New("supports only a time such as 1h or -1, epoch, max and off, and not modified, a time of day or a variable")
	}
	b.expiry = &expiry
	return nil
}

func parseExpiry(text string) (expiry model.Expiry, ok bool) {
	if fixed, isKeyword := fixedExpiries[text]; isKeyword {
		return fixed, true
	}

	text, isPast := strings.CutPrefix(text, "-")
	if !isPast {
		text = strings.TrimPrefix(text, "+")
	}

	duration, ok := parseNginxTime(text)
	seconds := int64(duration / time.Second)
	if isPast && seconds > 0 {
		return model.Expiry{CacheControl: "no-cache", Seconds: -seconds}, ok
	}
	return model.Expiry{CacheControl: fmt.Sprint("max-age=", seconds), Seconds: seconds}, ok
}

// expiry returns the effective expires directive, or nil. A location inherits that of its server unless it has its own.
func (s *snippets) expiry() *model.Expiry {
	if e := cmp.Or(s.configuration.expiry, s.server.expiry); e != nil && *e != (model.Expiry{}) {
		return e
	}
	return nil
}
