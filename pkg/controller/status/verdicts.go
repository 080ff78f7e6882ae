package status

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

// State is what a term last said about its work. All verdicts, conditions, events and metrics are derived from it.
type State struct {
	core.Report
	// Pin is zero unless the term is pinned. Such a term sets only Generation, Recorded and Deployed besides it.
	Pin fleetstatus.Pin
	// Template is the revision that Report is about. Its generation is also known before the loop's first report.
	Template   *v1alpha1.HAProxyTemplateConfig
	Generation int64
	// Recorded is the output that the intent names, which may be the predecessor's. Deployed is the last output that
	// this term has recorded, or nil.
	Recorded checkpoint.OutputID
	Deployed *build.Output
	// TemplateHash is the hash of the newest template. TemplateSequence is the sequence of its first recorded output, or 0
	// if there is none.
	TemplateHash     string
	TemplateSequence uint64
	HeldChanges      []fleetstatus.HeldChange
	// RecordError is the error of the last attempt to write the intent. The others list the failing watches and fetches.
	RecordError, WatchError, FetchError string
	// StoreProblems are the parts of the inputs that could not be restored or stored.
	StoreProblems []string
}

func (s *State) isPinned() bool { return s.Pin.Value != "" }

// rendering says whether changes are deployed. waited is the age of the oldest change that the loop works on.
//
// The order of the cases matters: a known cause is reported in preference to the mere fact that a change is late.
func (s *State) rendering(waited time.Duration) fleetstatus.Verdict {
	late := waited > fleetstatus.Deadline
	switch failure := cmp.Or(s.Blocked, s.Degraded); {
	case failure != nil:
		return fleetstatus.False(checkpoint.Reason(failure.Reason), "%s", textutil.Truncate(failure.Message, MaxMessageBytes))
	case late && s.RecordError != "":
		return fleetstatus.False(fleetstatus.ReasonIntentNotRecorded, "%s", textutil.Truncate(s.RecordError, MaxMessageBytes))
	case s.WatchError != "":
		return fleetstatus.False(fleetstatus.ReasonWatchesFailing, "%s", textutil.Truncate(s.WatchError, MaxMessageBytes))
	case late && s.Searching != nil:
		return fleetstatus.False(fleetstatus.ReasonChangeWaiting, "changes wait while the leader searches for the cause of this error: %s",
			textutil.Truncate(s.Searching.Message, MaxMessageBytes))
	case late:
		return fleetstatus.False(fleetstatus.ReasonChangeWaiting, "a change has waited for more than %s", fleetstatus.Deadline)
	case s.Deployed == nil:
		return fleetstatus.Unknown(fleetstatus.ReasonProgressing, "the new leader has not deployed an output yet")
	}
	return fleetstatus.True(fleetstatus.ReasonAsExpected, "the leader deploys changes")
}

// templateFailure returns why the newest template has no output, or nil.
func (s *State) templateFailure() *build.Failure {
	// During a canary, the newest template has a valid output, so Blocked is about the previous one.
	blockedByNewest := !s.NewestAccepted && !s.BlockedIsOutdated && s.CanaryPhase == core.CanaryNone
	if s.TemplateFailure == nil && blockedByNewest {
		return s.Blocked
	}
	return s.TemplateFailure
}

// inUse says whether the proxies run the newest template. loaded is the lowest sequence that a Ready pod has loaded.
func (s *State) inUse(loaded uint64) fleetstatus.Verdict {
	switch failure := s.templateFailure(); {
	case failure.Outcome() == build.Invalid:
		return fleetstatus.False(checkpoint.Reason(failure.Reason), "%s", textutil.Truncate(failure.Message, MaxMessageBytes))
	case failure.Outcome() == build.Undecided:
		return fleetstatus.Unknown(checkpoint.Reason(failure.Reason), "%s", textutil.Truncate(failure.Message, MaxMessageBytes))
	case s.CanaryPhase == core.CanaryWaiting:
		return fleetstatus.Unknown(fleetstatus.ReasonProgressing, "generation %d is valid, and waits for a proxy pod on which its canary can run", s.Generation)
	case s.CanaryPhase == core.CanaryRunning:
		return fleetstatus.Unknown(fleetstatus.ReasonProgressing, "%s", s.Canary.Describe())
	case s.TemplateSequence == 0:
		return fleetstatus.Unknown(fleetstatus.ReasonProgressing, "generation %d is being validated", s.Generation)
	case loaded < s.TemplateSequence:
		return fleetstatus.Unknown(fleetstatus.ReasonProgressing, "generation %d is being sent to the proxies", s.Generation)
	}
	return fleetstatus.True(fleetstatus.ReasonReady, "generation %d is in use", s.Generation)
}

// source returns where a new pod would get its output now.
func (s *State) source() fleetstatus.Source {
	switch {
	case s.isPinned():
		return fleetstatus.SourceCheckpoint
	case s.Deployed == nil && cmp.Or(s.Blocked, s.Searching) != nil:
		return fleetstatus.SourceCheckpoint
	case s.Deployed == nil:
		return ""
	case s.Blocked != nil:
		return fleetstatus.SourceLastOutput
	}
	for _, held := range s.HeldChanges {
		if held.EarlierRevision {
			return fleetstatus.SourceProvenInputs
		}
	}
	return fleetstatus.SourceFreshRender
}

// routing returns the counts of the deployed output, or nil if there is none, and its backends without endpoints.
func (s *State) routing(lookup routing.Lookup) (*fleetstatus.Routing, []string) {
	if s.Deployed == nil {
		return nil, nil
	}
	table, _ := routing.WithEndpoints(lookup, s.Deployed.Table)
	backends, empty := table.ForwardingBackends()
	return &fleetstatus.Routing{Routes: int32(table.Counts().Routes), Backends: int32(backends), BackendsWithoutEndpoints: int32(len(empty))}, empty
}

// override returns the value of the override annotation that lifts the first failure that has one.
func (s *State) override() string {
	for _, failure := range []*build.Failure{s.TemplateFailure, s.Blocked} {
		if failure != nil && failure.Override != "" {
			return failure.Override
		}
	}
	return ""
}
