package fleet

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// PodResult summarizes what one pod did with the outputs of the term. It identifies an output by its
// sequence number, and 0 means none.
type PodResult struct {
	Name  string
	Ready bool
	// Loaded is the last output with a receipt. Answered is the last one that the pod loaded or rejected, or
	// whose apply timed out or kept failing. Rejected is the last one whose content HAProxy could not load.
	Loaded, Answered, Rejected uint64
	// Version is the pod's HAProxy version, and Message the redacted error of the last rejection.
	Version, Message string
}

// Results returns the results of all pods, sorted by name. ResultsChanged is raised when they change.
// A receipt stays valid after its pod is gone, so an extra last entry without a name has the highest Loaded of the term.
func (f *Fleet) Results() []PodResult {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.receiptReported = f.lastLoaded > 0 // for isOvertaken
	results := make([]PodResult, 0, len(f.members)+1)
	for _, m := range f.members {
		result := m.result
		result.Name = m.pod.Name
		result.Ready = !m.pod.Status.NotReady && !m.pod.Terminating
		results = append(results, result)
	}

	slices.SortFunc(results, func(a, b PodResult) int { return cmp.Compare(a.Name, b.Name) })
	return append(results, PodResult{Loaded: f.lastLoaded})
}

// maxUnanswered is the number of consecutive failures, other than rejections, after which the verdict on an output no
// longer waits for a pod. One lost request is not enough, because the pod may still load the output.
const maxUnanswered = 3

// noteResult updates the pod's PodResult after it has loaded an output, or has failed to with err. The
// caller must hold f.mu.
//
// It also updates w.unconfirmed, the outputs that the pod may have received but whose result is unknown. A receipt or a
// rejection removes o from that list, and a receipt also removes all older outputs. After any other error o stays,
// because the pod may have loaded it anyway. noteEarlierResults checks that later.
func (f *Fleet) noteResult(w *podWorker, o *Prepared, err error) {
	m := w.member
	before := m.result
	rejected, isRejection := errors.AsType[*rejectedError](err)
	answered := err == nil || isRejection
	m.unanswered++
	if answered {
		m.unanswered = 0
		w.unconfirmed = slices.DeleteFunc(w.unconfirmed, func(sent *Prepared) bool { return sent == o })
	}

	stopWaiting := m.unanswered >= maxUnanswered || errors.Is(err, context.DeadlineExceeded)
	if answered || stopWaiting {
		m.result.Answered = max(m.result.Answered, o.Sequence)
	}
	if err == nil {
		m.result.Loaded = o.Sequence
		w.unconfirmed = slices.DeleteFunc(w.unconfirmed, func(sent *Prepared) bool { return sent.Sequence < o.Sequence })
		m.progress.meet(o)
		f.lastLoaded = max(f.lastLoaded, o.Sequence)
	} else if isRejection && rejected.detail.Stage == api.StageReload {
		m.result.Rejected = o.Sequence
		m.result.Version = w.version
		m.result.Message = textutil.Truncate(o.redact(rejected.detail.Message), maxErrorBytes)
	}
	if m.result != before {
		f.ResultsChanged.Raise()
	}
}

// hasRejectedOutput reports whether the pod has rejected the output of its last attempt. The caller must hold Fleet.mu.
func (m *member) hasRejectedOutput() bool {
	accepted := m.confirmed || m.scheduled
	return m.attempted != nil && !accepted && m.result.Rejected == m.attempted.Sequence
}

// maxUnconfirmed bounds podWorker.unconfirmed. A few are enough, because the pod's state is read before each is added.
const maxUnconfirmed = 3

// noteUnconfirmed remembers an output that the pod may receive, so that noteEarlierResults can find out later whether
// the pod has loaded it.
func (w *podWorker) noteUnconfirmed(o *Prepared) {
	if slices.Contains(w.unconfirmed, o) {
		return
	}
	if len(w.unconfirmed) == maxUnconfirmed {
		w.unconfirmed = slices.Delete(w.unconfirmed, 0, 1)
	}
	w.unconfirmed = append(w.unconfirmed, o)
}

// noteEarlierResults reads from a pod's state whether it has loaded or rejected an output before next. A newer output
// can arrive before the pod is asked about a scheduled reload, or about an apply whose response was lost.
func (f *Fleet) noteEarlierResults(w *podWorker, next *Prepared, state *api.State) {
	f.mu.Lock()
	defer f.mu.Unlock()
	m := w.member
	scheduledEarlierOutput := m.scheduled && m.attempted != nil && m.attempted != next
	if scheduledEarlierOutput {
		if err := m.attempted.rejectionFromState(state, nil); err != nil {
			f.noteResult(w, m.attempted, err)
		}
	}

	for _, o := range slices.Backward(w.unconfirmed) {
		// The output counts if the worker started with it, even if runtime operations have changed the worker since.
		reloaded := state.RunningPlanID == o.PlanID() && state.RunningPlanProof == o.planProof
		loaded := reloaded || workerRunsPlan(state, o.PlanID(), o.planProof)
		if o != next && loaded && state.InvariantViolation == "" {
			f.noteResult(w, o, nil)
			return
		}
	}
}
