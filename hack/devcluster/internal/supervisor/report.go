package supervisor

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/netns"
)

// Report is a progress message from the supervisor to the up command, sent as one line of JSON.
type Report struct {
	// Seconds is the time elapsed since the supervisor started.
	Seconds float64 `json:"seconds"`
	// Step describes the startup step that has just begun.
	Step string `json:"step,omitempty"`
	// Done marks the last report. Error is set if startup failed.
	Done  bool   `json:"done,omitempty"`
	Error string `json:"error,omitempty"`
	// Forbidden is true if this machine does not permit creating namespaces. The logs are not
	// worth keeping in that case.
	Forbidden bool `json:"forbidden,omitempty"`
}

type reporter struct {
	mu    sync.Mutex
	out   io.WriteCloser
	begin time.Time
}

func newReporter(out io.WriteCloser) *reporter { return &reporter{out: out, begin: time.Now()} }

func (r *reporter) step(text string) {
	klog.InfoS("Starting step", "step", text)
	r.send(Report{Step: text})
}

// finish sends the final report and closes the pipe. Later calls only log the error.
func (r *reporter) finish(err error) {
	last := Report{Done: true}
	if err != nil {
		klog.ErrorS(err, "Cluster stopped with an error")
		last.Error = err.Error()
		var forbidden *netns.ForbiddenError
		last.Forbidden = errors.As(err, &forbidden)
	}
	r.send(last)
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.out != nil {
		_ = r.out.Close()
		r.out = nil
	}
}

func (r *reporter) send(report Report) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.out == nil {
		return
	}
	report.Seconds = time.Since(r.begin).Seconds()
	// The up command may have exited. The cluster keeps running without it.
	if err := json.NewEncoder(r.out).Encode(report); errors.Is(err, os.ErrClosed) {
		r.out = nil
	}
}
