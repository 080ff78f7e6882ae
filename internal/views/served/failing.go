package served

import (
	"fmt"

	"k8s.io/apimachinery/pkg/util/sets"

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
func (e *loadedEntry) reportFailing(s *views.RouteFleet, failures map[string]proxyFailure, empty sets.Set[string]) {
	worst, found := e.worstServer(failures, empty)
	if !found || s.State == views.RouteClosed {
		return
	}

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
