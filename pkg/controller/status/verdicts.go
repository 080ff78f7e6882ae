package status

import (
	"cmp"
	"time"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/queue"
)

// upgradeDeadline replaces fleetstatus.Deadline while a new built-in template is tested. Its canary may wait a minute for a
// busy pod, and is repeated if a rollout replaces that pod.
const upgradeDeadline = 3 * time.Minute

// State is what a term last said about its work. All verdicts, conditions, events and metrics are derived from it.
type State struct {
	// QueueReport comes from the loop that renders and deploys. It has four failures, each of which is normally nil:
	//   - TemplateFailure: the newest template fails. An earlier one may still deploy changes.
	//   - Blocked: no proposal passes, so nothing new is deployed.
	//   - Degraded: outputs are deployed, but lack a change or some endpoints, and no input's owner can fix that.
	//   - Searching: a proposal has failed, and the loop is looking for the change that caused it.
	queue.QueueReport
	// Pin is zero unless the term is pinned. Such a term sets only Generation, Library, Recorded and Deployed besides it.
	Pin fleetstatus.Pin
	// Template is the revision that QueueReport is about. Its generation is also known before the loop's first report.
	Template   *v1alpha1.HAProxyTemplateConfig
	Generation int64
	// Library is the value for status.library. It is zero for a custom template.
	Library v1alpha1.LibraryStatus
	// Recorded is the output that the intent names. An earlier leader may have written that intent.
	Recorded checkpoint.OutputID
	// Deployed is the last output for which this term has written the intent, or nil.
	Deployed *build.BuiltOutput
	// TemplateHash is the hash of the newest template.
	TemplateHash string
	// TemplateSequence is the sequence number of the first intent from the newest template, or 0 if there is none yet.
	// A pod that has loaded this number or a higher one runs that template.
	TemplateSequence uint64
	HeldChanges      []fleetstatus.HeldChange
	// RecordError is the error of the last attempt to write the intent. WatchError and FetchError list the failing watches
	// and the failing fetches of HTTP resources.
	RecordError, WatchError, FetchError string
	// StaleReferences are the problems of the objects that use a Secret or ConfigMap whose watch fails.
	StaleReferences []model.Problem
	// StoreProblems are the parts of the inputs that could not be restored or stored.
	StoreProblems []string
}

func (s *State) isPinned() bool { return s.Pin.Value != "" }

func (s *State) usesLibrary() bool { return s.Library.Release != "" }

// isTestingLibrary reports whether an upgrade has no result yet.
func (s *State) isTestingLibrary() bool { return s.Upgrading && s.Blocked == nil }

// libraryName names the leader's built-in template in messages.
func (s *State) libraryName() string {
	if !s.usesLibrary() {
		return "the leader's built-in template"
	}
	return "the built-in template of release " + s.Library.Release
}

// describeUpgrade says how far the test of a new built-in template has come.
func (s *State) describeUpgrade() string {
	if s.RunningCanary != nil {
		return "changes wait while " + s.libraryName() + " is tested on pod " + s.RunningCanary.PodName
	}
	return "changes wait until " + s.libraryName() + " has passed its canary, which needs a proxy pod that has enough traffic or has been Ready for a minute"
}

// explain returns the message of a failure. It names the release if an upgrade has failed.
func (s *State) explain(failure *build.Failure) string {
	message := textutil.Truncate(failure.Message, MaxMessageBytes)
	if s.Upgrading && s.Blocked.Outcome() == build.Invalid && !s.isBlockedByField() {
		message += ". Changes wait, because " + s.libraryName() + " is not accepted; return to the previous release, or correct the template"
	}
	return message
}

// isBlockedByField reports whether the leader is blocked by a field of the template that it cannot read, as after a
// downgrade. The failure then names the remedy. Blocked must not be nil.
func (s *State) isBlockedByField() bool {
	return s.Blocked.Reason == string(render.ReasonTemplateInvalid) && len(s.Template.Spec.Problems) > 0
}

