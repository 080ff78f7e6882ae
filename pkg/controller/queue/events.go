package queue

import (
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// Key identifies a watched object or an HTTP resource.
type Key = render.ObjectKey

// Object is one revision of a watched object or an HTTP resource. It is never modified.
type Object = unstructured.Unstructured

// Source is one revision of the template with the objects that it watches.
type Source struct {
	// Template is the hash of the revision.
	Template string
	// Spec is the hash of the user's spec, without the built-in template. It is empty for a custom template.
	Spec string
	// Objects may be rendered only if Pending is false and Failure is nil. Otherwise it is nil or lacks resources.
	Objects render.Snapshot
	// Pending means that a watch or the first fetch of an HTTP resource has not finished.
	Pending bool
	// Failure is set if the template does not compile or an input is unavailable.
	Failure *build.Failure
}

func (s *Source) loaded() bool { return s != nil && !s.Pending && s.Failure == nil }

// state summarizes whether and why a source, which may be nil, cannot be loaded.
func (s *Source) state() string {
	switch {
	case s == nil, s.Pending:
		return "pending"
	case s.Failure != nil:
		return s.Failure.Message
	}
	return "loaded"
}

// hasEditsSince reports whether objects other than listed endpoints have changed. Both sources may be nil.
func (s *Source) hasEditsSince(before *Source) bool {
	return s != nil && before != nil && slices.ContainsFunc(s.Objects.Diff(before.Objects), isEdit)
}

// JobID identifies one output while it is being built. The machine ignores the results of jobs that
// it has abandoned.
type JobID uint64

// Event is an input of Machine.Step.
type Event interface{ event() }

// Effect is work for the caller of Machine.Step.
//
// Render, Compare, ReadServed, StartCanary and Record are blocking: the machine returns no other
// blocking effect until it has received the event that answers the last one.
type Effect interface{ effect() }

// Observed carries the newest inputs. Send it when they change, and at the time of Machine.NextWake.
type Observed struct {
	// Newest is the template as it is stored in the cluster.
	Newest Source
	// Previous is the base's template, whose hash Machine.Template returns. It is nil if the base has the newest
	// template, or if its template is lost.
	Previous *Source
	// Outdated is the hash of the base's template if this leader cannot render that template, because it was expanded with
	// another built-in template. Otherwise it is empty. For example, after an upgrade from release A to B, Outdated is
	// the hash of the base's spec with A's built-in template. Previous is then that spec with B's built-in template, or nil if the spec
	// has not been edited since. See upgrade.go.
	Outdated string
	// OtherLibrary detects an upgrade if the base's template is lost, so that there is no hash for Outdated. It is true
	// if Newest uses the built-in template, and the last leader that rendered had another release.
	OtherLibrary bool
	Policy       Policy
	// Reserved are the addresses that must not be listed as servers. It is nil unless the newest or the previous template is strict.
	Reserved addresses.Reserved
}

func (o *Observed) hasEditsSince(before *Observed) bool {
	return o.Newest.hasEditsSince(&before.Newest) || o.Previous.hasEditsSince(before.Previous)
}

// Observe asks for an Observed event, because inputs changed while a batch was tried. Quiet is how long that batch
// took. The caller first waits about as long for more changes, so that a burst does not keep a CPU busy all the time.
type Observe struct{ Quiet time.Duration }

// Render asks for build.Builder.Render. Rendered answers it.
type Render struct {
	Job     JobID
	Attempt build.Attempt
}

// Rendered answers Render.
type Rendered struct {
	Job    JobID
	Result build.Result
}

// Check asks for `haproxy -c`, in the background. Checked answers it.
type Check struct {
	Job     JobID
	Attempt build.Attempt
	Output  *build.BuiltOutput
}

// Checked answers Check.
type Checked struct {
	Job    JobID
	Result build.Result
}

// CancelCheck stops the check of an abandoned job. That check needs no answer.
type CancelCheck struct{ Job JobID }

// Compare asks for the routing tables that the removal check compares, all with the same current endpoints. Compared answers it.
type Compare struct {
	Job              JobID
	Served, Proposal *contents.Table
	// Reference is the base without the objects that the proposal leaves out. Only its routing table is needed. It may be
	// nil.
	Reference *build.Attempt
}

// Compared answers Compare. Reference is nil if there is none, or if it cannot be rendered.
type Compared struct {
	Job                         JobID
	Served, Proposal, Reference *contents.Table
}

// ReadServed asks what the pods and the checkpoint serve. The pod of Canary may run a proposal, so it does
// not count. ServedRead answers it.
type ReadServed struct{ Canary *fencing.CanaryRecord }

// ServedRead answers ReadServed.
type ServedRead struct {
	Served build.FleetContents
	Err    error
}

// StartCanary asks to choose a pod, to record the canary in the intent, and to apply the output to that
// pod only. CanaryStarted answers it.
type StartCanary struct {
	Job JobID
	// Canary lacks the pod and the plan, which the caller fills in.
	Canary   fencing.CanaryRecord
	Output   *build.BuiltOutput
	Sequence uint64
	// Optional asks to skip the canary if no pod serves traffic that it could protect.
	Optional bool
	// Upgrade means that the output comes from another built-in template than the served one.
	Upgrade bool
}

// CanaryStarted answers StartCanary. If Canary is set, CanaryEnded follows. If Canary and Err are nil, the canary was skipped.
type CanaryStarted struct {
	Job    JobID
	Canary *fencing.CanaryRecord
	Err    error
}

// CanaryEnded carries the result of the last canary.
type CanaryEnded struct{ Result fencing.CanaryResult }

// Record asks to store the inputs, to record the intent, and to deploy. It writes nothing that is
// already stored. Recorded answers it.
type Record struct {
	// Output is nil if the term has none yet. Only Canary is recorded then.
	Output *build.BuiltOutput
	// Sequence numbers the outputs of a term. Receipts refer to it.
	Sequence uint64
	Stored
	// HoldsPod keeps the pod of the last canary on that canary's output.
	HoldsPod bool
}

// Recorded answers Record. After an error, the caller must send Observed to retry.
type Recorded struct{ Err error }

// Withdraw asks to send the last recorded output to no more pods, because the next Record reverts it. It needs no
// answer.
type Withdraw struct{}

// PodsReported carries the results of the deployments so far, for all pods.
type PodsReported struct{ Pods []fleet.PodResult }

// Decided reports that a batch has passed or failed. It is only for metrics.
type Decided struct {
	Outcome build.Outcome
	Took    time.Duration
}

func (Observed) event()      {}
func (Rendered) event()      {}
func (Checked) event()       {}
func (Compared) event()      {}
func (ServedRead) event()    {}
func (CanaryStarted) event() {}
func (CanaryEnded) event()   {}
func (Recorded) event()      {}
func (PodsReported) event()  {}

func (Observe) effect()     {}
func (Render) effect()      {}
func (Check) effect()       {}
func (CancelCheck) effect() {}
func (Compare) effect()     {}
func (ReadServed) effect()  {}
func (StartCanary) effect() {}
func (Record) effect()      {}
func (Withdraw) effect()    {}
func (Decided) effect()     {}
