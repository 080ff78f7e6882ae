package served

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/certificates"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// These are files of the built-in template.
const (
	crtListPath = "files/certificates.txt"
	tlsMapPath  = "maps/tls.map"
)

// CertificateUnread is the problem of an object with a served certificate whose Secret could not be read.
var CertificateUnread = views.RouteProblem{
	Reason: ReasonCertificateUnread, Message: "the expiry of a certificate is unknown, because the fleet's copy of its Secret was not read",
}

// unreadCertificate is the placeholder for a certificate whose Secret could not be read. Its NotAfter is zero,
// so in a certificateIndex it takes precedence over the other certificates of a name.
var unreadCertificate = &views.RouteCertificate{}

// certificateIndex has the certificate that expires first for each SNI filter, including exclusions ("!HOST").
type certificateIndex map[string]*views.RouteCertificate

// tlsIndex has all certificates that the traffic of an output depends on.
type tlsIndex struct {
	// hosts has the hosts' own certificates, and clientCAs their client CAs or revocation lists.
	hosts, clientCAs certificateIndex
	// unrouted has the certificates for the names that no route names, by the hostname of their listener.
	unrouted certificateIndex
	// backendCAs is keyed by rows.VerificationID, and presented, which has client certificates, by rows.ClientID.
	backendCAs, presented map[string]*views.RouteCertificate
	listeners             map[string]certificates.RoutedListener
}

func indexCertificates(files map[string][]byte, all []views.Certificate, template *routes.StoredTemplate) *tlsIndex {
	byPath := make(map[string]*views.RouteCertificate, len(all))
	for _, c := range all {
		byPath[c.Path] = &views.RouteCertificate{NotAfter: c.NotAfter, Fingerprint: c.Fingerprint}
	}

	index := certificateIndex{}
	clientCAs := certificateIndex{}
	var fallback *views.RouteCertificate
	for text := range strings.Lines(string(files[crtListPath])) {
		line := syntax.ParseCRTListLine(text)
		c := cmp.Or(byPath[line.Certificate], unreadCertificate)
		if strings.HasPrefix(line.Certificate, "ssl/_default") {
			fallback = cmp.Or(fallback, c)
		}

		index.add(line.Filters, c)
		for _, option := range []string{"ca-file", "crl-file"} {
			if path := line.Option(option); path != "" {
				clientCAs.add(line.Filters, cmp.Or(byPath[path], unreadCertificate))
			}
		}
	}

	// A TLS host without a certificate of its own gets the default certificate.
	for row := range plan.MapLines(string(files[tlsMapPath])) {
		if index.lookup(row.Key) == nil {
			index[row.Key] = fallback
		}
	}

	x := &tlsIndex{
		hosts: index, clientCAs: clientCAs, listeners: template.Listeners,
		unrouted: certificateIndex{model.AnyHost: fallback}, backendCAs: map[string]*views.RouteCertificate{},
		presented: map[string]*views.RouteCertificate{},
	}
	for host, listener := range template.Listeners {
		for _, path := range listener.Files {
			x.unrouted.add([]string{host}, cmp.Or(byPath[path], unreadCertificate))
		}
	}

	for id, path := range template.BackendCAs {
		x.backendCAs[id] = cmp.Or(byPath[path], unreadCertificate)
	}
	for id, path := range template.ClientCertificates {
		x.presented[id] = cmp.Or(byPath[path], unreadCertificate)
	}
	return x
}

// certificateOf returns the certificate that expires first among those with which a path is served, or nil.
func (x *tlsIndex) certificateOf(site model.SiteName) *views.RouteCertificate {
	own := x.hosts.lookup(site.Host)
	other := x.unrouted[site.Host]
	if site.IsBroadTable() && other != nil && (own == nil || other.NotAfter.Before(&own.NotAfter)) {
		return other
	}
	return own
}

// listenerPrefix returns the start of a message about the listener of a site, for a reader in a namespace. It is
// empty for an Ingress, and if the output does not name its listeners.
func (x *tlsIndex) listenerPrefix(site model.SiteName, namespace string) string {
	if !site.IsTable() || len(site.Host) > maxNameBytes {
		return ""
	}

	for _, host := range model.Covering(site.Host) {
		if l, found := x.listeners[host]; found {
			parent := model.Object{Kind: l.Kind, Namespace: l.Namespace, Name: l.Parent}
			p := model.NewProblem(model.Origin{Object: model.Object{Namespace: namespace}}, "", "listener %s of %s: ", l.Name, parent)
			return clean(p.ForTenant().Message, maxTextBytes)
		}
	}
	return ""
}

// add records a certificate for the SNI filters that have none that expires earlier.
func (x certificateIndex) add(filters []string, c *views.RouteCertificate) {
	for _, name := range filters {
		if other := x[name]; other == nil || c.NotAfter.Before(&other.NotAfter) {
			x[name] = c
		}
	}
}

// lookup returns the certificate of a host, or nil. A wildcard applies unless the filter "!HOST" excludes the host.
func (x certificateIndex) lookup(host string) *views.RouteCertificate {
	if c, listed := x[host]; listed || x["!"+host] != nil {
		return c
	}
	return x[model.WildcardOf(host)]
}

// needsCertificate reports whether a path is served, and the proxies may decrypt its requests.
func needsCertificate(row rows.Row) bool {
	return row.Route != "" && row.Site.Scheme != model.HTTP && !rows.ReadRoute(row.Route).PassesThrough()
}

// reportMissing adds a problem and returns true if a Gateway's HTTPS listener has no certificate for a host. The outcome
// usually says why, but not if an earlier release wrote it, or if the certificate was withheld to protect another host.
func (x *tlsIndex) reportMissing(s *views.RouteFleet, paths []rows.Row) bool {
	if slices.ContainsFunc(s.Problems, func(p views.RouteProblem) bool { return p.Reason == ReasonNoCertificate }) {
		return false
	}

	at := slices.IndexFunc(paths, func(row rows.Row) bool {
		isSingleHost := !strings.HasPrefix(row.Site.Host, "*")
		return needsCertificate(row) && row.Site.Scheme == model.HTTPS && isSingleHost && x.hosts.lookup(row.Site.Host) == nil
	})
	if at < 0 || reachesNoService(s.State) {
		return false
	}

	prependProblem(s, views.RouteProblem{
		Reason:  ReasonNoCertificate,
		Message: "the HTTPS listener has no certificate for " + clean(paths[at].Site.Host, maxNameBytes) + ", so clients get the default certificate or a TLS error",
		Fix:     "ask the listener's owner to check its Secret",
	})
	return true
}
