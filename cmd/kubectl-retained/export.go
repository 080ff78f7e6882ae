package main

import (
	"errors"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/component-base/version"

	"github.com/holdfast-project/holdfast/pkg/inspect"
)

const exportHelp = `Write a checkpoint with its evidence into a directory, or into an archive if its
name ends in .tar: the stored objects, the configuration and files as they were
on the proxies, and a manifest with digests, the verdict, and what was left out.

The directory can be verified again, anywhere: verify -f DIRECTORY. A damaged
checkpoint is exported too, without the files that do not verify.

Certificates, keys and bundles of authorities are left out unless --with-secrets
is given, which needs the right to read those Secrets. All files are for you
alone, since a configuration may hold passwords. Nothing is overwritten, and
nothing is there before all of it is.

Exit codes:
  0  exported, and it verifies
  1  exported, and it is damaged
  2  exported, and not all of it could be judged
  3  not exported`

const exportExamples = `  # Evidence for a ticket, by the beginning of the checksum
  %[1]s export 4e61de13 -n edge -o checkpoint.tar

  # With keys, to keep apart from the cluster
  %[1]s export 4e61de13 -n edge --with-secrets -o checkpoint

  # Verify it again without a cluster
  %[1]s verify -f checkpoint`

func newExportCommand(s *source) *cobra.Command {
	settings := inspect.ExportSettings{Version: "kubectl-retained " + version.Get().GitVersion}
	var to string
	cmd := &cobra.Command{
		Use:     "export CHECKPOINT -o DIR|FILE.tar [-f FILE|DIR|-]...",
		Short:   "Write a checkpoint with its evidence into a directory or archive",
		Long:    exportHelp,
		Example: exportExamples,
		Args:    cobra.ExactArgs(1),

		ValidArgsFunction: s.checkpoints(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if to == "" {
				return errors.New("give a directory or an archive with -o")
			}
			report, err := s.read(cmd.Context(), false, (*inspect.Cluster).Verify)
			if err != nil {
				return err
			}
			// Writing is interrupted too, so that no half of it stays.
			ctx, stop := untilInterrupted(cmd.Context())
			defer stop()
			settings.Checkpoint, settings.Now = args[0], time.Now()
			export, err := inspect.NewExport(report, settings)
			if err != nil {
				return err
			}
			if err := export.Write(ctx, to); err != nil {
				return err
			}
			*s.code = int(export.Outcome())
			return export.PrintSummary(s.Out, s.ErrOut, to)
		},
	}
	flags := cmd.Flags()
	flags.StringVarP(&to, "output", "o", "", "Directory, or archive if it ends in .tar. There must be nothing of that name.")
	flags.BoolVar(&settings.Secrets, "with-secrets", false, "Take in certificates, keys and bundles of authorities.")
	s.addFlags(cmd, "Look in")
	return cmd
}
