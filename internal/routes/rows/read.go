package rows

import (
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
)

// SettingsMap and SourcesMap are the paths of the maps that hold the settings of routes.
const (
	SettingsMap = "maps/settings.map"
	SourcesMap  = "maps/sources.map"
)

// Route is the value of a route's row: "backend|namespace|row name|service|ID|flags|path ID". Missing fields are
// empty. The fields of routeValue.String and a rewrite may follow in the row. Route omits them.
type Route struct {
	// RowName is the stored form of the object's kind and name, which Object decodes.
	// Service is "namespace/name" if it is in another namespace.
	Backend, Namespace, RowName, Service string
	// ID starts the keys of the settings of the object, and PathID those of this route alone.
	ID, PathID string
	flags      string
}

// ReadRoute reads the value of a row. It does not allocate, because the agent calls it for every response.
func ReadRoute(value string) Route {
	value, _, _ = strings.Cut(value, rewriteMark)
	var fields [7]string
	for i := range fields {
		fields[i], value, _ = strings.Cut(value, "|")
	}
	return Route{
		Backend: fields[0], Namespace: fields[1], RowName: fields[2], Service: fields[3],
		ID: fields[4], flags: fields[5], PathID: fields[6],
	}
}

// SendsClientsHost reports whether the named backend uses TLS with the request's host as the server name.
func SendsClientsHost(backend string) bool {
	usesTLS := strings.Contains(backend, ".https") || strings.Contains(backend, ".grpcs")
	return usesTLS && !IsVerified(backend) && !strings.Contains(backend, serverNameSuffix)
}

// IsSuspended reports whether the route is closed only until its protections can be enforced. See model.Action.Suspended.
func (r Route) IsSuspended() bool {
	return r.Backend == ClosedBackend && strings.HasPrefix(r.ID, suspendedID)
}

// IsClosedByFault reports whether the route is closed until someone corrects an object. See model.Action.Status.
func (r Route) IsClosedByFault() bool {
	isInvalidRule := r.Object().Kind != model.KindIngress && !r.hasFlag("403")
	return r.Backend == ClosedBackend && (!r.hasStatus() || isInvalidRule || r.AwaitsBackend())
}

// AwaitsBackend reports whether the route is suspended until its Service or its ConfigMap of response headers exists, or
// until a grant permits it.
func (r Route) AwaitsBackend() bool { return r.IsSuspended() && !r.Refuses() }

// Refuses reports whether the route is closed, other than with the server error of an invalid rule or a missing backend.
func (r Route) Refuses() bool {
	return r.Backend == ClosedBackend && !r.hasFlag("500") && !r.hasFlag("503")
}

// PassesThrough reports whether the route gets whole TLS connections: it belongs to a TLSRoute, or is in PassthroughMap.
func (r Route) PassesThrough() bool {
	return r.Object().Kind == model.KindTLSRoute || isStreamBackend(r.Backend)
}

// Object returns the Ingress or the route. Its name is empty for the operator's default backend.
func (r Route) Object() model.Object { return model.ParseRowName(r.Namespace, r.RowName) }

// ServiceObject returns the Service, whose name is empty if the route has none.
func (r Route) ServiceObject() model.Object {
	if namespace, name, isGranted := strings.Cut(r.Service, "/"); isGranted {
		return model.Object{Kind: "Service", Namespace: namespace, Name: name}
	}
	return model.Object{Kind: "Service", Namespace: r.Namespace, Name: r.Service}
}

// ServicePort returns a text such as "web:80". It lacks the port if the backend's name was shortened.
func (r Route) ServicePort() string {
	name, _, _ := strings.Cut(r.Backend, ".")
	service := r.ServiceObject()
	if port, ok := strings.CutPrefix(name, service.Namespace+"_"+service.Name+"_"); ok && !strings.Contains(port, "_") {
		return r.Service + ":" + port
	}
	return r.Service
}

// ParseServicePort returns the Service in a result of ServicePort, for a route in a namespace.
func ParseServicePort(namespace, text string) model.Object {
	service, _, _ := strings.Cut(text, ":")
	return Route{Namespace: namespace, Service: service}.ServiceObject()
}

// HasAccessRevision reports whether an open route has the protections with the given model.Access.Revision, which is
// empty for none.
func (r Route) HasAccessRevision(revision string) bool {
	digest, isProtected := strings.CutPrefix(r.ID, sourceID(r.Object())+"/")
	if revision == "" {
		return !isProtected
	}
	return isProtected && strings.HasPrefix(digest, revision[:accessDigestBytes])
}

// VerifiesClients reports whether the route checks client certificates. ACME challenges need none.
func (r Route) VerifiesClients() bool {
	return r.hasFlag("client-cert") && !r.hasFlag("client-cert-acme")
}

// ReturnsText reports whether the route responds with the text of a snippet.
func (r Route) ReturnsText() bool { return r.hasFlag("text") }

// ReadKey returns a row's key without the flag that ignores case, which is the form that Key returns. The flag
// depends on other Ingresses of the host, so it does not identify the route.
func ReadKey(key string) string { return strings.TrimPrefix(key, ignoreCase) }

// HostOfName returns the host or wildcard in a name from NamedChoices.
func HostOfName(name string) string {
	site, _ := SplitKey(name)
	return model.ParseSiteName(site).Host
}

// ReadID returns the ID with which the key of a setting starts.
func ReadID(key string) string {
	id, _, _ := strings.Cut(key, "|")
	return id
}

// IsSetting reports whether a row of a file is a setting. Tenants choose the values of settings, so callers must not
// read one as a route, even if it looks like one.
func IsSetting(file, key string) bool {
	return (file == SettingsMap || file == SourcesMap) && strings.Contains(key, "|")
}

// BelongsTo reports whether the row with a key was written for a route, or for the settings of its object.
func BelongsTo(key string, r *model.Route) bool {
	isInTableRow := r.Site.IsTable() && withoutDigest(key) == r.Site.String()+r.Path.TableKey()
	if isInTableRow || Key(r) == ReadKey(key) {
		return true
	}
	return strings.HasPrefix(ReadID(key)+"/", sourceID(r.From.Object)+"/") && HasSettings(r)
}

// WithoutClientCAs returns a copy of the maps without the IDs of client CAs, which are digests of their Secrets.
func (m Maps) WithoutClientCAs() Maps {
	content, found := m[SettingsMap]
	if !found {
		return m
	}

	content.Entries = slices.Clone(content.Entries)
	for i, row := range content.Entries {
		if strings.HasSuffix(row.Key, "|client-cert") {
			_, rest, _ := strings.Cut(row.Value, "|")
			content.Entries[i].Value = "|" + rest
		}
	}

	stripped := maps.Clone(m)
	stripped[SettingsMap] = content
	return stripped
}
