package ingress

import (
	"errors"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/validation"
)

var _ = register(feature[string]{
	annotations: []annotation[string]{{
		keys: keys(ingressNginx, "upstream-vhost"), parse: parseUpstreamVhost,
		description: "The `Host` header for the pods. It may contain `$service_name`, `$service_port`, `$namespace` and `$ingress_name`. `$host` and `$http_host` alone change nothing.",
	}},
	apply: applyUpstreamVhost,
})

var upstreamVhostPattern = regexp.MustCompile(`^(?:[A-Za-z0-9_.-]|\$(?:service_name|namespace|ingress_name)\b)+(?::(?:[0-9]{1,5}|\$service_port))?$`)

func parseUpstreamVhost(host *string, value string) error {
	if slices.Contains([]string{"", "$host", "$http_host", "$best_http_host"}, value) {
		return nil
	}
	if len(value) > validation.DNS1123SubdomainMaxLength || strings.Count(value, "$") > 4 || !upstreamVhostPattern.MatchString(value) {
		return errors.New("expected a host name and an optional port; use no variables other than $service_name, $service_port, $namespace and $ingress_name")
	}
	*host = value
	return nil
}

func applyUpstreamVhost(host *string, r *routeConfig) {
	if *host == "" || r.backend.Service == nil {
		return
	}
	port := r.backend.Service.Port.Number
	if service := r.d.services[Object{"Service", r.ingress.Namespace, r.backend.Service.Name}]; service != nil {
		if found := findPort(service, r.backend.Service.Port); found != nil {
			port = found.Port
		}
	}
	r.flag("vhost")
	r.setForPath("vhost", strings.NewReplacer("$service_name", r.backend.Service.Name, "$service_port", strconv.Itoa(int(port)),
		"$namespace", r.ingress.Namespace, "$ingress_name", r.ingress.Name).Replace(*host))
}
