package served

import (
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// proxyFailure is a backend or an authentication server that proxies have listed, with the number of proxies that were Ready.
type proxyFailure struct {
	unreachable.Backend
	readyProxies int
}

func (f proxyFailure) countProxies() string {
	return fmt.Sprintf("%d of %d proxies", f.Proxies, f.readyProxies)
}

// authUse says how the requests of a path depend on an authentication server.
type authUse struct {
	// server is a result of rows.Route.AuthServer, or empty if the path has none.
	server string
	// isOptional is true if some clients pass without it.
	isOptional bool
}

// authUseOf describes a served path. routeAccesses begins with the path's own route.
func authUseOf(route rows.Route, routeAccesses []*access.Access) authUse {
	if len(routeAccesses) == 0 || !slices.Contains(routeAccesses[0].Kinds, "ExternalAuth") {
		return authUse{}
	}
	return authUse{server: route.AuthServer(), isOptional: routeAccesses[0].AllowListSkipsAuth}
}

// connectionFailures returns the unreachable backends and authentication servers by name.
func (l Live) connectionFailures() map[string]proxyFailure {
	if l.Report == nil {
		return nil
	}
	return l.indexFailures(l.Report.Unreachable)
}

// indexFailures returns a list of the report by name. An expired report has no failures, because nobody would report their repair.
func (l Live) indexFailures(list unreachable.List) map[string]proxyFailure {
	if l.ReportExpired {
		return nil
	}

	failures := map[string]proxyFailure{}
	for _, b := range list.Backends {
		failures[b.Name] = proxyFailure{b, l.Report.ReadyPods}
	}
	return failures
}

// reportUnreachable marks s as Degraded if a proxy cannot reach one of the entry's servers, and as Unavailable if no
// path works on any proxy. It names the server that the most proxies fail to reach.
func (e *loadedEntry) reportUnreachable(s *views.RouteFleet, failures map[string]proxyFailure, empty sets.Set[string]) {
	var failing []failedServer
	anyWorks := false
	for _, u := range e.upstreams {
		getsRequests := u.standsInFor == "" || empty.Has(u.standsInFor)
		if !getsRequests || empty.Has(u.backend) || empty.Has(u.authBackend) {
			continue
		}

		failed := u.failedServers(failures)
		failing = append(failing, failed...)
		stopsAllRequests := func(f failedServer) bool {
			return f.Proxies >= f.readyProxies && (!f.isAuthServer || !u.auth.isOptional)
		}
		anyWorks = anyWorks || !slices.ContainsFunc(failed, stopsAllRequests)
	}

	if len(failing) == 0 || s.State == views.RouteClosed {
		return
	}
	if !anyWorks {
		s.State = views.RouteUnavailable
	} else if s.State == views.RouteServed {
		s.State = views.RouteDegraded
	}

	prependProblem(s, slices.MinFunc(failing, failedServer.compare).connectionProblem())
}

// connectionProblem describes an unreachable server.
func (f failedServer) connectionProblem() views.RouteProblem {
	p := views.RouteProblem{
		Reason:  ReasonConnectionFailed,
		Message: f.countProxies() + " cannot connect to " + f.describe(),
		Fix:     "check the Service's targetPort, the address on which its pods listen, and NetworkPolicies",
	}

	switch {
	case f.isAuthServer:
		p.Fix = "check that the server runs, its certificate, and the scheme, host and port of auth-url"
	case f.TLS:
		p.Reason = ReasonBackendTLSFailed
		p.Message = "the TLS handshake with " + f.describe() + " fails on " + f.countProxies()
		p.Fix = "check that the pods serve TLS with a valid certificate for the CA and the hostname of the BackendTLSPolicy"
	case f.WrongProtocol:
		p.Message = f.describe() + " speak another protocol than " + f.countProxies() + " use"
		p.Fix = "check the annotation backend-protocol, and the Service's appProtocol and targetPort"
	case f.Resets:
		p.Message = f.describe() + " close the connections of " + f.countProxies() + " without a response"
		p.Fix = "check that the application listens behind its sidecar, the Service's targetPort, and the annotation backend-protocol"
	case rows.IsVerified(f.Name): // HAProxy logs no cause if clients leave early, or if the checkpoint is from release 0.1.0
		p.Fix += ", and then the CA and the hostname of its BackendTLSPolicy"
	}
	return p
}
