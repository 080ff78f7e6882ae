package inventory

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/fencing"
)

// Default names of the leader-election Lease. Holdfast appends a suffix to the template's name.
// HAPTIC uses the same name for every template.
const (
	electionSuffix     = "-leader"
	hapticElectionName = "haptic-leader"
)

// Lease is a stored Lease, parsed both as a leader-election Lease and as a retained-state Lease.
// Its actual role depends on the templates, which may not be known yet.
type Lease struct {
	Election fencing.ElectionLease
	Retained fencing.RetainedLease
	// Acquired is when the current leader acquired the leader-election Lease.
	Acquired time.Time
	// Expired is when the leader-election Lease expired. It is zero while the Lease is valid.
	Expired time.Time
	// Recorded is when the retained-state Lease was last written.
	Recorded time.Time
}

// Leases holds the data of a template's leader-election Lease and retained-state Lease.
type Leases struct {
	// Absence tells why a Lease would not be in the inventory. Any value other than Missing means
	// that Leases are unavailable.
	Absence                    checkpoint.Presence
	ElectionName, RetainedName string
	// Lease combines the fields of both Leases.
	Lease
}

// ElectionNames returns the possible names of the template's leader-election Lease. If the
// template does not specify a name, these are the defaults of Holdfast and HAPTIC, in that order.
func (t *Template) ElectionNames() []string {
	if t.ElectionName != "" {
		return []string{t.ElectionName}
	}
	return []string{t.Name + electionSuffix, hapticElectionName}
}

// leasesOf finds the two Leases of a template. Standalone templates have no
// leader-election Lease.
func leasesOf(t *Template, stored map[string]*Lease) Leases {
	leases := Leases{RetainedName: checkpoint.RetainedStateLeaseName(t.Name)}
	if r := stored[leases.RetainedName]; r != nil {
		leases.Retained = r.Retained
		leases.Recorded = r.Recorded
	}
	candidates := t.ElectionNames()
	leases.ElectionName = candidates[0]
	if t.Standalone {
		return leases
	}
	for _, name := range candidates {
		if l := stored[name]; l != nil {
			leases.ElectionName = name
			leases.Election = l.Election
			leases.Acquired = l.Acquired
			leases.Expired = l.Expired
			break
		}
	}
	return leases
}

// LeaseNames returns the possible names of a template's leader-election Lease, most likely first,
// and the name of its retained-state Lease.
func LeaseNames(template *unstructured.Unstructured) (election []string, retained string) {
	t := readTemplate(template)
	return t.ElectionNames(), checkpoint.RetainedStateLeaseName(t.Name)
}

// leadership holds a template, its Leases and its effective intent. Both kinds of view depend on
// it.
type leadership struct {
	// Template is nil only for a checkpoint whose template is not in the inventory.
	Template *Template
	Leases   Leases
	Intent   fencing.EffectiveIntent
}

// isBase reports whether an output is the base of the intent's server delta.
func (in *leadership) isBase(planID, checksum string) bool {
	delta := in.Intent.Intent.Delta
	return delta != nil && delta.Base == checkpoint.OutputID{PlanID: planID, Checksum: checksum} && !in.Intent.Intent.Matches(planID, checksum)
}

// namesChecksum reports whether checksum is that of the intended output or of its base.
func (in *leadership) namesChecksum(checksum string) bool {
	intent := &in.Intent.Intent
	return intent.Checksum == checksum || intent.Delta != nil && intent.Delta.Base.Checksum == checksum
}

// deltaProblem returns why the intent's server delta is unusable. It returns nil if there is no
// delta or if it passes the checks that need neither file content nor the key. The leader's
// rehearsal runs the other checks.
func (in *leadership) deltaProblem() *checkpoint.DeltaError {
	intent := &in.Intent.Intent
	if intent.Delta == nil {
		return nil
	}
	return intent.Delta.Check(intent.DeltaTarget())
}

// recordedAt returns when the intent was recorded. It prefers the time in the history, because the
// Leases are also written when the intent has not changed.
func (in *leadership) recordedAt() time.Time {
	intent := &in.Intent.Intent
	for _, e := range intent.History {
		if e.Outcome != fencing.OutcomeRecovery {
			if e.PlanID == intent.PlanID && e.Checksum == intent.Checksum {
				return e.Last
			}
			break
		}
	}
	return in.Leases.lastChanged()
}

// lastChanged returns when either Lease last changed, ignoring renewals.
func (l *Leases) lastChanged() time.Time { return latest(l.Acquired, l.Recorded) }

func (in *leadership) lastChanged() time.Time {
	return latest(in.Template.Created, in.Leases.lastChanged())
}

