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

	"github.com/holdfast-project/holdfast/pkg/probes"
)

// maxStrangers bounds the connections on which no client has shown who it is. Each costs
// some 40 KiB. A new client has to do so before so many others came after it.
const maxStrangers = 1000

// connections is a listener that always takes one more connection. The library makes the
// HTTP server by itself, so what is known of a client comes from the requests.
type connections struct {
	net.Listener
	strangers *probes.Strangers[string] // by the client's address
}

type connection struct {
	net.Conn
	among *connections
}

// restrictAnonymous bounds the connections of unauthenticated callers, and refuses them
// everything but health. The options of the library have a field for the latter, but
// what they build ignores it.
func restrictAnonymous(config *genericapiserver.Config) {
	c := &connections{config.SecureServing.Listener, probes.NewStrangers[string](maxStrangers)}
	config.SecureServing.Listener = c
	authenticate := config.Authentication.Authenticator
	config.Authentication.Authenticator = authenticator.RequestFunc(func(req *http.Request) (*authenticator.Response, bool, error) {
		response, ok, err := authenticate.AuthenticateRequest(req)
		if ok && response.User.GetName() != user.Anonymous {
			c.strangers.Forget(req.RemoteAddr)
		} else if !isHealth(req.URL.Path) {
			return nil, false, err
		}
		return response, ok, err
	})
}

// Accept returns the next connection.
func (c *connections) Accept() (net.Conn, error) {
	accepted, err := c.Listener.Accept()
	if err != nil {
		return nil, err
	}
	c.strangers.Add(accepted.RemoteAddr().String(), accepted)
	return &connection{accepted, c}, nil
}

// Close closes the connection. Its address is another connection's soon.
func (c *connection) Close() error {
	c.among.strangers.Closed(c.RemoteAddr().String(), c.Conn)
	return c.Conn.Close()
}

// inTime ends answers that a client does not read, when their time is up. The library
// has a limit too, but waits for the write that waits for the client.
func inTime(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if deadline, ok := req.Context().Deadline(); ok { // watches have none
			if err := http.NewResponseController(w).SetWriteDeadline(deadline); err != nil {
				utilruntime.HandleErrorWithContext(req.Context(), err, "An answer has no time limit")
			}
		}
		next.ServeHTTP(w, req)
	})
}

// healthPaths are open to every caller, because the kubelet probes without an
// identity. They answer "ok" or the name of what is not.
var healthPaths = []string{"/healthz", "/livez", "/readyz"}

func isHealth(path string) bool {
	return slices.ContainsFunc(healthPaths, func(health string) bool {
		return path == health || strings.HasPrefix(path, health+"/")
	})
}
