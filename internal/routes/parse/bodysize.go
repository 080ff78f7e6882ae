package parse

import (
	"errors"
	"regexp"
	"strconv"
	"strings"
)

type bodySize struct {
	// bytes is zero if there is no limit.
	bytes int64
}

var bodySizeAnnotations = []annotation[bodySize]{{
	keys: keys(ingressNginx, "proxy-body-size"), parse: parseBodySize,
	description: "Responds with 413 if `Content-Length` exceeds this size, such as `512k`, `8m` or `1g`. " +
		"**A chunked or HTTP/2 body without that header [can exceed it](http.md#request-bodies).** " +
		"There is no limit by default, or for `0`.",
}}

// bodySizePattern matches sizes that fit into an int64.
var bodySizePattern = regexp.MustCompile(`^([0-9]{1,18}b?|[0-9]{1,9}[kmg])$`)

func parseBodySize(s *bodySize, value string) error {
	if !bodySizePattern.MatchString(strings.ToLower(value)) {
		return withValue(value, errors.New("expected a size such as 8m"))
	}

	value = strings.ToLower(value)
	digits := strings.TrimRight(value, "bkmg")
	number, err := strconv.ParseInt(digits, 10, 64)
	unit := value[len(digits):]
	shift := map[string]int{"k": 10, "m": 20, "g": 30}[unit] // 0 for bytes
	s.bytes = number << shift
	return err
}
