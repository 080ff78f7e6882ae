package ingress

import (
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"
)

// A string prefix is a path such as /app that also matches /apple.

// stringPrefixMode says when ingress-nginx reads a path as a string prefix. A larger value matches more.
type stringPrefixMode uint8

const (
	stringPrefixNever stringPrefixMode = iota
	stringPrefixBesideExpressions
	stringPrefixAlways
)

// stringPrefixModeOf takes an ordinary path and its canonical form.
func stringPrefixModeOf(p *networkingv1.HTTPIngressPath, canonical string) stringPrefixMode {
	switch {
	case canonical == "/", canonical != escape(p.Path)+"/", strings.HasPrefix(canonical, acmePath):
		return stringPrefixNever
	case ptr.Deref(p.PathType, "") == networkingv1.PathTypePrefix:
		return stringPrefixBesideExpressions
	}
	return stringPrefixAlways
}

// stringPrefixModesOf returns the widest mode of each path.
func stringPrefixModesOf(rules []networkingv1.IngressRule) map[pathKey]stringPrefixMode {
	modes := map[pathKey]stringPrefixMode{}
	for _, rule := range rules {
		for _, p := range pathsOf(&rule) {
			key := keyOfPath(rule.Host, &p)
			modes[key] = max(modes[key], stringPrefixModeOf(&p, key.path))
		}
	}
	return modes
}

// markStringPrefixes sets Route.isStringPrefix. A path keeps to whole segments if it could otherwise take requests from
// another namespace or from a protected route, or expose more of a protected Service.
func (d *decision) markStringPrefixes() {
	var protected map[string][]string
	d.result.Prefixes = slices.Clone(d.result.Prefixes) // earlier results share the list
	for i := range d.result.Prefixes {
		route := &d.result.Prefixes[i]
		route.isStringPrefix = false
		if route.stringPrefixMode == stringPrefixNever || route.guarded || route.Backend == Forbidden {
			continue
		}
		host, path := comparablePath(route.Match)
		if host == AnyHost || d.options.isShared(host) || route.stringPrefixMode == stringPrefixBesideExpressions && len(d.expressions[host]) == 0 {
			continue
		}
		if protected == nil {
			protected = d.protectedStarts()
		}
		stem := strings.TrimSuffix(path, "/")
		route.isStringPrefix = !slices.ContainsFunc(protected[host], func(start string) bool {
			return strings.HasPrefix(stem, start) || strings.HasPrefix(start, stem) && !strings.HasPrefix(start, path)
		})
	}
}

// comparablePath splits the Match of an ordinary route, and returns its path in the form of expression.prefix.
func comparablePath(match string) (host, path string) {
	host, path, _ = strings.Cut(match, "/")
	return host, "/" + lowerASCII(decode(path))
}

// protectedStarts returns, by host, the literal text with which each protected or closed route starts.
func (d *decision) protectedStarts() map[string][]string {
	protects := map[Object]bool{}
	for _, c := range d.ingresses {
		if c.parsed.protects() {
			protects[c.object()] = true
		}
	}
	starts := map[string][]string{}
	add := func(route *Route, match string) {
		if route.Backend == Forbidden || protects[route.Ingress] {
			host, path := comparablePath(match)
			starts[host] = append(starts[host], path)
		}
	}
	for _, routes := range [][]Route{d.result.Exact, d.result.Prefixes} {
		for i := range routes {
			add(&routes[i], routes[i].Match)
		}
	}
	for name, host := range d.hosts {
		add(&host.route, name)
	}
	for host, rows := range d.expressions {
		for i := range rows {
			add(&rows[i].route, host+escape(rows[i].prefix))
		}
	}
	return starts
}
