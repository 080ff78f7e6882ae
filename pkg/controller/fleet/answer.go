package fleet

import (
	"errors"
	"fmt"
	"strings"
	"time"

	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/checkpoint"
)

// maxErrorBytes bounds the text of a pod's last error, which is stored once per
// pod in one object.
const maxErrorBytes = 512

// Report is what became of one pod and the deployed output.
type Report struct {
	Pod    Pod
	Output *Prepared
	// Entry is the pod's account. After a failure it is the last good one with
	// the error, so that it never claims what was not delivered.
	Entry checkpoint.PodEntry
	// Failures counts failed attempts since the last success.
	Failures int
	// Receipt says that Entry proves a worker running the output.
	Receipt bool
	// Scheduled says that the pod took the output and will load it later; another
	// report follows.
	Scheduled bool
	// Rejected says that HAProxy on the pod refused the output.
	Rejected bool
}

// answer is what a pod says of an output that it took.
type answer struct {
	entry checkpoint.PodEntry
	// loadsAt is when the pod will load the output; zero if it runs it, and entry
	// is the proof.
	loadsAt time.Time
}

func (a answer) isScheduled() bool { return !a.loadsAt.IsZero() }

// rejectedError says that HAProxy on the pod refused the output, and the pod is
// back at what it had.
type rejectedError struct{ detail api.ErrorDetail }

func (e *rejectedError) Error() string {
	return fmt.Sprintf("rejected at stage %s: %s", e.detail.Stage, e.detail.Message)
}

// errViolated says that the pod runs the output and its worker is not what the
// files say. That is no proof, and the same output again does not cure it.
var errViolated = errors.New("the pod runs the output and violates")

// judge reads the answer to an apply.
func (o *Prepared) judge(pod Pod, result *api.Result) (answer, error) {
	switch {
	case !result.OK:
		return answer{}, &rejectedError{ptr.Deref(result.Error, api.ErrorDetail{Message: "no reason given"})}
	case result.InvariantViolation != "":
		return answer{}, fmt.Errorf("%w %q", errViolated, result.InvariantViolation)
	case result.Mode != api.OutcomeScheduled:
		return o.proof(o.entry(pod, result.Plans, result.HAProxy, result.Mode))
	}
	loadsAt := ptr.Deref(result.ReloadPendingAt, time.Now())
	return answer{entry: o.entry(pod, result.Plans, result.HAProxy, result.Mode), loadsAt: loadsAt}, nil
}

// after is the state of a pod that was brought from another one to the output.
func (o *Prepared) after(s *api.State, result *api.Result) *api.State {
	next := *s
	next.Phase, next.WorkerStatus, next.HAProxy = api.PhaseConfigured, api.WorkerOwned, result.HAProxy
	next.Plans, next.AppliedToken, next.AppliedPlanStored = result.Plans, result.AppliedToken, true
	next.Files, next.LastApply, next.ReloadPendingAt, next.InvariantViolation = o.states, result, nil, ""
	return &next
}

// find reads in a verified state what became of the output. It is not found on a
// pod that has yet to be given it.
func (o *Prepared) find(pod Pod, s *api.State) (a answer, found bool, err error) {
	switch {
	case o.runsOn(s):
		a, err = o.proof(o.entry(pod, s.Plans, s.HAProxy, o.modeOf(s)))
		return a, true, err
	case s.ReloadPendingAt != nil && s.AppliedPlanID == o.Plan.ID && s.AppliedPlanProof == o.planProof:
		return answer{entry: o.entry(pod, s.Plans, s.HAProxy, api.OutcomeScheduled), loadsAt: *s.ReloadPendingAt}, true, nil
	}
	return answer{}, false, nil
}

// refusalIn is why the pod could not load the output when it came to it, nil if
// it did not come to it. What the pod said before the apply is about another one,
// and a reload that a later epoch called off was no refusal.
func (o *Prepared) refusalIn(s *api.State, before *api.Result) error {
	last := s.LastApply
	if last == nil || last.OK || last.PlanID != o.Plan.ID || last.Error == nil || last.Error.Stage == api.StageFenced ||
		before != nil && before.At.Equal(last.At) {
		return nil
	}
	return &rejectedError{*last.Error}
}

// modeOf is how the pod that runs the output came to do so, as far as it tells.
func (o *Prepared) modeOf(s *api.State) api.Outcome {
	if last := s.LastApply; last != nil && last.OK && last.PlanID == o.Plan.ID &&
		(last.Mode == api.OutcomeReload || last.Mode == api.OutcomeRuntime) &&
		last.AppliedToken == s.AppliedToken && last.HAProxy == s.HAProxy {
		return last.Mode
	}
	return api.OutcomeNoop
}

// proof is the last check of a receipt, by the rule that its readers apply.
func (o *Prepared) proof(entry checkpoint.PodEntry) (answer, error) {
	if !entry.Confirms(entry.Checksum, o.Plan.ID) {
		return answer{}, fmt.Errorf("pod %s answered without proof of running plan %s: applied %q, running %q, worker %q",
			entry.PodName, o.Plan.ID, entry.AppliedPlanID, entry.RunningPlanID, entry.PodRuntimeID)
	}
	return answer{entry: entry}, nil
}

func (o *Prepared) entry(pod Pod, plans api.Plans, haproxy api.HAProxy, mode api.Outcome) checkpoint.PodEntry {
	entry := checkpoint.PodEntry{
		PodName: pod.Name, PodUID: pod.UID, Checksum: o.Checksum(), Mode: string(mode),
		AppliedPlanID: plans.AppliedPlanID, RunningPlanID: plans.RunningPlanID, WorkerOpsPlanID: plans.WorkerOpsPlanID,
	}
	if haproxy.HasWorker() {
		// It tells runs of the worker apart as the agent saw them, where a
		// container's ID in the pod's status lags behind.
		entry.PodRuntimeID = fmt.Sprintf("%d-%d", haproxy.WorkerStartTimeUnixMicros, haproxy.WorkerPID)
	}
	return entry
}

// Cut shortens a text to at most limit bytes, at a character's border. The
// result always is valid UTF-8, which the API demands.
func Cut(text string, limit int) string {
	text = strings.ToValidUTF8(text, "?")
	if len(text) <= limit {
		return text
	}
	return strings.ToValidUTF8(text[:limit-len("…")], "") + "…"
}
