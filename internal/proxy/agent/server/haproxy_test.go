package server

import (
	"context"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/polling"
	"github.com/holdfast-project/holdfast/test/framework/proxycommand"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// iterations returns full at the level Nightly, and quick otherwise.
func iterations(full, quick int) int {
	if effort.Current() == effort.Nightly {
		return full
	}
	return quick
}

func (p *pod) startHAProxy() {
	p.t.Helper()
	args := proxycommand.Wrap(p.layout.Run(), requires.HAProxy(p.t), "-W", "-dr", "-S", p.layout.MasterSocket()+",level,admin",
		"-f", filepath.Join(p.layout.Current(), "haproxy.cfg"), "-f", p.layout.Nonce())
	command := exec.Command(args[0], args[1:]...)
	command.Env = append(os.Environ(), "POD_IP=127.0.0.1")
	command.Stdout = p.log
	command.Stderr = p.log
	must(p.t, command.Start())
	p.haproxy = command
	p.t.Cleanup(p.killHAProxy)
}

// killHAProxy kills the master and its current worker, like a container runtime would.
func (p *pod) killHAProxy() {
	if p.haproxy == nil {
		return
	}
	seen, _ := (&haproxy.Client{MasterSocket: p.layout.MasterSocket()}).Observe(context.Background())
	_ = p.haproxy.Process.Kill()
	_ = p.haproxy.Wait()
	if seen.Worker > 0 {
		_ = syscall.Kill(int(seen.Worker), syscall.SIGKILL)
	}
	p.haproxy = nil
	// A killed process can still accept connections until the kernel has cleaned it up.
	_ = polling.Fast.Until(context.Background(), "killing HAProxy", 5*time.Second, func(context.Context) error {
		conn, err := net.Dial("tcp", p.frontend())
		if err == nil {
			conn.Close()
		}
		return polling.Expect(err != nil, "the port is still open")
	})
}

// restartHAProxy simulates a restart of HAProxy's container while the agent keeps running. It
// waits until the agent reports the new worker, because the killed one may respond for a moment
// longer.
func (p *pod) restartHAProxy() {
	p.t.Helper()
	before := p.state(true).HAProxy
	p.killHAProxy()
	p.startHAProxy()
	eventually(p.t, "a restarted worker", func() bool {
		now := p.state(true)
		return now.WorkerStatus == api.WorkerOwned && now.HAProxy != before
	})
}

// queryCLI sends one CLI command on behalf of a test, independently of any agent.
func queryCLI(ctx context.Context, socket, command string) (string, error) {
	return new(haproxy.CLI).Query(ctx, socket, command)
}
