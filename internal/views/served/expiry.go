package served

import (
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// certificateRole says what a certificate is used for.
type certificateRole int

const (
	roleClientCA certificateRole = iota
	roleBackendCA
	rolePresented
	roleServer
	roleCount
)

// expiry describes the certificate of an object that expires first in one role. It is zero if there is none.
type expiry struct {
	notAfter time.Time
	// subject and fix complete the message.
	subject, fix string
}

// noteCertificates adds the expiry of all certificates that a path depends on to an entry. It removes the unread ones from route.
func (l *loader) noteCertificates(e *loadedEntry, row rows.Row, route *views.RoutePath) {
	host := clean(row.Site.Host, maxNameBytes)
	route.Certificate = noteExpiry(&e.Status, route.Certificate)
	if c := route.Certificate; e.expiresFirst(roleServer, c) {
		subject := l.tls.listenerPrefix(row.Site, e.Object.Namespace) + "the certificate for host " + host
		e.expiries[roleServer] = expiry{notAfter: c.NotAfter.Time, subject: subject, fix: "issue a valid certificate for the host"}
	}

	route.ClientCA = noteExpiry(&e.Status, route.ClientCA)
	if c := route.ClientCA; e.expiresFirst(roleClientCA, c) {
		subject := "a client CA or revocation list of host " + host
		e.expiries[roleClientCA] = expiry{notAfter: c.NotAfter.Time, subject: subject, fix: "renew or remove it in the Secret of auth-tls-secret"}
	}

	if route.Action != views.ActionForward || row.IsIdle() {
		return
	}

	backend := rows.ReadRoute(row.Route).Backend
	ca := noteExpiry(&e.Status, l.tls.backendCAs[rows.VerificationID(backend)])
	if e.expiresFirst(roleBackendCA, ca) {
		subject := "the last CA that verifies Service " + route.Service
		e.expiries[roleBackendCA] = expiry{notAfter: ca.NotAfter.Time, subject: subject, fix: "add a valid CA to " + e.sourceOfCAs()}
	}

	presented := noteExpiry(&e.Status, l.tls.presented[rows.ClientID(backend)])
	if e.expiresFirst(rolePresented, presented) {
		subject := "the client certificate for Service " + route.Service
		e.expiries[rolePresented] = expiry{notAfter: presented.NotAfter.Time, subject: subject, fix: "renew it in the Secret of proxy-ssl-secret"}
	}
}

// sourceOfCAs names the place of the CAs that verify a Service of the entry.
func (e *loadedEntry) sourceOfCAs() string {
	if e.Object.Kind == model.KindIngress {
		return "the Secret of proxy-ssl-secret"
	}
	return "its BackendTLSPolicy"
}

// expiresFirst reports whether a certificate, which may be nil, expires before the entry's others in that role.
func (e *loadedEntry) expiresFirst(role certificateRole, c *views.RouteCertificate) bool {
	first := e.expiries[role].notAfter
	return c != nil && (first.IsZero() || c.NotAfter.Time.Before(first))
}

func (x *expiry) isReachedAt(now time.Time) bool {
	return !x.notAfter.IsZero() && !now.Before(x.notAfter)
}

// reportExpired adds a problem for each of the entry's certificates that has expired.
func (e *loadedEntry) reportExpired(s *views.RouteFleet, now time.Time) {
	for _, x := range e.expiries {
		if !x.isReachedAt(now) {
			continue
		}

		event := " expired at " + x.notAfter.UTC().Format(time.RFC3339)
		p := views.RouteProblem{Reason: string(model.ReasonCertificateInvalid), Message: x.subject + event, Fix: x.fix}
		// An output that was rendered after the expiry already says so, and names the Secret.
		isRepeated := func(stored views.RouteProblem) bool { return strings.HasSuffix(stored.Message, event) }
		if at := slices.IndexFunc(e.Status.Problems, isRepeated); at >= 0 {
			p = e.Status.Problems[at]
		}

		if reachesNoService(s.State) {
			appendProblem(s, p)
			continue
		}

		s.Problems = slices.DeleteFunc(slices.Clone(s.Problems), func(listed views.RouteProblem) bool { return listed == p })
		prependProblem(s, p)
	}
}

// LastExpiry returns the latest time up to now at which a certificate of an entry expired, or zero. As Live.Now, it
// has the same effect as now, but changes only when an entry does.
func (c *Checkpoint) LastExpiry(now time.Time) (last time.Time) {
	for i := range c.entries {
		for _, x := range c.entries[i].expiries {
			if x.isReachedAt(now) && x.notAfter.After(last) {
				last = x.notAfter
			}
		}
	}
	return last
}
