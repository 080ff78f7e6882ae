package served

import (
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// connectionFailures returns the unreachable backends and authentication servers by name.
func (l Live) connectionFailures() map[string]proxyFailure {
	if l.Report == nil {
		return nil
	}
	return l.indexFailures(l.Report.Unreachable)
}

// reportUnreachable adds a problem if a proxy cannot reach one of the entry's servers. It names the server that the
// most proxies fail to reach.
func (e *loadedEntry) reportUnreachable(s *views.RouteFleet, failures map[string]proxyFailure, empty sets.Set[string]) {
	if worst, found := e.worstServer(failures, empty); found && s.State != views.RouteClosed {
		prependProblem(s, worst.connectionProblem(e.Object.Kind))
	}
}

// connectionProblem describes an unreachable server of an object of some kind.
func (f failedServer) connectionProblem(kind string) views.RouteProblem {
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
		if kind == model.KindIngress {
			p.Fix = "check that the pods serve TLS, and that their certificate and the CAs that they trust suit the proxy-ssl annotations"
		}
	case f.WrongProtocol:
		p.Message = f.describe() + " speak another protocol than " + f.countProxies() + " use"
		p.Fix = "check the annotation backend-protocol, and the Service's appProtocol and targetPort"
	case f.Resets:
		p.Message = f.describe() + " close the connections of " + f.countProxies() + " without a response"
		p.Fix = "check that the application listens behind its sidecar, the Service's targetPort, and the annotation backend-protocol"
	case rows.IsVerified(f.Name) && kind == model.KindIngress:
		p.Fix += ", and then the proxy-ssl annotations"
	case rows.IsVerified(f.Name): // HAProxy logs no cause if clients leave early, or if the checkpoint is from release 0.1.0
		p.Fix += ", and then the CA and the hostname of its BackendTLSPolicy"
	}
	return p
}
