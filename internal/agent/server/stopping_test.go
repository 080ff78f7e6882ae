package server

import (
	"errors"
	"net/http"
	"syscall"
	"testing"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/client"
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
	_, err := p.client.Apply(t.Context(), p.target, next)
	var statusErr *client.StatusError
	if !errors.As(err, &statusErr) || statusErr.Status != http.StatusServiceUnavailable || statusErr.Detail.Stage != api.StageStopping {
		t.Errorf("apply during the soft stop = %v, want status 503 with stage stopping", err)
	}
	ended := make(chan api.DrainReport, 1)
	go func() { ended <- p.agent.haproxy.Drain(t.Context(), waitLimit) }()
	open.close()
	if report := <-ended; !report.Ended {
		t.Errorf("HAProxy did not exit: %+v", report)
	}
}
