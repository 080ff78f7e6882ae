package main

import (
	"io"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli"
)

const diffHelp = `Show a unified diff of the configuration and files of two checkpoints. For
certificates and CA bundles, only the fact that they changed is shown.

Specify each checkpoint by its name, its stored name or a prefix of its
checksum. Damaged checkpoints are rejected. Requires the retained-config-reader
role.

Output to a terminal is colored unless NO_COLOR is set. Use --color=always with
a pager. Redirected output is a plain patch.

Exit codes:
  0  the checkpoints are identical
  1  the checkpoints differ
  3  invalid usage, or a checkpoint cannot be read or verified`

const diffExamples = `  # Compare two checkpoints by checksum prefix
  %[1]s diff -n edge 4e61de13 c37ac098

  # Read from a file and show the colored diff in a pager
  %[1]s diff -f edge.yaml 4e61de13 c37ac098 --color=always | less -R`

const configHelp = `Verify a checkpoint and print its HAProxy configuration, or the file selected
with --path. Certificates, private keys and CA bundles are never printed.

The command reads the stored objects. If you cannot read them, it uses the
aggregated API instead, which requires the retained-config-reader role.

Exit codes:
  0  the file was printed
  3  invalid usage, or the checkpoint or file cannot be read or verified`

const configExamples = `  # Print the HAProxy configuration
  %[1]s config -n edge 4e61de13

  # Print a map file
  %[1]s config -n edge 4e61de13 --path maps/hosts.map`

func newDiffCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "diff FROM TO [-f FILE|DIR|-]...",
		Short:   "Show the differences between two checkpoints",
		Long:    diffHelp,
		Example: diffExamples,
		Args:    cobra.ExactArgs(2),

		ValidArgsFunction: o.completeCheckpoints(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := o.readContents(cmd.Context())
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
			text := cli.Diff(from, to)
			if text != "" {
				*o.exitCode = 1
			}
			_, err = io.WriteString(o.Out, o.color.formatDiff(text, o.Out))
			return err
		},
	}
	o.color.addFlag(cmd)
	o.addFlags(cmd, "Search")
	return cmd
}

func newConfigCommand(o *options) *cobra.Command {
	var path string
	cmd := &cobra.Command{
		Use:     "config CHECKPOINT [-f FILE|DIR|-]...",
		Short:   "Print a checkpoint's configuration or one of its files",
		Long:    configHelp,
		Example: configExamples,
		Args:    cobra.ExactArgs(1),

		ValidArgsFunction: o.completeCheckpoints(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := o.readContents(cmd.Context())
			if err != nil {
				return err
			}
			text, err := report.FileContent(cmd.Context(), args[0], path)
			if err != nil {
				return err
			}
			_, err = o.Out.Write(text)
			return err
		},
	}
	cmd.Flags().StringVar(&path, "path", "", "Print the file at this path instead of the configuration.")
	o.addFlags(cmd, "Search")
	return cmd
}
