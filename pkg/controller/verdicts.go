package controller

import (
	"cmp"
	"time"

	"github.com/holdfast-project/holdfast/internal/render/routing"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/core"
)

// loopState is what the loop last said about its work. All verdicts, conditions, events and metrics are derived from it.
type loopState struct {
	core.Report
	// template is the revision that Report is about. Its generation is also known before the loop's first report.
	template   *v1alpha1.HAProxyTemplateConfig
	generation int64
	// recorded is the output that the intent names, which may be the predecessor's. deployed is the last output that
	// this term has recorded, or nil.
	recorded checkpoint.OutputID
	deployed *build.Output
	// templateHash is the hash of the newest template. templateSequence is the sequence of its first recorded output, or 0
	// if there is none.
	templateHash     string
	templateSequence uint64
	held             []fleetstatus.HeldChange
	// recordError is the error of the last attempt to write the intent. The others list the failing watches and fetches.
	recordError, watchError, fetchError string
	// storeProblems are the parts of the inputs that could not be restored or stored.
	storeProblems []string
}

// rendering says whether changes are deployed. waited is the age of the oldest change that the loop works on.
func (s *loopState) rendering(waited time.Duration) fleetstatus.Verdict {
	late := waited > fleetstatus.Deadline
	switch failure := cmp.Or(s.Blocked, s.Degraded); {
	case failure != nil:
		return fleetstatus.False(checkpoint.Reason(failure.Reason), "%s", textutil.Truncate(failure.Message, maxMessageBytes))
	case late && s.recordError != "":
		return fleetstatus.False(checkpoint.ReasonIntentNotRecorded, "%s", textutil.Truncate(s.recordError, maxMessageBytes))
	case s.watchError != "":
		return fleetstatus.False(checkpoint.ReasonWatchesFailing, "%s", textutil.Truncate(s.watchError, maxMessageBytes))
	case late && s.Searching != nil:
		return fleetstatus.False(checkpoint.ReasonChangeWaiting, "changes wait while the leader searches for the cause of this error: %s",
			textutil.Truncate(s.Searching.Message, maxMessageBytes))
	case late:
		return fleetstatus.False(checkpoint.ReasonChangeWaiting, "a change has waited for more than %s", fleetstatus.Deadline)
	case s.deployed == nil:
		return fleetstatus.Unknown(checkpoint.ReasonLeaderChanging, "the new leader has not deployed an output yet")
	}
	return fleetstatus.True(checkpoint.ReasonRendering, "the leader deploys changes")
}

// templateFailure returns why the newest template has no output, or nil.
func (s *loopState) templateFailure() *build.Failure {
	// During a canary, the newest template has a valid output, so Blocked is about the previous one.
	if s.TemplateFailure == nil && !s.NewestAccepted && !s.BlockedIsOutdated && s.CanaryPhase == core.CanaryNone {
		return s.Blocked
	}
	return s.TemplateFailure
}

// inUse says whether the proxies run the newest template. loaded is the lowest sequence that a Ready pod has loaded.
func (s *loopState) inUse(loaded uint64) fleetstatus.Verdict {
	switch failure := s.templateFailure(); {
	case failure.Outcome() == build.Invalid:
		return fleetstatus.False(checkpoint.Reason(failure.Reason), "%s", textutil.Truncate(failure.Message, maxMessageBytes))
	case failure.Outcome() == build.Undecided:
		return fleetstatus.Unknown(checkpoint.Reason(failure.Reason), "%s", textutil.Truncate(failure.Message, maxMessageBytes))
	case s.CanaryPhase == core.CanaryWaiting:
		return fleetstatus.Unknown(checkpoint.ReasonProgressing, "generation %d is valid, and waits for a proxy pod on which its canary can run", s.generation)
	case s.CanaryPhase == core.CanaryRunning:
		return fleetstatus.Unknown(checkpoint.ReasonProgressing, "%s", s.Canary.Describe())
	case s.templateSequence == 0:
		return fleetstatus.Unknown(checkpoint.ReasonProgressing, "generation %d is being validated", s.generation)
	case loaded < s.templateSequence:
		return fleetstatus.Unknown(checkpoint.ReasonProgressing, "generation %d is being sent to the proxies", s.generation)
	}
	return fleetstatus.True(checkpoint.ReasonReady, "generation %d is in use", s.generation)
}

// source returns where a new pod would get its output now.
func (s *loopState) source() fleetstatus.Source {
	switch {
	case s.deployed == nil && cmp.Or(s.Blocked, s.Searching) != nil:
		return fleetstatus.SourceCheckpoint
	case s.deployed == nil:
		return ""
	case s.Blocked != nil:
		return fleetstatus.SourceLastOutput
	}
	for _, held := range s.held {
		if held.EarlierRevision {
			return fleetstatus.SourceProvenInputs
		}
	}
	return fleetstatus.SourceFreshRender
}

// routing returns the counts of the deployed output, or nil if there is none, and its backends without endpoints.
func (s *loopState) routing(lookup routing.Lookup) (*fleetstatus.Routing, []string) {
	if s.deployed == nil {
		return nil, nil
	}
	table, _ := routing.WithEndpoints(lookup, s.deployed.Table)
	backends, empty := table.ForwardingBackends()
	return &fleetstatus.Routing{Routes: int32(table.Counts().Routes), Backends: int32(backends), BackendsWithoutEndpoints: int32(len(empty))}, empty
}
