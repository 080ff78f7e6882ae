package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
)

// TemplateName names the template among the changes.
const TemplateName = "template"

// Held describes the held change of an object or an HTTP resource.
type Held struct {
	// Old is the revision in use, or nil if the input is left out. New is nil if a deletion is held.
	render.ObjectChange
	// Hash is the ContentHash of the revision that has failed. It is empty if the input was edited after the failure
	// and the edit is not tried yet. Reason and Message then still describe the earlier failure.
	Hash string
	// Reason and Message describe the last failure. A new leader inherits only the Reason of a held change, so Message
	// is empty until this leader has tried the change itself.
	Reason, Message string
	// Suspects are the inputs that Message names.
	Suspects []Key
}

// CanaryPhase is the state of the newest template's canary.
type CanaryPhase int

const (
	// CanaryNone means that the template needs no canary, or has no valid output yet.
	CanaryNone CanaryPhase = iota
	// CanaryWaiting means that the template has a valid output, and waits for a pod.
	CanaryWaiting
	// CanaryRunning means that a pod is testing the template.
	CanaryRunning
	// CanaryRejected means that the template must not be used.
	CanaryRejected
)

// QueueReport is the machine's state, from which all conditions, events and metrics are derived.
type QueueReport struct {
	// Output is the intended output. It is nil until the term has one.
	Output *build.BuiltOutput
	// NewestAccepted means that Output is from the newest template.
	NewestAccepted bool
	// Held is sorted by key. It includes the Secrets whose served certificate is kept.
	Held []Held
	// Waiting names the changes that are neither merged nor held, deletions first. It is empty if the base is lost.
	Waiting []string

	// TemplateFailure is the error of the newest template. TemplateHeld means that the base's template is used instead.
	TemplateFailure *build.Failure
	TemplateHeld    bool
	// Blocked is set while no proposal passes, and in strict mode whenever TemplateFailure is set.
	// BlockedIsOutdated means that Blocked was found under conditions that no longer apply, and that no attempt has
	// failed under the new ones. The conditions are the template, the policy, the base and the availability of inputs.
	Blocked           *build.Failure
	BlockedIsOutdated bool
	// Degraded is the first of these problems, which the owner of an input cannot fix, or nil:
	//   - A pod has rejected an output, and the other pods have not confirmed that within reportRejectionAfter.
	//   - A change is held because its check did not finish, or because the template cannot render its endpoints.
	Degraded *build.Failure
	// Evaluating means that a batch is being tried.
	Evaluating bool
	// Searching is the failure that has made the machine try a smaller batch or a fallback (see fallback.go). It is nil
	// if nothing has failed, or if Evaluating is false.
	Searching *build.Failure

	CanaryPhase CanaryPhase
	// Canary is the last canary of a template, preferably of the newest one, or nil.
	Canary *fencing.CanaryRecord
	// RunningCanary is nil unless a pod is testing a template. During an upgrade, that need not be the newest one.
	RunningCanary *fencing.CanaryRecord
	// Upgrading means that the proxies still run a configuration from another release's built-in template, because this
	// leader's built-in template has not been accepted yet.
	Upgrading bool
}

// Report returns the current state.
func (m *Machine) Report() QueueReport {
	r := QueueReport{
		Output:     m.intended(),
		Evaluating: m.evaluation != nil,
		Upgrading:  m.isUpgrading(),
		Held:       m.heldChanges(),
		Waiting:    m.waitingChanges(),
	}
	r.Canary = cmp.Or(m.canaryOf(m.latest.Newest.Template), m.canary.OfTemplate())
	if m.evaluation.isCanaryRunning() {
		r.RunningCanary = m.canaryOf(m.evaluation.template)
	}
	if m.base.Template == m.latest.Newest.Template {
		r.NewestAccepted = r.Output != nil
	} else {
		r.CanaryPhase = m.canaryPhase()
		r.TemplateFailure = m.templateFailure()

		// A failed template is held only if an earlier one can take its place. That is normally the last accepted template.
		// During an upgrade, that one is not rendered, so the template that was tried before the newest one is used.
		hasPreviousTrialTemplate := m.otherTrialTemplate(m.latest.Newest.Template) != ""
		canUseEarlierTemplate := m.mayRenderBase() || hasPreviousTrialTemplate
		r.TemplateHeld = r.TemplateFailure != nil && canUseEarlierTemplate
	}
	if r.Evaluating {
		r.Searching = m.cause
	}

	// Blocked gets a copy of the failure, because its message is extended below. Otherwise every call would append
	// the same text to the machine's own failure.
	switch {
	case m.blocked != nil:
		r.Blocked = new(*m.blocked.failure)
		r.BlockedIsOutdated = m.blocked.isExpired()
	case r.TemplateFailure != nil && !m.latest.Policy.Mode.HoldsTemplate():
		// Strict mode has no earlier template to render, and must not publish once it has reported this failure.
		// The remaining attempts in m.fallbacks still run, and the first that passes ends the block.
		r.Blocked = new(*r.TemplateFailure)
	}

	if r.Blocked != nil && len(m.deleted) > 0 {
		r.Blocked.Message += "; the deletion of " + listKeys(sortedKeys(m.deleted)) + " has not taken effect"
	}
	if m.hasReached(m.pendingRejection.reportAt()) {
		r.Degraded = m.pendingRejection.failure
	}

	for _, h := range r.Held {
		r.Degraded = cmp.Or(r.Degraded, h.degradation())
	}

	r.Held = append(r.Held, m.keptCertificates()...)
	slices.SortFunc(r.Held, func(a, b Held) int { return a.Key.Compare(b.Key) })
	return r
}

