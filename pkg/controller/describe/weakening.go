package describe

import (
	"cmp"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// Weakenings lists the Ingresses and routes that an output protects less than before. changes are the inputs that changed
// with the output. The entries are, in this order:
//
//   - The weakened objects, in one entry for each namespace and one for the fleet's defaults.
//   - A fencing.NamespaceNotCompared for each namespace that the comparison has skipped.
//   - A fencing.OutputNotCompared, if the comparison is incomplete.
func Weakenings(d access.Difference, changes []render.ObjectChange) (entries []fencing.Weakening) {
	for _, w := range attributeEdits(d.Weakened, changes) {
		namespace := textutil.Truncate(w.Subject().Namespace, maxChangeNameBytes)
		if len(entries) == 0 || entries[len(entries)-1].Namespace != namespace {
			entries = append(entries, fencing.Weakening{Namespace: namespace})
		}

		entry := &entries[len(entries)-1]
		if entry.Truncated {
			continue
		}

		next := fencing.WeakenedObject{
			Name: textutil.Truncate(w.Subject().RowName(), maxChangeNameBytes), Before: w.Before.String(), After: w.After.String(),
			Reason: w.Reason, FieldManager: authorOf(w, changes),
		}
		if slices.Contains(entry.Objects, next) {
			continue
		}
		if len(entry.Objects) < fencing.MaxChangeNames {
			entry.Objects = append(entry.Objects, next)
		} else {
			entry.Truncated = true
		}
	}

	for _, namespace := range d.Skipped {
		entries = append(entries, fencing.NamespaceNotCompared(textutil.Truncate(namespace, maxChangeNameBytes)))
	}

	if d.Incomplete {
		entries = append(entries, fencing.OutputNotCompared())
	}
	return entries
}

// attributeEdits clears ByDefaults for each object that was edited together with the fleet's defaults, so that it is
// listed by name. The map rows do not show which of the two edits weakened a route, so the tenant's edit could
// otherwise hide in the entry for the defaults.
func attributeEdits(all []access.Weakening, changes []render.ObjectChange) []access.Weakening {
	if !slices.ContainsFunc(all, func(w access.Weakening) bool { return w.ByDefaults }) {
		return all
	}

	edited := map[model.Object]bool{}
	for _, c := range changes {
		if c.New != nil && declaresRoutes(c) && !IsRoutine(c) {
			edited[ObjectOf(c)] = true
		}
	}

	all = slices.Clone(all)
	for at, w := range all {
		all[at].ByDefaults = w.ByDefaults && !edited[w.Before.Object]
	}

	slices.SortStableFunc(all, func(a, b access.Weakening) int { return strings.Compare(a.Subject().Namespace, b.Subject().Namespace) })
	return all
}

func declaresRoutes(c render.ObjectChange) bool {
	return render.TraitsOf(cmp.Or(c.New, c.Old)).Role == model.RoleRoutes
}

// ObjectOf returns the kind and the name of a changed object.
func ObjectOf(c render.ObjectChange) model.Object {
	return model.Object{Kind: cmp.Or(c.New, c.Old).GetKind(), Namespace: c.Key.Namespace, Name: c.Key.Name}
}

// authorOf returns the field manager whose edit weakened a route. Different objects may serve the route before and
// after, and a grant may open its Service to another namespace. The result is "" unless exactly one of those objects has changed.
func authorOf(w access.Weakening, changes []render.ObjectChange) string {
	var authors []string
	for _, c := range changes {
		servesRoute := declaresRoutes(c) && (ObjectOf(c) == w.Before.Object || ObjectOf(c) == w.After.Object)
		isGrant := c.New != nil && render.TraitsOf(c.New).Role == model.RoleGrants
		opensService := isGrant && c.Key.Namespace == w.Before.Namespace && c.Key.Namespace != w.After.Namespace
		involved := servesRoute || opensService
		if !involved || IsRoutine(c) {
			continue
		}

		authors = append(authors, Cause(c).FieldManager)
	}

	if len(authors) != 1 {
		return ""
	}
	return authors[0]
}

// AccessChanged encodes d.Changed for fencing.IntentUpdate.
func AccessChanged(d access.Difference) map[string][]string {
	if d.Changed == nil {
		return nil
	}

	byNamespace := map[string][]string{}
	for o := range d.Changed {
		byNamespace[o.Namespace] = append(byNamespace[o.Namespace], o.RowName())
	}
	return byNamespace
}
