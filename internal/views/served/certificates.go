package served

import (
	"cmp"
	"strings"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// These are files of the Ingress library.
const (
	crtListPath = "files/certificates.txt"
	tlsMapPath  = "maps/tls.map"
)

// CertificateUnread is the problem of an object with a served certificate whose Secret could not be read.
var CertificateUnread = views.IngressProblem{
	Reason: ReasonCertificateUnread, Message: "the expiry of a certificate is unknown, because the fleet's copy of its Secret was not read",
}

// unreadCertificate is the placeholder for a certificate whose Secret could not be read. Its NotAfter is zero,
// so in a certificateIndex it takes precedence over the other certificates of a name.
var unreadCertificate = &views.IngressCertificate{}

// certificateIndex has the certificate that expires first for each SNI filter, including exclusions ("!HOST").
type certificateIndex map[string]*views.IngressCertificate

func newCertificateIndex(files map[string][]byte, all []views.Certificate) certificateIndex {
	byPath := make(map[string]*views.IngressCertificate, len(all))
	for _, c := range all {
		byPath[c.Path] = &views.IngressCertificate{NotAfter: c.NotAfter, Fingerprint: c.Fingerprint}
	}

	index := certificateIndex{}
	var fallback *views.IngressCertificate
	for _, line := range contents.ParseCRTList(string(files[crtListPath])) {
		c := cmp.Or(byPath[line.Cert], unreadCertificate)
		if strings.HasPrefix(line.Cert, "ssl/_default") {
			fallback = cmp.Or(fallback, c)
		}

		for _, name := range line.SNIFilters {
			if other := index[name]; other == nil || c.NotAfter.Before(&other.NotAfter) {
				index[name] = c
			}
		}
	}

	// A TLS host without a certificate of its own gets the default certificate.
	for row := range plan.MapLines(string(files[tlsMapPath])) {
		if index.lookup(row.Key) == nil {
			index[row.Key] = fallback
		}
	}
	return index
}

// lookup returns the certificate of a host, or nil. A wildcard applies unless the filter "!HOST" excludes the host.
func (x certificateIndex) lookup(host string) *views.IngressCertificate {
	if c, listed := x[host]; listed || x["!"+host] != nil {
		return c
	}
	return x[model.WildcardOf(host)]
}
