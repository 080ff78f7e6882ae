package server

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
)

func TestInPlace_ManyServersShareConnections(t *testing.T) {
	t.Parallel()
	const servers = 400
	p := newPod(t)
	apps := []protocolApp{startEchoApp(t, "a0")}
	p.mustLoad(p.stickyOutput(apps...))
	socket, _ := p.openWebSocket() // keeps a0 draining until its name returns
	work := p.countWork()
	for _, generation := range []string{"b", "a", "b"} {
		var ops []runtimeops.Operation
		var next []protocolApp
		for i := range servers {
			app := protocolApp{fmt.Sprint(generation, i), netip.MustParseAddrPort(fmt.Sprint("127.0.0.1:", 1+i))}
			next = append(next, app)
			ops = append(ops, app.add())
		}
		for _, app := range apps {
			ops = append(ops, app.delete())
		}
		apps = next
		p.mustApplyInPlace(p.stickyOutput(apps...), ops...)
		p.wantViolation("", "generation "+generation)
		if got := work.serverConnections.Swap(0); got > servers/10 {
			t.Errorf("replacing %d servers took %d connections", servers, got)
		}
	}
	must(t, socket.Step())
}
