package access

import (
	"cmp"
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
)

// These types are the JSON in Memory.Text. A later release reads it, so add fields but never change one.

// storedObject has the entries of Difference.Removed that one object protected, or else one forgotten host.
type storedObject struct {
	Namespace     string         `json:"ns"`
	RowName       string         `json:"name,omitempty"`
	Accesses      []storedAccess `json:"accesses,omitempty"`
	ForgottenHost string         `json:"host,omitempty"`
}

// storedAccess is an Access with the entries that share it.
type storedAccess struct {
	Entries []storedEntry `json:"entries"`

	Level                Level    `json:"level,omitempty"`
	Kinds                []string `json:"kinds,omitempty"`
	Redirects            bool     `json:"redirects,omitempty"`
	Revision             string   `json:"revision,omitempty"`
	Suspended            bool     `json:"suspended,omitempty"`
	IsRefusal            bool     `json:"refusal,omitempty"`
	IsExempt             bool     `json:"exempt,omitempty"`
	IsStream             bool     `json:"stream,omitempty"` // omitted for a TLSRoute, whose kind implies it
	AwaitsBackend        bool     `json:"awaitsBackend,omitempty"`
	ListedNetworks       int      `json:"listed,omitempty"`
	Allow                networks `json:"allow,omitempty"`
	Deny                 networks `json:"deny,omitempty"`
	AnonymousAllow       networks `json:"anonymousAllow,omitempty"`
	AnonymousDeny        networks `json:"anonymousDeny,omitempty"`
	TrustedProxies       networks `json:"proxies,omitempty"`
	LoginMethods         []string `json:"logins,omitempty"`
	OneMethodSuffices    bool     `json:"any,omitempty"`
	ClientCertStrictness int      `json:"clientMode,omitempty"`
	ClientCA             string   `json:"clientCA,omitempty"`
	ClientSubject        string   `json:"clientSubject,omitempty"`
}

// storedEntry is a Removed. A path has Routes. Otherwise the entry is for Service, or without one for the object itself.
type storedEntry struct {
	Service string        `json:"service,omitempty"`
	Scheme  string        `json:"scheme,omitempty"`
	Host    string        `json:"host,omitempty"`
	Path    string        `json:"path,omitempty"`
	Routes  []storedRoute `json:"routes,omitempty"`
	Longer  []string      `json:"longer,omitempty"`
}

// storedRoute is a possibleRoute. When is opaque, because conditions can contain credentials.
type storedRoute struct {
	Pattern          string            `json:"pattern,omitempty"`
	When             rows.Conditions   `json:"when,omitempty"`
	RedirectsToHTTPS bool              `json:"toHTTPS,omitempty"`
	Verified         map[string]string `json:"verified,omitempty"`
	Unverified       []string          `json:"unverified,omitempty"`
}

// newStoredObject takes a group from byPriority.
func newStoredObject(entries []Removed) storedObject {
	first := entries[0]
	if first.isForgotten {
		return storedObject{Namespace: first.access.Namespace, ForgottenHost: first.host}
	}

	o := storedObject{Namespace: first.access.Namespace, RowName: first.access.RowName()}
	var accesses []*Access
	for _, r := range entries {
		if !slices.Contains(accesses, r.access) {
			accesses = append(accesses, r.access)
			o.Accesses = append(o.Accesses, newStoredAccess(r.access))
		}

		stored := &o.Accesses[slices.Index(accesses, r.access)]
		stored.Entries = append(stored.Entries, newStoredEntry(r))
	}
	return o
}

func (o *storedObject) removed() (all []Removed) {
	if len(o.Accesses) == 0 {
		return []Removed{forgottenHost(o.Namespace, o.ForgottenHost)}
	}

	for i := range o.Accesses {
		a := o.Accesses[i].access(model.ParseRowName(o.Namespace, o.RowName))
		for _, entry := range o.Accesses[i].Entries {
			all = append(all, entry.removed(a))
		}
	}
	return all
}

// newStoredAccess has the fields that a comparison reads from the earlier of two routes.
func newStoredAccess(a *Access) storedAccess {
	return storedAccess{
		Level: a.Level, Kinds: a.Kinds, Redirects: a.Redirects, Revision: a.revision,
		Suspended: a.suspended, IsRefusal: a.isRefusal, IsExempt: a.isExempt, AwaitsBackend: a.awaitsBackend,
		IsStream:       a.isStream && a.Kind != model.KindTLSRoute,
		ListedNetworks: a.listedNetworks, TrustedProxies: a.trustedProxies,
		Allow: a.admitted.allow, Deny: a.admitted.deny, AnonymousAllow: a.anonymous.allow, AnonymousDeny: a.anonymous.deny,
		LoginMethods: a.loginMethods, OneMethodSuffices: a.oneMethodSuffices,
		ClientCertStrictness: a.clientCertStrictness, ClientCA: a.clientCA, ClientSubject: a.clientSubject,
	}
}

func (s *storedAccess) access(o model.Object) *Access {
	return &Access{
		Object: o, Level: min(max(s.Level, Public), None), Kinds: s.Kinds, Redirects: s.Redirects, revision: s.Revision,
		suspended: s.Suspended, isRefusal: s.IsRefusal, isExempt: s.IsExempt, awaitsBackend: s.AwaitsBackend,
		isStream:       s.IsStream || o.Kind == model.KindTLSRoute,
		listedNetworks: max(s.ListedNetworks, 0), trustedProxies: s.TrustedProxies,
		audience:     audience{admitted: clients{s.Allow, s.Deny}, anonymous: clients{s.AnonymousAllow, s.AnonymousDeny}},
		loginMethods: s.LoginMethods, oneMethodSuffices: s.OneMethodSuffices,
		clientCertStrictness: s.ClientCertStrictness, clientCA: s.ClientCA, clientSubject: s.ClientSubject,
	}
}

func newStoredEntry(r Removed) storedEntry {
	entry := storedEntry{Scheme: r.scheme, Host: r.host, Path: r.path, Longer: r.longer}
	if r.object.Kind == kindService {
		entry.Service = r.object.Namespace + "/" + r.object.Name
	}

	for _, route := range r.routes {
		stored := storedRoute{
			When: route.when.Opaque(), RedirectsToHTTPS: route.redirectsToHTTPS,
			Verified: route.verification.verified, Unverified: route.verification.unverified,
		}
		if route.when == "" { // otherwise the pattern repeats the conditions
			stored.Pattern = route.pattern
		}

		entry.Routes = append(entry.Routes, stored)
	}
	return entry
}

func (e *storedEntry) removed(a *Access) Removed {
	switch {
	case e.Service != "":
		return Removed{access: a, object: rows.Route{Service: e.Service}.ServiceObject()}
	case len(e.Routes) == 0:
		return Removed{access: a, object: a.Object}
	}

	r := Removed{access: a, scheme: e.Scheme, host: e.Host, path: e.Path, longer: e.Longer}
	for _, route := range e.Routes {
		r.routes = append(r.routes, possibleRoute{
			pattern: cmp.Or(route.Pattern, string(route.When)), when: route.When, redirectsToHTTPS: route.RedirectsToHTTPS,
			verification: verification{verified: route.Verified, unverified: route.Unverified}, Access: a,
		})
	}
	return r
}
