package describe

import (
	"cmp"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/inspect/access"
	"github.com/holdfast-project/holdfast/internal/render"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// Weakenings lists the Ingresses and routes that an output protects less than before. changes are the inputs that changed
// with the output, and causes are those of its fencing.Change. The entries are, in this order:
//
//   - The weakened objects, in one entry for each namespace and one for the fleet's defaults.
//   - A fencing.NamespaceNotCompared for each namespace that the comparison has skipped.
//   - A fencing.OutputNotCompared, if the comparison is incomplete.
func Weakenings(d access.Difference, changes []render.ObjectChange, causes ...fencing.ChangeCause) (entries []fencing.Weakening) {
	if len(d.Weakened) > 0 {
		changes = slices.DeleteFunc(slices.Clone(changes), IsRoutine)
	}

	for rest := attributeEdits(d.Weakened, changes); len(rest) > 0; {
		count := 1
		for count < len(rest) && rest[count].Subject().Namespace == rest[0].Subject().Namespace {
			count++
		}

		entries = append(entries, entryFor(rest[:count], changes, causes))
		rest = rest[count:]
	}

	for _, namespace := range d.Skipped {
		entries = append(entries, fencing.NamespaceNotCompared(textutil.Truncate(namespace, maxChangeNameBytes)))
	}

	if d.Incomplete {
		entries = append(entries, fencing.OutputNotCompared())
	}
	return entries
}

// entryFor describes the weakenings of one namespace, which have the most open results first. It lists each object once for
// each reason, however many of its paths are affected. edits has no routine changes.
func entryFor(all []access.Weakening, edits []render.ObjectChange, causes []fencing.ChangeCause) fencing.Weakening {
	entry := fencing.Weakening{Namespace: textutil.Truncate(all[0].Subject().Namespace, maxChangeNameBytes)}
	for _, w := range all {
		next := fencing.WeakenedObject{
			Name: textutil.Truncate(w.Subject().RowName(), maxChangeNameBytes), Before: w.Before.String(), After: w.AfterText(), Reason: w.Reason,
		}
		if slices.ContainsFunc(entry.Objects, func(o fencing.WeakenedObject) bool { return o.Name == next.Name && o.Reason == next.Reason }) {
			continue
		}
		if len(entry.Objects) == fencing.MaxChangeNames {
			entry.Truncated = true
			break
		}

		next.FieldManager = clientOf(w, edits)
		entry.Objects = append(entry.Objects, next)
	}

	isListed := func(c fencing.ChangeCause) bool {
		o := model.Object{Kind: c.Kind, Namespace: c.Namespace, Name: c.Name}
		hasName := func(listed fencing.WeakenedObject) bool { return model.ParseRowName(entry.Namespace, listed.Name) == o }
		return slices.ContainsFunc(entry.Objects, hasName)
	}
	others := slices.DeleteFunc(causesOf(all, edits, causes), isListed)
	if len(others) > 0 {
		entry.Causes = others[:min(len(others), fencing.MaxChangeNames)]
		entry.OmittedCauses = len(others) - len(entry.Causes)
	}
	return entry
}

// causesOf returns the changes that may have caused some weakenings: those of the template, of the routes involved, and of
// the objects that those routes can depend on. If there are none, it returns all causes of the output.
func causesOf(all []access.Weakening, edits []render.ObjectChange, causes []fencing.ChangeCause) (found []fencing.ChangeCause) {
	for _, c := range causes {
		if c.Kind == v1alpha1.KindTemplateConfig || c.Kind == fencing.KindRelease || c.Kind == fencing.KindPinned {
			found = append(found, c)
		}
	}

	routes := sets.New[model.Object]()
	namespaces := sets.New[string]()
	for _, w := range all {
		if !w.ByDefaults {
			routes.Insert(w.Before.Object, w.After.Object)
			namespaces.Insert(w.Before.Namespace, w.After.Namespace)
		}
	}

	var dependencies []fencing.ChangeCause
	for _, c := range edits {
		switch o := ObjectOf(c); {
		case routes.Has(o):
			found = append(found, Cause(c))
		case declaresRoutes(c), len(routes) == 0:
		case namespaces.Has(o.Namespace), o.Kind == "Namespace" && namespaces.Has(o.Name), model.RoleOf(o.Kind) == model.RoleGateways:
			dependencies = append(dependencies, Cause(c))
		}
	}

	if len(found)+len(dependencies) == 0 {
		return slices.Clone(causes)
	}
	return append(found, dependencies...)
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
		if c.New != nil && declaresRoutes(c) {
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

// clientOf returns the field manager whose edit weakened a route. Different objects may serve the route before and
// after, and a grant may open its Service to another namespace. The result is "" unless exactly one of those objects has changed.
func clientOf(w access.Weakening, changes []render.ObjectChange) string {
	var clients []string
	for _, c := range changes {
		servesRoute := declaresRoutes(c) && (ObjectOf(c) == w.Before.Object || ObjectOf(c) == w.After.Object)
		isGrant := c.New != nil && render.TraitsOf(c.New).Role == model.RoleGrants
		opensService := isGrant && c.Key.Namespace == w.Before.Namespace && c.Key.Namespace != w.After.Namespace
		if servesRoute || opensService {
			clients = append(clients, Cause(c).FieldManager)
		}
	}

	if len(clients) != 1 {
		return ""
	}
	return clients[0]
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
