package fleet

import (
	"errors"
	"fmt"
	"net"
	"time"

	"k8s.io/utils/ptr"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// maxErrorBytes limits a pod's last error message, because the messages of all pods are stored in
// one object.
const maxErrorBytes = 512

// ApplyReport is the result of one attempt to apply the deployed output to one pod.
type ApplyReport struct {
	Pod    Pod
	Output *Prepared
	// Entry is the pod's deployment status. After a failure it is the last successful entry plus
	// the error, so it never lists an output that the pod did not load.
	Entry checkpoint.PodEntry
	// Failures is the number of failed attempts since the pod's last receipt, across outputs.
	Failures int
	// Receipt is true if Entry proves that the pod's HAProxy worker runs the output.
	Receipt bool
	// Scheduled is true if the pod accepted the output and will load it later. Another report
	// follows.
	Scheduled bool
	// Rejected is true if HAProxy in the pod rejected the output.
	Rejected bool
}

// applyResult describes a pod that has accepted an output.
type applyResult struct {
	entry checkpoint.PodEntry
	// loadsAt is the time of the scheduled reload. It is zero if the pod already runs the output,
	// in which case entry is a receipt.
	loadsAt time.Time
}

func (r applyResult) isScheduled() bool { return !r.loadsAt.IsZero() }

// rejectedError means that HAProxy in the pod rejected the output and the pod has reverted to its
// previous output.
type rejectedError struct{ detail api.ErrorDetail }

func (e *rejectedError) Error() string {
	return fmt.Sprintf("rejected at stage %s: %s", e.detail.Stage, e.detail.Message)
}

// errInvariantViolated means that the pod loaded the output but reports an invariant violation,
// such as a worker that does not match its files. This does not count as a receipt, and applying
// the same output again does not fix it.
var errInvariantViolated = errors.New("the pod loaded the configuration but violates invariant")

// parseResponse converts the agent's response to an apply into a result or an error.
func (o *Prepared) parseResponse(pod Pod, response *api.Result) (applyResult, error) {
	switch {
	case !response.OK:
		return applyResult{}, &rejectedError{ptr.Deref(response.Error, api.ErrorDetail{Message: "no reason given"})}
	case response.InvariantViolation != "":
		return applyResult{}, fmt.Errorf("%w %q", errInvariantViolated, response.InvariantViolation)
	case response.Mode != api.OutcomeScheduled:
		return o.verifyReceipt(o.podEntry(pod, response.Plans, response.HAProxy, response.Mode))
	}
	loadsAt := ptr.Deref(response.ReloadPendingAt, time.Now())
	return applyResult{entry: o.podEntry(pod, response.Plans, response.HAProxy, response.Mode), loadsAt: loadsAt}, nil
}

// stateAfter predicts the state of a pod that was in state s and then loaded this output.
func (o *Prepared) stateAfter(s *api.State, result *api.Result) *api.State {
	next := *s
	next.Phase = api.PhaseConfigured
	next.WorkerStatus = api.WorkerOwned
	next.HAProxy = result.HAProxy
	next.Plans = result.Plans
	next.AppliedToken = result.AppliedToken
	next.AppliedPlanStored = true
	next.Files = o.states
	next.LastApply = result
	next.ReloadPendingAt = nil
	next.InvariantViolation = ""
	return &next
}

// resultFromState derives the result of an apply from a verified pod state. found is false if the
// pod neither runs this output nor has a reload of it scheduled.
func (o *Prepared) resultFromState(pod Pod, s *api.State) (result applyResult, found bool, err error) {
	switch {
	case o.runsOn(s):
		result, err = o.verifyReceipt(o.podEntry(pod, s.Plans, s.HAProxy, o.applyMode(s)))
		return result, true, err
	case s.ReloadPendingAt != nil && s.AppliedPlanID == o.PlanID() && s.AppliedPlanProof == o.planProof:
		return applyResult{entry: o.podEntry(pod, s.Plans, s.HAProxy, api.OutcomeScheduled), loadsAt: *s.ReloadPendingAt}, true, nil
	}
	return applyResult{}, false, nil
}

// rejectionFromState returns a rejectedError if the pod's last apply is a failed attempt to load
// this output, and nil otherwise. It ignores a result equal to before, which predates the current
// apply. It also ignores a reload that was canceled by a newer epoch.
func (o *Prepared) rejectionFromState(s *api.State, before *api.Result) error {
	last := s.LastApply
	failed := last != nil && !last.OK && last.Error != nil
	if !failed || last.PlanID != o.PlanID() {
		return nil
	}
	predatesApply := before != nil && before.At.Equal(last.At)
	if predatesApply || last.Error.Stage == api.StageFenced {
		return nil
	}
	return &rejectedError{*last.Error}
}

// applyMode returns how the pod loaded this output: by a reload or by runtime operations. It
// returns OutcomeNoop if the state does not show which.
func (o *Prepared) applyMode(s *api.State) api.Outcome {
	last := s.LastApply
	if last == nil || !last.OK || last.PlanID != o.PlanID() {
		return api.OutcomeNoop
	}
	changedWorker := last.Mode == api.OutcomeReload || last.Mode == api.OutcomeRuntime
	stillCurrent := last.AppliedToken == s.AppliedToken && last.HAProxy == s.HAProxy
	if changedWorker && stillCurrent {
		return last.Mode
	}
	return api.OutcomeNoop
}

// verifyReceipt checks that entry is a valid receipt, using the same rule as the readers of
// checkpoints.
func (o *Prepared) verifyReceipt(entry checkpoint.PodEntry) (applyResult, error) {
	if !entry.Confirms(entry.Checksum, o.PlanID()) {
		return applyResult{}, fmt.Errorf("the response from pod %s does not prove that it runs plan %s: "+
			"applied plan %q, running plan %q, worker %q",
			entry.PodName, o.PlanID(), entry.AppliedPlanID, entry.RunningPlanID, entry.PodRuntimeID)
	}
	return applyResult{entry: entry}, nil
}

func (o *Prepared) podEntry(pod Pod, plans api.Plans, haproxy api.HAProxy, mode api.Outcome) checkpoint.PodEntry {
	entry := checkpoint.PodEntry{
		PodName: pod.Name, PodUID: pod.UID, Checksum: o.Checksum(), Mode: string(mode),
		AppliedPlanID: plans.AppliedPlanID, RunningPlanID: plans.RunningPlanID, WorkerOpsPlanID: plans.WorkerOpsPlanID,
	}
	if haproxy.HasWorker() {
		// Identify the worker by the agent's own observation, because the container ID in the pod
		// status can be out of date.
		entry.PodRuntimeID = fmt.Sprintf("%d-%d", haproxy.WorkerStartTimeUnixMicros, haproxy.WorkerPID)
	}
	return entry
}

// DescribeError formats err without details that change between attempts, such as the local port
// of a connection.
func DescribeError(err error) string {
	var refused *client.StatusError
	var operation *net.OpError
	var timeout net.Error
	switch {
	case err == nil:
		return "no response"
	case errors.As(err, &refused):
		return fmt.Sprintf("status %d at stage %q: %s", refused.Status, refused.Detail.Stage, TruncateDetail(refused.Detail.Message))
	case errors.As(err, &timeout) && timeout.Timeout():
		return "request timed out"
	case errors.As(err, &operation):
		return TruncateDetail(operation.Op + ": " + operation.Err.Error())
	}

	// Use the innermost error, which lacks the variable details that callers added.
	for next := err; next != nil; next = errors.Unwrap(next) {
		err = next
	}
	return TruncateDetail(err.Error())
}

// TruncateDetail limits text from another program to 200 bytes, for use in a message.
func TruncateDetail(text string) string { return textutil.Truncate(text, 200) }

const (
	// MaxNoteBytes is the Kubernetes API limit for the note of an event.
	MaxNoteBytes = 1024
	// MaxVerdictBytes limits a message from HAProxy or Kubernetes that is quoted in an event.
	MaxVerdictBytes = 400
)
