package pin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"text/tabwriter"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/util/duration"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/util/textutil"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint/columns"
)

// List prints the checkpoints to which the fleet can return, newest first. The table has the columns of kubectl get,
// but compares each row with the row below, so that CHANGE includes the changes of pruned checkpoints.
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

	changes := f.describeChanges(ctx, all)
	table := tabwriter.NewWriter(c.Out, 0, 0, 3, ' ', 0)
	fmt.Fprintln(table, "NAME\tSTATE\tROUTES\tCHANGE\tREPLACED\tREASON\tAGE")
	for i, v := range all {
		if hasAPI {
			v = c.withSecretsVerified(ctx, v)
		}

		state := display.Printable(columns.State(v))
		change := display.Printable(changes[i])
		reason := display.Printable(v.Status.Reason)
		fmt.Fprintf(table, "%s\t%s\t%d\t%s\t%s\t%s\t%s\n",
			v.Name, state, v.Status.Routes, change, f.ageAndClock(v.Status.ReplacedAt), reason, f.ageAndClock(&v.CreationTimestamp))
	}

	fmt.Fprintln(table, "\nFind the lowest row of the incident whose CHANGE names the site, and pass the name of the row below it.")
	fmt.Fprintln(table, "A long CHANGE may omit the site. The cause may also be a Service, which a rollback cannot repair.")
	fmt.Fprintln(table, "To list the site's changes, run:", c.Cluster.Kubectl.Command("retained", "history", "-n", f.intent.Namespace, "--site", "HOST"))
	return table.Flush()
}

// ageAndClock returns a cell such as "12m (14:02:11Z)". at may be nil.
func (f *fleet) ageAndClock(at *metav1.Time) string {
	if at.IsZero() {
		return "-"
	}
	return fmt.Sprintf("%s (%sZ)", duration.HumanDuration(max(0, f.now().Sub(at.Time))), at.UTC().Format(time.TimeOnly))
}

// describeChanges says for each checkpoint how it differs from the next one in the list. The last one gets "-".
func (f *fleet) describeChanges(ctx context.Context, newestFirst []*views.RetainedCheckpoint) (changes []string) {
	var newer *compare.Side
	for i, v := range newestFirst {
		var side *compare.Side
		if restored, err := content.Restore(ctx, f.report, v.Name); err == nil { // otherwise the other rows are still useful
			side = compare.Of(restored)
		}

		if i > 0 {
			changes = append(changes, describeDifference(side, newer))
		}
		newer = side
	}
	return append(changes, "-")
}

// maxChangeBytes bounds the column CHANGE, because a change of the fleet's defaults can affect every object.
const maxChangeBytes = 60

// describeDifference names the objects that differ between two checkpoints. A checkpoint that cannot be read is nil.
func describeDifference(older, newer *compare.Side) string {
	if older == nil || newer == nil {
		return "not compared"
	}
	names, fleetDiffers := compare.Objects(older, newer)
	if fleetDiffers {
		names = slices.Insert(names, 0, "fleet settings or files")
	}
	return cmp.Or(fitNames(names), "no route changed")
}

// fitNames lists as many names as fit into maxChangeBytes, and counts the others. It shortens the first name if necessary.
func fitNames(names []string) string {
	for count := min(len(names), maxChangeBytes); count > 0; count-- {
		text := textutil.List(names, count)
		if len(text) <= maxChangeBytes {
			return text
		}
		if count == 1 {
			others := text[len(names[0]):]
			return textutil.Truncate(names[0], maxChangeBytes-len(others)) + others
		}
	}
	return ""
}
