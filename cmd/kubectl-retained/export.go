package main

import (
	"errors"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/component-base/version"

	"github.com/holdfast-project/holdfast/internal/cli"
)

const exportHelp = `Export a checkpoint to a directory, or to an archive if the name ends in .tar.
The export contains the stored objects, the configuration and files as the
proxies had them, and a manifest that records the verification result and lists
everything that was left out.

You can verify an export without a cluster by running verify -f DIRECTORY. A
damaged checkpoint can be exported too, but its damaged files are not extracted.

Certificates, private keys and CA bundles are only included with --with-secrets,
which requires permission to read those Secrets. Only you can read the exported
files, because a configuration can contain passwords. Existing files are never
overwritten, and an interrupted export leaves nothing behind.

Exit codes:
  0  exported, and the checkpoint is verified
  1  exported, but the checkpoint is damaged
  2  exported, but verification was incomplete
  3  the export failed`

const exportExamples = `  # Create an archive without private keys, for example for a support ticket
  %[1]s export 4e61de13 -n edge -o checkpoint.tar

  # Include private keys, to keep a copy outside the cluster
  %[1]s export 4e61de13 -n edge --with-secrets -o checkpoint

  # Verify the export without a cluster
  %[1]s verify -f checkpoint`

func newExportCommand(o *options) *cobra.Command {
	settings := cli.ExportSettings{Version: "kubectl-retained " + version.Get().GitVersion}
	var to string
	cmd := &cobra.Command{
		Use:     "export CHECKPOINT -o DIR|FILE.tar [-f FILE|DIR|-]...",
		Short:   "Export a checkpoint to a directory or tar archive",
		Long:    exportHelp,
		Example: exportExamples,
		Args:    cobra.ExactArgs(1),

		ValidArgsFunction: o.completeCheckpoints(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if to == "" {
				return errors.New("-o is required: specify a directory or a .tar file")
			}
			report, err := o.read(cmd.Context(), (*cli.Cluster).Verify)
			if err != nil {
				return err
			}
			// Handle signals so that an interrupted export is cleaned up.
			ctx, stop := signalContext(cmd.Context())
			defer stop()
			settings.Checkpoint = args[0]
			settings.Now = time.Now()
			export, err := cli.NewExport(report, settings)
			if err != nil {
				return err
			}
			if err := export.Write(ctx, to); err != nil {
				return err
			}
			*o.exitCode = int(export.Result())
			return export.PrintSummary(o.Out, o.ErrOut, to)
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&to, "output", "o", "", "Directory to create, or archive if the name ends in .tar. The path must not exist.")
	flags.BoolVar(&settings.Secrets, "with-secrets", false, "Include certificates, private keys and CA bundles.")
	o.addFlags(cmd, "Search")
	return cmd
}
