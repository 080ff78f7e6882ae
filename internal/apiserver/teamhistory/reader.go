package teamhistory

import (
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// contentAdded is the recorder's reason for a Deployed record that only adds content to an earlier one.
	contentAdded = "ContentAdded"
	// byDefaults is the namespace of the weakenings that an edit of the fleet's defaults has caused.
	byDefaults = "*"
)

// reader turns the records of one log into changes and gaps.
type reader struct {
	Query
	fleet string
	// selected is nil for all objects of the namespace.
	selected sets.Set[model.Object]
	owner    *owner

	// pinnedSince is zero unless the last record about the pin has set it.
	pinnedSince time.Time

	changes []views.RouteChange
	gaps    []gap
}

func (r *reader) read(log Log) {
	if log.IsDamaged {
		r.addGap(damaged, r.Created, r.Now)
	}
	if !log.StalledSince.IsZero() {
		r.addGap(notRecorded, log.StalledSince, r.Now)
	}

	// The deployments are pruned before the other chains, so the oldest one is where the whole log begins.
	sawDeployment := false
	for signed := range log.Records {
		s := &signed.Status
		if s.Link.Chain == views.ChainDeployments && !sawDeployment {
			sawDeployment = true
			if s.Link.Sequence > 1 {
				r.addGap(pruned, r.Created, s.Time.Time)
			}
		}

		r.readRecord(s)
	}

	r.endPin(r.Now)
}

func (r *reader) readRecord(s *views.ChangeRecordStatus) {
	at := timeOf(s)
	switch {
	case s.Type == views.ChangeGap && s.Gap != nil:
		r.readGap(s)
	case s.Condition != nil && s.Condition.Type == record.ConditionPinned:
		r.endPin(at)
		if s.Condition.Status == metav1.ConditionTrue {
			r.pinnedSince = at
		}
	case at.Before(r.Created):
	case s.Type == views.ChangeDeployed && s.Reported != nil:
		r.readDeployment(s, at)
	case s.Type == views.ChangeDeployed && s.Reason != contentAdded:
		r.addGap(notRecorded, at, at)
	case s.Type == views.ChangeWeakened && s.Reported != nil:
		r.readWeakening(s.Reported, at)
	}
}

// endPin adds the gap of the current pin, if there is one.
func (r *reader) endPin(at time.Time) {
	if !r.pinnedSince.IsZero() {
		r.addGap(pinned, r.pinnedSince, at)
		r.pinnedSince = time.Time{}
	}
}

func (r *reader) readGap(s *views.ChangeRecordStatus) {
	isOfOtherNamespace := s.Reported != nil && s.Reported.Namespace != "" && s.Reported.Namespace != r.Namespace
	switch {
	case isOfOtherNamespace, s.Summary == record.GapTooMuchDrift:
	case s.Reason == record.ReasonWeakeningsDropped: // any tenant can cause it
		r.addGap(notListed, s.Gap.From.Time, s.Gap.To.Time)
	default:
		r.addGap(notRecorded, s.Gap.From.Time, s.Gap.To.Time)
	}
}

func (r *reader) readDeployment(s *views.ChangeRecordStatus, at time.Time) {
	reported := s.Reported
	if isRollback(reported) {
		r.addGap(rolledBack, at, at)
		return
	}
	if reported.OmittedCauses > 0 || reported.Incomplete || len(reported.Causes) == 0 {
		r.addGap(notListed, at, at)
	}

	var causes []views.ChangedObject
	for i := range reported.Causes {
		cause := &reported.Causes[i]
		o, isInNamespace := r.objectOf(cause)
		switch {
		case o.Kind == v1alpha1.KindTemplateConfig, o.Kind == fencing.KindRelease:
			r.addGap(fleetChanged, at, at)
		case !isInNamespace:
		case cause.Deleted && !r.owner.had(o, at):
			r.addGap(notListed, at, at)
		case r.selects(o):
			causes = append(causes, views.ChangedObject{
				Kind: o.Kind, Namespace: o.Namespace, Name: o.Name, FieldManager: cause.FieldManager, Deleted: cause.Deleted,
			})
		case model.RoleOf(o.Kind) != model.RoleRoutes && o.Kind != "Service": // a view does not say which Secrets it uses
			r.addGap(otherObjectChanged, at, at)
		}
	}

	if len(causes) > 0 {
		r.changes = append(r.changes, views.RouteChange{Time: metav1.NewTime(at), Fleet: r.fleet, Outcome: s.Outcome, Causes: causes})
	}
}

func (r *reader) readWeakening(reported *views.ReportedChange, at time.Time) {
	if reported.Namespace == byDefaults {
		r.addGap(fleetChanged, at, at)
	}
	if reported.Namespace != r.Namespace {
		return
	}
	if reported.Incomplete {
		r.addGap(notListed, at, at)
	}

	var weakened []views.WeakenedRoute
	for _, w := range reported.Weakened {
		switch o := model.ParseRowName(r.Namespace, w.Name); {
		case !r.owner.had(o, at):
			r.addGap(notListed, at, at)
		case r.selects(o):
			// The field manager is omitted. It is another tenant's if a route of that tenant has exposed the Service.
			weakened = append(weakened, views.WeakenedRoute{Name: w.Name, Before: w.Before, After: w.After, Reason: w.Reason})
		}
	}

	if len(weakened) > 0 {
		r.changes = append(r.changes, views.RouteChange{Time: metav1.NewTime(at), Fleet: r.fleet, Weakened: weakened})
	}
}

func (r *reader) selects(o model.Object) bool { return r.selected == nil || r.selected.Has(o) }

func (r *reader) addGap(cause *gapCause, from, to time.Time) {
	r.gaps = append(r.gaps, gap{cause, from, to})
}

func isRollback(r *views.ReportedChange) bool {
	return len(r.Causes) > 0 && r.Causes[0].Kind == fencing.KindPinned
}
