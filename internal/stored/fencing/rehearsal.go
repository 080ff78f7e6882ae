package fencing

import (
	"slices"
	"time"
)

// RehearsalResult is True, False or Unknown, like the status of a condition.
type RehearsalResult string

// The possible results of a rehearsal.
const (
	RehearsalTrue    RehearsalResult = "True"
	RehearsalFalse   RehearsalResult = "False"
	RehearsalUnknown RehearsalResult = "Unknown"
)

// Rehearsal is the result of the leader's dry run of recovery. It tells whether a replacement pod
// would start if rendering failed now and another leader took over.
type Rehearsal struct {
	Answer RehearsalResult `json:"answer"`
	// Reason and Message explain the result. If recovery would be refused, they are those of the
	// refusal.
	Reason  string `json:"reason"`
	Message string `json:"message,omitempty"`
	// Pods names up to ten pods that the result is about, such as those that block recovery.
	Pods []string `json:"pods,omitempty"`
	// Ignored lists up to ten pods that recovery ignores although they are not known to run the
	// checkpoint, as "name (reason)". A last entry counts any further pods.
	Ignored []string `json:"ignored,omitempty"`
	// Since is the time at which Answer, Reason or Pods last changed.
	Since time.Time `json:"since"`
	// Epoch identifies the term that ran the rehearsal, and Checksum the checkpoint that it tested.
	Epoch    uint64 `json:"epoch"`
	Checksum string `json:"checksum,omitempty"`
}

// Differs reports whether Answer, Reason or Pods differ from the stored rehearsal.
func (r *Rehearsal) Differs(stored *Rehearsal) bool {
	if stored == nil {
		return true
	}
	return r.Answer != stored.Answer || r.Reason != stored.Reason || !slices.Equal(r.Pods, stored.Pods)
}

// Supersedes reports whether r must replace the stored rehearsal at once: its result or its
// ignored pods differ, or it is from another term. A new message or checksum
// can wait for the next periodic write.
func (r *Rehearsal) Supersedes(stored *Rehearsal) bool {
	return r.Differs(stored) || !slices.Equal(r.Ignored, stored.Ignored) || r.Epoch != stored.Epoch
}

// WithSinceFrom returns a copy of r that keeps the stored rehearsal's Since, unless
// r.Differs(stored).
func (r Rehearsal) WithSinceFrom(stored *Rehearsal) *Rehearsal {
	if !r.Differs(stored) {
		r.Since = stored.Since
	}
	return &r
}
