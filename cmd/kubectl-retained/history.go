package main

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli"
)

const historyHelp = `Show the outputs that were deployed to each fleet, newest first. Each line has
the start time, the checksum, the number of routes and backends, the leader's
epoch, and the outcome. The last 50 outputs are kept. Outputs that differ only
in their endpoints share one line.

Outcomes:
  Retained      a proxy ran the output, and its checkpoint was promoted
  Acknowledged  a proxy ran the output
  Refused       proxies rejected the output, and none ran it
  Replaced      a newer output replaced it before any proxy responded
  Pending       this is the newest output, and no proxy runs it yet

Like list, this command uses the aggregated API. With -p, it also shows a diff
between consecutive outputs if both checkpoints still exist. That requires the
retained-config-reader role.

Exit codes:
  0  the history was printed
  3  invalid usage, or the input cannot be read`

const historyExamples = `  # Show which output was deployed at what time
  %[1]s history -n edge

  # Show the changes for one template as a colored diff in a pager
  %[1]s history web -n edge -p --color=always | less -R

  # Read from a file
  %[1]s history -f edge.yaml`

func newHistoryCommand(o *options) *cobra.Command {
	var patch bool
	cmd := &cobra.Command{
		Use:     "history [TEMPLATE] [-f FILE|DIR|-]...",
		Short:   "Show the deployment history of a fleet",
		Long:    historyHelp,
		Example: historyExamples,
		Args:    cobra.MaximumNArgs(1),

		ValidArgsFunction: o.completeTemplates(),
		RunE: func(cmd *cobra.Command, args []string) error {
			query := (*cli.Cluster).Intents
			if patch {
				query = (*cli.Cluster).Contents
			}
			report, err := o.readViews(cmd.Context(), query)
			if err != nil {
				return err
			}
			if err := report.PrintOmissions(o.ErrOut); err != nil {
				return err
			}
			histories, err := cli.Histories(cmd.Context(), report, strings.Join(args, ""), patch)
			if err != nil {
				return err
			}
			var text strings.Builder
			if err := cli.PrintHistories(&text, histories, o.output); err != nil {
				return err
			}
			_, err = io.WriteString(o.Out, o.color.formatDiff(text.String(), o.Out))
			return err
		},
	}
	cmd.Flags().BoolVarP(&patch, "patch", "p", false, "Show the changes in each output as a diff.")
	o.color.addFlag(cmd)
	o.addFlags(cmd, "Show", cli.ScreenFormats...)
	return cmd
}
