package inventory

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/internal/util/timeutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// The views of a template depend on up to four Leases:
//   - The leader-election Lease says who leads.
//   - The retained-state Lease stores the intent. fencing.Effective chooses between it and the election Lease's copy.
//   - The report Lease has the leader's report on the fleet.
//   - The recovery Lease has the recovery controller's report.

// Default names of the leader-election Lease. Holdfast appends a suffix to the template's name.
// HAPTIC uses the same name for every template.
const (
	electionSuffix     = "-leader"
	hapticElectionName = "haptic-leader"
)

// Lease is a stored Lease, parsed as a leader-election Lease, a retained-state Lease and a report Lease.
// Its actual role depends on the templates, which may not be known yet.
type Lease struct {
	Election fencing.ElectionLease
	Retained fencing.RetainedLease
	// Acquired is when the current leader acquired the leader-election Lease.
	Acquired time.Time
	// Expired is when the Lease expired. It is zero while the Lease is valid.
	Expired time.Time
	// Recorded is when the retained-state Lease was last written.
	Recorded time.Time
	// Report is the leader's report, or nil.
	Report *fleetstatus.LeaderReport
}

// Leases holds the data of a template's Leases.
type Leases struct {
	// Absence tells why a Lease would not be in the inventory. Any value other than Missing means
	// that Leases are unavailable.
	Absence                    checkpoint.Presence
	ElectionName, RetainedName string
	// Lease combines the fields of the leader-election, retained-state and report Leases.
	Lease
	// ReportExpired is when the report became too old. It is zero while the report is fresh.
	ReportExpired time.Time
	// Recovery is the rehearsal in the recovery controller's report. It is nil if that report is missing or too old.
	Recovery *fencing.Rehearsal
	// RecoveryPin is the result of the pin in the same report.
	RecoveryPin fleetstatus.Pin
}

// electionNames returns the possible names of the template's leader-election Lease. If the
// template does not specify a name, these are the defaults of Holdfast and HAPTIC, in that order.
func (t *Template) electionNames() []string {
	if t.ElectionName != "" {
		return []string{t.ElectionName}
	}
	return []string{t.Name + electionSuffix, hapticElectionName}
}

