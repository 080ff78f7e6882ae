package routelist

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// HistoryCommand returns the command that prints the history of a site. It names the fleets' namespace if the views have only one.
func HistoryCommand(all []*views.ServedRoute, selector site.Selector) source.Command {
	namespaces := sets.New[string]()
	for _, v := range all {
		for _, f := range v.Status.Fleets {
			namespaces.Insert(f.Namespace)
		}
	}

	namespace := ""
	scope := []string{"-A"}
	if len(namespaces) == 1 {
		namespace = namespaces.UnsortedList()[0]
		scope = []string{"-n", namespace}
	}

	return source.Command{
		Args:    slices.Concat([]string{"retained", "history"}, scope, []string{"--site", selector.String()}),
		Purpose: "see what changed",
		Needs:   source.Permission{Verb: "list", Group: views.GroupName, Resource: source.RecordViews, Namespace: namespace},

		Otherwise: teamHistoryCommand(all, selector),
	}
}

// teamHistoryCommand returns the command for a user who may not read the fleet's log. It returns nil unless the views are of one namespace.
func teamHistoryCommand(all []*views.ServedRoute, selector site.Selector) *source.Command {
	if len(all) == 0 || slices.ContainsFunc(all, func(v *views.ServedRoute) bool { return v.Namespace != all[0].Namespace }) {
		return nil
	}

	namespace := all[0].Namespace
	return &source.Command{
		Args:    []string{"retained", "history", "-n", namespace, "--site", selector.String()},
		Purpose: "see what changed",
		Needs:   source.Permission{Verb: "get", Group: views.GroupName, Resource: source.RouteViews, Subresource: "history", Namespace: namespace},
	}
}

// Explain lists for each view what happens to the requests for a host, and the problems.
func Explain(out io.Writer, found []*views.ServedRoute, host string) {
	for _, v := range found {
		object := model.ParseRowName(v.Namespace, v.Name)
		var lines []string
		for _, f := range v.Status.Fleets {
			for _, r := range f.Routes {
				if model.Covers(cmp.Or(r.Host, model.AnyHost), host) {
					lines = append(lines, describePath(r, object.Kind == model.KindIngress))
				}
			}
			if f.OmittedRoutes > 0 {
				lines = append(lines, fmt.Sprint("paths that are not listed: ", f.OmittedRoutes))
			}
		}

		lines = append(lines, describeProblems(&v.Status)...)
		compare.WriteSection(out, object.String(), lines, 0)
	}
}

// actionTexts describes the actions that lead to no Service.
var actionTexts = map[views.RouteAction]string{
	views.ActionClose:     "refused",
	views.ActionRedirect:  "redirect",
	views.ActionRespond:   "fixed response",
	views.ActionNotServed: "not served",
}

// describePath returns a text such as "shop.example/ -> Service web:80 (AllowList)".
func describePath(r views.RoutePath, isOfIngress bool) string {
	host := cmp.Or(r.Host, model.AnyHost)
	text := host + r.Path
	if isSearch := isOfIngress && strings.HasPrefix(r.Path, ".*?"); isSearch {
		r.Path = "(?i)" + r.Path // an older API server omits this flag from the pattern of a snippet's "location ~*"
	}
	if r.PathType == views.PathRegularExpression {
		text = rows.DescribePattern(host, r.Path)
	}
	if r.Scheme != "" {
		text = r.Scheme + "://" + text
	}
	if len(r.Matches) > 0 {
		text += " with " + strings.Join(r.Matches, ", ")
	}

	switch r.Action {
	case views.ActionForward:
		text += " -> Service " + r.Service
	case views.ActionPassthrough:
		text += " -> Passthrough to Service " + r.Service
	default:
		text += " -> " + cmp.Or(actionTexts[r.Action], string(r.Action))
	}
	if r.BackendVerified && isOfIngress {
		text += ", TLS by proxy-ssl-verify"
	} else if r.BackendVerified {
		text += ", TLS by BackendTLSPolicy"
	}
	if r.BackendClientCertificate {
		text += ", with a client certificate"
	}
	if r.Weight != nil {
		text += fmt.Sprintf(", weight %d/%d", *r.Weight, r.TotalWeight)
	}

	for _, split := range r.Splits {
		text += fmt.Sprintf(", or Service %s for %s", split.Service, split.Requests)
	}
	for _, protection := range r.Protections {
		text += " (" + string(protection) + ")"
	}
	return text
}

// describeProblems returns each problem with its fix, the worst first.
func describeProblems(s *views.ServedRouteStatus) (lines []string) {
	worst := s.Explanation()
	if worst != "" {
		lines = append(lines, cmp.Or(s.Reason, string(s.State))+": "+worst)
	}

	for _, f := range s.Fleets {
		for _, p := range f.Problems {
			if !strings.HasPrefix(worst, p.Message) {
				lines = append(lines, p.Reason+": "+served.WithFix(p))
			}
		}
	}
	return lines
}
