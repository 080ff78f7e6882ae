// Package build turns one set of inputs into an output: it checks that there is room for the changes,
// renders them, and interprets the result of HAProxy's configuration check.
//
// A Builder keeps no state between calls. Everything that an attempt depends on is in its Attempt, except for
// HAProxy's verdicts on certificates, which the renderer keeps. Package queue decides what to build.
package build

import (
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/endpoints/addresses"
	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes"
	"github.com/holdfast-project/holdfast/internal/routes/certificates"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

// Reasons of the Validated condition, in addition to those of package render.
const (
	// ReasonCheckFailed means that Validated is False, because `haproxy -c` rejected the configuration, or
	// because it has an unsafe directive.
	ReasonCheckFailed = "CheckFailed"
	// ReasonCheckUnfinished means that Validated is False, because the check of a change has no result, for example
	// because `haproxy -c` times out. The change is retried.
	ReasonCheckUnfinished = "CheckUnfinished"
)

// Outcome is the result of a step that judges an output.
type Outcome int

const (
	// Valid means that the output may go to the next step.
	Valid Outcome = iota
	// Invalid means that the same inputs would fail again, so one of them is at fault.
	Invalid
	// Undecided means that the step gave no verdict, for example because it timed out. It is
	// retried, and no input is blamed.
	Undecided
)

// Failure explains why an outcome is not Valid.
type Failure struct {
	// Undecided distinguishes the outcome Undecided from Invalid.
	Undecided bool
	// Reason is a condition reason. Message may quote the template but no secret.
	Reason, Message string
	// Suspects are the inputs that the error names. They are a hint and may be wrong.
	Suspects []render.ObjectKey
	// Refused has a failure for each of Attempt.Changes that renders, but needs capacity that its namespace does not have
	// left, or would take a working path offline.
	Refused map[render.ObjectKey]*Failure
	// Expendable is set in an element of Refused if the object may be left out without the removal check. See routes.Refusal.
	Expendable bool
	// Override is the value of the override annotation that lifts this failure, if there is one.
	Override string
}

// Outcome returns the outcome that f stands for. A nil failure is Valid.
func (f *Failure) Outcome() Outcome {
	switch {
	case f == nil:
		return Valid
	case f.Undecided:
		return Undecided
	}
	return Invalid
}

// Attempt is a set of inputs to build.
type Attempt struct {
	// Template is the hash of the template revision to render.
	Template string
	Objects  render.Snapshot
	// Changes are the differences from the base. If the base is lost, they include objects that are being served.
	Changes []render.ObjectChange
	// Searching means that the attempt has several changes, and is split if it fails. Its check has a lower priority.
	Searching bool

	// Intended is the output that the fleet should run now. It is nil until the term has one.
	Intended *BuiltOutput
	// Served describes what the fleet serves. It is nil if that has not been read yet.
	Served *FleetContents
	// Reserved are the addresses that strict mode never lists as servers.
	Reserved addresses.Reserved
	// Validated are outputs that HAProxy has accepted. Nil elements are ignored.
	Validated []*BuiltOutput
}

// FleetContents describes what the fleet serves.
type FleetContents struct {
	Table *contents.Table
	// Certificates may be kept for TLS names whose Secret has become unusable.
	Certificates certificates.ByName
	Owners       model.Owners
	// IsLarge means that the output was rendered for a large fleet.
	IsLarge bool
	// Deployed has the revisions of objects that the proxies run, or ran before a rollback. It is set
	// only if the leader starts from a stored checkpoint, instead of an output that it has rendered.
	Deployed sets.Set[routes.ObjectDigest]
}

// BuiltOutput is a rendered output that fits into the fleet. It is never modified.
type BuiltOutput struct {
	ID    checkpoint.OutputID
	Table *contents.Table
	// Prepared is the output as agents receive it. Its sequence is not set.
	Prepared *fleet.Prepared
	// Routes is what the output means for the owners of Ingresses, Gateways and routes.
	Routes routes.StatusReport
	// Services are the backends that name a Service port. Reserved is copied from Attempt.Reserved.
	Services render.ServiceBackends
	Reserved addresses.Reserved
	// Check is the run of `haproxy -c` that the output relies on. It is nil if the output still
	// needs one. Outputs that differ only in servers or map rows share a Check.
	Check *Check
}

// Check describes a successful run of `haproxy -c`.
type Check struct {
	// Version is the version of the controller's HAProxy.
	Version  string
	Warnings []string
}

// Result is the result of one step. Exactly one field is set.
type Result struct {
	Output  *BuiltOutput
	Failure *Failure
}
