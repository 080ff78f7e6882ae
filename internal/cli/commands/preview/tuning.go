package preview

import (
	"path"
	"slices"
	"strings"
)

// tuningKeys are the patterns for the keys of ingress-nginx's ConfigMap whose loss is no difference. A key that is neither
// here nor in globalSettings is a difference, because nothing is known about it.
var tuningKeys = slices.Concat(
	// Processes, buffers and connections
	strings.Fields(`worker-* max-worker-* *-hash-bucket-size *-hash-max-size enable-multi-accept enable-aio-write enable-serial-reloads reuse-port
		lua-shared-dicts client-body-buffer-size client-body-timeout client-header-timeout grpc-buffer-size-kb http2-max-concurrent-streams
		http2-max-requests keep-alive-requests upstream-keepalive-* load-balance proxy-buffering proxy-buffers-number proxy-busy-buffers-size
		proxy-max-temp-file-size proxy-connect-timeout proxy-next-upstream-timeout proxy-protocol-header-timeout disable-ipv6-dns
		ssl-buffer-size ssl-dh-param ssl-early-data ssl-session-*`),
	// Diagnostics of nginx itself
	strings.Fields(`error-log-* debug-connections nginx-status-* server-tokens`),
	// The validation of annotations
	strings.Fields(`allow-snippet-annotations allow-cross-namespace-resources annotations-risk-level annotation-value-word-blocklist
		strict-validate-path-type global-allowed-response-headers`),
	// Options of a feature that has its own finding
	strings.Fields(`otel-* otlp-* opentelemetry-* opentracing-* zipkin-* jaeger-* datadog-* syslog-* gzip-* brotli-* geoip2-* hsts-*
		proxy-stream-* log-format-stream log-format-escape-* stream-access-log-path disable-stream-access-log access-log-params
		global-rate-limit-* global-auth-always-set-cookie limit-rate-after upstream-hash-by-subset-size proxy-real-ip-cidr
		enable-underscores-in-headers ignore-invalid-headers`),
	// Behavior that Holdfast always has
	strings.Fields(`allow-backend-server-header enable-access-log-for-default-backend generate-request-id preserve-trailing-slash
		proxy-ssl-location-only default-type`),
)

func isTuningKey(key string) bool {
	return slices.ContainsFunc(tuningKeys, func(pattern string) bool {
		matches, _ := path.Match(pattern, key) // the patterns are valid
		return matches
	})
}
