package ingress

import (
	"errors"
	"net/http"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
)

// appRoot has a result of parseLocation, or is empty if there is no redirect.
type appRoot struct{ location string }

var appRootFeature = register(feature[appRoot]{
	annotations: []annotation[appRoot]{{
		keys: keys(ingressNginx, "app-root"), parse: parseAppRoot,
		description: "Redirects `/` to this path with 302, on each host of the Ingress. It counts as the exact path `/`, so an older Ingress with that exact path wins.",
	}},
	apply: func(s *appRoot, r *routeConfig) {
		if root, _ := r.d.routeKey(r.host+"/", true); s.location != "" && r.key == root {
			r.redirect("app-root", http.StatusFound, s.location)
		}
	},
})

func parseAppRoot(s *appRoot, value string) (err error) {
	if value == "" || value == "/" {
		return nil // a redirect would loop
	}
	s.location, err = parseLocation("$scheme://${http_host}" + value)
	if err != nil || !strings.HasPrefix(value, "/") {
		return errors.New("expected a path such as /app")
	}
	return nil
}

func (r Route) isAppRoot() bool { return strings.Contains(r.settings, ",app-root,") }

// addAppRoot adds the route for the root of a host, which the paths of the Ingress need not cover.
func (d *decision) addAppRoot(c *ingressInfo, host string) {
	if s := appRootFeature.of(&c.parsed.settings); s != nil && s.location != "" && !c.closed {
		d.addOrdinaryPath(c, host, &networkingv1.HTTPIngressPath{Path: "/"}, "/", true)
	}
}
