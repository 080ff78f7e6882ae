// Package teamhistory selects what the readers of one namespace may know of the fleets' change logs. It is pure.
//
// A record describes all tenants of a fleet, so the package follows three rules:
//
//   - It selects by object, and never by host, because a tenant can name another's host.
//   - It copies only the time, the outcome, and the namespace's own causes and weakenings. Summaries, counts, checksums
//     and sequence numbers depend on other tenants.
//   - It omits what belongs to a deleted namespace of the same name (owner.go).
//
// Whatever else may have changed a site becomes a gap, which has only a period and a fixed text (gaps.go).
package teamhistory

import (
	"iter"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// maxChanges bounds a response. Older changes become a gap.
const maxChanges = 500

// Log is the change log of one fleet.
type Log struct {
	Fleet types.NamespacedName
	// Records yields the records by chain, oldest first. It is called several times.
	Records iter.Seq[*views.ChangeRecord]
	// IsDamaged means that the stored records fail verification.
	IsDamaged bool
	// StalledSince is when the recorder stopped keeping up with the fleet, or zero.
	StalledSince time.Time
}

// Query says whose history is wanted.
type Query struct {
	Namespace string
	// Name is that of a ServedRoute, which need not exist, or views.AllRoutes.
	Name string
	// Created is when the namespace was created.
	Created time.Time
	// Routes are all current views of the namespace.
	Routes []views.ServedRoute
	Now    time.Time
}

// Select returns a history from the logs of the fleets that may report on the namespace. It ignores a fleet that neither
// serves nor has served the selected objects.
func Select(q Query, logs []Log) *views.RouteHistory {
	history := &views.RouteHistory{ObjectMeta: metav1.ObjectMeta{Namespace: q.Namespace, Name: q.Name}}
	selected, serving := q.selection()
	withoutLog := serving.Clone()
	var gaps []gap

	for _, log := range logs {
		r := &reader{Query: q, fleet: log.Fleet.String(), selected: selected, owner: ownerOf(q, log)}
		r.read(log)
		if len(r.changes) > 0 || serving.Has(log.Fleet) {
			history.Changes = append(history.Changes, r.changes...)
			gaps = append(gaps, r.gaps...)
		}

		withoutLog.Delete(log.Fleet)
	}

	if len(withoutLog) > 0 {
		gaps = append(gaps, gap{notRecorded, q.Created, q.Now})
	}

	// Times have whole seconds, so reverse first. Of two changes in one second, the later record then comes first.
	slices.Reverse(history.Changes)
	slices.SortStableFunc(history.Changes, func(a, b views.RouteChange) int { return b.Time.Compare(a.Time.Time) })
	if len(history.Changes) > maxChanges {
		gaps = append(gaps, gap{pruned, q.Created, history.Changes[maxChanges].Time.Time})
		history.Changes = slices.Clone(history.Changes[:maxChanges]) // a slow reader must not keep the others in memory
	}

	history.Gaps = q.summarize(gaps)
	return history
}

// selection returns the objects whose changes are wanted, and the fleets that serve them. objects is nil for the whole namespace.
func (q *Query) selection() (objects sets.Set[model.Object], fleets sets.Set[types.NamespacedName]) {
	fleets = sets.New[types.NamespacedName]()
	if q.Name != views.AllRoutes {
		objects = sets.New(model.ParseRowName(q.Namespace, q.Name))
	}

	for i := range q.Routes {
		v := &q.Routes[i]
		if v.Name == q.Name {
			objects.Insert(objectsOf(v)...)
		} else if q.Name != views.AllRoutes {
			continue
		}

		for _, f := range v.Status.Fleets {
			fleets.Insert(types.NamespacedName{Namespace: f.Namespace, Name: f.Name})
		}
	}
	return objects, fleets
}

// objectsOf returns the Ingress or route of a view, its canary Ingresses and its Services.
func objectsOf(v *views.ServedRoute) []model.Object {
	objects := []model.Object{model.ParseRowName(v.Namespace, v.Name)}
	for _, f := range v.Status.Fleets {
		for _, r := range f.Routes {
			objects = append(objects, rows.ParseServicePort(v.Namespace, r.Service))
			for _, split := range r.Splits {
				objects = append(objects, model.ParseRowName(v.Namespace, split.Ingress), rows.ParseServicePort(v.Namespace, split.Service))
			}
		}
	}
	return objects
}

// objectOf returns the object that a cause names, and whether it is in the namespace or is the Namespace itself.
func (q *Query) objectOf(cause *views.ChangedObject) (_ model.Object, isInNamespace bool) {
	isTheNamespace := cause.Kind == "Namespace" && cause.Name == q.Namespace
	return model.Object{Kind: cause.Kind, Namespace: cause.Namespace, Name: cause.Name}, cause.Namespace == q.Namespace || isTheNamespace
}

// timeOf returns when a change happened. A record can be written much later, for example after an outage.
func timeOf(s *views.ChangeRecordStatus) time.Time {
	if s.Reported != nil && s.Reported.Time.Time.Before(s.Time.Time) {
		return s.Reported.Time.Time
	}
	return s.Time.Truncate(time.Second)
}
