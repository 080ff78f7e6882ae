package parse

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/policy"
)

const maxAuthURLBytes = 2048

// AuthURL is the value of auth-url, or an entry of Options.Tenants.AuthURLs.
type AuthURL struct {
	Scheme string
	// authority is the host and port as they were written.
	authority string
	// Host is in lower case. It is empty for a variable that stands for the host of the request.
	Host        string
	Port        int
	Path, query string
}

var (
	// The groups of authURLPattern are: 1 scheme, 2 host and port, 3 name or IPv4 address, 4 IPv6 address, 5 port, 6
	// path, 7 query. Groups 3 and 4 are empty if the host is a variable.
	authURLPattern = regexp.MustCompile(`^(https?|\$scheme)://((?:([A-Za-z0-9](?:[A-Za-z0-9.-]*[A-Za-z0-9])?)\.?|(\[[0-9A-Fa-f:]+\])|` +
		`\$(?:host|\{host\}|http_host|best_http_host|server_name))(?::(\d{1,5}))?)((?:/|\$request_uri)[!$->@-~]*)?(?:\?([!$-~]*))?$`)
	clusterName = regexp.MustCompile(`^([^.]+)\.([^.]+)\.svc(?:\.cluster\.local)?$`)
)

func parseAuthURL(value string) (*AuthURL, error) {
	if len(value) > maxAuthURLBytes {
		return nil, fmt.Errorf("it exceeds %d bytes", maxAuthURLBytes)
	}

	parts := authURLPattern.FindStringSubmatch(value)
	if parts == nil {
		return nil, errors.New("expected an HTTP or HTTPS URL without credentials, whose host is a name, an address or $host")
	}

	u := &AuthURL{
		Scheme:    parts[1],
		authority: parts[2],
		Host:      strings.ToLower(parts[3] + parts[4]),
		Port:      80,
		Path:      cmp.Or(parts[6], "/"),
		query:     parts[7],
	}
	if u.Scheme == "https" {
		u.Port = 443
	}
	if parts[5] != "" {
		u.Port, _ = strconv.Atoi(parts[5])
	}

	switch {
	case u.Port < 1 || u.Port > 65535:
		return nil, errors.New("the port is out of range")
	case u.Scheme == "$scheme" && u.Host != "":
		return nil, errors.New("$scheme is supported only with $host; use http or https")
	case policy.HasParentSegment(u.Path):
		return nil, errors.New("the path has a .. segment or an invalid escape")
	case !policy.Template(u.Path + "?" + u.query).Valid():
		return nil, errAuthVariable
	}
	return u, nil
}

func (o *Options) parseAuthURLs() error {
	for i, given := range o.Tenants.AuthURLs {
		u, err := parseAuthURL(given)
		if err != nil || strings.ContainsAny(given, "$?") {
			return fmt.Errorf("tenants.authURLs: entry %d: expected an HTTP or HTTPS URL without credentials, variables or a query", i+1)
		}
		o.authURLs = append(o.authURLs, u)
	}
	return nil
}

// AllowsAuthURL reports whether an entry of AuthURLs covers a URL. For example, http://sso/auth/ covers
// http://sso/auth/verify, but http://sso/auth covers only itself.
func (o *Options) AllowsAuthURL(u *AuthURL) bool {
	// The value of $request_uri starts with a slash.
	path := strings.ReplaceAll(u.Path, "$request_uri", "/$request_uri")
	return slices.ContainsFunc(o.authURLs, func(allowed *AuthURL) bool {
		sameOrigin := u.Scheme == allowed.Scheme && u.Host == allowed.Host && u.Port == allowed.Port
		isBelow := strings.HasSuffix(allowed.Path, "/") && strings.HasPrefix(path, allowed.Path)
		return sameOrigin && (path == allowed.Path || isBelow)
	})
}

// TrustedForms returns a URL with u's path for each server in AuthURLs on which that path is allowed.
func (o *Options) TrustedForms(u *AuthURL) (out []*AuthURL) {
	for _, entry := range o.authURLs {
		form := new(*entry)
		form.Path = u.Path
		if o.AllowsAuthURL(form) {
			out = append(out, form)
		}
	}
	return out
}

// Address returns the host and port to connect to. A name that contains a dot gets a trailing dot, which turns off the
// DNS search path. Otherwise example.com could resolve to a Service "example" in a namespace "com".
func (u *AuthURL) Address() string {
	host := u.Host
	if _, err := netip.ParseAddr(host); err != nil && strings.Contains(host, ".") {
		host += "."
	}
	return host + ":" + strconv.Itoa(u.Port)
}

// Service returns the Service that the URL names, if an Ingress in the namespace may use it: either
// Options.Tenants.AuthURLs allows the URL, or the Service is in that namespace.
func (u *AuthURL) Service(namespace string, options *Options) (_ model.Object, ok bool) {
	if options.AllowsAuthURL(u) {
		service := u.clusterService()
		return service, service.Name != ""
	}
	// The cluster's domain is unknown, so anything may follow "svc".
	name, domain, _ := strings.Cut(u.Host, ".")
	inOwnNamespace := domain == "" || domain == namespace || strings.HasPrefix(domain+".", namespace+".svc.")
	return model.Object{Kind: "Service", Namespace: namespace, Name: name}, inOwnNamespace
}

func (u *AuthURL) clusterService() model.Object {
	if parts := clusterName.FindStringSubmatch(u.Host); parts != nil {
		return model.Object{Kind: "Service", Namespace: parts[2], Name: parts[1]}
	}
	return model.Object{}
}

// Backend returns an Ingress backend with the Service's name and the URL's port.
func (u *AuthURL) Backend(service model.Object) *networkingv1.IngressServiceBackend {
	return &networkingv1.IngressServiceBackend{Name: service.Name, Port: networkingv1.ServiceBackendPort{Number: int32(u.Port)}}
}

// Entry returns the narrowest entry of Options.Tenants.AuthURLs that would allow the URL. For example, the entry for
// http://sso/auth/$host is http://sso/auth/.
func (u *AuthURL) Entry() string {
	path, _, hasVariable := strings.Cut(strings.ReplaceAll(u.Path, "$request_uri", "/$"), "$")
	if hasVariable {
		path = path[:strings.LastIndex(path, "/")+1]
	}
	return u.Scheme + "://" + u.authority + path
}

// EntryFor is Entry for the same path on a Service.
func (u *AuthURL) EntryFor(service model.Object, port int32, usesTLS bool) string {
	direct := AuthURL{Scheme: "http", authority: fmt.Sprintf("%s.%s.svc:%d", service.Name, service.Namespace, port), Path: u.Path}
	if usesTLS {
		direct.Scheme = "https"
	}
	return direct.Entry()
}
