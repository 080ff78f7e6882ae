// Package site reads the name by which a user asks about one site, and finds its ServedRoutes.
package site

import (
	"fmt"
	"net/url"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// Selector names a site by its host, or by its Ingress or route. The zero value stands for all sites.
type Selector struct {
	// Host is in lower case, without a port or a final dot.
	Host string
	// An empty Namespace matches any. See model.Object.HasName for Name.
	Namespace, Name string
}

// Parse reads "shop.example", "https://shop.example:8443/cart", "web/shop" or "web/httproute:shop". The scheme is optional
// if the host has a dot, which no namespace has. Parse returns the zero value for "".
func Parse(text string) (Selector, error) {
	if text == "" {
		return Selector{}, nil
	}

	invalid := fmt.Errorf("site %q is invalid: use a host name, a URL or NAMESPACE/NAME", text)
	first, rest, _ := strings.Cut(text, "/")
	hasScheme := strings.HasSuffix(first, ":") && strings.HasPrefix(rest, "/")
	switch {
	case hasScheme:
		first, _, _ = strings.Cut(rest[1:], "/")
	case strings.Contains(first, "."):
	case first == "" || rest == "":
		return Selector{}, invalid
	default:
		return Selector{Namespace: first, Name: rest}, nil
	}

	address, err := url.Parse("//" + first)
	if err != nil || address.Hostname() == "" {
		return Selector{}, invalid
	}
	return Selector{Host: strings.ToLower(strings.TrimSuffix(address.Hostname(), "."))}, nil
}

// IsZero reports whether the selector stands for all sites.
func (s Selector) IsZero() bool { return s == Selector{} }

// String returns the host, or else NAMESPACE/NAME, or else the name.
func (s Selector) String() string {
	if s.Host != "" {
		return s.Host
	}
	return strings.TrimPrefix(s.Namespace+"/"+s.Name, "/")
}

// Names reports whether the selector has the name of an object.
func (s Selector) Names(o model.Object) bool {
	inNamespace := s.Namespace == "" || s.Namespace == o.Namespace
	return s.Name != "" && inNamespace && o.HasName(s.Name)
}

// IsCoveredBy reports whether an object of a kind names the selector's host with a hostname, which may be a wildcard.
// model.AnyHost names no host.
func (s Selector) IsCoveredBy(kind, hostname string) bool {
	switch {
	case s.Host == "" || hostname == model.AnyHost:
		return false
	case kind == model.KindIngress: // its wildcards match a single label
		return hostname == s.Host || hostname == model.WildcardOf(s.Host)
	}
	return model.Covers(hostname, s.Host)
}