// degradation returns the value for QueueReport.Degraded if the input's owner cannot fix the held change, and nil
// otherwise.
func (h Held) degradation() *build.Failure {
	message := cmp.Or(h.Message, h.Reason)
	switch {
	case h.Reason == build.ReasonCheckUnfinished:
		return &build.Failure{Undecided: true, Reason: h.Reason, Message: message + " (for " + h.Key.String() + ")"}
	case h.New != nil && build.IsEndpointChange(h.ObjectChange):
		return &build.Failure{Reason: h.Reason, Message: "the template cannot render " + h.Key.String() + ": " + message}
	}
	return nil
}

// templateFailure returns why the newest template, which must differ from the base's, is not accepted. It may be nil.
// The first of these failures wins:
//  1. The template does not compile, or an input is unavailable. Nothing else can succeed until that is fixed.
//  2. The canary has rejected the template. That verdict stays in force, whatever the result of another render is.
//  3. The last attempt has failed (templateHold). A retry does not clear the hold until it is merged, so the hold is
//     ignored while a canary waits or runs: the template has produced a valid output by then.
func (m *Machine) templateFailure() *build.Failure {
	failure := cmp.Or(m.latest.Newest.Failure, m.canaryFailure())
	if m.templateHold != nil && m.canaryPhase() == CanaryNone {
		return cmp.Or(failure, m.templateHold.failure)
	}
	return failure
}

func (m *Machine) canaryPhase() CanaryPhase {
	newest := m.latest.Newest.Template

	// batch.waits counts how often a batch was postponed.
	isPostponedTemplate := func(b batch) bool { return b.template == newest && b.waits > 0 }
	switch ev := m.evaluation; {
	case m.canaryFailure() != nil:
		return CanaryRejected
	case ev.isCanaryRunning() && ev.template == newest && m.canaryOf(newest) != nil:
		return CanaryRunning
	case slices.ContainsFunc(slices.Concat(m.queue, m.fallbacks), isPostponedTemplate), ev != nil && isPostponedTemplate(ev.batch):
		return CanaryWaiting
	}
	return CanaryNone
}

func (m *Machine) heldChanges() (held []Held) {
	for _, key := range m.keysWhere(func(c *change) bool { return c.hold != nil }) {
		c := m.changes[key]
		h := Held{
			ObjectChange: c.ObjectChange,
			Hash:         c.failedHash,
			Reason:       c.hold.failure.Reason,
			Message:      c.hold.failure.Message,
			Suspects:     c.hold.failure.Suspects,
		}
		h.Key = key
		held = append(held, h)
	}
	return held
}

// waitingChanges returns the value for QueueReport.Waiting. The machine tracks waiting changes in three places: deletions
// that are part of every proposal (m.deleted), edited objects of which the base has only a hash (m.unverified), and the
// untried entries of m.changes.
func (m *Machine) waitingChanges() (names []string) {
	if m.base.Objects == nil {
		return nil
	}

	for _, key := range sortedKeys(m.deleted) {
		names = append(names, key.String()+" (deleted)")
	}

	for _, key := range slices.Concat(m.unverified, m.keysWhere((*change).isUntried)) {
		switch c := m.changes[key]; {
		case c == nil, c.Old == nil: // an unverified or a new object
			names = append(names, key.String())
		case c.New == nil:
			names = append(names, key.String()+" (deleted)")
		case m.blocked == nil, ContentHash(c.Old) != ContentHash(c.New):
			// An edit. A blocked leader merges nothing, so it lists an edit only if the content differs. Otherwise
			// updates of an Ingress's status would pile up in the list.
			names = append(names, key.String())
		}
	}
	return names
}

// keptCertificates returns the TLS Secrets whose new content is unusable, so that the output keeps the certificate
// that was served before. They are reported as held, because their edit has not taken effect.
func (m *Machine) keptCertificates() (held []Held) {
	if m.base.output == nil {
		return nil
	}

	for secret, message := range m.base.output.Routes.KeptCertificates {
		for _, key := range build.KeysOf([]render.ObjectRef{secret}, m.base.Objects) {
			if c := m.changes[key]; c != nil && c.hold != nil {
				continue
			}
			if o := find(m.base.Objects, key); o != nil {
				kept := render.ObjectChange{Key: key, Old: o, New: o}
				held = append(held, Held{
					ObjectChange: kept,
					Hash:         ContentHash(o),
					Reason:       string(model.ReasonCertificateInvalid),
					Message:      message,
				})
			}
		}
	}
	return held
}

// WaitingSince returns when the machine saw the oldest change of an object that is neither recorded nor held. It is
// zero if there is none.
func (m *Machine) WaitingSince() time.Time {
	since := m.unrecordedSince
	for _, c := range m.changes {
		if c.hold == nil {
			since = earliest(since, c.since)
		}
	}
	for _, at := range m.deleted {
		since = earliest(since, at)
	}
	return since
}
