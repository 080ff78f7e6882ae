package certificates

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// ReasonNoCertificate is the reason of a route whose listener lacks a Secret, or the permission to use it.
const ReasonNoCertificate model.Reason = "NoCertificate"

// RouteReport is what the views of routes must know about their listeners, because a Gateway has no view.
type RouteReport struct {
	// Problems are for the views only. The listeners already report them as events.
	Problems []model.Problem
	// Listeners has the HTTPS listeners with routes. The most specific key that covers a host applies to it.
	Listeners map[string]RoutedListener
}

// RoutedListener is an HTTPS listener with routes. It is stored in the outcomes.
type RoutedListener struct {
	// Name is that of the listener. The other names are those of its Gateway or ListenerSet.
	Name, Kind, Namespace, Parent string
	// Files are the certificates for the names that only the listener's routes without a hostname, or with a wildcard, serve.
	Files []string `json:",omitempty"`
}

// routeReporter is a chooser whose problems are those of routes.
type routeReporter struct {
	chooser
	// unrouted has the certificates of chooser.unroutedNames, by the hostname of their listener.
	unrouted map[string][]*Certificate
	// prefixes has the start of the messages about each listener with routes.
	prefixes map[model.TenantListener]error
}

// reportToRoutes gives each route the problems of the Secrets that its own hosts depend on. It must follow groupByCertificate.
func (d *chooser) reportToRoutes() RouteReport {
	r := routeReporter{chooser: *d, unrouted: map[string][]*Certificate{}, prefixes: map[model.TenantListener]error{}}
	r.problems = model.Problems{}
	for i := range d.result.Certificates {
		c := &d.result.Certificates[i]
		for _, host := range c.Hosts {
			if listener := d.unroutedNames[host]; listener != "" && !slices.Contains(r.unrouted[listener], c) {
				r.unrouted[listener] = append(r.unrouted[listener], c)
			}
		}
	}

	report := RouteReport{Listeners: map[string]RoutedListener{}}
	listenerOf := map[string]model.TenantListener{}
	for _, table := range d.Hosts.Sites() {
		if table.Name.Scheme != model.HTTPS {
			continue
		}

		key, _ := d.Hosts.ListenerFor(model.HTTPS, table.Name.Host)
		l, endsTLS := d.Listeners[key]
		if !endsTLS {
			continue
		}
		if r.prefixes[key] == nil {
			r.prefixes[key] = model.Errorf("listener %s of %s: ", l.Name, l.Parent)
		}

		listenerOf[table.Name.Host] = key
		report.Listeners[key.Host] = r.describe(key)
		reported := sets.New[model.Object]()
		for _, route := range table.Routes {
			if object := route.From.Object; !route.Path.Shadow && !reported.Has(object) {
				reported.Insert(object)
				from := model.Origin{Object: object, Field: "spec.parentRefs"}
				r.reportListener(from, key, table.Name.Host)
				report.Problems = append(report.Problems, r.problems.Take(from, model.Served).Problems...)
			}
		}
	}

	if len(report.Listeners) <= 1 {
		return report // no host can skip a listener
	}

	// A host skips the wildcard listener of another tenant, and then needs an entry of its own. The new entries of
	// wildcards affect the hosts below them, so they come first.
	broadestFirst := func(a, b string) int { return cmp.Or(len(a)-len(b), cmp.Compare(a, b)) }
	for _, host := range slices.SortedFunc(maps.Keys(listenerOf), broadestFirst) {
		key := listenerOf[host]
		covering := model.Covering(host)
		isListed := func(name string) bool { return report.Listeners[name].Name != "" }
		if slices.ContainsFunc(covering[:slices.Index(covering, key.Host)], isListed) {
			report.Listeners[host] = r.describe(key)
		}
	}
	return report
}

func (r *routeReporter) describe(key model.TenantListener) RoutedListener {
	l := r.Listeners[key]
	out := RoutedListener{Name: l.Name, Kind: l.Parent.Kind, Namespace: l.Parent.Namespace, Parent: l.Parent.Name}
	for _, c := range r.unrouted[key.Host] {
		out.Files = append(out.Files, Dir+c.File)
	}
	return out
}

// reportListener reports on a route what is wrong with the certificates of one of its hosts or wildcards.
func (r *routeReporter) reportListener(route model.Origin, key model.TenantListener, host string) {
	l := r.Listeners[key]
	prefix := r.prefixes[key]
	isBroad := strings.HasPrefix(host, "*")

	// If some Secrets serve the host, the others do not matter. They may be those of other tenants.
	serving, _ := r.preferredFor(host, r.listenerSecrets[key.Host])
	if host == key.Host {
		for _, c := range r.unrouted[key.Host] {
			serving = append(serving, choice{secret: r.Secrets.Current[c.Secret], pair: c.KeyPair})
		}
	}

	for _, c := range serving {
		r.checkSecret(c.secret.Object, route, prefix)
		if c.pair != c.secret.Pair || c.isOutdated(r.Secrets.Held) {
			r.reportHeldRenewal(route, model.Errorf("%s, which the listener %s of %s names,", c.secret.Object, l.Name, l.Parent), c.pair)
		}
	}
	if len(serving) > 0 {
		return
	}

	for _, name := range l.Forbidden {
		r.report(route, ReasonNoCertificate, "%sno ReferenceGrant permits the use of %s; ask the Secret's owner for one", prefix, name)
	}

	for _, name := range l.Permitted {
		switch secret := r.Secrets.Current[name]; {
		case secret == nil:
			r.report(route, ReasonNoCertificate, "%s%s does not exist; ask the listener's owner to create it", prefix, name)
		case secret.Pair == nil:
			r.checkSecret(name, route, prefix)
		case !isBroad:
			r.report(route, model.ReasonCertificateInvalid, "%sthe certificate of %s is not valid for host %s", prefix, name, host)
		}
	}
}
