package inventory

import (
	"cmp"
	"fmt"
	"slices"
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

// Lease is a stored Lease, parsed in every role that it could have. Its actual role depends on the templates, which may
// not be known yet.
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
	// Unconfirmed means that no renewal has arrived in time, and that reading the Lease fails. It may or may not have expired.
	Unconfirmed bool
}

func (l *Lease) asUnconfirmed() *Lease {
	marked := *l
	marked.Unconfirmed = true
	return &marked
}

// Leases holds the data of a template's Leases.
type Leases struct {
	// Unreadable is an Unknown verdict that says why Leases cannot be read, or nil if they can.
	Unreadable                 *fleetstatus.Verdict
	ElectionName, RetainedName string
	// Lease combines the fields of the leader-election, retained-state and report Leases. It is Unconfirmed if any
	// Lease of the template is.
	Lease
	// ReportExpired is when the report became too old. It is zero while the report is fresh.
	ReportExpired time.Time
	// RecoveryRehearsal is from the recovery controller's report. It is nil if that report is missing or too old.
	RecoveryRehearsal *fencing.Rehearsal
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

// leasesOf finds the Leases of a template. Standalone templates have no leader-election Lease.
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
		leases.Unconfirmed = r.Unconfirmed
	}
	if r := stored[checkpoint.RecoveryLeaseName(t.Name)]; reportsOnTemplate(r) && r.Expired.IsZero() {
		leases.RecoveryRehearsal = r.Report.Rehearsal
		leases.RecoveryPin = r.Report.Pin
		leases.Unconfirmed = leases.Unconfirmed || r.Unconfirmed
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
			leases.Unconfirmed = leases.Unconfirmed || l.Unconfirmed
			break
		}
	}
	return leases
}

// unreadableLeases returns an Unknown verdict if the Leases are no evidence of the fleet's current state, and otherwise nil.
func (n *Namespace) unreadableLeases(l *Leases) *fleetstatus.Verdict {
	if l.Unconfirmed {
		const message = "holdfast-apiserver sees no renewal of the fleet's Leases, and cannot read them; check kube-apiserver and etcd"
		return new(fleetstatus.Unknown(fleetstatus.ReasonStoreUnreadable, message))
	}
	return unreadable(n.absence(KindLease, "", nil), "Leases")
}

// LeaseNames returns the names of all Leases from which a template's views may be computed.
func LeaseNames(template *unstructured.Unstructured) []string {
	return readTemplate(template).leaseNames()
}

func (t *Template) leaseNames() []string {
	return append(t.electionNames(),
		checkpoint.RetainedStateLeaseName(t.Name), checkpoint.ReportLeaseName(t.Name), checkpoint.RecoveryLeaseName(t.Name))
}

// leadership holds a template, its Leases, its effective intent and its pods. Both kinds of view depend on it.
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
	i := slices.IndexFunc(intent.History, func(e fencing.HistoryEntry) bool { return e.Outcome != fencing.OutcomeRecovery })
	if i >= 0 && intent.History[i].PlanID == intent.PlanID && intent.History[i].Checksum == intent.Checksum {
		return intent.History[i].Last
	}
	return in.Leases.lastChanged()
}

// lastChanged returns when the leader-election or the retained-state Lease last changed, ignoring renewals.
func (l *Leases) lastChanged() time.Time { return timeutil.Latest(l.Acquired, l.Recorded) }

func (in *leadership) lastChanged() time.Time {
	return timeutil.Latest(in.Template.Created, in.Leases.lastChanged())
}

// leaderless reports whether no controller leads right now. That includes a Lease that was released for a handover, or
// that the recovery controller holds.
func (in *leadership) leaderless() bool {
	if in.Template == nil {
		return true
	}
	released := !in.Template.Standalone && in.Leases.Election.Holder == ""
	expired := !in.Leases.Expired.IsZero()
	return released || expired || in.lastLedByRecovery() || in.electionFailure().IsFalse()
}

