package history

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	apierrors "k8s.io/apimachinery/pkg/api/errors"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const (
	// teamRowFormat takes the time and the type. The details follow in the column teamIndent.
	teamRowFormat = "%-20s  %-8s"
	teamIndent    = 34
)

// ErrNoSites means that no fleet serves or has served an object of the namespace, as far as the logs show.
var ErrNoSites = errors.New("has no site with a history")

// ReadTeam returns the history of the selected namespace, or that of each of a site's Ingresses and routes. It returns an
// error if no fleet serves or has served any of them.
func ReadTeam(ctx context.Context, c *source.Cluster, selector site.Selector) ([]*views.RouteHistory, error) {
	namespace := cmp.Or(selector.Namespace, c.Namespace)
	names, err := routeNames(ctx, c, namespace, selector)
	if err != nil {
		return nil, err
	}

	var histories []*views.RouteHistory
	for _, name := range names {
		h, err := c.RouteHistory(ctx, namespace, name)
		if apierrors.IsNotFound(err) {
			return nil, fmt.Errorf("%w; check its name, and that the API server has both ServedRoutes and a change log", err)
		}
		if err != nil {
			return nil, err
		}
		if len(h.Changes)+len(h.Gaps) > 0 {
			histories = append(histories, h)
		}
	}

	switch {
	case len(histories) > 0:
		return histories, nil
	case selector.IsZero():
		return nil, fmt.Errorf("namespace %s %w", namespace, ErrNoSites)
	}
	return nil, fmt.Errorf("namespace %s has no history of %s; omit --site to see deleted sites too", namespace, display.Printable(selector.String()))
}

// routeNames returns the names of a site's ServedRoutes. A deleted object is found only by its name.
func routeNames(ctx context.Context, c *source.Cluster, namespace string, selector site.Selector) (names []string, err error) {
	if selector.IsZero() {
		return []string{views.AllRoutes}, nil
	}

	// A Role can grant the history of single objects, without the list.
	all, err := c.RoutesIn(ctx, namespace)
	mayUseNameAlone := selector.Name != "" && apierrors.IsForbidden(err)
	if err != nil && !mayUseNameAlone {
		return nil, err
	}

	found, _ := site.Select(all, selector)
	for _, v := range found {
		names = append(names, v.Name)
	}

	if len(names) == 0 && selector.Name != "" {
		return []string{selector.Name}, nil
	}
	return names, nil
}

// PrintTeam prints histories, newest first, and says when the sites last changed. It ignores Patch and Site.
func PrintTeam(out, notes io.Writer, histories []*views.RouteHistory, o Options) error {
	var objects []runtime.Object
	var text strings.Builder
	for _, h := range histories {
		shown := o.selectFrom(h)
		objects = append(objects, shown)
		if len(shown.Changes)+len(shown.Gaps) > 0 {
			printTeamRows(&text, shown)
		}
		if !o.Weakened {
			text.WriteString(lastChange(h))
		}
	}

	if o.Format == "json" {
		return display.PrintViews(out, objects, o.Format)
	}
	if text.Len() == 0 {
		fmt.Fprint(notes, changes.NoRecordsText)
	}

	_, err := io.WriteString(out, text.String())
	return err
}

// selectFrom returns the part of a history that the options select.
func (o *Options) selectFrom(all *views.RouteHistory) *views.RouteHistory {
	isOutside := func(from, to time.Time) bool {
		return to.Before(o.Since.Truncate(time.Second)) || !o.Until.IsZero() && from.After(o.Until)
	}

	h := all.DeepCopy()
	h.Gaps = slices.DeleteFunc(h.Gaps, func(g views.RouteHistoryGap) bool { return isOutside(g.From.Time, g.To.Time) })
	h.Changes = slices.DeleteFunc(h.Changes, func(c views.RouteChange) bool {
		return isOutside(c.Time.Time, c.Time.Time) || o.Weakened && len(c.Weakened) == 0
	})
	return h
}

// teamRow is a change or a gap.
type teamRow struct {
	at      time.Time
	kind    views.ChangeType
	details []string
}

func printTeamRows(text *strings.Builder, h *views.RouteHistory) {
	var rows []teamRow
	for _, g := range h.Gaps {
		row := teamRow{at: g.To.Time, kind: views.ChangeGap, details: []string{g.Reason + ": " + g.Message}}
		if !g.From.Equal(&g.To) {
			row.details = append(row.details, "since "+display.FormatTime(g.From.Time))
		}

		rows = append(rows, row)
	}

	hasSeveralFleets := slices.ContainsFunc(h.Changes, func(c views.RouteChange) bool { return c.Fleet != h.Changes[0].Fleet })
	for i := range h.Changes {
		row := rowOf(h.Namespace, &h.Changes[i])
		if hasSeveralFleets {
			row.details = append(row.details, "fleet: "+h.Changes[i].Fleet)
		}

		rows = append(rows, row)
	}

	slices.SortStableFunc(rows, func(a, b teamRow) int { return b.at.Compare(a.at) })
	fmt.Fprintf(text, "%s\n  "+teamRowFormat+"  DETAILS\n", subjectOf(h), "TIME", "TYPE")
	for _, row := range rows {
		label := fmt.Sprintf(teamRowFormat, display.FormatTime(row.at), row.kind)
		for _, line := range row.details {
			display.WrapAt(text, teamIndent, label, display.Printable(line))
			label = ""
		}
	}
}

// rowOf describes a change in the words of the fleet's log.
func rowOf(namespace string, c *views.RouteChange) teamRow {
	s := &views.ChangeRecordStatus{Change: views.Change{
		Type:     views.ChangeDeployed,
		Outcome:  c.Outcome,
		Reported: &views.ReportedChange{Time: c.Time, Namespace: namespace, Causes: c.Causes, Weakened: c.Weakened},
	}}
	if len(c.Weakened) > 0 {
		s.Type = views.ChangeWeakened
	}
	return teamRow{at: c.Time.Time, kind: s.Type, details: changes.RecordDetails(withoutAuditDetails(s), nil, nil)}
}

// subjectOf returns a text such as "Namespace web" or "Ingress web/shop".
func subjectOf(h *views.RouteHistory) string {
	if h.Name == views.AllRoutes {
		return display.Printable("Namespace " + h.Namespace)
	}
	return display.Printable(model.ParseRowName(h.Namespace, h.Name).String())
}

// lastChange says when a history's sites last changed, and whether a gap could hide a later change.
func lastChange(h *views.RouteHistory) string {
	newest := slices.IndexFunc(h.Changes, func(c views.RouteChange) bool { return c.Outcome != views.OutcomeRefused })
	if newest < 0 {
		return fmt.Sprintf("%s has no recorded change that took effect.\n", subjectOf(h))
	}

	at := h.Changes[newest].Time.Time
	text := fmt.Sprintf("%s last changed at %s.\n", subjectOf(h), display.FormatTime(at))
	if slices.ContainsFunc(h.Gaps, func(g views.RouteHistoryGap) bool { return g.To.After(at) }) {
		text += "A later change may be missing, because the history has a gap after that.\n"
	}
	return text
}
