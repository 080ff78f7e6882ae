package supervisor

import (
	"context"
	"net"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/inside"
)

// forwardAll forwards each connection from the host port to the cluster's API socket.
func forwardAll(ctx context.Context, listener net.Listener, socket string) {
	inside.AcceptAll(ctx, listener, func(conn net.Conn) {
		dialer := net.Dialer{}
		inner, err := dialer.DialContext(ctx, "unix", socket)
		if err != nil {
			_ = conn.Close()
			return
		}
		inside.Splice(conn, inner)
	})
}
