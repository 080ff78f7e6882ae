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

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint/columns"
)

// Print prints a report in one of display.TableFormats. A table is followed by the findings and notices. Other formats
// write the notices to errOut.
func Print(out, errOut io.Writer, report *cli.Report, format string, allNamespaces bool) error {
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
func printTable(out io.Writer, report *cli.Report, format string, allNamespaces bool) error {
	checkpoints := slices.Clone(report.Checkpoints)
	slices.SortStableFunc(checkpoints, func(a, b cli.Checkpoint) int { return columns.Compare(a.View, b.View) })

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
func PrintAttested(out io.Writer, report *cli.Report) error {
	var text strings.Builder
	for _, c := range report.Checkpoints {
		fmt.Fprintf(&text, "%s is %s.\n", display.Printable(cli.DisplayName(c.View)), c.Verdict.State)
	}
	writeResult(&text, report, report.Checkpoints)
	_, err := io.WriteString(out, text.String())
	return err
}

// resultTexts explain the exit code. The table does not, because its states also depend on the intent and the leader.
var resultTexts = map[cli.Result]string{
	cli.ResultVerified: "No damage was found.",
	cli.ResultDamaged:  "Damage was found.",
	cli.ResultUnknown:  "No damage was found, but verification was incomplete.",
}

// writeResult writes the findings of the checkpoints, the notices and the overall result.
func writeResult(text *strings.Builder, report *cli.Report, checkpoints []cli.Checkpoint) {
	short := report.TerminalText()
	for i := range checkpoints {
		writeFindings(text, &checkpoints[i], short)
	}

	if len(report.Notices) > 0 {
		text.WriteString("\nOther findings:\n")
	}

	for _, n := range report.Notices {
		display.Wrap(text, strings.ToLower(string(n.State)), short(n.Text()))
	}

	fmt.Fprintf(text, "\n%s\n", resultTexts[report.Result()])
}

// writeFindings writes the findings of a checkpoint below its name, if it has any.
func writeFindings(text *strings.Builder, c *cli.Checkpoint, short func(string) string) {
	promoted := cli.ConditionOf(c.View, views.ConditionPromoted)
	isPositionUnknown := promoted.Status == metav1.ConditionUnknown
	if !isPositionUnknown && len(c.Verdict.Findings) == 0 {
		return
	}

	fmt.Fprintf(text, "\n%s:\n", display.Printable(cli.DisplayName(c.View)))
	if isPositionUnknown {
		display.Wrap(text, "unknown", short(promoted.Reason+": "+promoted.Message))
	}

	for _, f := range c.Verdict.Findings {
		display.Wrap(text, strings.ToLower(string(f.State)), short(string(f.Reason)+": "+f.Message))
	}
}
