package routes

import (
	"slices"

	"github.com/holdfast-project/holdfast/internal/routes/admit"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/parse"
)

// dropUnusedCertificateProblems removes the problems of the entries of spec.tls whose hosts all pass through. Their clients
// get the certificates of the pods, so such an entry only turns on the redirect to HTTPS.
func dropUnusedCertificateProblems(members []*admit.Member, hosts *admit.Hosts, problems model.Problems) {
	for _, m := range members {
		isDecrypted := func(name parse.TLSName) bool {
			site := hosts.Site(model.HostSite(name.Host))
			return site == nil || site.Passthrough == nil || site.Passthrough.From.Namespace != m.Namespace
		}
		for _, entry := range m.TLS {
			if m.Kind != model.KindIngress || len(entry.Names) == 0 || slices.ContainsFunc(entry.Names, isDecrypted) {
				continue
			}

			problems.Take(entry.From, model.Served)
			for _, name := range entry.Names {
				problems.Take(name.From, model.Served)
			}
		}
	}
}
