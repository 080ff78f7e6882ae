package teamhistory

import (
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// owner tells the objects of a namespace from those of a deleted namespace with the same name.
//
// The time of a record is not enough, because a removal or a weakening can name an object that is long gone. For example,
// a fleet is paused while the namespace is deleted and created again. On resuming, it removes the old Ingresses.
type owner struct {
	// former has the objects that the log shows to be of a deleted namespace. It need not have all of them.
	former sets.Set[model.Object]
	// current has the objects of the namespace's views.
	current sets.Set[model.Object]
	// firstEdit is when each object was first created or edited in the present namespace.
	firstEdit map[model.Object]time.Time
}

func ownerOf(q Query, log Log) *owner {
	w := &owner{former: sets.New[model.Object](), current: sets.New[model.Object](), firstEdit: map[model.Object]time.Time{}}
	for i := range q.Routes {
		w.current.Insert(objectsOf(&q.Routes[i])...)
	}

	// Every deployment but a rollback includes all deletions. The first one since the namespace's creation therefore
	// removes whatever a deleted namespace has left.
	hasCaughtUp := false
	for signed := range log.Records {
		s := &signed.Status
		if s.Reported == nil {
			continue
		}

		at := timeOf(s)
		isOlder := at.Before(q.Created)
		if isOlder && s.Reported.Namespace == q.Namespace {
			for _, weakened := range s.Reported.Weakened {
				w.former.Insert(model.ParseRowName(q.Namespace, weakened.Name))
			}
		}

		for i := range s.Reported.Causes {
			cause := &s.Reported.Causes[i]
			switch o, isInNamespace := q.objectOf(cause); {
			case !isInNamespace:
			case isOlder, cause.Deleted && !hasCaughtUp:
				w.former.Insert(o)
			case !cause.Deleted && w.firstEdit[o].IsZero():
				w.firstEdit[o] = at
			}
		}

		hasCaughtUp = hasCaughtUp || s.Type == views.ChangeDeployed && !isOlder && !isRollback(s.Reported)
	}
	return w
}

// had reports whether an object that was removed or weakened at a time belonged to the present namespace. If the name of
// the namespace was in use before, that needs proof.
func (w *owner) had(o model.Object, at time.Time) bool {
	firstEdit, wasEdited := w.firstEdit[o]
	wasEditedEarlier := wasEdited && firstEdit.Before(at)
	existsOnlyHere := w.current.Has(o) && !w.former.Has(o)
	return len(w.former) == 0 || wasEditedEarlier || existsOnlyHere
}
