package quarantine

import (
	"time"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/render"
)

// Key identifies a watched object or an HTTP resource.
type Key = render.ObjectKey

// Object is one revision of a watched object or an HTTP resource. It is never modified.
type Object = unstructured.Unstructured

// Inputs is the current state of everything that an output is rendered from.
type Inputs struct {
	// Newest is the template as it is stored in the cluster.
	Newest Source
	// LastKnownGood is the template that Machine.Template names. It is nil if that
	// template is the newest one or is not available.
	LastKnownGood *Source
	// Strict forbids falling back to LastKnownGood.
	Strict bool
	// Override allows the newest template to quarantine any object.
	Override bool
	Now      time.Time
}

// Source is one revision of the template with the objects that it watches.
type Source struct {
	// Template is the hash of the revision.
	Template string
	// Objects is valid only if Pending is false and Failure is nil.
	Objects render.Snapshot
	// Pending means that a watch or the first fetch of an HTTP resource has not finished.
	Pending bool
	// Failure is set if the template does not compile or an input is unavailable.
	Failure *Failure
}

func (s *Source) loaded() bool { return s != nil && !s.Pending && s.Failure == nil }

// Failure explains why inputs have no valid output.
type Failure struct {
	// Reason is a condition reason. Message may quote the template but no secret.
	Reason, Message string
	// Suspects are the inputs that the error names. They are a hint and may be wrong.
	Suspects []Key
	// Transient means that the same inputs may succeed later, for example after
	// `haproxy -c` timed out. A transient failure never quarantines an object.
	Transient bool
	// Refused has a failure with ReasonCapacityExceeded for each of Attempt.Changes that makes the output grow, if
	// there is no capacity left for its namespace.
	Refused map[Key]*Failure
}

// ReasonCapacityExceeded is the reason of a valid object for which there is no room.
const ReasonCapacityExceeded = "CapacityExceeded"

// Attempt is a set of inputs for the caller to render and validate.
type Attempt struct {
	// Template is the hash of the template revision to render.
	Template string
	Objects  render.Snapshot
	// Changes are the changes that the attempt tries. They exclude those that an earlier step of a
	// search has accepted.
	Changes []render.Change
	// FirstOfTerm means that the machine has not deployed yet. A change without an old revision may
	// then be an update of an object that is being served.
	FirstOfTerm bool
	// Searching means that the attempt is a step of a search. It has a lower priority
	// than other validations.
	Searching bool
	// MustKeepRoutes requires the caller to fail the attempt if its output lacks a
	// backend, certificate or routing map key that is being served.
	MustKeepRoutes bool
}

// Result is the result of an Attempt.
type Result struct {
	// Failure is nil if the output is valid.
	Failure *Failure
	// Unusable lists the inputs that a valid output had to ignore, such as a TLS Secret
	// whose key does not match its certificate, each with the reason. An unusable input
	// is quarantined if it has an earlier accepted revision.
	Unusable map[Key]*Failure
	// NearlyFull means that a valid output leaves little room for any namespace.
	NearlyFull bool
}

// Decision is the machine's response to a Result.
type Decision int

const (
	// TryNext means that nothing is deployed yet. Call Next again.
	TryNext Decision = iota
	// Deploy means that the output of the last attempt is accepted.
	Deploy
	// Blocked means that no usable output exists. Status has the reason.
	Blocked
)

// Entry describes a quarantined input.
type Entry struct {
	Key Key
	UID types.UID
	// Hash is the ContentHash of the rejected revision.
	Hash string
	// Reason is the reason code of the failure.
	Reason string
	// Accepted is the revision that is used instead. If it is nil, the input is omitted.
	Accepted *Object

	// Rejected and Message are the rejected revision and its error. They are not stored,
	// so they are empty until this machine has retried the input.
	Rejected *Object
	Message  string
}

// Record is the state that a leader stores for its successor.
type Record struct {
	// Template is the hash of the last known good template. It is empty if unknown.
	Template string
	// ResourceVersions has, for each watched resource, the resourceVersion up to which
	// every object is either accepted or quarantined. It is nil if the quarantine list is
	// unknown.
	ResourceVersions map[string]uint64
	// Quarantined is sorted by key.
	Quarantined []Entry
	// HTTPResources are the accepted revisions of HTTP resources.
	HTTPResources []*Object
}

// Status is the machine's state, which the caller reports in conditions and events.
type Status struct {
	// TemplateFailure is the error of the newest template, if it is not the last known
	// good one.
	TemplateFailure *Failure
	// Blocked is set while no usable output exists.
	Blocked *Failure
	// Searching is the failure that started the running search, or nil.
	Searching *Failure
}
