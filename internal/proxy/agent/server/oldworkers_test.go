package server

import (
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/freeport"
)

// tunnels provides long-lived TCP connections through HAProxy to a test backend.
type tunnels struct {
	p       *pod
	port    int
	backend net.Listener
}

func (p *pod) tunnels() *tunnels {
	p.t.Helper()
	after, err := net.Listen("tcp", "127.0.0.1:0")
	must(p.t, err)
	p.t.Cleanup(func() { after.Close() })
	return &tunnels{p: p, port: freeport.Reserve(p.t), backend: after}
}

// output returns the standard output plus a TCP listener for the tunnel.
func (l *tunnels) output(body string) output {
	return output{api.ConfigPath: l.p.config(body) + fmt.Sprintf(`listen tunnel
    mode tcp
    timeout client 100s
    timeout server 100s
    bind "${POD_IP}:%d"
    server after %s
`, l.port, l.backend.Addr())}
}

// open opens a connection, which keeps its worker alive until either side closes it.
func (l *tunnels) open() session {
	t := l.p.t
	t.Helper()
	conn, err := net.Dial("tcp", fmt.Sprintf("127.0.0.1:%d", l.port))
	must(t, err)
	t.Cleanup(func() { conn.Close() })
	other, err := l.backend.Accept()
	must(t, err)
	t.Cleanup(func() { other.Close() })
	return session{conn, other}
}

// session holds the client and backend ends of a tunneled connection.
type session struct {
	net.Conn
	other net.Conn
}

func (s session) close() {
	s.Conn.Close()
	s.other.Close()
}

// mustServe applies an output and waits until it is served. The reload may have to wait for an old
// worker to exit.
func (p *pod) mustServe(outputOf func(body string) output, body string) {
	p.t.Helper()
	p.apply(outputOf(body))
	if state := p.waitForScheduledReload(); p.served() != body {
		p.t.Fatalf("frontend serves %q, want %q: %+v", p.served(), body, state.LastApply)
	}
}

// Every worker has an open session. At the limit, a reload must close the sessions of the oldest
// worker only. See haproxy/haproxy #155 and jcmoraisjr/haproxy-ingress #745.
func TestOldWorkers_OldestIsStoppedAtLimit(t *testing.T) {
	t.Parallel()
	p := newPod(t, func(p *pod) { p.maxOld = 3 })
	l := p.tunnels()
	var held []session
	for i := range 8 {
		p.mustServe(l.output, fmt.Sprintf("round %d", i))
		held = append(held, l.open())
		want := &api.OldWorkers{Count: min(i, p.maxOld), Limit: p.maxOld}
		// The bootstrap worker has no connections but may take a moment to exit.
		eventually(t, fmt.Sprintf("round %d: %+v", i, want), func() bool { return cmp.Equal(want, p.state(true).OldWorkers) })
	}
	for i, conn := range held {
		must(t, conn.SetReadDeadline(time.Now().Add(50*time.Millisecond)))
		_, err := conn.Read(make([]byte, 1))
		timeout, ok := err.(net.Error)
		if kept := ok && timeout.Timeout(); kept != (i >= 4) {
			t.Errorf("session from round %d still open = %t (%v)", i, kept, err)
		}
	}
	if got := metricValue(t, p.agent.metrics.oldWorkersStopped); got != 4 {
		t.Errorf("stopped %v old workers, want 4", got)
	}
	for _, conn := range held {
		conn.close()
	}
	eventually(t, "exit of all old workers", func() bool { return p.state(true).OldWorkers.Count == 0 })
}

// Sixty outputs in quick succession must respect the minimum reload interval, and the last one
// must end up running. See haproxytech/kubernetes-ingress #247.
func TestOldWorkers_ReloadStorm(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newStoppedPod(t)
	p.reloadInterval = 200 * time.Millisecond
	p.maxOld = 2
	l := p.tunnels()
	p.startHAProxy()
	p.startAgent()
	began := time.Now()
	most := 0
	for i := range 60 {
		result := p.apply(l.output(fmt.Sprintf("round %d", i)))
		if !result.OK {
			t.Fatalf("round %d: %+v", i, result.Error)
		}
		l.open()
		if old := p.state(false).OldWorkers; old != nil {
			most = max(most, old.Count)
		}
	}
	state := p.waitForScheduledReload()
	allowed := int(time.Since(began)/p.reloadInterval) + 2
	if reloads := int(state.Generation); reloads > allowed || most > p.maxOld {
		t.Errorf("%d reloads, want at most %d; %d old workers, want at most %d", reloads, allowed, most, p.maxOld)
	}
	if got := p.served(); got != "round 59" {
		t.Errorf("frontend serves %q", got)
	}
	t.Logf("60 outputs in %s: %d reloads, at most %d old workers", time.Since(began).Round(time.Millisecond), state.Generation, most)
}

// While the oldest worker is stuck, the reload waits and the state shows it as overdue. It runs
// automatically once that worker exits.
func TestOldWorkers_StuckWorkerDefersReload(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t, func(p *pod) { p.maxOld = 1 })
	l := p.tunnels()
	stuck := p.mustLoad(l.output("one")).HAProxy.WorkerPID
	p.stateWithoutOldWorkers()
	l.open()
	p.mustServe(l.output, "two")
	must(t, syscall.Kill(int(stuck), syscall.SIGSTOP))
	t.Cleanup(func() { _ = syscall.Kill(int(stuck), syscall.SIGCONT) })
	scheduled := p.mustSchedule(l.output("three"))
	if state := p.state(true); state.ReloadPendingAt == nil || state.ReloadPendingAt.After(time.Now()) || state.OldWorkers.Count != 1 {
		t.Errorf("state while the reload waits: %+v", state)
	}
	if p.servedNow() != "two" {
		t.Errorf("frontend serves %q while the reload waits", p.servedNow())
	}
	must(t, syscall.Kill(int(stuck), syscall.SIGCONT))
	if state := p.waitForScheduledReload(); state.RunningPlanID != scheduled.PlanID || p.served() != "three" {
		t.Errorf("finally, the frontend serves %q: %+v", p.served(), state)
	}
}

// A tenant that causes reloads has more connections on every worker than the bystander has on the first.
func TestOldWorkers_BystanderIsNotEvicted(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t, func(p *pod) { p.maxOld = 3 })
	l := p.tunnels()
	p.mustServe(l.output, "bystander")
	bystander := l.open()
	for i := range 5 {
		p.mustServe(func(body string) output {
			return l.output(body).edit(t, api.ConfigPath, "listen tunnel", fmt.Sprint("listen tenant_", i))
		}, fmt.Sprint("round ", i))
		l.open()
		l.open()
	}
	_, err := bystander.other.Write([]byte{1})
	must(t, err)
	if _, err := bystander.Read(make([]byte, 1)); err != nil {
		t.Errorf("the bystander's connection was closed: %v", err)
	}
	if last := p.state(false).LastEviction; last == nil || last.Sessions != 2 {
		t.Errorf("last eviction = %+v, want 2 sessions", last)
	}
	if got := metricValue(t, p.agent.metrics.oldWorkersStopped); got != 2 {
		t.Errorf("%v workers were stopped, want 2", got)
	}
}
