package served

import (
	"cmp"
	"fmt"
	"slices"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/unreachable"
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

// failedServer is the Service or the authentication server of an upstream, with its failure.
type failedServer struct {
	proxyFailure
	isAuthServer bool
	// isOptional is true if some clients pass without the server.
	isOptional bool
	// service is a text such as "web:80".
	service string
}

// failedServers returns the servers of u that are among failures.
func (u upstream) failedServers(failures map[string]proxyFailure) (found []failedServer) {
	if failure, fails := failures[u.backend]; fails {
		found = append(found, failedServer{proxyFailure: failure, service: u.service})
	}
	if failure, fails := failures[u.auth.server]; fails && u.auth.server != "" {
		found = append(found, failedServer{proxyFailure: failure, isAuthServer: true, isOptional: u.auth.isOptional})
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

// stopsAllRequests reports whether no request that needs the server passes any proxy.
func (f failedServer) stopsAllRequests() bool { return f.Proxies >= f.readyProxies && !f.isOptional }

// worstServer returns the server that fails on the most proxies, among those that get the entry's requests.
func (e *loadedEntry) worstServer(failures map[string]proxyFailure, empty sets.Set[string]) (_ failedServer, found bool) {
	var failed []failedServer
	for _, u := range e.upstreams {
		if e.sendsRequestsTo(u, empty) && !empty.Has(u.authBackend) { // NoEndpoints describes that better
			failed = append(failed, u.failedServers(failures)...)
		}
	}

	if len(failed) == 0 {
		return failedServer{}, false
	}
	return slices.MinFunc(failed, failedServer.compare), true
}
