// Package routelist filters and prints ServedRoutes, for the routes command.
package routelist

import (
	"fmt"
	"io"
	"slices"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/runtime"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/views/served"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/registry/servedroute/columns"
)

// MayBePublic reports whether the access of an object is Public or Unknown.
func MayBePublic(v *views.ServedRoute) bool {
	return v.Status.Access == views.AccessPublic || v.Status.Access == views.AccessUnknown
}

// MayExpireBy reports whether an object has a certificate that expires by a time, or whose expiry is unknown.
//
// The dates are those of the checkpoint, so a certificate that was replaced since is not seen.
func MayExpireBy(v *views.ServedRoute, t time.Time) bool {
	if v.Status.State == views.RouteUnknown {
		return true
	}
	if expiry := v.Status.CertificateNotAfter; expiry != nil && !expiry.After(t) {
		return true
	}
	return slices.ContainsFunc(v.Status.Fleets, func(f views.RouteFleet) bool {
		return f.State == views.RouteUnknown ||
			slices.ContainsFunc(f.Problems, func(p views.RouteProblem) bool { return p.Reason == served.CertificateUnread.Reason })
	})
}

// Print prints ServedRoutes in one of display.TableFormats. The table is that of the aggregated API, but always shows the hosts.
//
// In a blocked or pinned fleet, they show what is served, and not what resuming would open. Only the edits that the leader
// reports as held or waiting are marked. The command then warns, and exits with 2.
func Print(out io.Writer, all []*views.ServedRoute, format string, now time.Time) error {
	return printWithout(out, all, format, now)
}

// printWithout is like Print, but omits the named columns.
func printWithout(out io.Writer, all []*views.ServedRoute, format string, now time.Time, omitted ...string) error {
	if len(all) == 0 && display.IsTable(format) {
		_, err := fmt.Fprintln(out, "No Ingresses or routes found.")
		return err
	}

	table := &metav1.Table{}
	for _, column := range columns.Definitions {
		if column.Name == "Hosts" {
			column.Priority = 0
		}
		if !slices.Contains(omitted, column.Name) {
			table.ColumnDefinitions = append(table.ColumnDefinitions, column)
		}
	}

	for _, v := range all {
		row := metav1.TableRow{Object: runtime.RawExtension{Object: v}}
		for i, cell := range columns.Cells(v, now) {
			if !slices.Contains(omitted, columns.Definitions[i].Name) {
				row.Cells = append(row.Cells, cell)
			}
		}

		table.Rows = append(table.Rows, row)
	}
	return display.PrintTable(out, table, format, true)
}
