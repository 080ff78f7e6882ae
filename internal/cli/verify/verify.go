// Package verify prints the result of the verify command.
package verify

import (
	"fmt"
	"io"
	"strings"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// Formats are the output formats of Print.
var Formats = []string{"table", "json", "yaml", "name"}

// Print prints a report. The table format includes the notices. Other formats write them to errOut.
func Print(out, errOut io.Writer, report *cli.Report, format string) error {
	if format == "table" {
		return printVerdicts(out, report)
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

// printVerdicts prints each checkpoint with its findings, followed by the notices.
func printVerdicts(out io.Writer, report *cli.Report) error {
	var text strings.Builder
	short := report.TerminalText()
	for i := range report.Checkpoints {
		c := &report.Checkpoints[i]
		v := c.View
		acknowledged := "acknowledged"
		position := string(c.View.Status.Position)
		promoted := cli.ConditionOf(c.View, views.ConditionPromoted)
		if promoted.Status == metav1.ConditionUnknown {
			position = "position unknown"
		}
		if !c.Verdict.Acknowledged {
			acknowledged = "NOT ACKNOWLEDGED by any pod"
		}
		fmt.Fprintf(&text, "%s/%s %s    %s: %s, %s\n", display.Printable(v.Namespace), display.Printable(v.Status.Template.Name),
			display.Printable(checkpoint.ShortID(v.Status.Checksum)), position, c.Verdict.State, acknowledged)
		if promoted.Status == metav1.ConditionUnknown {
			display.Wrap(&text, "unknown", short(promoted.Reason+": "+promoted.Message))
		}
		for _, f := range c.Verdict.Findings {
			display.Wrap(&text, strings.ToLower(string(f.State)), short(string(f.Reason)+": "+f.Message))
		}
	}
	for _, n := range report.Notices {
		display.Wrap(&text, strings.ToLower(string(n.State)), short(n.Text()))
	}
	_, err := io.WriteString(out, text.String())
	return err
}
