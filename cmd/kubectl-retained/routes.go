package main

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/routelist"
	"github.com/holdfast-project/holdfast/internal/routes/model"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const routesHelp = `List what is served for each Ingress and each route of the Gateway API, who can
reach it, and when its first certificate expires. The HTTPRoute shop is shown as
httproute:shop. NAME can have that form too, and otherwise selects all kinds.

With the namespace of a fleet, the command lists all routes of that fleet.
This requires the retained-auditor role there, or the retained-viewer role in
all namespaces. With any other namespace, it lists the routes in it.

The command reads the views of the aggregated API. If it cannot, or
with -f for a backup or an export, it computes them from the checkpoints. Then
an edit is shown as Pending only if the leader reports it as held or waiting.
While the fleet is pinned, blocked or without a leader, such a list shows what
is served, and counts as incomplete.

Exit codes:
  0  the list is complete
  2  the list may be incomplete, and a warning says why
  3  invalid usage, or the input cannot be read`

const routesExamples = `  # List the routes whose certificates expire within 30 days
  %[1]s routes -n edge --expires-within 30d

  # List what may be public in all fleets
  %[1]s routes -A --public

  # Show the routes and problems that a backup contains
  %[1]s routes -f edge.yaml -o yaml`

func newRoutesCommand(o *options) *cobra.Command {
	var within time.Duration
	var public bool
	cmd := &cobra.Command{
		Use:     "routes [NAME] [-f FILE|DIR|-]...",
		Short:   "List the state, access and certificate of each Ingress and route",
		Long:    routesHelp,
		Example: routesExamples,
		Args:    cobra.MaximumNArgs(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := o.readViews(cmd.Context(), (*cli.Cluster).Served)
			if err != nil {
				return err
			}

			all, incompleteErr := routelist.Of(report)
			if len(args) > 0 {
				all = slices.DeleteFunc(all, func(v *views.ServedRoute) bool { return !model.ParseRowName(v.Namespace, v.Name).HasName(args[0]) })
				if len(all) == 0 {
					incompleteErr = cmp.Or(incompleteErr, fmt.Errorf("no fleet reports an Ingress or a route named %q; check its class or parents, and run the status command to see whether changes wait", args[0]))
				}
			}
			if public {
				all = slices.DeleteFunc(all, func(v *views.ServedRoute) bool { return !routelist.MayBePublic(v) })
			}

			now := time.Now()
			if cmd.Flag("expires-within").Changed {
				all = slices.DeleteFunc(all, func(v *views.ServedRoute) bool { return !routelist.MayExpireBy(v, now.Add(within)) })
			}
			if len(all) == 0 && incompleteErr != nil && display.IsTable(o.output) {
				_, err = fmt.Fprintln(o.Out, "The result is UNKNOWN.")
			} else {
				err = routelist.Print(o.Out, all, o.output, now)
			}

			o.warnIfIncomplete(incompleteErr)
			return err
		},
	}
	cmd.Flags().Var((*durationValue)(&within), "expires-within", "List only routes with a certificate that expires within this time, or whose expiry is unknown.")
	cmd.Flags().BoolVar(&public, "public", false, "List only routes whose access is Public or Unknown.")
	o.addFlags(cmd, "List", display.TableFormats...)
	return cmd
}
