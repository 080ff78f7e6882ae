package parse

import (
	"errors"
	"strings"
)

const requestBuffering = "proxy-request-buffering"

// delivery says how requests are passed to the pods. It protects nothing, so an invalid value closes no route.
type delivery struct {
	// Neither buffers nor streams is set if proxy-request-buffering is absent.
	buffers, streams bool
	closesConnection bool
	invalid          []error
}

var deliveryAnnotations = []annotation[delivery]{{
	keys: keys(ingressNginx, requestBuffering), parse: parseRequestBuffering,
	description: "`on` [waits for a request's body](http.md#request-bodies), up to one buffer, before a pod gets the request. It never delays gRPC or an upgrade. The default is `off`.",
}, {
	keys: keys(ingressNginx, "connection-proxy-header"), parse: parseConnectionHeader,
	description: "`close` uses each HTTP/1.1 connection to a pod for only one request. It does not apply to upgrades. Other values have no effect.",
}}

func parseRequestBuffering(d *delivery, value string) error {
	// YAML turns an unquoted on or off into a boolean.
	switch strings.ToLower(value) {
	case "on", "true":
		d.buffers = true
	case "off", "false":
		d.streams = true
	default:
		return withValue(value, errors.New("expected on or off"))
	}
	return nil
}

func parseConnectionHeader(d *delivery, value string) error {
	choice, err := parseChoice(value, "close", "keep-alive", "upgrade")
	d.closesConnection = choice == "close"
	if err != nil {
		d.invalid = append(d.invalid,
			withValue(value, errors.New("annotation "+ingressNginx+"connection-proxy-header has no effect with this value; use close or keep-alive")))
	}
	return nil
}
