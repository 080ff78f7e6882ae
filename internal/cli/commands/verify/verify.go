// Package verify prints the result of the verify command.
package verify

import (
	"fmt"
	"io"
	"slices"
	"strings"

	metatable "k8s.io/apimachinery/pkg/api/meta/table"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint/columns"
)

// Print prints a report in one of display.TableFormats. A table is followed by the findings and notices. Other formats
// write the notices to errOut.
func Print(out, errOut io.Writer, report *source.Report, format string, allNamespaces bool) error {
	if display.IsTable(format) {
		return printTable(out, report, format, allNamespaces)
	}

	var objects []runtime.Object
	for _, c := range report.Checkpoints {
		objects = append(objects, c.View)
	}

	for _, intent := range report.Intents {
		objects = append(objects, intent)
	}

	if err := display.PrintViews(out, objects, format); err != nil {
		return fmt.Errorf("printing the report: %w", err)
	}
	return report.PrintNotices(errOut)
}

// printTable prints the table of kubectl get, followed by the findings of each checkpoint and the notices.
func printTable(out io.Writer, report *source.Report, format string, allNamespaces bool) error {
	checkpoints := slices.Clone(report.Checkpoints)
	slices.SortStableFunc(checkpoints, func(a, b source.Checkpoint) int { return columns.Compare(a.View, b.View) })

	table := &metav1.Table{ColumnDefinitions: slices.Clone(columns.Definitions)}
	namespaces := sets.New[string]()
	for _, c := range checkpoints {
		cells := columns.Cells(c.View, metatable.ConvertToHumanReadableDateType(c.View.CreationTimestamp))
		table.Rows = append(table.Rows, metav1.TableRow{Object: runtime.RawExtension{Object: c.View}, Cells: cells})
		namespaces.Insert(c.View.Namespace)
	}

	if err := display.PrintTable(out, table, format, allNamespaces || len(namespaces) > 1); err != nil {
		return fmt.Errorf("printing the table: %w", err)
	}

	var text strings.Builder
	if len(checkpoints) == 0 {
		text.WriteString("No checkpoints were found.\n")
	}

	writeResult(&text, report, checkpoints)
	_, err := io.WriteString(out, text.String())
	return err
}

// PrintAttested prints the report of an attested export. It has no table, whose state would ignore the attestation.
func PrintAttested(out io.Writer, report *source.Report) error {
	var text strings.Builder
	for _, c := range report.Checkpoints {
		fmt.Fprintf(&text, "%s is %s.\n", display.Printable(source.DisplayName(c.View)), c.Verdict.State)
	}
	writeResult(&text, report, report.Checkpoints)
	_, err := io.WriteString(out, text.String())
	return err
}

// resultTexts explain the exit code. The table does not, because its states also depend on the intent and the leader.
var resultTexts = map[source.Result]string{
	source.ResultVerified: "No damage was found.",
	source.ResultDamaged:  "Damage was found.",
	source.ResultUnknown:  "No damage was found, but verification was incomplete.",
}

// writeResult writes the findings of the checkpoints, the notices and the overall result.
func writeResult(text *strings.Builder, report *source.Report, checkpoints []source.Checkpoint) {
	short := report.TerminalText()
	for i := range checkpoints {
		writeFindings(text, &checkpoints[i], short)
	}

	// The result covers the Secrets that the user may not read.
	unread := describeUnread(checkpoints, report.Input.Live)
	notices := slices.DeleteFunc(slices.Clone(report.Notices), func(n source.Notice) bool {
		return unread != "" && n.UnreadableKind == v1alpha1.KindSecret
	})
	if len(notices) > 0 {
		text.WriteString("\nOther findings:\n")
	}

	for _, n := range notices {
		display.Wrap(text, strings.ToLower(string(n.State)), short(n.Text()))
	}

	fmt.Fprintf(text, "\n%s\n%s", resultTexts[report.Result()], unread)
}

// isUnread reports whether a file is unverified only because the user may not read it, or has not passed it with -f.
func isUnread(state checkpoint.State, cause checkpoint.Cause) bool {
	return state == checkpoint.Unknown && (cause == checkpoint.CauseNotPermitted || cause == checkpoint.CauseNotGiven)
}

// describeUnread sums up the unread files, of which each checkpoint can have hundreds. It returns "" if there are none.
func describeUnread(checkpoints []source.Checkpoint, isLive bool) string {
	kinds := sets.New[string]()
	var files, unread int
	for _, c := range checkpoints {
		for _, a := range c.Verdict.Artifacts {
			files++
			if isUnread(a.State, a.Cause) {
				unread++
				kinds.Insert(a.Kind + "s")
			}
		}
	}

	if unread == 0 {
		return ""
	}

	why := "the input lacks.\nTo check them, add those with -f"
	if isLive {
		why = "you may not read.\nThe API server checks them, and its RetainedCheckpoints show the result"
	}
	return fmt.Sprintf("The configurations and %d of their %d files were checked.\nThe others are in %s that %s.\n",
		files-unread, files, strings.Join(sets.List(kinds), " and "), why)
}

// writeFindings writes the findings of a checkpoint below its name, if it has any.
func writeFindings(text *strings.Builder, c *source.Checkpoint, short func(string) string) {
	promoted := source.ConditionOf(c.View, views.ConditionPromoted)
	isPositionUnknown := promoted.Status == metav1.ConditionUnknown
	findings := slices.DeleteFunc(slices.Clone(c.Verdict.Findings), func(f checkpoint.Finding) bool { return isUnread(f.State, f.Cause) })
	if !isPositionUnknown && len(findings) == 0 {
		return
	}

	fmt.Fprintf(text, "\n%s:\n", display.Printable(source.DisplayName(c.View)))
	if isPositionUnknown {
		display.Wrap(text, "unknown", short(promoted.Reason+": "+promoted.Message))
	}

	for _, f := range findings {
		display.Wrap(text, strings.ToLower(string(f.State)), short(string(f.Reason)+": "+f.Message))
	}
}
