package apiserver

import (
	"net"
	"net/http"
	"slices"
	"strings"

	utilruntime "k8s.io/apimachinery/pkg/util/runtime"
	"k8s.io/apiserver/pkg/authentication/authenticator"
	"k8s.io/apiserver/pkg/authentication/user"
	genericapiserver "k8s.io/apiserver/pkg/server"

	"github.com/holdfast-project/holdfast/internal/util/probes"
)

// maxUnauthenticatedConns limits the connections that have not sent an authenticated request. Each
// uses about 40 KiB. At the limit the oldest is closed, so a client must authenticate before this
// many newer connections arrive.
const maxUnauthenticatedConns = 1000

// limitingListener closes old unauthenticated connections to make room for new ones. The library
// does not expose its http.Server, so connections are matched to requests by remote address.
type limitingListener struct {
	net.Listener
	unauthenticated *probes.UnauthenticatedConns[string] // keyed by remote address
}

type trackedConn struct {
	net.Conn
	listener *limitingListener
}

// restrictAnonymous limits the number of unauthenticated connections and allows anonymous requests
// only for the health endpoints. The library's authentication options have a field for the allowed
// paths, but the delegating authenticator ignores it.
func restrictAnonymous(config *genericapiserver.Config) {
	c := &limitingListener{config.SecureServing.Listener, probes.NewUnauthenticatedConns[string](maxUnauthenticatedConns)}
	config.SecureServing.Listener = c
	authenticate := config.Authentication.Authenticator
	config.Authentication.Authenticator = authenticator.RequestFunc(func(req *http.Request) (*authenticator.Response, bool, error) {
		response, ok, err := authenticate.AuthenticateRequest(req)
		if ok && response.User.GetName() != user.Anonymous {
			c.unauthenticated.Remove(req.RemoteAddr)
		} else if !isHealth(req.URL.Path) {
			return nil, false, err
		}
		return response, ok, err
	})
}

// Accept implements net.Listener.
func (c *limitingListener) Accept() (net.Conn, error) {
	accepted, err := c.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c.unauthenticated.Add(accepted.RemoteAddr().String(), accepted)
	return &trackedConn{accepted, c}, nil
}

// Close stops tracking the connection, because its remote address may be reused, and closes it.
func (c *trackedConn) Close() error {
	c.listener.unauthenticated.RemoveClosed(c.RemoteAddr().String(), c.Conn)
	return c.Conn.Close()
}

// withWriteDeadline aborts a response that the client has not read by the request's deadline. The
// library's timeout filter is not enough, because it waits for the blocked write.
func withWriteDeadline(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if deadline, ok := req.Context().Deadline(); ok { // watches have no deadline
			if err := http.NewResponseController(w).SetWriteDeadline(deadline); err != nil {
				utilruntime.HandleErrorWithContext(req.Context(), err, "Could not set the write deadline of a response")
			}
		}
		next.ServeHTTP(w, req)
	})
}

// healthPaths allow anonymous access, because kubelet probes are unauthenticated. They reveal only
// "ok" or the names of the failing checks.
var healthPaths = []string{"/healthz", "/livez", "/readyz"}

func isHealth(path string) bool {
	return slices.ContainsFunc(healthPaths, func(health string) bool {
		return path == health || strings.HasPrefix(path, health+"/")
	})
}
