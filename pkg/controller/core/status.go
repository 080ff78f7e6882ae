package core

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
	"github.com/holdfast-project/holdfast/internal/ingress"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// Entry describes a quarantined input.
type Entry struct {
	Key Key
	UID types.UID
	// Hash is the ContentHash of the quarantined revision.
	Hash string
	// Reason is the reason code of the failure.
	Reason string
	// Accepted is the revision that is used instead. If it is nil, the input is omitted.
	Accepted *Object
	// Unserved means that no revision is in use. Accepted is also nil if a revision was too large to store.
	Unserved bool
	// RetryDue means that pods rejected the input only with an earlier template, or together with other changes.
	RetryDue bool

	// Rejected and Message are the quarantined revision and its error. They are not stored, so they are empty
	// until this machine has retried the input.
	Rejected *Object
	Message  string
}

// Undecided reports whether the input is only held until its check finishes, and has not been found invalid.
func (e Entry) Undecided() bool { return e.Reason == build.ReasonCheckUnknown }

// isOutdatedBy reports whether newest is another revision than the quarantined one.
func (e Entry) isOutdatedBy(newest *Object) bool {
	if e.Rejected != nil {
		return !render.SameRevision(e.Rejected, newest)
	}
	return ContentHash(newest) != e.Hash
}

// Stored is the state that a leader stores for its successor.
type Stored struct {
	// Template is the hash of the intended template. It is empty if that is not known.
	Template string
	// ResourceVersions has, for each watched resource, the resourceVersion up to which every object is either
	// proven or quarantined. It is nil if the quarantine list is unknown.
	ResourceVersions map[string]uint64
	// Quarantined is sorted by key.
	Quarantined []Entry
	// HTTPResources are the accepted revisions of HTTP resources.
	HTTPResources []*Object
	// Override is the last value of the override annotation that was used.
	Override string
	// Output is the intended output, and Canary the last trial that a pod may still run, or nil.
	Output checkpoint.OutputID
	Canary *fencing.Canary
}

// Template returns the hash of the template that the fleet should run, or "" if there is none.
func (m *Machine) Template() string { return m.intended.template }

// Templates returns the hashes of all templates that the machine may return to.
func (m *Machine) Templates() []string {
	templates := []string{m.proven.template}
	for _, d := range m.unproven {
		templates = append(templates, d.template)
	}
	return templates
}

// Stored returns the state to store with the intended output.
func (m *Machine) Stored() Stored {
	d := m.intended
	stored := Stored{
		Template: d.template, HTTPResources: d.objects[render.DocumentResource].Objects, Override: d.override,
		Output: d.id, Canary: m.canary.record, ResourceVersions: maps.Clone(m.proven.versions), Quarantined: d.quarantineList(),
	}
	// A successor must treat unproven objects as changed, or it could not blame them. A restore of etcd can lower
	// the versions, and the proven ones would then hide new edits.
	for resource := range d.versioned {
		if version := d.versions[resource]; version < stored.ResourceVersions[resource] {
			stored.ResourceVersions[resource] = version
		}
	}
	return stored
}

// quarantineList returns the quarantined inputs, sorted by key.
func (d *deployment) quarantineList() []Entry {
	return slices.SortedFunc(maps.Values(d.quarantined), compareEntries)
}

func compareEntries(a, b Entry) int { return a.Key.Compare(b.Key) }

// Status is the machine's state, from which the loop derives all conditions.
type Status struct {
	// Output is the intended output. It is nil until the term has one.
	Output *build.Output
	// NewestAccepted means that Output is from the newest template.
	NewestAccepted bool
	// Quarantined is sorted by key. It includes the Secrets whose served certificate is kept.
	Quarantined []Entry

	// TemplateFailure is the error of the newest template, if that is not the intended one.
	TemplateFailure *build.Failure
	// Blocked is set while the newest objects have no usable output.
	Blocked *build.Failure
	// BlockedIsOutdated means that Blocked says nothing about the newest template, which has no verdict yet.
	BlockedIsOutdated bool
	// Degraded is set while the intended output lacks something that no input's owner can fix: a change has been
	// Undecided for too long, or the template cannot render some endpoints.
	Degraded *build.Failure
	// Evaluating means that a round is running, so the rest of the status may be about to change.
	Evaluating bool
	// Searching is the failure that started the running search, or nil.
	Searching *build.Failure

	CanaryPhase CanaryPhase
	// Canary is the last canary of a template, or nil.
	Canary *fencing.Canary
}

