package server

import (
	"errors"
	"io"
	"net"
	"sync"
	"testing"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// lossyProxy is a TCP proxy between client and agent that can drop responses.
type lossyProxy struct {
	listener  net.Listener
	agentAddr string
	wg        sync.WaitGroup

	mu   sync.Mutex
	open []net.Conn
	lost map[net.Conn]bool // connections whose next response is dropped
}

func (p *pod) startLossyProxy() (*lossyProxy, client.Target) {
	p.t.Helper()
	listener, err := (&net.ListenConfig{}).Listen(p.t.Context(), "tcp", "127.0.0.1:0")
	must(p.t, err)
	l := &lossyProxy{listener: listener, agentAddr: p.agentAddr, lost: map[net.Conn]bool{}}
	l.wg.Go(l.serve)
	p.t.Cleanup(l.close)
	target := p.target
	target.Address = listener.Addr().String()
	return l, target
}

func (l *lossyProxy) serve() {
	for {
		near, err := l.listener.Accept()
		if err != nil {
			return
		}
		far, err := net.Dial("tcp", l.agentAddr)
		if err != nil {
			near.Close()
			continue
		}
		l.mu.Lock()
		l.open = append(l.open, near, far)
		l.mu.Unlock()
		l.wg.Go(func() { _, _ = io.Copy(far, near); far.Close() })
		l.wg.Go(func() { l.copyResponses(near, far) })
	}
}

// copyResponses forwards responses until one is to be dropped, and then closes the connection.
func (l *lossyProxy) copyResponses(near, far net.Conn) {
	defer near.Close()
	buffer := make([]byte, 64<<10)
	for {
		n, err := far.Read(buffer)
		l.mu.Lock()
		lost := l.lost[near]
		l.mu.Unlock()
		if err != nil || lost {
			return
		}
		if _, err := near.Write(buffer[:n]); err != nil {
			return
		}
	}
}

// dropNextResponse drops the next response on every connection that is currently open.
func (l *lossyProxy) dropNextResponse() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, conn := range l.open {
		l.lost[conn] = true
	}
}

func (l *lossyProxy) close() {
	l.listener.Close()
	l.mu.Lock()
	for _, conn := range l.open {
		conn.Close()
	}
	l.mu.Unlock()
	l.wg.Wait()
}

// After a lost response, the pod's state shows the result of a reload, an in-place update or a
// rejection. A request that was never sent must not be reported as possibly applied.
func TestState_ShowsResultAfterLostResponse(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	network, target := p.startLossyProxy()
	start := p.richOutput("start")
	var unanswered *client.NoResponseError
	applyLost := func(o output, ops ...plan.Operation) *api.Result {
		t.Helper()
		request := p.request(o)
		request.Manifest.InPlaceOps = len(ops) > 0
		request.Manifest.Ops = ops
		_, err := p.client.State(t.Context(), target, client.StateOptions{}) // Opens the connection that the apply will reuse.
		must(t, err)
		network.dropNextResponse()
		if result, err := p.client.Apply(t.Context(), target, request); !errors.As(err, &unanswered) {
			t.Fatalf("apply with a lost response: %+v, %v", result, err)
		}
		return p.state(true).LastApply
	}
	if result := applyLost(start); !result.OK || result.Mode != api.OutcomeReload {
		t.Fatalf("last apply after a reload: %+v", result)
	}
	p.mustRun(start, "after a lost response")
	next := start.edit(t, "maps/hosts.map", "two words", "x")
	result := applyLost(next, plan.Operation{Kind: plan.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "x"})
	if result.Mode != api.OutcomeRuntime || result.AppliedPlanID != next.request(api.Token{}).Manifest.PlanID {
		t.Fatalf("last apply after an in-place update: %+v", result)
	}
	broken := next.with(api.ConfigPath, "nonsense\n")
	if result = applyLost(broken); result.OK || result.Error == nil {
		t.Fatalf("last apply after a rejection: %+v", result)
	}
	request := p.request(broken)
	p.client.Close()
	silent, err := (&net.ListenConfig{}).Listen(t.Context(), "tcp", "127.0.0.1:0")
	must(t, err)
	silent.Close()
	target.Address = silent.Addr().String()
	if _, err := p.client.Apply(t.Context(), target, request); err == nil || errors.As(err, &unanswered) {
		t.Errorf("apply to a closed port = %v, want a plain connection error", err)
	}
	if result := p.mustApplyInPlace(start, plan.Operation{Kind: plan.OpMapSet, Path: "maps/hosts.map", Key: "b.example", Value: "two words"}); !result.OK {
		t.Errorf("unexpected final state: %+v", result)
	}
}
