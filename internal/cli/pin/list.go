package pin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"text/tabwriter"
	"time"

	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/content"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint/columns"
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

	hasAPI := c.Cluster.ProbeAggregatedAPI(ctx) == nil // otherwise each row would wait for a timeout
	if hasAPI {
		f.report.CertificateSource = c.Cluster
	}

	table := tabwriter.NewWriter(c.Out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "NAME\tSTATE\tROUTES\tREPLACED\tREASON\tNEXT CHANGE")
	var newer *content.Restored
	for i, v := range all {
		replaced := "-"
		if at := v.Status.ReplacedAt; at != nil {
			replaced = fmt.Sprintf("%sZ (%s ago)", at.UTC().Format(time.TimeOnly), duration.HumanDuration(max(0, f.now().Sub(at.Time))))
		}

		restored, err := content.Restore(ctx, f.report, v.Name)
		if err != nil {
			restored = nil // the other rows are still useful
		}

		next := "-"
		if i > 0 {
			next = describeDifference(restored, newer)
		}

		newer = restored

		if hasAPI {
			v = c.withSecretsVerified(ctx, v)
		}

		state := display.Printable(columns.State(v))
		reason := display.Printable(v.Status.Reason)
		fmt.Fprintf(table, "%s\t%s\t%d\t%s\t%s\t%s\n", v.Name, state, v.Status.Routes, replaced, reason, display.Printable(next))
	}

	fmt.Fprintf(table, "\nPass the name of the checkpoint that was replaced when the problem began, or that time as --before.\n")
	return table.Flush()
}

// maxNamedObjects bounds a row, because a change of the fleet's defaults can affect every object.
const maxNamedObjects = 10

// describeDifference names the objects that differ between two checkpoints. A checkpoint that cannot be read is nil.
func describeDifference(older, newer *content.Restored) string {
	if older == nil || newer == nil {
		return "not compared"
	}
	names, fleetDiffers := compare.Objects(compare.Of(older), compare.Of(newer))
	if fleetDiffers {
		names = slices.Insert(names, 0, "fleet settings or files")
	}
	return cmp.Or(textutil.List(names, maxNamedObjects), "no route changed")
}
