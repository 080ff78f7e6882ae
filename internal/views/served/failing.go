package served

import (
	"cmp"
	"fmt"
	"slices"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// applicationFailures returns the failing backends and authentication servers by name.
func (l Live) applicationFailures() map[string]proxyFailure {
	if l.Report == nil {
		return nil
	}
	return l.indexFailures(l.Report.Failing)
}

// reportFailing lists a problem if all recent requests to one of the entry's Services, or to its authentication server, have
// failed. It leaves the state as it is, because one visitor can cause that on a quiet site.
func (e *loadedEntry) reportFailing(s *views.RouteFleet, failures map[string]proxyFailure) {
	var failing []failedServer
	for _, u := range e.upstreams {
		failing = append(failing, u.failedServers(failures)...)
	}
	if len(failing) == 0 || s.State == views.RouteClosed {
		return
	}

	worst := slices.MinFunc(failing, failedServer.compare)
	p := views.RouteProblem{
		Reason: ReasonApplicationFailing,
		Message: fmt.Sprintf("on %s, all recent requests to %s got a server error or no response",
			worst.countProxies(), worst.describe()),
		Fix: "read the logs of its pods; on a quiet site, one visitor's requests can cause this",
	}
	if worst.isAuthServer {
		p.Fix = "check the path of auth-url, and read the server's log; it must respond with 2xx, 401 or 403"
	}
	appendProblem(s, p)
}

// failedServer is the Service or the authentication server of an upstream, with its failure.
type failedServer struct {
	proxyFailure
	isAuthServer bool
	// service is a text such as "web:80".
	service string
}

// failedServers returns the servers of u that are among failures.
func (u upstream) failedServers(failures map[string]proxyFailure) (found []failedServer) {
	if failure, fails := failures[u.backend]; fails {
		found = append(found, failedServer{proxyFailure: failure, service: u.service})
	}
	if failure, fails := failures[u.auth.server]; fails && u.auth.server != "" {
		found = append(found, failedServer{proxyFailure: failure, isAuthServer: true})
	}
	return found
}

// compare sorts the server that fails on the most proxies first.
func (f failedServer) compare(other failedServer) int {
	return cmp.Or(other.Proxies-f.Proxies, cmp.Compare(f.Name, other.Name))
}

// describe does not name an authentication server, which may be in another namespace.
func (f failedServer) describe() string {
	if f.isAuthServer {
		return "the server of auth-url"
	}
	return "the pods of Service " + f.service
}
