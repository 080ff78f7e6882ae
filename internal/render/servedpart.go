package render

import (
	"maps"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/ingress"
	"github.com/holdfast-project/holdfast/internal/routing"
)

// ServedPart returns the part of an Ingress that its namespace already serves, according to the table of an output
// of the Ingress library. When the owner of a host is deleted, the controller can render that part in order to
// refuse what a dormant Ingress would gain. The whole Ingress then belongs in Kind.Rejected, which closes the
// protected paths that were cut.
//
// part is nil if nothing is served, as for an Ingress of another class. If nothing was cut, and for other kinds, part
// is o and complete is true. Otherwise part has the metadata of o and shares memory with it.
func ServedPart(o *unstructured.Unstructured, served *routing.Table) (part *unstructured.Unstructured, complete bool) {
	if o.GetKind() != "Ingress" || o.GetAPIVersion() != "networking.k8s.io/v1" {
		return o, true
	}
	// Read the object in place, because converting thousands of Ingresses would be slow.
	spec, _ := o.Object["spec"].(map[string]any)
	c := ingressCutter{Serving: ingress.Serving{Table: served, Namespace: o.GetNamespace()}, hasDefault: spec["defaultBackend"] != nil}
	var rules, tls []any
	for _, rule := range listAt(spec, "rules") {
		if kept := c.cutRule(rule); kept != nil {
			rules = append(rules, kept)
		}
	}
	if len(listAt(spec, "rules")) == 0 && c.hasDefault {
		c.servesDefault = c.DefaultBackend(ingress.AnyHost)
	}
	for _, entry := range listAt(spec, "tls") {
		if kept := c.cutTLS(entry); kept != nil {
			tls = append(tls, kept)
		}
	}
	switch {
	case len(rules) == 0 && !c.servesDefault && !c.servesCertificate:
		return nil, false
	case !c.cut && c.servesDefault == c.hasDefault:
		return o, true
	}
	spec = withList(withList(spec, "rules", rules), "tls", tls)
	if !c.servesDefault {
		delete(spec, "defaultBackend")
	}
	part = &unstructured.Unstructured{Object: maps.Clone(o.Object)}
	part.Object["spec"] = spec
	return part, false
}

// ingressCutter removes what is not served from one Ingress.
type ingressCutter struct {
	ingress.Serving
	hasDefault, servesDefault, servesCertificate bool
	// cut is true once a rule, a path or a TLS host was removed.
	cut bool
	// hosts has the host of each rule, and whether a rule for it is kept.
	hosts map[string]bool
}

// cutRule returns the served part of a rule, or nil.
func (c *ingressCutter) cutRule(value any) map[string]any {
	rule, _ := value.(map[string]any)
	http, _ := rule["http"].(map[string]any)
	host := ingress.RuleHost(stringAt(rule, "host"))
	all := listAt(http, "paths")
	var paths []any
	for _, each := range all {
		fields, _ := each.(map[string]any)
		p := networkingv1.HTTPIngressPath{Path: stringAt(fields, "path")}
		if kind := networkingv1.PathType(stringAt(fields, "pathType")); kind != "" {
			p.PathType = &kind
		}
		if c.Path(host, &p) {
			paths = append(paths, each)
		}
	}
	servesDefault := c.hasDefault && c.DefaultBackend(host)
	c.servesDefault = c.servesDefault || servesDefault
	// A namespace keeps a certificate only while it has a rule for the host.
	keep := len(paths) > 0 || servesDefault || c.Certificate(host)
	if c.hosts == nil {
		c.hosts = map[string]bool{}
	}
	c.hosts[host] = c.hosts[host] || keep
	if keep && len(paths) == len(all) {
		return rule
	}
	c.cut = true
	if !keep {
		return nil
	}
	rule = maps.Clone(rule)
	delete(rule, "http")
	if len(paths) > 0 {
		rule["http"] = withList(http, "paths", paths)
	}
	return rule
}

// cutTLS returns the served part of an entry of spec.tls, or nil. An entry without hosts applies to the rules that
// are kept.
func (c *ingressCutter) cutTLS(value any) map[string]any {
	entry, _ := value.(map[string]any)
	all := listAt(entry, "hosts")
	hosts := slices.DeleteFunc(slices.Clone(all), func(each any) bool {
		given, _ := each.(string)
		return !c.keepsTLSHost(ingress.RuleHost(given))
	})
	if len(hosts) == len(all) {
		return entry
	}
	c.cut = true
	if len(hosts) == 0 {
		return nil
	}
	return withList(entry, "hosts", hosts)
}

// keepsTLSHost also keeps hosts that have no certificate, so that they are still redirected to HTTPS.
func (c *ingressCutter) keepsTLSHost(host string) bool {
	if c.Certificate(host) {
		c.servesCertificate = true
		return true
	}
	kept, hasRule := c.hosts[host]
	if !strings.HasPrefix(host, "*.") {
		return kept || !hasRule && c.AsksForTLS(host)
	}
	if !hasRule {
		return true // it may apply to the hosts of the namespace's other Ingresses
	}
	for ruleHost, kept := range c.hosts {
		if kept && ingress.MatchesTLSHost(host, ruleHost) {
			return true
		}
	}
	return false
}

func stringAt(fields map[string]any, key string) string {
	text, _ := fields[key].(string)
	return text
}

func listAt(fields map[string]any, key string) []any {
	list, _ := fields[key].([]any)
	return list
}

// withList returns a copy of fields in which key has the list, or is absent if the list is empty.
func withList(fields map[string]any, key string, list []any) map[string]any {
	fields = maps.Clone(fields)
	delete(fields, key)
	if len(list) > 0 {
		fields[key] = list
	}
	return fields
}