func (in *leadership) fenced() conditionState {
	l := &in.Leases.Election
	intent := &in.Intent.Intent
	switch {
	case in.Intent.Source == fencing.SourceNone:
		return conditionUnknown(checkpoint.ReasonNoIntent, "there is no readable intent record", in.lastChanged())
	case in.Template.Standalone:
		return conditionTrue(checkpoint.ReasonStandalone, "leader election is disabled, so only the claim in the intent record fences writes", in.Template.Created)
	case !l.Exists || l.Holder == "":
		return conditionFalse(checkpoint.ReasonNoLeader, fmt.Sprintf("no controller holds the leader-election Lease %s", in.Leases.ElectionName), in.lastChanged())
	case !in.Leases.Expired.IsZero():
		return conditionFalse(checkpoint.ReasonNoLeader, fmt.Sprintf("%s stopped renewing the leader-election Lease %s", l.Holder, in.Leases.ElectionName), in.Leases.Expired)
	case l.EpochErr != nil:
		return conditionUnknown(checkpoint.ReasonEpochUnreadable, l.EpochErr.Error(), in.lastChanged())
	case l.Epoch != intent.Epoch, intent.Holder != "" && intent.Holder != l.Holder:
		return conditionFalse(checkpoint.ReasonOtherLeader, fmt.Sprintf("%s leads in epoch %d, but the intent was recorded in epoch %d by %s",
			l.Holder, l.Epoch, intent.Epoch, cmp.Or(intent.Holder, "an unnamed holder")), in.lastChanged())
	}
	return conditionTrue(checkpoint.ReasonLeaderRecorded, fmt.Sprintf("%s leads in epoch %d and recorded the intent", l.Holder, l.Epoch), latest(in.Template.Created, in.Leases.Acquired))
}

// termRefusal reports whether no controller can start a term, and the reason from the template's
// LeaderElected condition. One replica may report an election failure while another one leads, so
// the condition counts only if the Leases show no working leader.
func (in *leadership) termRefusal() (why conditionState, refused bool) {
	if in.Template == nil || in.Template.Elected == nil || in.Leases.Absence != checkpoint.Missing {
		return conditionState{}, false
	}
	c := in.Template.Elected
	leads := in.fenced().status == metav1.ConditionTrue
	return conditionFalse(checkpoint.ReasonTermRefused, c.Message, c.LastTransitionTime.Time), c.Status == metav1.ConditionFalse && !leads
}

// hasLeader is False if the leader-election Lease has expired or no controller can start a term.
// Recovery needs a leader to configure pods.
func (in *leadership) hasLeader(since time.Time) conditionState {
	if refusal, refused := in.termRefusal(); refused {
		return refusal
	}
	if l := &in.Leases; !l.Expired.IsZero() {
		return conditionFalse(checkpoint.ReasonNoLeader, fmt.Sprintf("Lease %s expired at %s, and only a leader can start pods",
			l.ElectionName, l.Expired.UTC().Format(time.RFC3339)), l.Expired)
	}
	return conditionTrue("", "", since)
}

// leaderless reports whether the Leases or the template show that no controller leads right now.
// Unlike hasLeader, it does not allow time for a handover.
func (in *leadership) leaderless() bool {
	if in.Template == nil {
		return true
	}
	_, refused := in.termRefusal()
	return refused || !in.Leases.Expired.IsZero() || !in.Template.Standalone && in.Leases.Election.Holder == ""
}

// rehearsed returns the result of the leader's recovery rehearsal, a dry run that checks whether a
// replacement pod would start. If no recorded result applies, current is false and the state is
// Unknown.
//
// A success only applies to the checkpoint and the term that it tested. A failure stands until the next
// rehearsal, because most causes, such as a quota, outlast an output.
func (in *leadership) rehearsed(since time.Time) (state conditionState, current bool) {
	r := in.Leases.Retained.Rehearsal
	intent := &in.Intent.Intent
	switch {
	case r == nil:
		return conditionUnknown(checkpoint.ReasonNotRehearsed, "no leader has recorded a recovery rehearsal", since), false
	case in.leaderless():
		return conditionUnknown(checkpoint.ReasonNoLeader, "no controller leads, so the last rehearsal may be out of date", latest(since, in.Leases.Expired)), false
	case r.Answer == fencing.RehearsalTrue && !in.namesChecksum(r.Checksum):
		return conditionUnknown(checkpoint.ReasonNotRehearsed, "the leader has not rehearsed a recovery of the intended output yet", since), false
	case r.Answer == fencing.RehearsalTrue && r.Epoch < max(intent.Epoch, in.Leases.Election.Epoch):
		return conditionUnknown(checkpoint.ReasonNotRehearsed, "the current leader has not rehearsed a recovery yet", since), false
	}
	return conditionState{metav1.ConditionStatus(r.Answer), checkpoint.Reason(r.Reason), r.Message, r.Since}, true
}
