package ingress

import (
	"cmp"
	"errors"
	"strconv"
	"time"
)

const (
	// maxTimeout equals hard-stop-after in the Ingress library.
	maxTimeout = 24 * time.Hour
	// defaultTimeout and defaultTunnelTimeout equal the timeouts of the Ingress library.
	defaultTimeout       = time.Minute
	defaultTunnelTimeout = time.Hour
)

type timeouts struct{ read, send time.Duration }

var _ = register(feature[timeouts]{
	annotations: []annotation[timeouts]{
		{
			keys: keys(ingressNginx, "proxy-read-timeout"), parse: parseReadTimeout,
			description: "How long a pod may stay silent, in seconds or as a duration such as `5m`. Values above 24 hours count as 24 hours. Values above one hour also apply to WebSockets.",
		},
		{
			keys: keys(ingressNginx, "proxy-send-timeout"), parse: parseSendTimeout,
			description: "HAProxy has one timeout for both directions. It is the longer of this value and the read timeout, which defaults to 60 seconds.",
		},
	},
	apply: (*timeouts).apply,
})

func (s *timeouts) apply(r *routeConfig) {
	timeout := max(cmp.Or(s.read, defaultTimeout), s.send)
	r.flag("timeout")
	r.set("timeout", strconv.FormatInt(timeout.Milliseconds(), 10))
	if timeout > defaultTimeout {
		r.flag("client-timeout")
	}
	if timeout > defaultTunnelTimeout {
		r.flag("tunnel-timeout")
	}
}

func parseTimeout(value string) (time.Duration, error) {
	timeout, err := time.ParseDuration(value)
	if seconds, numberErr := strconv.ParseUint(value, 10, 64); numberErr == nil {
		timeout = time.Duration(min(seconds, uint64(maxTimeout.Seconds()))) * time.Second
		err = nil
	}
	if err != nil || timeout < time.Second {
		return 0, errors.New("expected a positive number of seconds")
	}
	return min(timeout, maxTimeout), nil
}

func parseReadTimeout(s *timeouts, value string) (err error) {
	s.read, err = parseTimeout(value)
	return err
}

func parseSendTimeout(s *timeouts, value string) (err error) {
	s.send, err = parseTimeout(value)
	return err
}
