package served

import (
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// kindOfInput returns the kind of route that the built-in template watches under a name, or "".
func kindOfInput(resource string) string {
	if resource == "ingresses" {
		return model.KindIngress
	}

	if kind, _ := model.WatchedKind(resource); kind.Role == model.RoleRoutes {
		return kind.Name
	}
	return ""
}

// parseInput reads the input of a held or waiting change, such as "ingresses shop/web". The kind is empty if it has no views.
func parseInput(input string) model.Object {
	resource, key, _ := strings.Cut(input, " ")
	namespace, name, _ := strings.Cut(key, "/")
	return model.Object{Kind: kindOfInput(resource), Namespace: namespace, Name: name}
}

// MarkPending marks the objects that the leader reports as held or waiting, and adds those without an entry. It is
// for callers that cannot read the objects themselves.
func (l Live) MarkPending(entries []Entry) []Entry {
	if l.Report == nil {
		return entries
	}

	inputs := sets.New(l.Report.Waiting...)
	for _, held := range l.Report.Held {
		inputs.Insert(held.Input)
	}

	for _, input := range sets.List(inputs) {
		key, isDeleted := strings.CutSuffix(input, " (deleted)")
		object := parseInput(key)
		if !mayHaveView(object) {
			continue
		}

		at := slices.IndexFunc(entries, func(e Entry) bool { return e.Object == object })
		if at < 0 {
			at = len(entries)
			entries = append(entries, Entry{Object: object})
			entries[at].Status.Access = views.AccessUnknown
		}

		entries[at].Status.State = views.RoutePending
		if isDeleted {
			entries[at].Status.State = views.RouteRemoving
		}

		status := &entries[at].Status
		why := l.WhyPending(object, status.Problems)
		status.Problems = slices.DeleteFunc(slices.Clone(status.Problems), func(p views.RouteProblem) bool { return p == why })
		prependProblem(status, why)
	}
	return entries
}

// WhyPending says why the newest revision of an object is not served. It quotes no error, because a rendering error may
// name other tenants. stored are the problems of the object in the checkpoint.
func (l Live) WhyPending(object model.Object, stored []views.RouteProblem) views.RouteProblem {
	if l.Pinned {
		return views.RouteProblem{Reason: ReasonPinned, Message: "the fleet is pinned to a checkpoint", Fix: askToResume}
	}

	mistake := slices.IndexFunc(stored, func(p views.RouteProblem) bool { return p.Reason == string(model.ReasonWouldBreakPath) })
	if mistake >= 0 && l.mayHoldBreakage(object) {
		return stored[mistake]
	}

	if l.Report != nil {
		at := slices.IndexFunc(l.Report.Held, func(h fleetstatus.HeldChange) bool { return parseInput(h.Input) == object })
		switch {
		case at >= 0 && l.Report.Held[at].Reason == string(model.ReasonCapacityExceeded):
			return views.RouteProblem{
				Reason:  l.Report.Held[at].Reason,
				Message: "the namespace or the fleet has no room for this revision",
				Fix:     "remove routes, or ask the fleet's operator for more",
			}
		case at >= 0:
			return views.RouteProblem{
				Reason:  "ChangeHeld",
				Message: "this revision is held with the reason " + cleanReason(l.Report.Held[at].Reason),
				Fix:     "see the ChangeHeld event of the " + object.Kind,
			}
		case l.isBlocked():
			return views.RouteProblem{Reason: ReasonFleetBlocked, Message: "the fleet does not deploy changes", Fix: askOperator}
		}
	}
	return views.RouteProblem{
		Reason:  "Progressing",
		Message: "no verified checkpoint has this change yet",
		Fix:     "if this lasts, see the events of the " + object.Kind,
	}
}

// mayHoldBreakage is false if the leader's report shows that an edit is not held for breaking a path, or no longer is.
func (l Live) mayHoldBreakage(object model.Object) bool {
	if l.Report == nil {
		return true
	}
	for _, held := range l.Report.Held {
		if parseInput(held.Input) == object {
			return held.Reason == string(model.ReasonWouldBreakPath)
		}
	}
	return l.Report.OmittedHeld > 0
}