// leasesOf finds the Leases of a template. Standalone templates have no
// leader-election Lease.
func leasesOf(t *Template, stored map[string]*Lease) Leases {
	leases := Leases{RetainedName: checkpoint.RetainedStateLeaseName(t.Name)}
	if r := stored[leases.RetainedName]; r != nil {
		leases.Retained = r.Retained
		leases.Recorded = r.Recorded
	}
	reportsOnTemplate := func(l *Lease) bool { return l != nil && l.Report != nil && l.Report.TemplateUID == t.UID }
	if r := stored[checkpoint.ReportLeaseName(t.Name)]; reportsOnTemplate(r) {
		leases.Report = r.Report
		leases.ReportExpired = r.Expired
	}
	if r := stored[checkpoint.RecoveryLeaseName(t.Name)]; reportsOnTemplate(r) && r.Expired.IsZero() {
		leases.Recovery = r.Report.Rehearsal
		leases.RecoveryPin = r.Report.Pin
	}
	candidates := t.electionNames()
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

// LeaseNames returns the names of all Leases from which a template's views may be computed.
func LeaseNames(template *unstructured.Unstructured) []string {
	return readTemplate(template).leaseNames()
}

func (t *Template) leaseNames() []string {
	return append(t.electionNames(), checkpoint.RetainedStateLeaseName(t.Name), checkpoint.ReportLeaseName(t.Name), checkpoint.RecoveryLeaseName(t.Name))
}

// leadership holds a template, its Leases, its effective intent and its pods. Both kinds of view depend on
// it.
type leadership struct {
	// Template is nil only for a checkpoint whose template is not in the inventory.
	Template *Template
	Leases   Leases
	Intent   fencing.EffectiveIntent
	// Proxies is nil if the pods are not known.
	Proxies *proxies
	// RecoveryEvent is HAPTIC's current event about a recovery, or nil.
	RecoveryEvent *recoveryEvent
}

// recordedAt returns when the intent was recorded. It prefers the time in the history, because the
// Leases are also written when the intent has not changed.
func (in *leadership) recordedAt() time.Time {
	intent := &in.Intent.Value
	// The history is newest first. Only its first entry that is not a recovery can describe the intent.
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

// readable reports whether the inventory has all Leases, so that one that it lacks does not exist.
func (l *Leases) readable() bool { return l.Absence == checkpoint.Missing }

// lastChanged returns when the leader-election or the retained-state Lease last changed, ignoring renewals.
func (l *Leases) lastChanged() time.Time { return timeutil.Latest(l.Acquired, l.Recorded) }

func (in *leadership) lastChanged() time.Time {
	return timeutil.Latest(in.Template.Created, in.Leases.lastChanged())
}

// leaderHasClaimed reports whether the intent was written in the term of the current leader.
func (in *leadership) leaderHasClaimed() bool {
	l := &in.Leases.Election
	intent := &in.Intent.Value
	leads := l.Holder != "" && !in.lastLedByRecovery() && in.Leases.Expired.IsZero() && l.EpochErr == nil
	sameTerm := l.Epoch == intent.Epoch && (intent.Holder == "" || intent.Holder == l.Holder)
	claimedByElected := leads && sameTerm
	return in.Intent.Source != fencing.SourceNone && (in.Template.Standalone || claimedByElected)
}

// termRefusal reports whether no controller can start a term, and the reason from the template's
// LeaderElected condition. One replica may report an election failure while another one leads, so
// the condition counts only if the Leases show no working leader.
func (in *leadership) termRefusal() (why fleetstatus.Verdict, refused bool) {
	if in.Template == nil || !in.Leases.readable() {
		return fleetstatus.Verdict{}, false
	}
	c := FindCondition(in.Template.Conditions, v1alpha1.ConditionLeaderElected)
	refused = c.Status == metav1.ConditionFalse && !in.leaderHasClaimed()
	return conditionFalse(fleetstatus.ReasonNoLeader, c.Message, c.LastTransitionTime.Time), refused
}

// hasLeader is False if the leader-election Lease has expired or no controller can start a term.
// Recovery needs a leader to configure pods. An expired Lease is no obstacle if the recovery controller would acquire it.
func (in *leadership) hasLeader(since time.Time) fleetstatus.Verdict {
	if refusal, refused := in.termRefusal(); refused {
		return refusal
	}
	if l := &in.Leases; !l.Expired.IsZero() && in.recoveryRehearsal() == nil {
		return conditionFalse(fleetstatus.ReasonNoLeader, fmt.Sprintf("Lease %s expired at %s, and only a leader can start pods",
			l.ElectionName, l.Expired.UTC().Format(time.RFC3339)), l.Expired)
	}
	return conditionTrue("", "", since)
}

// leaderless reports whether the Leases or the template show that no controller leads right now.
// Unlike hasLeader, it also counts a Lease that was released for a handover, or that the recovery controller holds.
func (in *leadership) leaderless() bool {
	if in.Template == nil {
		return true
	}
	_, refused := in.termRefusal()
	released := !in.Template.Standalone && in.Leases.Election.Holder == ""
	vacant := released || !in.Leases.Expired.IsZero()
	return refused || vacant || in.lastLedByRecovery()
}

// lastLedByRecovery reports whether the recovery controller holds the leader-election Lease, or was the last to release it.
func (in *leadership) lastLedByRecovery() bool {
	return fencing.IsRecoveryHolder(cmp.Or(in.Leases.Election.Holder, in.Intent.Value.Holder))
}

// recoveryRehearsal returns the recovery controller's rehearsal if that controller is responsible for new pods now, and
// nil otherwise. A success only applies to the checkpoint that it tested.
func (in *leadership) recoveryRehearsal() *fencing.Rehearsal {
	r := in.Leases.Recovery
	if r == nil || !in.leaderless() {
		return nil
	}
	if r.Answer == fencing.RehearsalTrue && r.Checksum != in.Intent.Value.Checksum {
		return nil
	}
	return r
}

// rehearsed returns the result of the leader's recovery rehearsal, a dry run that checks whether a
// replacement pod would start. If no recorded result applies, current is false and the state is
// Unknown.
//
// A success only applies to the checkpoint and the term that it tested. A failure stands until the next
// rehearsal, because most causes, such as a quota, outlast an output.
//
// If the report with the result has expired, the state is Unknown but current is true, so that no checkpoint is Recoverable.
func (in *leadership) rehearsed(since time.Time) (state fleetstatus.Verdict, current bool) {
	if r := in.recoveryRehearsal(); r != nil {
		return fleetstatus.RehearsalVerdict(r), true
	}
	var r *fencing.Rehearsal
	if in.Leases.Report != nil && in.controller() != views.ControllerHAPTIC {
		r = in.Leases.Report.Rehearsal
	}
	intent := &in.Intent.Value
	switch {
	case r == nil:
		return conditionUnknown(fleetstatus.ReasonNotRehearsed, "no leader has recorded a recovery rehearsal", since), false
	case in.leaderless():
		return conditionUnknown(fleetstatus.ReasonNoLeader, "no controller leads, so the last rehearsal may be out of date", timeutil.Latest(since, in.Leases.Expired)), false
	case in.freshReport() == nil:
		return in.unreported(), true
	case r.Answer == fencing.RehearsalTrue && r.Checksum != intent.Checksum:
		return conditionUnknown(fleetstatus.ReasonNotRehearsed, "the leader has not rehearsed a recovery of the intended output yet", since), false
	case r.Answer == fencing.RehearsalTrue && r.Epoch < max(intent.Epoch, in.Leases.Election.Epoch):
		return conditionUnknown(fleetstatus.ReasonNotRehearsed, "the current leader has not rehearsed a recovery yet", since), false
	}
	return fleetstatus.RehearsalVerdict(r), true
}