// leaderRequirement requires that some controller could start pods. A handover does not fail it, and neither does an
// expired Lease that the recovery controller would acquire.
func (in *leadership) leaderRequirement(since time.Time) requirement {
	verdict := conditionTrue("", "", since)
	if failure := in.electionFailure(); failure.IsFalse() {
		verdict = failure
	} else if l := &in.Leases; !l.Expired.IsZero() && !l.Unconfirmed && in.recoveryRehearsal() == nil {
		expiredAt := l.Expired.UTC().Format(time.RFC3339)
		message := fmt.Sprintf("Lease %s expired at %s, and only a leader can start pods", l.ElectionName, expiredAt)
		verdict = conditionFalse(fleetstatus.ReasonNoLeader, message, l.Expired)
	}
	return requirement{verdict, fleetstatus.ReasonNoLeader, "no leader"}
}

// electionFailure returns a False verdict if the template's LeaderElected condition says that no controller can start a
// term, and otherwise the zero value. One replica may report that while another one leads, so the Leases can overrule it.
func (in *leadership) electionFailure() fleetstatus.Verdict {
	if in.Template == nil || in.Leases.Unreadable != nil {
		return fleetstatus.Verdict{}
	}
	elected := FindCondition(in.Template.Conditions, v1alpha1.ConditionLeaderElected)
	if elected.Status != metav1.ConditionFalse || in.isIntentFromCurrentTerm() {
		return fleetstatus.Verdict{}
	}
	return conditionFalse(fleetstatus.ReasonNoLeader, elected.Message, elected.LastTransitionTime.Time)
}

// isIntentFromCurrentTerm reports whether the controller that holds the leader-election Lease has written the intent.
func (in *leadership) isIntentFromCurrentTerm() bool {
	election := &in.Leases.Election
	intent := &in.Intent.Value
	heldByController := election.Holder != "" && !in.lastLedByRecovery() && in.Leases.Expired.IsZero()
	sameEpoch := election.EpochErr == nil && election.Epoch == intent.Epoch
	sameHolder := intent.Holder == "" || intent.Holder == election.Holder
	writtenByHolder := heldByController && sameEpoch && sameHolder
	hasIntent := in.Intent.Source != fencing.SourceNone
	return hasIntent && (in.Template.Standalone || writtenByHolder)
}

// lastLedByRecovery reports whether the recovery controller holds the leader-election Lease, or was the last to release it.
func (in *leadership) lastLedByRecovery() bool {
	return fencing.IsRecoveryHolder(cmp.Or(in.Leases.Election.Holder, in.Intent.Value.Holder))
}

// recoveryRehearsal returns the recovery controller's rehearsal if that controller is responsible for new pods now, and
// nil otherwise. A success only applies to the checkpoint that it tested.
func (in *leadership) recoveryRehearsal() *fencing.Rehearsal {
	r := in.Leases.RecoveryRehearsal
	if r == nil || !in.leaderless() || in.Leases.Unconfirmed {
		return nil
	}
	if r.Answer == fencing.RehearsalTrue && r.Checksum != in.Intent.Value.Checksum {
		return nil
	}
	return r
}

// rehearsed returns the result of the recovery rehearsal, a dry run that checks whether a replacement pod would start.
// A success only applies to the checkpoint and the term that it tested. A failure stands until the next rehearsal,
// because most causes, such as a quota, outlast an output.
//
// isBinding means that nothing is Recoverable unless the verdict is True. It is false if no rehearsal applies yet, and
// true if the leader has rehearsed but no longer reports.
func (in *leadership) rehearsed(since time.Time) (_ fleetstatus.Verdict, isBinding bool) {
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
		return conditionUnknown(fleetstatus.ReasonNotRehearsed, "no leader has recorded a dry run of recovery", since), false
	case in.leaderless():
		const message = "no controller leads, so the last dry run of recovery may be out of date"
		return conditionUnknown(fleetstatus.ReasonNoLeader, message, timeutil.Latest(since, in.Leases.Expired)), false
	case in.freshReport() == nil:
		return in.unreported(), true
	case r.Answer == fencing.RehearsalTrue && r.Checksum != intent.Checksum:
		const message = "the leader has not finished a dry run of recovery for the intended configuration yet"
		return conditionUnknown(fleetstatus.ReasonNotRehearsed, message, since), false
	case r.Answer == fencing.RehearsalTrue && r.Epoch < max(intent.Epoch, in.Leases.Election.Epoch):
		return conditionUnknown(fleetstatus.ReasonNotRehearsed, "the current leader has not finished a dry run of recovery yet", since), false
	}
	return fleetstatus.RehearsalVerdict(r), true
}
