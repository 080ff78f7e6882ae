package dryrun

import (
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/ingress/access"
	"github.com/holdfast-project/holdfast/internal/ingress/rows"
	"github.com/holdfast-project/holdfast/internal/render/routing"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
)

// maxSettingLines and maxSettingBytes bound the removed lines that are shown, and the added ones.
const maxSettingLines, maxSettingBytes = 5, 200

// PrintPending prints how the cluster's current inputs would change the routes, their access and the global settings,
// compared with the served checkpoint. For a pinned fleet, that is the effect of resuming.
func PrintPending(ctx context.Context, out io.Writer, cluster *cli.Cluster, namespace, template string) error {
	r := newRun(Request{Cluster: cluster, Namespace: namespace, Template: template, Now: time.Now()})
	_, current, err := r.readCluster(ctx)
	if err != nil {
		return err
	}
	if len(r.report.NotChecked) > 0 {
		return fmt.Errorf("cannot check %s", display.Printable(r.report.NotChecked[0]))
	}
	r.noteUnreadInputs(current.template, current.template)
	pending, err := r.render(ctx, current)
	if err != nil {
		return fmt.Errorf("rendering the cluster's inputs: %s", display.Printable(err.Error()))
	}
	r.report.compareRoutes(r.served, pending.output, onlyBackends)
	r.report.markClosedRoutes(r.served)
	// The dry run uses generated stand-ins for Secrets, so its client CAs always differ from the served ones.
	// Leave them out, or they would look like a change of access.
	before := rows.Maps(r.served.Plan.Maps).WithoutClientCAs()
	after := rows.Maps(pending.output.Plan.Maps).WithoutClientCAs()
	r.report.compareAccess(before, after)
	settings := changedSettings(r.served, pending)

	var text strings.Builder
	if len(r.report.Routes) == 0 {
		text.WriteString("The cluster's current inputs add and remove no routes.\n")
	}
	printSection(&text, "The cluster's current inputs change these routes", r.report.Routes)
	printSection(&text, "Access that may be weakened", r.report.Weakened)
	printSection(&text, "Access that may be tightened", tightenedAccess(before, after))
	if len(settings) == 0 {
		text.WriteString("The global settings and frontends stay the same.\n")
	}
	printSection(&text, "The global settings and frontends would differ from the checkpoint", settings)
	printSection(&text, "No room (after a rollback, these can lose their routes)", pending.refusals(nil, routing.Of(r.served, nil)))
	printSection(&text, "Not checked", r.report.NotChecked)
	printSection(&text, "Assumed", r.report.Assumed)
	_, err = io.WriteString(out, text.String())
	return err
}

// tightenedAccess describes the Ingresses that may refuse requests that they used to admit. It compares in
// reverse, because a change tightens access if undoing it would weaken access.
func tightenedAccess(before, after rows.Maps) (lines []string) {
	for _, w := range access.Compare(after, before, nil).Weakened {
		reversed := weakeningOf(w)
		lines = append(lines, fmt.Sprintf("Ingress %s: %s -> %s", reversed.Ingress, reversed.After, reversed.Before))
	}
	slices.Sort(lines)
	return slices.Compact(lines)
}

// changedSettings returns a few of the lines that differ outside of the generated backends, or nil if none does.
// They are redacted, because a template can copy a Secret into the configuration.
func changedSettings(served *checkpoint.Output, pending *rendering) (lines []string) {
	was := settingsOf(served)
	is := settingsOf(pending.output)
	if slices.Equal(was, is) {
		return nil
	}
	add := func(change Change, all []string, redact func(string) string) {
		for i, line := range all {
			if i == maxSettingLines {
				lines = append(lines, textutil.AndMore(len(all)-i))
				break
			}
			lines = append(lines, fmt.Sprintf("%-7s %s", change, textutil.Truncate(redact(line), maxSettingBytes)))
		}
	}
	add(Removed, subtract(was, is), pending.renderer.Redactor(served))
	add(Added, subtract(is, was), pending.renderer.Redactor(pending.output))
	if len(lines) == 0 {
		return []string{"the order of the lines"}
	}
	return lines
}

// settingsOf returns the directives outside of the generated backends.
func settingsOf(o *checkpoint.Output) (lines []string) {
	rest := string(o.Configuration)
	for _, s := range o.Plan.Sections {
		text := rest[:min(max(s.Length, 0), int64(len(rest)))]
		rest = rest[len(text):]
		if s.Kind == plan.SectionBackend {
			continue
		}
		for line := range strings.Lines(text) {
			line = strings.TrimSpace(line)
			if line != "" && !strings.HasPrefix(line, "#") {
				lines = append(lines, line)
			}
		}
	}
	return lines
}

// subtract returns lines without one occurrence for each item of others.
func subtract(lines, others []string) (rest []string) {
	count := map[string]int{}
	for _, line := range others {
		count[line]++
	}
	for _, line := range lines {
		count[line]--
		if count[line] < 0 {
			rest = append(rest, line)
		}
	}
	return rest
}
