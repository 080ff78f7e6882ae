package main

import (
	"context"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/export"
	"github.com/holdfast-project/holdfast/internal/cli/list"
	"github.com/holdfast-project/holdfast/internal/cli/verify"
)

const verifyHelp = `Verify the name, checksums, plan, files, owners and receipt of every checkpoint.

By default, the command reads from the cluster and requires the retained-auditor
role. Objects that you cannot read are reported as Unknown, not as damaged. That
role cannot read Secrets, so certificates are Unknown and the exit code is 2.
With -f, the command reads files written by kubectl or a backup tool, and needs
no cluster. It never modifies anything.

With --key, the command checks one export against its attestation, which also
covers the certificates that the export omits. An export that was modified or
has no attestation counts as damaged. The whole export is checked, even with -n.

Exit codes:
  0  every promoted checkpoint is verified and acknowledged
  1  at least one object is damaged
  2  no damage was found, but verification was incomplete
  3  invalid usage, or the input cannot be read`

const verifyExamples = `  # Verify the checkpoints in a namespace of the current cluster
  %[1]s verify -n edge

  # Save all objects that verification needs, then verify the files
  kubectl get htplcfg,hpcfg,hpmap,hpgf,hpcl,leases -n edge -o yaml > edge.yaml
  kubectl get secrets -l haproxy-haptic.org/type -n edge -o yaml > secrets.yaml
  %[1]s verify -f edge.yaml -f secrets.yaml

  # Verify a backup directory in a script
  %[1]s verify -f backup/ -o name && echo verified

  # Show the result for each file, in the format of the aggregated API
  %[1]s verify -f edge.yaml -o yaml`

func newVerifyCommand(o *options) *cobra.Command {
	var key string
	cmd := &cobra.Command{
		Use:     "verify [-f FILE|DIR|-]...",
		Short:   "Verify checkpoints in a cluster or in files",
		Long:    verifyHelp,
		Example: verifyExamples,
		Args:    cobra.NoArgs,
		PreRunE: rejectEmpty("key"),
		RunE: func(cmd *cobra.Command, _ []string) error {
			report, err := readVerified(cmd.Context(), o, key)
			if err != nil {
				return err
			}
			*o.exitCode = int(report.Result())
			return verify.Print(o.Out, o.ErrOut, report, o.output)
		},
	}
	cmd.Flags().StringVar(&key, "key", "", "Verify an export's attestation with the public key in this file.")
	o.addFlags(cmd, "Verify", verify.Formats...)
	return cmd
}

func readVerified(ctx context.Context, o *options, key string) (*cli.Report, error) {
	if key == "" {
		return o.read(ctx, (*cli.Cluster).Verify)
	}
	keys, err := o.readKeys(ctx, key)
	if err != nil {
		return nil, err
	}
	return export.VerifyAttested(&cli.Files{Paths: o.files, Stdin: o.In}, keys)
}

const listHelp = `List checkpoints and their verification results.

The command uses the aggregated API. If that is unavailable or does not serve
the namespace, it prints a warning and verifies the stored objects itself, which
requires the same permissions as verify. With -f, it reads files written by
kubectl, a backup tool or the export command.

Exit codes:
  0  the list was printed, even if checkpoints are damaged
  2  the list omits a namespace that the aggregated API cannot read
  3  invalid usage, or the input cannot be read`

const listExamples = `  # List the checkpoints in a namespace
  %[1]s list -n edge

  # List all namespaces, with additional columns
  %[1]s list -A -o wide

  # List only the names of the checkpoints in a file
  %[1]s list -f edge.yaml -o name`

func newListCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [-f FILE|DIR|-]...",
		Aliases: []string{"ls"},
		Short:   "List checkpoints and their verification results",
		Long:    listHelp,
		Example: listExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			report, err := o.readViews(cmd.Context(), (*cli.Cluster).List)
			if err != nil {
				return err
			}
			if report.ViewSource != nil {
				o.warnIfIncomplete(report.ViewSource.Omitted())
			}
			return list.Print(o.Out, o.ErrOut, report, o.output, o.allNamespaces || o.fromFiles())
		},
	}
	o.addFlags(cmd, "List", display.TableFormats...)
	return cmd
}
