package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/pkg/inspect"
)

const diffHelp = `How do two checkpoints differ? Configuration and files as a unified diff; of
certificates and bundles of authorities only that they changed.

A checkpoint is named by its name or the beginning of its checksum, and one that
is damaged is refused. Needs the role retained-config-reader.

Coloured on a terminal, unless NO_COLOR is set; for a pager that shows colours,
say --color=always. Elsewhere the output is a patch as it is.

Exit codes:
  0  nothing differs
  1  something does
  3  wrong usage, or a checkpoint that cannot be read or verified`

const diffExamples = `  # What would a recovery undo? The newest against the one before
  %[1]s diff -n edge 4e61de13 c37ac098

  # From an export, with a pager that shows colours
  %[1]s diff -f edge.yaml 4e61de13 c37ac098 --color=always | less -R`

const configHelp = `The configuration of a checkpoint, or another file of it by its path, after
everything about the checkpoint was verified. Certificates and bundles of
authorities are never shown.

Reads the stored objects, or asks the aggregated API for those who may not read
them and have the role retained-config-reader.`

const configExamples = `  # The configuration
  %[1]s config -n edge 4e61de13

  # A map
  %[1]s config -n edge 4e61de13 --path maps/hosts.map`

func newDiffCommand(s *source) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "diff FROM TO [-f FILE|DIR|-]...",
		Short:   "Show how two checkpoints differ",
		Long:    diffHelp,
		Example: diffExamples,
		Args:    cobra.ExactArgs(2),

		ValidArgsFunction: s.checkpoints(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := s.read(cmd.Context(), false, (*inspect.Cluster).Contents)
			if err != nil {
				return err
			}
			from, err := report.Restore(cmd.Context(), args[0])
			if err != nil {
				return err
			}
			to, err := report.Restore(cmd.Context(), args[1])
			if err != nil {
				return err
			}
			text := inspect.Diff(from, to)
			if text != "" {
				*s.code = 1
			}
			_, err = io.WriteString(s.Out, s.colour.apply(text, s.Out))
			return err
		},
	}
	s.colour.addFlag(cmd)
	s.addFlags(cmd, "Look in")
	return cmd
}

func newConfigCommand(s *source) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:     "config CHECKPOINT [-f FILE|DIR|-]...",
		Short:   "Print a checkpoint's configuration, or another file of it",
		Long:    configHelp,
		Example: configExamples,
		Args:    cobra.ExactArgs(1),

		ValidArgsFunction: s.checkpoints(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := s.read(cmd.Context(), false, (*inspect.Cluster).Configurations)
			if err != nil {
				return err
			}
			text, err := report.Text(cmd.Context(), args[0], path)
			if err != nil {
				return err
			}
			_, err = s.Out.Write(text)
			return err
		},
	}
	cmd.Flags().StringVar(&path, "path", "", "Path of a file in place of the configuration.")
	s.addFlags(cmd, "Look in")
	return cmd
}
