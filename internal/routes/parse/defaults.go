package parse

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	networkingv1 "k8s.io/api/networking/v1"
	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/urlpath"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Defaults apply to all Ingresses and routes of a fleet. See docs/tasks/custom-templates.md#set-defaults-for-all-ingresses.
//
// An invalid default rejects the template, so the previous settings stay in use. An exempt route keeps the protections
// of its own Ingress, and its ServedRoute marks it as exempt.
type Defaults struct {
	v1alpha1.IngressDefaults

	// Parsed and Auth are the result of the settings. Auth may be nil.
	Parsed model.Defaults
	Auth   *Auth

	client *ClientAuth
	// set has the protections with a default, and locked those of them that no object can override.
	set, locked Kinds
}

// Kinds is a set of protections. The annotations of one kind are inherited and locked together.
type Kinds uint8

// The kinds of protections.
const (
	AllowList Kinds = 1 << iota
	DenyList
	BasicAuth
	ExternalAuth
	ClientCertificates
	RateLimits
)

// Has reports whether the sets overlap.
func (k Kinds) Has(other Kinds) bool { return k&other != 0 }

// kindOf returns the protection that an annotation without its prefix belongs to, or zero.
func kindOf(name string) Kinds {
	switch name {
	case "allowlist-source-range", "whitelist-source-range":
		return AllowList
	case "denylist-source-range":
		return DenyList
	case "auth-type", "auth-secret", "auth-secret-type", "auth-realm":
		return BasicAuth
	}

	switch {
	case strings.HasPrefix(name, "auth-tls-"):
		return ClientCertificates
	case strings.HasPrefix(name, "auth-"):
		return ExternalAuth
	case strings.HasPrefix(name, "limit-"):
		return RateLimits
	}
	return 0
}

var (
	// trafficDefault matches the traffic annotations that can have a default. Those that create or select routes cannot.
	trafficDefault = regexp.MustCompile(`^((proxy|cors|session-cookie|upstream)-.*|enable-cors|affinity|backend-protocol|service-upstream|x-forwarded-prefix|` +
		`enable-access-log|connection-proxy-header|custom-http-errors|disable-proxy-intercept-errors|(force-)?ssl-redirect)$`)
	// exemptPath matches an entry of exemptPaths: an optional host, followed by a path.
	exemptPath = regexp.MustCompile(`^[a-z0-9*.-]*/([\w~.-]+/?)*$`)
)

func isImplemented(key string) bool {
	return annotationsByKey[key] != nil && annotationsByKey[key].support == implemented
}

// complete validates the settings, and derives the other fields from them.
func (d *Defaults) complete(pages ErrorPages) error {
	for _, path := range d.ExemptPaths {
		if !exemptPath.MatchString(path) {
			return fmt.Errorf("defaults.exemptPaths: %q: expected a path such as /healthz or login.example.org/", path)
		}
	}

	if err := d.parseAnnotations(pages); err != nil {
		return fmt.Errorf("defaults.annotations: %w", err)
	}

	for _, name := range d.Locked {
		_, hasDefault := d.Annotations[name]
		isHeaderField := name == "requestHeaders" || name == "responseHeaders"
		if !hasDefault && !isHeaderField {
			return fmt.Errorf("defaults.locked: %q has no default; check its spelling, or add it to annotations", name)
		}

		d.locked |= kindOf(name)
		if name == "satisfy" {
			// Locking how the protections combine also locks those of them that have a default.
			d.locked |= d.set & (AllowList | BasicAuth | ExternalAuth)
		}
	}

	d.Parsed.LocksIdentity = d.Locks(ExternalAuth)
	d.Parsed.LocksBalancing = slices.Contains(d.Locked, "affinity") || slices.Contains(d.Locked, "upstream-hash-by")
	return cmp.Or(d.parseHeaders("requestHeaders", d.RequestHeaders, &d.Parsed.RequestHeaders),
		d.parseHeaders("responseHeaders", d.ResponseHeaders, &d.Parsed.ResponseHeaders))
}