// Status returns the current state.
func (m *Machine) Status() Status {
	s := Status{
		Output: m.intended.output, NewestAccepted: !m.isCold() && m.intended.template == m.in.Newest.Template,
		Evaluating: m.round != nil, CanaryPhase: m.canary.phase, Canary: m.canary.record.OfTemplate(),
	}
	s.TemplateFailure = m.reportable(m.templateFailure)
	if m.blocked.isUndecided() && !m.isCold() {
		s.Degraded = m.reportable(m.blocked)
	} else if m.blocked != nil {
		s.Blocked = m.blocked.failure
		s.BlockedIsOutdated = m.blocked.outdated
	}
	if m.podFailure != nil && m.podFailure.failure.Undecided {
		s.Degraded = cmp.Or(s.Degraded, m.reportable(m.podFailure))
	}
	if m.podFailure.needsSearch() && m.isCold() && s.Blocked == nil {
		s.Blocked = m.podFailure.failure
		s.BlockedIsOutdated = m.podFailure.outdated
	}
	if r := m.round; r != nil && r.searching() {
		s.Searching = r.failure
	}
	for _, e := range m.intended.quarantineList() {
		retry := m.retries[e.Key]
		switch {
		case e.Undecided() && retry != nil && m.now.Before(retry.reportAt()):
			continue
		case e.Undecided():
			s.Degraded = cmp.Or(s.Degraded, &build.Failure{Undecided: true, Reason: e.Reason, Message: cmp.Or(e.Message, "no verdict yet") + " (for " + e.Key.String() + ")"})
		case isEndpoints(e.Rejected):
			s.Degraded = cmp.Or(s.Degraded, &build.Failure{Reason: e.Reason, Message: describeEndpointFailure(e.Key, e.Message)})
		}
		s.Quarantined = append(s.Quarantined, e)
	}
	s.Quarantined = append(s.Quarantined, m.intended.keptCertificates()...)
	slices.SortFunc(s.Quarantined, compareEntries)
	return s
}

// WaitingSince returns when the machine began to work on the oldest change that is neither recorded nor rejected.
// It is zero if there is no such change.
func (m *Machine) WaitingSince() time.Time {
	since := m.schedule.unrecordedSince
	if m.round != nil {
		since = earliest(since, m.round.waitingSince)
	}
	if m.blocked != nil {
		since = earliest(since, m.blocked.undecidedSince)
	}
	return since
}

// earliest returns the earlier of two times. It ignores a time that is zero.
func earliest(a, b time.Time) time.Time {
	if a.IsZero() || !b.IsZero() && b.Before(a) {
		return b
	}
	return a
}

// keptCertificates returns an entry for each Secret whose new content the output does not use. For its owner, that
// is the same as a quarantine.
func (d *deployment) keptCertificates() (entries []Entry) {
	if d.output == nil {
		return nil
	}
	for secret, message := range d.output.Ingresses.KeptCertificates {
		for _, key := range build.KeysOf([]render.ObjectRef{secret}, d.objects) {
			if o := find(d.objects, key); o != nil && d.quarantined[key].Reason == "" {
				entries = append(entries, Entry{
					Key: key, UID: o.GetUID(), Hash: ContentHash(o), Reason: string(ingress.ReasonCertificateInvalid),
					Accepted: o, Rejected: o, Message: message,
				})
			}
		}
	}
	return entries
}

// reportable returns the failure of a setback, unless it is Undecided and still recent. s may be nil.
func (m *Machine) reportable(s *setback) *build.Failure {
	if s == nil || s.failure.Undecided && m.now.Before(s.reportAt()) {
		return nil
	}
	return s.failure
}
