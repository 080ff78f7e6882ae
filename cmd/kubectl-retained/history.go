package main

import (
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/pkg/inspect"
)

const historyHelp = `What each fleet was given to run, newest first: since when, the output's
checksum, how many routes and backends it had, the epoch of the leader, and what
became of it. The last 50 outputs are kept; those that differ only in endpoints
share a line.

  Retained      a proxy ran it, and a checkpoint of it was promoted
  Acknowledged  a proxy ran it
  Refused       proxies refused it, and none ran it
  Replaced      the next one came before its leader saw any proxy answer
  Pending       it is the newest, and no proxy runs it yet

It asks the aggregated API, like list. With -p it shows what each output
changed, where both checkpoints are still there, and needs the role
retained-config-reader.

Exit codes:
  0  printed, whatever it says
  3  wrong usage, or something that cannot be read`

const historyExamples = `  # What ran at 14:05?
  %[1]s history -n edge

  # What changed, of one template, with a pager that shows colours
  %[1]s history web -n edge -p --color=always | less -R

  # From an export
  %[1]s history -f edge.yaml`

func newHistoryCommand(s *source) *cobra.Command {
	var patch bool
	cmd := &cobra.Command{
		Use:     "history [TEMPLATE] [-f FILE|DIR|-]...",
		Short:   "Show what a fleet was given to run, and what became of it",
		Long:    historyHelp,
		Example: historyExamples,
		Args:    cobra.MaximumNArgs(1),

		ValidArgsFunction: s.templates(),
		RunE: func(cmd *cobra.Command, args []string) error {
			which := (*inspect.Cluster).Intents
			if patch {
				which = (*inspect.Cluster).Contents
			}
			report, err := s.list(cmd.Context(), which)
			if err != nil {
				return err
			}
			histories, err := inspect.Histories(cmd.Context(), report, strings.Join(args, ""), patch)
			if err != nil {
				return err
			}
			var text strings.Builder
			if err := inspect.PrintHistories(&text, histories, s.output); err != nil {
				return err
			}
			_, err = io.WriteString(s.Out, s.colour.apply(text.String(), s.Out))
			return err
		},
	}
	cmd.Flags().BoolVarP(&patch, "patch", "p", false, "Show what each output changed.")
	s.colour.addFlag(cmd)
	s.addFlags(cmd, "Show", inspect.ScreenFormats...)
	return cmd
}