// parseAnnotations validates the default annotations, and fills the fields that follow from them.
func (d *Defaults) parseAnnotations(pages ErrorPages) error {
	if len(d.Annotations) == 0 {
		return nil
	}

	all := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(d.Annotations)) {
		isAccessOrTraffic := kindOf(name) != 0 || name == "satisfy" || trafficDefault.MatchString(name)
		namesObject := name == authHeadersName || ingressNginx+name == backendSecretKey
		if !isImplemented(ingressNginx+name) || !isAccessOrTraffic || namesObject {
			return fmt.Errorf("%q is unknown or cannot have a default; check its spelling, and use an annotation for access or traffic, without its prefix", name)
		}

		all[ingressNginx+name] = string(d.Annotations[name])
		d.set |= kindOf(name)
	}

	// Parse the defaults as the annotations of an empty Ingress. It has no namespace, so Secrets must be named as namespace/name.
	source := &networkingv1.Ingress{}
	source.Annotations = all
	a := parseAnnotations(all, source)
	a.completeBackendTLS(source)
	a.complete(source)
	a.completeResponseRewrites(&Options{})
	a.completeCustomErrors(pages, false)
	p := a.protections(source)
	auth := ptr.Deref(p.Auth, Auth{})
	switch err := cmp.Or(cmp.Or(a.invalid...), cmp.Or(a.cors.invalid...), cmp.Or(a.delivery.invalid...),
		cmp.Or(a.backendTLS.notApplied...), cmp.Or(a.responses.notApplied...), a.customErrors.err, auth.Err); {
	case err != nil:
		return err
	case d.set.Has(BasicAuth) && auth.Passwords.Name == "":
		return errors.New("basic authentication needs auth-secret as namespace/name")
	case d.set.Has(ClientCertificates) && (p.Client == nil || p.Client.CA.Name == ""):
		return errors.New("client certificates need auth-tls-secret as namespace/name")
	case d.set.Has(ExternalAuth) && (auth.URL == nil || !strings.ContainsAny(auth.URL.Host, ".:")):
		return errors.New("external authentication needs auth-url with a full host name, such as NAME.NAMESPACE.svc")
	}

	d.Auth = p.Auth
	d.client = p.Client
	if d.client != nil {
		d.Parsed.ClientMode = d.client.Mode
	}

	d.Parsed.Revision = model.Digest(fmt.Sprintf("%q %q %q", all, d.Locked, d.ExemptPaths))
	d.Parsed.AllowHTTP = a.redirects.allowHTTP
	d.Parsed.RedirectsRoutes = a.redirects.redirectTLSHosts && slices.Contains(d.Locked, "ssl-redirect")
	d.Parsed.BufferBody = a.delivery.buffers
	d.Parsed.Route = model.Route{Access: model.Access{Sources: &a.sources, Limits: &a.limits}, Traffic: a.traffic}
	return nil
}

// parseHeaders parses requestHeaders or responseHeaders into out. Both are validated like the request headers of a snippet.
func (d *Defaults) parseHeaders(field string, given map[string]string, out *model.DefaultHeaders) error {
	var edits headerEdits
	for _, name := range slices.Sorted(maps.Keys(given)) {
		if err := edits.request.add(name, given[name]); err != nil {
			return fmt.Errorf("defaults.%s: %q %w", field, name, err)
		}
	}

	parsed, err := edits.result(nil)
	if err != nil {
		return fmt.Errorf("defaults.%s has the limits of a header snippet: %w", field, err)
	}
	if parsed != nil {
		*out = model.DefaultHeaders{Remove: parsed.RemoveRequest, Add: parsed.AddRequest, Locked: slices.Contains(d.Locked, field)}
	}
	return nil
}

// Locks reports whether one of the protections is locked.
func (d *Defaults) Locks(kinds Kinds) bool { return d.locked.Has(kinds) }

// locksAny reports whether one of the annotations, which have no prefix, is locked.
func (d *Defaults) locksAny(names ...string) bool {
	return slices.ContainsFunc(names, func(name string) bool { return slices.Contains(d.Locked, name) })
}

// AuthService returns the Service in the default auth-url, or the zero value.
func (d *Defaults) AuthService() model.Object {
	if d.Auth == nil || !d.set.Has(ExternalAuth) {
		return model.Object{}
	}
	return d.Auth.URL.clusterService()
}

// NamedSecrets returns the passwords and CAs that the options name, as "namespace/name".
func (o *Options) NamedSecrets() []string {
	names := slices.Concat(o.sharedClientCAs, o.Tenants.SharedAuthSecrets)
	if d := &o.Defaults; d.Auth != nil && d.set.Has(BasicAuth) {
		names = append(names, d.Auth.Passwords.Namespace+"/"+d.Auth.Passwords.Name)
	}
	return names
}

// ExemptionOf says why a route skips the default protections, if it does. An expression or a rewrite could lead
// to any path of the application, so it is exempt only with its whole host. For example, the entry /healthz does not
// exempt a route that rewrites /healthz to /admin.
func (d *Defaults) ExemptionOf(r *model.Route) model.Exemption {
	if d.set == 0 {
		return "" // no protection has a default
	}

	rewrites := r.Traffic.Rewrite != nil || r.Traffic.NewPath != nil && r.Action.Location == nil
	isLiteral := r.Path.Kind != model.Expression && !rewrites

	// Paths and entries are compared with a final slash, which a prefix already has. The entry /healthz would otherwise
	// exempt /healthz-admin too.
	path := r.Path.Value
	if r.Path.Kind == model.Exact {
		path += "/"
	}
	if isLiteral && urlpath.IsChallenge(strings.TrimSuffix(path, "/")) {
		return model.ExemptChallenge
	}

	for _, entry := range d.ExemptPaths {
		// An entry is "HOST/PATH", and either part can be empty: "/healthz" is for all hosts, "login.example.org/" for all paths.
		host, prefix, _ := strings.Cut(strings.TrimSuffix(entry, "/")+"/", "/")
		coversHost := host == "" || host == r.Site.Host
		coversPath := prefix == "" || (isLiteral && strings.HasPrefix(path, "/"+prefix))
		if coversHost && coversPath {
			return model.ExemptPath
		}
	}
	return ""
}
