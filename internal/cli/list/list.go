// Package list prints checkpoints with the columns of the aggregated API, for the list command.
package list

import (
	"fmt"
	"io"
	"slices"

	metatable "k8s.io/apimachinery/pkg/api/meta/table"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/pkg/registry/retainedcheckpoint/columns"
)

// Print prints the checkpoints in one of display.TableFormats. Notices go to errOut.
func Print(out, errOut io.Writer, report *cli.Report, format string, withNamespace bool) error {
	table := &metav1.Table{ColumnDefinitions: slices.Clone(columns.Definitions)}
	for _, c := range report.Checkpoints {
		cells := columns.Cells(c.View, metatable.ConvertToHumanReadableDateType(c.View.CreationTimestamp))
		table.Rows = append(table.Rows, metav1.TableRow{Object: runtime.RawExtension{Object: c.View}, Cells: cells})
	}
	if len(table.Rows) == 0 && display.IsTable(format) {
		fmt.Fprintln(errOut, "No checkpoints found.")
	} else if err := display.PrintTable(out, table, format, withNamespace); err != nil {
		return fmt.Errorf("printing the list: %w", err)
	}
	return report.PrintNotices(errOut)
}
