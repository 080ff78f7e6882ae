package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/internal/views/inventory"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// maxNotServed is the number of objects that the status names, so that it fits on one screen.
	maxNotServed = 5
	tryRoutes    = "; try the routes command"
)

// worstForVisitors begins with the states of a site that is down. During a pin, many edits are Pending, and must not hide it.
var worstForVisitors = []views.RouteState{
	views.RouteUnavailable, views.RouteClosed, views.RouteDegraded, views.RouteUnknown, views.RouteRemoving, views.RoutePending,
}

var listNotServedCommand = source.Command{
	Args:    []string{"get", "servedroutes", "-A", "-o", "wide", "--field-selector", "status.state!=Served"},
	Purpose: "list them with their causes",
	Needs:   source.Permission{Verb: "list", Group: views.GroupName, Resource: source.RouteViews},
}

// readNotServed asks the aggregated API for the objects that are not Served. The status is useful without them.
func (s *Status) readNotServed(ctx context.Context, c *source.Cluster) {
	found, err := c.NotServed(ctx)
	s.setNotServed(found, err)
	if apierrors.IsForbidden(err) {
		s.NotServedCaveat = "unknown without a role in all namespaces" + tryRoutes
	}
}

// setNotServed keeps the views that concern the status. incomplete says why some may be missing, and may be nil.
func (s *Status) setNotServed(all []*views.ServedRoute, incomplete error) {
	s.NotServed = nil
	for _, v := range all {
		if slices.ContainsFunc(s.Intents, func(intent *views.DeploymentIntent) bool { return failureIn(intent, v) != nil }) {
			s.NotServed = append(s.NotServed, v)
		}
	}

	s.NotServedCaveat = ""
	if incomplete != nil {
		s.NotServedCaveat = "some states may be unknown: " + incomplete.Error()
	}
}

// failure is an object that a fleet does not serve as declared.
type failure struct {
	view *views.ServedRoute
	views.RouteSummary
}

// failureIn returns nil if a fleet serves an object as declared, or if the object belongs to other fleets. An object
// without a fleet counts for all, because it may have lost its class or its Gateway.
func failureIn(intent *views.DeploymentIntent, v *views.ServedRoute) *failure {
	if len(v.Status.Fleets) == 0 {
		return &failure{v, v.Status.RouteSummary}
	}

	for _, f := range v.Status.Fleets {
		if f.Namespace == intent.Namespace && f.Name == intent.Name && f.State != views.RouteServed {
			return &failure{v, f.RouteSummary}
		}
	}
	return nil
}

// since returns when the object stopped being served. That is zero if the view was computed from a checkpoint.
func (f *failure) since() time.Time {
	return inventory.FindCondition(f.view.Status.Conditions, views.ConditionServed).LastTransitionTime.Time
}

func (f *failure) String() string {
	text := f.view.Namespace + "/" + f.view.Name
	if hosts := f.view.Status.Hosts; len(hosts) > 0 {
		text += " (" + textutil.List(hosts, 1) + ")"
	}
	return strings.TrimSuffix(text+": "+f.Reason, ": ")
}

// failuresOf returns the failures of a fleet, with the worst state and then the newest first.
func failuresOf(intent *views.DeploymentIntent, all []*views.ServedRoute) (found []*failure) {
	for _, v := range all {
		if f := failureIn(intent, v); f != nil {
			found = append(found, f)
		}
	}

	slices.SortStableFunc(found, func(a, b *failure) int {
		return cmp.Or(
			cmp.Compare(slices.Index(worstForVisitors, a.State), slices.Index(worstForVisitors, b.State)),
			b.since().Compare(a.since()),
			b.view.CreationTimestamp.Compare(a.view.CreationTimestamp.Time))
	})
	return found
}

// countStates returns a text such as "3 Unavailable, 1 Closed". The failures must be sorted.
func countStates(failures []*failure) string {
	var counts []string
	start := 0
	for i, f := range failures {
		if i+1 == len(failures) || failures[i+1].State != f.State {
			counts = append(counts, fmt.Sprint(i+1-start, " ", f.State))
			start = i + 1
		}
	}
	return strings.Join(counts, ", ")
}

// addNotServed adds the number of objects that are not Served, and the worst of them.
func (s *screen) addNotServed(status *Status) {
	failures := failuresOf(s.intent, status.NotServed)
	if len(failures) > 0 {
		s.NotServed = fmt.Sprintf("%d not Served: %s", len(failures), countStates(failures))
		s.add("sites", "%s", s.NotServed)

		named := slices.DeleteFunc(failures, s.isListedAsHeld)
		for _, f := range named[:min(len(named), maxNotServed)] {
			s.add(strings.ToLower(string(f.State)), "%s", f)
		}

		s.suggest(listNotServedCommand)
	}
	if status.NotServedCaveat != "" && s.mayDescribeRoutes() {
		s.add("sites", "%s", status.NotServedCaveat)
	}
}

// isListedAsHeld reports whether addHeld has said all that there is to say about an object.
func (s *screen) isListedAsHeld(f *failure) bool {
	object := model.ParseRowName(f.view.Namespace, f.view.Name)
	held := s.intent.Status.Held
	return f.State == views.RoutePending && slices.ContainsFunc(held[:min(len(held), maxListedNames)], func(h views.HeldChange) bool {
		return h.Input.Namespace == object.Namespace && h.Input.Name == object.Name
	})
}

// mayDescribeRoutes is false if the fleet is known not to use the built-in template, and so has no ServedRoutes.
func (s *screen) mayDescribeRoutes() bool {
	hasOtherTemplate := s.checkpoint != nil && inventory.IsComplete(s.checkpoint) && !usesBuiltInTemplate(s.checkpoint)
	return s.intent.Status.Controller == views.ControllerHoldfast && !hasOtherTemplate
}
