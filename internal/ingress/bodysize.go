package ingress

import (
	"regexp"
	"strconv"
	"strings"
)

type bodySize struct {
	// bytes is zero if there is no limit.
	bytes   int64
	invalid bool
}

var _ = register(feature[bodySize]{
	annotations: []annotation[bodySize]{{
		keys: keys(ingressNginx, "proxy-body-size"), parse: parseBodySize,
		description: "Responds with 413 if `Content-Length` exceeds this size, such as `512k`, `8m` or `1g`. **A chunked or HTTP/2 body without that header is not limited.** " +
			"There is no limit by default, for `0`, or for an invalid value, which causes an event.",
	}},
	resolve: func(s *bodySize, d *decision, c *ingressInfo) error {
		// Closing the route would protect nothing, because any client can omit Content-Length.
		if s.invalid {
			d.report(c.object(), ReasonAnnotationNotApplied, "annotation %sproxy-body-size is invalid, so bodies are not limited; use a size such as 8m", ingressNginx)
		}
		return nil
	},
	apply: func(s *bodySize, r *routeConfig) {
		if s.bytes > 0 {
			r.flag("body-size")
			r.set("body-size", strconv.FormatInt(s.bytes, 10))
		}
	},
})

// bodySizePattern matches sizes that fit into an int64.
var bodySizePattern = regexp.MustCompile(`^([0-9]{1,18}b?|[0-9]{1,9}[kmg])$`)

func parseBodySize(s *bodySize, value string) error {
	value = strings.ToLower(value)
	s.invalid = !bodySizePattern.MatchString(value)
	if s.invalid {
		return nil
	}
	digits := strings.TrimRight(value, "bkmg")
	number, err := strconv.ParseInt(digits, 10, 64)
	s.bytes = number << map[string]int{"k": 10, "m": 20, "g": 30}[value[len(digits):]]
	return err
}
