package served

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// connectionFailure is an unreachable backend, with the number of proxies that were Ready when it was reported.
type connectionFailure struct {
	unreachable.Backend
	readyProxies int
}

// connectionFailures returns the unreachable backends by name. An expired report has none, because nobody would
// report their repair.
func (l Live) connectionFailures() map[string]connectionFailure {
	if l.Report == nil || l.ReportExpired {
		return nil
	}

	failures := map[string]connectionFailure{}
	for _, b := range l.Report.Unreachable.Backends {
		failures[b.Name] = connectionFailure{b, l.Report.ReadyPods}
	}
	return failures
}

// reportUnreachable adds a problem if a proxy cannot reach one of the entry's backends. It names the backend that the
// most proxies fail to reach.
func (e *loadedEntry) reportUnreachable(s *views.RouteFleet, failures map[string]connectionFailure, empty sets.Set[string]) {
	var failing []upstream
	for _, u := range e.upstreams {
		if _, fails := failures[u.backend]; fails && e.sendsRequestsTo(u, empty) {
			failing = append(failing, u)
		}
	}

	if len(failing) == 0 || s.State == views.RouteClosed {
		return
	}

	worst := slices.MinFunc(failing, func(a, b upstream) int {
		return cmp.Or(failures[b.backend].Proxies-failures[a.backend].Proxies, cmp.Compare(a.backend, b.backend))
	})
	prependProblem(s, failures[worst.backend].problem(worst.service))
}

// problem describes the failure. service is a text such as "web:80".
func (f connectionFailure) problem(service string) views.RouteProblem {
	proxies := fmt.Sprintf("%d of %d proxies", f.Proxies, f.readyProxies)
	if f.TLS {
		return views.RouteProblem{
			Reason:  ReasonBackendTLSFailed,
			Message: "the TLS handshake with the pods of Service " + service + " fails on " + proxies,
			Fix:     "check that the pods serve TLS with a valid certificate for the CA and the hostname of the BackendTLSPolicy",
		}
	}

	p := views.RouteProblem{
		Reason:  ReasonConnectionFailed,
		Message: proxies + " cannot connect to the pods of Service " + service,
		Fix:     "check the Service's targetPort, the address on which its pods listen, and NetworkPolicies",
	}
	if rows.IsVerified(f.Name) { // HAProxy logs no cause if clients leave early, or if the checkpoint is from release 0.1.0
		p.Fix += ", and then the CA and the hostname of its BackendTLSPolicy"
	}
	return p
}
