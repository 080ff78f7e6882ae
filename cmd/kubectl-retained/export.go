package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/commands/export"
	"github.com/holdfast-project/holdfast/internal/cli/source"
)

const exportHelp = `Export a checkpoint to a directory, or to an archive if the name ends in .tar,
.tar.gz or .tgz. Other formats and standard output are refused.

The export contains the stored objects, the configuration and files as the
proxies had them, and a manifest that lists everything that was omitted. An
export from a cluster also has an attestation, in which the API server signs the
result of its verification, the time and the digest of the export. The addresses
of your applications' pods are normally not part of a checkpoint or its export.

You can verify an export without a cluster: verify -f EXPORT --key FILE. A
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
  %[1]s verify -f checkpoint --key holdfast.pub`

func newExportCommand(o *options) *cobra.Command {
	settings := export.Settings{Version: "kubectl-retained " + pluginVersion()}
	var to string
	var withLog bool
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
			if err := export.CheckName(to); err != nil {
				return err
			}

			report, err := o.read(cmd.Context(), focused((*source.Cluster).Verify, args...))
			if err != nil {
				return err
			}

			// Handle signals so that an interrupted export is cleaned up.
			ctx, stop := signalContext(cmd.Context())
			defer stop()
			settings.Checkpoint = args[0]
			settings.Now = time.Now()
			x, err := export.New(report, settings)
			if err != nil {
				return err
			}
			if !o.fromFiles() {
				if err := addLogAndAttest(ctx, o, x, withLog); err != nil {
					return err
				}
			}
			if err := x.Write(ctx, to); err != nil {
				return err
			}

			*o.exitCode = int(x.Result())
			return x.PrintSummary(o.Out, o.ErrOut, to)
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&to, "output", "o", "", "Directory to create, or archive if the name ends in .tar, .tar.gz or .tgz. The path must not exist.")
	flags.BoolVar(&settings.Secrets, "with-secrets", false, "Include certificates, private keys and CA bundles.")
	flags.BoolVar(&withLog, "with-log", false, "Include the fleet's change records, without their content.")
	o.addFlags(cmd, "Search")
	cmd.MarkFlagsMutuallyExclusive("with-log", "filename")
	return cmd
}

// addLogAndAttest adds the change log, if requested, and the attestation to an export. A missing attestation
// is only a warning, because an export must be possible while the aggregated API is down.
func addLogAndAttest(ctx context.Context, o *options, x *export.Export, withLog bool) error {
	cluster, err := o.clusterToRead(ctx)
	if err != nil {
		return err
	}
	if withLog {
		logs, err := changes.ReadLogs(ctx, cluster, "")
		if err != nil {
			return err
		}
		if err := x.AddLog(logs); err != nil {
			return err
		}
	}
	if err := x.Attest(ctx, cluster); err != nil {
		fmt.Fprintf(o.ErrOut, "Warning: the export has no attestation, so verify --key will reject it: %v\n", err)
	}
	return nil
}
