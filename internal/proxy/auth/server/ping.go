package server

import (
	"cmp"
	"context"
	"fmt"
	"net"
)

// pingHello is the payload of a minimal SPOP hello frame: the key's length (14), the key, the type uint32 (3), and the value 1.
const pingHello = "\x0emax-frame-size\x03\x01"

// Ping greets the server at a Unix socket as HAProxy does, and returns an error unless it responds before ctx ends.
// A greeting waits in no queue, so neither a full queue nor a slow authentication server fails it.
//
// If the server hangs, the pod stays Ready, and the kubelet restarts the container after three failed probes, 10 seconds
// apart. Repeated restarts end in CrashLoopBackOff, which makes the pod NotReady. If the agent is down, the container does
// not learn that HAProxy has exited, so the pod takes its whole grace period to terminate.
func Ping(ctx context.Context, socket string) error {
	connection, err := (&net.Dialer{}).DialContext(ctx, "unix", socket)
	if err != nil {
		return err
	}

	defer connection.Close()
	stop := context.AfterFunc(ctx, func() { connection.Close() })
	defer stop()
	hello := frame{kind: frameHello, payload: []byte(pingHello)}
	if _, err := connection.Write(hello.encode()); err != nil {
		return err
	}
	if _, err := readFrame(connection); err != nil {
		return fmt.Errorf("holdfast-auth did not respond: %w", cmp.Or(ctx.Err(), err))
	}
	return nil
}
