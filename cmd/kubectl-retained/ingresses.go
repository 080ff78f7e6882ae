package main

import (
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/ingresses"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const ingressesHelp = `List what is served for each Ingress, who can reach it, and when its first
certificate expires.

The command reads the ServedIngresses of the aggregated API. If that is
unavailable, or with -f for a backup or an export, it computes them from the
checkpoints. Then -n selects the namespace of the fleet, and no edit is shown as
Pending.

Exit codes:
  0  the list was printed
  2  the list omits a fleet whose checkpoint cannot be read or verified
  3  invalid usage, or the input cannot be read`

const ingressesExamples = `  # List the Ingresses whose certificates expire within 30 days
  %[1]s ingresses -A --expires-within 720h

  # Show the routes and problems that a backup contains
  %[1]s ingresses -f edge.yaml -o yaml`

func newIngressesCommand(o *options) *cobra.Command {
	var within time.Duration
	cmd := &cobra.Command{
		Use:     "ingresses [-f FILE|DIR|-]...",
		Short:   "List the state, access and certificate of each Ingress",
		Long:    ingressesHelp,
		Example: ingressesExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			report, err := o.readViews(cmd.Context(), (*cli.Cluster).Ingresses)
			if err != nil {
				return err
			}
			all, omitted := ingresses.Of(report)
			now := time.Now()
			if cmd.Flag("expires-within").Changed {
				all = slices.DeleteFunc(all, func(v *views.ServedIngress) bool { return !ingresses.MayExpireBy(v, now.Add(within)) })
			}
			err = ingresses.Print(o.Out, all, o.output, now)
			if err == nil && omitted != nil {
				*o.exitCode = int(cli.ResultUnknown)
				_, err = fmt.Fprintf(o.ErrOut, "Warning: the list is incomplete: %v\n", omitted)
			}
			return err
		},
	}
	cmd.Flags().DurationVar(&within, "expires-within", 0, "List only Ingresses with a certificate that expires within this time, or whose expiry is unknown.")
	o.addFlags(cmd, "List", display.TableFormats...)
	return cmd
}
