package server

import (
	"errors"
	"net/http"
	"syscall"
	"testing"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/agent/client"
)

// TestAnHAProxyThatEndsIsNotBroughtBackToLife: a soft stop takes as long as the last
// connection, and the fleet is given new outputs meanwhile.
func TestAnHAProxyThatEndsIsNotBroughtBackToLife(t *testing.T) {
	t.Parallel()
	p := newPod(t)
	l := p.tunnels()
	p.mustLoad(l.output("one"))
	p.withoutOld()
	open, next := l.hold(), p.request(l.output("two"))
	must(t, p.haproxy.Process.Signal(syscall.SIGUSR1))
	eventually(t, "HAProxy stops", func() bool {
		seen, err := p.agent.haproxy.observe(t.Context())
		return err == nil && seen.Info.Stopping != 0
	})
	_, err := p.client.Apply(t.Context(), p.target, next)
	var refused *client.RefusedError
	if !errors.As(err, &refused) || refused.Status != http.StatusServiceUnavailable || refused.Detail.Stage != api.StageStopping {
		t.Errorf("an apply while HAProxy ends: %v", err)
	}
	ended := make(chan api.DrainReport, 1)
	go func() { ended <- p.agent.haproxy.drain(t.Context(), waitLimit) }()
	open.close()
	if report := <-ended; !report.Ended {
		t.Errorf("HAProxy has not ended: %+v", report)
	}
}
