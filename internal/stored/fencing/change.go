package fencing

import "time"

const (
	// MaxChangeNames bounds each list of a Change.
	MaxChangeNames = 10
	// changeDetailsFor is how long the intent's history keeps the lists of a Change. They only have to outlast a restart of
	// holdfast-apiserver. Keeping them longer would enlarge the intent, which every deployment writes.
	changeDetailsFor = time.Hour
)

// Change is what the leader reports about an output that differs from the previous one in more than its servers. The
// API server copies it into the change log. It has no paths or other route keys, because those can be credentials.
type Change struct {
	// Number is one higher than that of the previous change. It starts again at 1 if the history is lost.
	Number uint64 `json:"number"`
	// Checksum identifies the first output of the history entry.
	Checksum string `json:"checksum"`
	// Incomplete means that the counts or the lists may lack something. A new leader does not know which objects
	// were deleted, and may not know the previous output.
	Incomplete bool `json:"incomplete,omitempty"`

	Routes   ChangeCounts `json:"routes,omitzero"`
	Backends ChangeCounts `json:"backends,omitzero"`
	TLSNames ChangeCounts `json:"tlsNames,omitzero"`
	// Hosts lists the hosts whose routes, certificates, listeners or Services changed, if the fleet uses the built-in template.
	Hosts        []string `json:"hosts,omitempty"`
	HasMoreHosts bool     `json:"hasMoreHosts,omitempty"`
	// BackendNames replaces Hosts for other templates. It lists the backends of the changed, added and removed routes, in
	// that order. A changed route has its new backend.
	BackendNames []string `json:"backendNames,omitempty"`
	// Certificates lists the TLS names whose certificate was changed, added or removed.
	Certificates []string `json:"certificates,omitempty"`
	// Causes lists the inputs that changed together with the output. OmittedCauses counts the rest.
	Causes        []ChangeCause `json:"causes,omitempty"`
	OmittedCauses int           `json:"omittedCauses,omitempty"`
}

// ChangeCounts counts the differences in one part of a routing table.
type ChangeCounts struct {
	Added   int32 `json:"added,omitempty"`
	Removed int32 `json:"removed,omitempty"`
	Changed int32 `json:"changed,omitempty"`
}

// KindPinned is the kind of the ChangeCause that names the checkpoint of a rollback. The template is its other cause.
const KindPinned = "RetainedCheckpoint"

// KindRelease is the kind of the cause of a change that a new built-in template has made. Its name is the controller's version.
const KindRelease = "Release"

// ChangeCause identifies the revision of an input.
type ChangeCause struct {
	Kind            string `json:"kind"`
	Namespace       string `json:"namespace,omitempty"`
	Name            string `json:"name"`
	ResourceVersion string `json:"resourceVersion,omitempty"`
	// FieldManager is the name that the last writer gave itself. A deletion has none.
	FieldManager string `json:"fieldManager,omitempty"`
	// Deleted means that the input was deleted, or is omitted because it is held.
	Deleted bool `json:"deleted,omitempty"`
}

// hasDetails reports whether c, which may be nil, lists any names that withoutDetails would drop.
func (c *Change) hasDetails() bool {
	if c == nil {
		return false
	}
	hasOtherCauses := len(c.Causes) > len(c.withoutDetails().Causes)
	return hasOtherCauses || len(c.Hosts)+len(c.BackendNames)+len(c.Certificates) > 0
}

// isRollback reports whether a pin caused the change. c may be nil.
func (c *Change) isRollback() bool {
	return c != nil && len(c.Causes) > 0 && c.Causes[0].Kind == KindPinned
}

// withoutDetails returns a copy of c that has only its identity, its counts and the checkpoint of a rollback. c may be nil.
func (c *Change) withoutDetails() *Change {
	if c == nil {
		return nil
	}
	short := &Change{Number: c.Number, Checksum: c.Checksum, Incomplete: true, Routes: c.Routes, Backends: c.Backends, TLSNames: c.TLSNames}
	if c.isRollback() {
		short.Causes = []ChangeCause{c.Causes[0]}
	}
	return short
}
