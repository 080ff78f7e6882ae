package history

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// maxSuggestedServices bounds the commands for a site with many Services.
const maxSuggestedServices = 3

// advise says when the site last changed, and where to look next. The log must be from a cluster. shown has the indexes of
// the printed records, newest first.
func (s *Site) advise(ctx context.Context, l *changes.Log, shown []int) string {
	var text strings.Builder
	deployments := func(wanted relevance) []int {
		return slices.DeleteFunc(slices.Clone(shown), func(i int) bool {
			r := &l.Records[i].Status
			return r.Type != views.ChangeDeployed || s.relevanceOf(r) != wanted
		})
	}

	// 1. Say what the log knows.
	if s.isMissing {
		fmt.Fprintf(&text, "No Ingress or route has the name or host %s now.\n", display.Printable(s.String()))
	}

	var lastChange time.Time
	own := deployments(related)
	if len(own) > 0 {
		lastChange = l.Records[own[0]].Status.Time.Time
		fmt.Fprintf(&text, "The site last changed at %s, as far as these records show.\n", display.FormatTime(lastChange))
	} else {
		text.WriteString("It is unknown when the site last changed.\n")
	}

	if ofFleet := deployments(fleetWide); len(ofFleet) > 0 && changes.IsAfter(l.Records[ofFleet[0]], lastChange) {
		fmt.Fprintf(&text, "The whole fleet changed at %s. If the site has failed since then, add -p to see how.\n",
			display.FormatTime(l.Records[ofFleet[0]].Status.Time.Time))
	}

	// 2. Suggest the command for the newest edit.
	services := s.services()
	newest := slices.IndexFunc(own, func(i int) bool {
		r := &l.Records[i].Status
		return !changes.IsRollback(r.Reported) && !changes.IsResume(r, l.Records[:i])
	})
	if newest >= 0 {
		if service, found := s.editedService(l.Records[own[newest]].Status.Reported); found {
			text.WriteString("A rollback cannot undo a change of a Service.\n")
			services = []model.Object{service}
		} else if command, found := s.diffCommand(l, own[newest]); found {
			text.WriteString(l.Cluster().Suggest(ctx, command))
		}
	}

	// 3. Point to the causes that leave no record.
	if len(services) > 0 && l.ServiceEdits(lastChange, time.Time{}, nil).Caveat != "" {
		text.WriteString("Edits of Services still apply during a pin, but are not recorded.\n")
	}

	for _, service := range services[:min(len(services), maxSuggestedServices)] {
		text.WriteString(l.Cluster().Suggest(ctx, describeCommand(service)))
	}

	if len(s.objects) > 0 {
		text.WriteString(l.Cluster().Suggest(ctx, accessLogCommand(l.Namespace)))
	}
	return text.String()
}

// services returns the Services to which the site's routes lead.
func (s *Site) services() []model.Object {
	all := slices.DeleteFunc(s.objects.UnsortedList(), func(o model.Object) bool { return o.Kind != "Service" || o.Name == "" })
	slices.SortFunc(all, model.Object.Compare)
	return all
}

// diffCommand returns the command that shows the effect of record i. It needs an earlier record with content.
func (s *Site) diffCommand(l *changes.Log, i int) (_ source.Command, found bool) {
	for _, r := range slices.Backward(l.Records[:i]) {
		if r.Status.Content == nil {
			continue
		}

		args := []string{"retained", "diff", "-n", l.Namespace, r.Name, "--site", s.String()}
		if l.Template != l.Namespace {
			args = append(args, "--template", l.Template)
		}

		needs := source.Permission{Verb: "get", Group: views.GroupName, Resource: source.RecordViews, Subresource: "content", Namespace: l.Namespace}
		return source.Command{Args: args, Purpose: "see the effect of the newest edit", Needs: needs}, true
	}
	return source.Command{}, false
}

func describeCommand(service model.Object) source.Command {
	return source.Command{
		Args:    []string{"describe", "service", "-n", service.Namespace, service.Name},
		Purpose: "check the selector and ports of " + service.String(),
		Needs:   source.Permission{Verb: "get", Resource: "services", Namespace: service.Namespace, Name: service.Name},
	}
}

func accessLogCommand(namespace string) source.Command {
	return source.Command{
		Args:    []string{"logs", "-n", namespace, "-l", "app.kubernetes.io/name=holdfast-proxy", "-c", "haproxy", "--tail=1000"},
		Purpose: "see in the access log whether the application sent the error",
		Needs:   source.Permission{Verb: "get", Resource: "pods", Subresource: "log", Namespace: namespace},
	}
}

// editedService returns the site's Service if a change, which may be nil, names no other object of the site.
func (s *Site) editedService(r *views.ReportedChange) (service model.Object, found bool) {
	if r == nil {
		return service, false
	}

	own := slices.DeleteFunc(slices.Clone(r.Causes), func(o views.ChangedObject) bool { return !s.has(changes.ObjectOf(o)) })
	if len(own) == 0 && len(r.Causes) == 1 {
		own = r.Causes // the record lists the site's host
	}
	if len(own) != 1 || own[0].Kind != "Service" {
		return service, false
	}
	return changes.ObjectOf(own[0]), true
}
