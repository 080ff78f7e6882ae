package server

import (
	"errors"
	"net/http"
	"syscall"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// A soft stop lasts until the last connection closes, and new outputs can arrive in that time. A
// reload would start a worker that never stops.
func TestApply_RejectedDuringSoftStop(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	l := p.tunnels()
	p.mustLoad(l.output("one"))
	p.stateWithoutOldWorkers()
	open := l.open()
	next := p.request(l.output("two"))
	must(t, p.haproxy.Process.Signal(syscall.SIGUSR1))
	eventually(t, "HAProxy's soft stop", func() bool {
		seen, err := p.agent.haproxy.Observe(t.Context())
		return err == nil && seen.Info.Stopping != 0
	})
	p.wantRejectedAsStopping(next)
	ended := make(chan api.DrainReport, 1)
	go func() { ended <- p.agent.haproxy.Drain(t.Context(), waitLimit) }()
	open.close()
	if report := <-ended; !report.Ended {
		t.Errorf("HAProxy did not exit: %+v", report)
	}
}

// The leader tries to repair a pod without a worker. If the pod is terminating, that apply would wait for a master that
// never returns, and delay the agent's exit.
func TestApply_RejectedAfterHAProxyExitsDuringDrain(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	p := newPod(t)
	drained := make(chan int, 1) // the response status, or zero if the request failed
	go func() {
		response, err := p.localClient().Get("http://agent" + api.RouteDrain + "?bound=5m")
		if err != nil {
			drained <- 0
			return
		}
		response.Body.Close()
		drained <- response.StatusCode
	}()
	eventually(t, "the drain to begin", p.agent.terminating.Load)
	p.mustLoad(p.output("one")) // A terminating pod is updated for as long as it serves.
	next := p.request(p.output("two"))

	must(t, p.haproxy.Process.Signal(syscall.SIGTERM))
	eventually(t, "HAProxy to exit", func() bool { return p.state(true).MasterStatus == api.MasterAbsent })
	p.wantRejectedAsStopping(next)
	if status := <-drained; status != http.StatusOK {
		t.Fatalf("drain: status %d", status)
	}
	p.wantRejectedAsStopping(next)
}

func (p *pod) wantRejectedAsStopping(request client.ApplyRequest) {
	p.t.Helper()
	_, err := p.client.Apply(p.t.Context(), p.target, request)
	var statusErr *client.StatusError
	if !errors.As(err, &statusErr) || statusErr.Status != http.StatusServiceUnavailable || statusErr.Detail.Stage != api.StageStopping {
		p.t.Fatalf("Apply() = %v, want status 503 with stage stopping", err)
	}
}
