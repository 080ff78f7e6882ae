package parse

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"

	"golang.org/x/net/idna"
	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/apimachinery/pkg/util/validation"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
)

// canonicalHost returns host in lower-case ASCII (Punycode) without a trailing dot. An empty host
// is valid and stays empty.
func canonicalHost(host string) (string, error) {
	name := strings.ToLower(strings.TrimSuffix(host, "."))
	name, err := idna.ToASCII(name)
	if err != nil {
		return "", fmt.Errorf("%q is not a valid DNS name", host)
	}
	errs := validation.IsDNS1123Subdomain(strings.TrimPrefix(name, "*."))
	if host != "" && len(errs) > 0 {
		return "", fmt.Errorf("%q is not a valid DNS name; expected a name such as shop.example.org or *.example.org", host)
	}
	return name, nil
}

// RuleHost returns the name under which the output knows a host of an Ingress. It is model.AnyHost for a rule
// without a host, and empty for an invalid host.
func RuleHost(given string) string {
	if given == "" {
		return model.AnyHost
	}
	host, _ := canonicalHost(given) // the host is empty on error
	return host
}

// canonicalPath validates an Ingress path and normalizes it the way request paths are normalized
// for matching. A prefix matches whole segments, so it is returned with a trailing slash.
func canonicalPath(p *networkingv1.HTTPIngressPath) (path string, exact bool, err error) {
	kind := ptr.Deref(p.PathType, networkingv1.PathTypeImplementationSpecific)
	path = p.Path
	regexpChars := "" // characters that indicate a regular expression
	switch kind {
	case networkingv1.PathTypeImplementationSpecific:
		regexpChars = `()[]{}|^$*\`
		// Cloud load balancers use a trailing /* to mean a prefix.
		if strings.HasSuffix(path, "/*") {
			path = strings.TrimSuffix(path, "*")
		}
	case networkingv1.PathTypePrefix:
		regexpChars = `|^*{}\` // ordinary paths can contain parentheses
	}

	hasWildcard := regexpChars != "" && strings.Contains(path, ".+")
	if hasWildcard || strings.ContainsAny(path, regexpChars) {
		return "", false, errors.New("the path looks like a regular expression; set the annotation " + ingressNginx +
			"use-regex to true, or use a prefix")
	}
	if strings.ContainsAny(path, "?#") {
		return "", false, errors.New("the path must not contain a query (?) or a fragment (#)")
	}
	if path == "" {
		path = "/"
	}
	if path[0] != '/' {
		return "", false, errors.New("the path must start with a slash")
	}

	path = urlpath.Normalize(urlpath.Escape(path))
	if kind == networkingv1.PathTypeExact {
		return path, true, nil
	}
	return strings.TrimRight(path, "/") + "/", false, nil
}

// literalPath reads a path that is not a regular expression. It also decides when a prefix is widened, which means
// that /app matches /apple too.
func literalPath(p *networkingv1.HTTPIngressPath) (model.Path, error) {
	value, exact, err := canonicalPath(p)
	path := model.Path{Kind: model.Segments, Value: value}
	switch {
	case err != nil:
		return model.Path{}, err
	case exact:
		path.Kind = model.Exact
	case value == "/", value != urlpath.Escape(p.Path)+"/", strings.HasPrefix(value, urlpath.ACME):
		return path, nil // never widen the root, an ACME path, or a path such as /app/ or /app/*
	case ptr.Deref(p.PathType, "") == networkingv1.PathTypePrefix:
		path.Widening = model.WidenBesideExpressions
	default:
		path.Widening = model.WidenAlways
	}

	return path, nil
}

func pathsOf(rule *networkingv1.IngressRule) []networkingv1.HTTPIngressPath {
	if rule.HTTP == nil {
		return nil
	}
	return rule.HTTP.Paths
}

// servicePortsOf returns the Service ports that an Ingress refers to. They may be repeated.
func servicePortsOf(i *networkingv1.Ingress) (ports []networkingv1.IngressServiceBackend) {
	if b := i.Spec.DefaultBackend; b != nil && b.Service != nil {
		ports = append(ports, *b.Service)
	}

	for _, rule := range i.Spec.Rules {
		for _, p := range pathsOf(&rule) {
			if p.Backend.Service != nil {
				ports = append(ports, *p.Backend.Service)
			}
		}
	}

	return ports
}

// PortName returns the name or the number of a port.
func PortName(port networkingv1.ServiceBackendPort) string {
	return cmp.Or(port.Name, strconv.Itoa(int(port.Number)))
}

// secretName parses "name" or "namespace/name". It returns the zero value for anything else.
func secretName(namespace, value string) model.Object {
	secret := model.Object{Kind: "Secret", Namespace: namespace, Name: strings.TrimSpace(value)}
	if other, name, found := strings.Cut(secret.Name, "/"); found {
		secret.Namespace = other
		secret.Name = name
	}

	if value == "" || !IsValidName(secret) {
		return model.Object{}
	}
	return secret
}

// IsValidName reports whether a namespaced object can exist.
func IsValidName(o model.Object) bool {
	return len(validation.IsDNS1123Label(o.Namespace)) == 0 && len(validation.IsDNS1123Subdomain(o.Name)) == 0
}
