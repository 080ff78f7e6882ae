package inside

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/netns"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

// acceptRetryDelay gives open connections time to close before Accept is retried.
const acceptRetryDelay = 50 * time.Millisecond

// serve listens on the API and control sockets. Unix sockets are addressed by path, so the host
// can reach them across network namespaces.
func serve(ctx context.Context, dir state.Dir, c *children) error {
	for _, old := range []string{dir.APISocket(), dir.ControlSocket()} {
		_ = os.Remove(old)
	}
	api, err := net.Listen("unix", dir.APISocket())
	if err != nil {
		return fmt.Errorf("listening on the API socket: %w", err)
	}
	control, err := net.ListenUnix("unixpacket", &net.UnixAddr{Name: dir.ControlSocket(), Net: "unixpacket"})
	if err != nil {
		return fmt.Errorf("listening on the control socket: %w", err)
	}
	context.AfterFunc(ctx, func() {
		_ = api.Close()
		_ = control.Close()
	})
	go AcceptAll(ctx, api, func(conn net.Conn) { forward(ctx, conn) })
	go AcceptAll(ctx, control, func(conn net.Conn) { c.runCommand(ctx, conn.(*net.UnixConn)) })
	return nil
}

// AcceptAll handles each connection in a new goroutine until the listener is closed. Other Accept
// errors, such as too many open files, are treated as transient and retried.
func AcceptAll(ctx context.Context, listener net.Listener, handle func(net.Conn)) {
	for {
		conn, err := listener.Accept()
		switch {
		case err == nil:
			go handle(conn)
		case errors.Is(err, net.ErrClosed):
			return
		default:
			klog.FromContext(ctx).Error(err, "Could not accept a connection, will retry")
			time.Sleep(acceptRetryDelay)
		}
	}
}

func forward(ctx context.Context, outer net.Conn) {
	defer outer.Close()
	dialer := net.Dialer{}
	inner, err := dialer.DialContext(ctx, "tcp", netns.APIServerAddress)
	if err != nil {
		return
	}
	Splice(outer, inner)
}

// Splice copies data in both directions and propagates half-closes. It closes both connections
// once both directions are done.
func Splice(a, b net.Conn) {
	defer a.Close()
	defer b.Close()
	done := make(chan struct{})
	go func() {
		defer close(done)
		copyHalf(a, b)
	}()
	copyHalf(b, a)
	<-done
}

func copyHalf(to, from net.Conn) {
	_, _ = io.Copy(to, from)
	if half, ok := to.(interface{ CloseWrite() error }); ok {
		_ = half.CloseWrite()
		return
	}
	_ = to.Close()
}
