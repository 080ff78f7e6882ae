package served

import (
	"slices"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// explain returns a fleet's message with its fix. If the object reaches no Service but still has an access level such as
// Public, it also says why. access is the most open level that the object has in any fleet.
func explain(f *views.RouteFleet, access views.Access) string {
	text := f.Message
	if len(f.Problems) > 0 && f.Problems[0].Message == text {
		text = WithFix(f.Problems[0])
	}
	if !reachesNoService(f.State) || access == views.AccessNone || access == views.AccessUnknown {
		return text
	}
	if text != "" {
		text += ". "
	}
	return text + explainAccess(f, access)
}

// WithFix returns the message of a problem, followed by its fix.
func WithFix(p views.RouteProblem) string {
	if p.Fix == "" {
		return p.Message
	}
	return p.Message + "; " + p.Fix
}

// explainAccess says where the access of a closed or unavailable object comes from.
func explainAccess(f *views.RouteFleet, access views.Access) string {
	has := func(action views.RouteAction) bool {
		return slices.ContainsFunc(f.Routes, func(r views.RoutePath) bool { return r.Access == access && r.Action == action })
	}
	switch {
	case f.Access != access:
		return "Access is " + string(access) + " because another fleet serves it"
	case has(views.ActionForward), has(views.ActionPassthrough):
		return "The outage does not change who is allowed in, so access is still " + string(access)
	case has(views.ActionRedirect):
		return "Access is " + string(access) + " because it still sends a redirect"
	}
	return "Access is " + string(access) + " because another route takes its requests"
}

// OmitRepeats removes the texts of a status that "kubectl describe" would print a second time. That command prints the
// conditions first, so the worst problem and its fix remain in the Served condition.
func OmitRepeats(s *views.ServedRouteStatus) {
	explanation := s.Explanation()
	if slices.ContainsFunc(s.Conditions, func(c metav1.Condition) bool { return c.Message == explanation }) {
		s.Message = ""
	}

	for i := range s.Fleets {
		f := &s.Fleets[i]
		isListed := len(f.Problems) > 0 && f.Problems[0].Message == f.Message
		if isListed || strings.HasPrefix(explanation, f.Message) {
			f.Message = ""
		}

		f.Problems = slices.Clone(f.Problems) // entries share the list
		for k, p := range f.Problems {
			if strings.HasPrefix(explanation, WithFix(p)) {
				f.Problems[k] = views.RouteProblem{Reason: p.Reason, Field: p.Field}
			}
		}
	}
}