// rendering says whether changes are deployed. waited is the age of the oldest change that the loop works on.
//
// The order of the cases matters: a known cause is reported in preference to the mere fact that a change is late.
func (s *State) rendering(waited time.Duration) fleetstatus.Verdict {
	late := waited > fleetstatus.Deadline
	switch failure := cmp.Or(s.Blocked, s.Degraded); {
	case failure != nil:
		return fleetstatus.False(checkpoint.Reason(failure.Reason), "%s", s.explain(failure))
	case late && s.RecordError != "":
		return fleetstatus.False(fleetstatus.ReasonIntentNotRecorded, "%s", textutil.Truncate(s.RecordError, MaxMessageBytes))
	case s.WatchError != "":
		return fleetstatus.False(fleetstatus.ReasonWatchesFailing, "%s", textutil.Truncate(s.WatchError, MaxMessageBytes))
	case s.Upgrading && waited > upgradeDeadline:
		return fleetstatus.False(fleetstatus.ReasonChangeWaiting, "%s", s.describeUpgrade())
	case s.Upgrading:
		return fleetstatus.Unknown(fleetstatus.ReasonProgressing, "%s", s.describeUpgrade())
	case late && s.Searching != nil:
		return fleetstatus.False(fleetstatus.ReasonChangeWaiting, "changes wait while the leader searches for the cause of this error: %s",
			textutil.Truncate(s.Searching.Message, MaxMessageBytes))
	case late:
		return fleetstatus.False(fleetstatus.ReasonChangeWaiting, "a change has waited for more than %s", fleetstatus.Deadline)
	case s.Deployed == nil:
		return fleetstatus.Unknown(fleetstatus.ReasonProgressing, "the leader has not deployed a configuration in this term yet")
	}
	return fleetstatus.True(fleetstatus.ReasonAsExpected, "the leader deploys changes")
}

// templateFailure returns why the newest template has no output, or nil.
func (s *State) templateFailure() *build.Failure {
	switch {
	case s.TemplateFailure != nil:
		return s.TemplateFailure
	case s.NewestAccepted, s.CanaryPhase != queue.CanaryNone:
		return nil // the template has an output, which is intended or in its canary
	case s.BlockedIsOutdated:
		return nil // Blocked is about an earlier template, or earlier inputs
	}
	return s.Blocked
}

// isLockout reports whether a failure, which may be nil, is the rejection of the template by its traffic.
func (s *State) isLockout(failure *build.Failure) bool {
	byCanary := failure != nil && failure.Reason == queue.ReasonCanaryFailed
	return byCanary && s.Canary != nil && s.Canary.Reason == fencing.CanaryTrafficRefused
}

// inUse says whether the proxies run the newest template. loaded is the lowest sequence that a Ready pod has loaded.
func (s *State) inUse(loaded uint64) fleetstatus.Verdict {
	switch failure := s.templateFailure(); {
	case s.isLockout(failure):
		// An intended restriction may be urgent, so Helm and the views also show how to enforce it.
		return fleetstatus.False(fleetstatus.ReasonCanaryFailed, "%s", describeFailure(*s, failure))
	case failure.Outcome() == build.Invalid:
		return fleetstatus.False(checkpoint.Reason(failure.Reason), "%s", s.explain(failure))
	case failure.Outcome() == build.Undecided:
		return fleetstatus.Unknown(checkpoint.Reason(failure.Reason), "%s", textutil.Truncate(failure.Message, MaxMessageBytes))
	case s.CanaryPhase == queue.CanaryWaiting:
		return fleetstatus.Unknown(fleetstatus.ReasonProgressing, "generation %d is valid, and waits for a proxy pod on which its canary can run", s.Generation)
	case s.CanaryPhase == queue.CanaryRunning:
		return fleetstatus.Unknown(fleetstatus.ReasonProgressing, "%s", s.Canary.Describe())
	case s.TemplateSequence == 0:
		return fleetstatus.Unknown(fleetstatus.ReasonProgressing, "generation %d is being validated", s.Generation)
	case loaded < s.TemplateSequence:
		return fleetstatus.Unknown(fleetstatus.ReasonProgressing, "generation %d is being sent to the proxies", s.Generation)
	}
	return fleetstatus.True(fleetstatus.ReasonReady, "generation %d is in use", s.Generation)
}

// source returns where a new pod would get its output now, or "" if a new leader does not know yet.
func (s *State) source() fleetstatus.Source {
	switch {
	case s.isPinned(), s.Deployed == nil && s.Upgrading:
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
func (s *State) routing(lookup contents.Lookup) (*fleetstatus.Routing, []string) {
	if s.Deployed == nil {
		return nil, nil
	}
	table, _ := contents.WithEndpoints(lookup, s.Deployed.Table)
	backends, empty := table.ForwardingBackends()
	return &fleetstatus.Routing{
		Routes:                   int32(table.Counts().Routes),
		Backends:                 int32(backends),
		BackendsWithoutEndpoints: int32(len(empty)),
	}, empty
}

// override returns the value that an operator can put in the override annotation to deploy despite a failure, or ""
// if no failure can be overridden.
func (s *State) override() string {
	for _, failure := range []*build.Failure{s.TemplateFailure, s.Blocked} {
		if failure != nil && failure.Override != "" {
			return failure.Override
		}
	}
	return ""
}
