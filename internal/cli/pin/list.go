package pin

import (
	"context"
	"fmt"
	"path"
	"strings"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/history"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// List prints the checkpoints to which the fleet can return, newest first.
func (c *Command) List(ctx context.Context) error {
	f, err := c.readWithCheckpoints(ctx)
	if err != nil {
		return err
	}
	all := f.promoted()
	if len(all) == 0 {
		c.printf("%s has no checkpoints.", f)
		return nil
	}
	table := tabwriter.NewWriter(c.Out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "ID\tROUTES\tSTATE\tREPLACED\tNEXT CHANGE")
	for _, v := range all {
		replaced := "-"
		if at := v.Status.ReplacedAt; at != nil {
			replaced = fmt.Sprintf("%sZ (%s ago)", at.UTC().Format(time.TimeOnly), duration.HumanDuration(max(0, f.now().Sub(at.Time))))
		}
		next := describeChangeAfter(f.report.Leases[f.intent].Intent.History, v.Status.Checksum)
		fmt.Fprintf(table, "%s\t%d\t%s\t%s\t%s\n", f.report.ID(v.Name), v.Status.Routes, stateOf(f, v), replaced, display.Printable(next))
	}
	fmt.Fprintf(table, "\nAdd the ID of the checkpoint that was replaced when the problem began, or pass that time as --before.\n")
	return table.Flush()
}

func stateOf(f *fleet, v *views.RetainedCheckpoint) string {
	switch {
	case checkUsable(v) != nil:
		return "Unusable"
	case v.Status.Pinned:
		return "Pinned"
	case f.isIntended(v):
		return "Current"
	}
	return "Earlier"
}

// describeChangeAfter describes the change that last replaced an output. It returns "" if the history does not have it.
// The history is sorted newest first, so that change belongs to the entry before the match.
func describeChangeAfter(entries fencing.History, checksum string) string {
	var next *fencing.Change
	for _, e := range entries {
		if e.Outcome == fencing.OutcomeRecovery {
			continue
		}
		if e.Checksum == checksum {
			if history.EndsRollback(e.Change, next) {
				return "resume"
			}
			return describeCauses(next)
		}
		next = e.Change
	}
	return ""
}

func describeCauses(change *fencing.Change) string {
	if change == nil || len(change.Causes) == 0 {
		return ""
	}
	first := change.Causes[0]
	if first.Kind == fencing.KindPinned {
		return "rollback to " + first.Name
	}
	text := strings.ToLower(first.Kind) + " " + path.Join(first.Namespace, first.Name)
	if first.Deleted {
		text += " (deleted)"
	}
	return textutil.PartialList([]string{text}, 1, len(change.Causes)+change.OmittedCauses)
}
