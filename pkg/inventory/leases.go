package inventory

import (
	"cmp"
	"fmt"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/pkg/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/fencing"
)

// Default names of the leader-election Lease: ours, and the one of HAPTIC,
// which is the same for every template.
const (
	electionSuffix     = "-leader"
	hapticElectionName = "haptic-leader"
)

// Lease is one stored Lease, read both ways, because which one it is depends on
// templates.
type Lease struct {
	Election fencing.ElectionLease
	Retained fencing.RetainedLease
	// Acquired is when the present leader took the leader-election Lease.
	Acquired time.Time
	// Expired is until when the leader-election Lease was valid; zero while it is.
	Expired time.Time
	// Recorded is when the retained-state Lease was last written.
	Recorded time.Time
}

// Leases is what a view needs of the two Leases of a template.
type Leases struct {
	// Absence is what it means that one was not put in; unless that is Missing,
	// nothing is known of Leases.
	Absence                    checkpoint.Presence
	ElectionName, RetainedName string
	// Lease has of each what that one says.
	Lease
}

// ElectionNames are the leader-election Leases that the template may mean. One
// that names none was written for our controller or for HAPTIC's.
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
		leases.Retained, leases.Recorded = r.Retained, r.Recorded
	}
	candidates := t.ElectionNames()
	leases.ElectionName = candidates[0]
	if t.Standalone {
		return leases
	}
	for _, name := range candidates {
		if l := stored[name]; l != nil {
			leases.ElectionName = name
			leases.Election, leases.Acquired, leases.Expired = l.Election, l.Acquired, l.Expired
			break
		}
	}
	return leases
}

// rehearsed is the leader's own answer to the question whether a replacement pod
// would start. Without one, its owner rehearses nothing or has not yet.
func (l *Leases) rehearsed(since time.Time) finding {
	r := l.Retained.Rehearsal
	if r == nil {
		return isUnknown(checkpoint.ReasonNotRehearsed, "no leader has recorded a rehearsal of a recovery", since)
	}
	return finding{metav1.ConditionStatus(r.Answer), checkpoint.Reason(r.Reason), r.Message, r.Since}
}

// LeaseNames are the Leases that a template's views may depend on: those that may be
// its leader-election Lease, the likeliest first, and the retained-state Lease.
func LeaseNames(template *unstructured.Unstructured) (election []string, retained string) {
	t := readTemplate(template)
	return t.ElectionNames(), checkpoint.RetainedStateLeaseName(t.Name)
}

// leadership is who leads the controllers of a template, and what they intend. The views
// of its checkpoints and of its intent rest on the same.
type leadership struct {
	// Template is nil only for a checkpoint whose template was not put in.
	Template *Template
	Leases   Leases
	Intent   fencing.EffectiveIntent
}

// recordedAt is when the intent was recorded. Leases are also written without a new one.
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
	return in.Leases.since()
}

// since is when the facts of both Leases were last written, as far as stored.
// Renewals are no facts.
func (l *Leases) since() time.Time { return latest(l.Acquired, l.Recorded) }

func (in *leadership) since() time.Time { return latest(in.Template.Created, in.Leases.since()) }

func (in *leadership) fenced() finding {
	l, intent := &in.Leases.Election, &in.Intent.Intent
	switch {
	case in.Intent.Source == fencing.SourceNone:
		return isUnknown(checkpoint.ReasonNoIntent, "there is no readable record", in.since())
	case in.Template.Standalone:
		return isTrue(checkpoint.ReasonStandalone, "leader election is off, so only the record's own claim fences", in.Template.Created)
	case !l.Exists || l.Holder == "":
		return isFalse(checkpoint.ReasonNoLeader, fmt.Sprintf("no controller holds the leader-election Lease %s", in.Leases.ElectionName), in.since())
	case l.EpochErr != nil:
		return isUnknown(checkpoint.ReasonEpochUnknown, l.EpochErr.Error(), in.since())
	case l.Epoch != intent.Epoch, intent.Holder != "" && intent.Holder != l.Holder:
		return isFalse(checkpoint.ReasonOtherLeader, fmt.Sprintf("%s leads in epoch %d, the record is of epoch %d by %s",
			l.Holder, l.Epoch, intent.Epoch, cmp.Or(intent.Holder, "an unnamed holder")), in.since())
	}
	return isTrue(checkpoint.ReasonLeaderRecorded, fmt.Sprintf("%s leads in epoch %d and wrote the record", l.Holder, l.Epoch), latest(in.Template.Created, in.Leases.Acquired))
}

// refusal is why no term can begin, as a controller reported it. One replica may have
// trouble with the election while another one leads, so the Leases have to confirm it.
func (in *leadership) refusal() (why finding, refused bool) {
	if in.Template == nil || in.Template.Elected == nil || in.Leases.Absence != checkpoint.Missing {
		return finding{}, false
	}
	c := in.Template.Elected
	leads := in.Leases.Expired.IsZero() && in.fenced().status == metav1.ConditionTrue
	return isFalse(checkpoint.ReasonTermRefused, c.Message, c.LastTransitionTime.Time), c.Status == metav1.ConditionFalse && !leads
}

// led is false where controllers had a leader and have none, or cannot get one: only a
// leader starts pods.
func (in *leadership) led(since time.Time) finding {
	if refusal, refused := in.refusal(); refused {
		return refusal
	}
	if l := &in.Leases; !l.Expired.IsZero() {
		return isFalse(checkpoint.ReasonNoLeader, fmt.Sprintf("Lease %s expired at %s, and only a leader starts pods",
			l.ElectionName, l.Expired.UTC().Format(time.RFC3339)), l.Expired)
	}
	return isTrue("", "", since)
}
