package main

import (
	"context"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli/commands/export"
	"github.com/holdfast-project/holdfast/internal/cli/commands/verify"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
)

const verifyHelp = `Verify the name, checksums, plan, files, owners and receipt of every checkpoint,
or only of CHECKPOINT. The command prints the table of kubectl get
retainedcheckpoints and its findings, but does not use the aggregated API.

By default, the command reads from the cluster and requires the retained-auditor
role. Objects that you cannot read are reported as Unknown, not as damaged. That
role cannot read Secrets, so certificates are Unknown and the exit code is 2.
With -f, the command reads files written by kubectl or a backup tool, and needs
no cluster. It never modifies anything.

With --key, the command checks one export against its attestation, which also
covers the certificates that the export omits. An export that was modified or
has no attestation counts as damaged. The whole export is checked, even with -n.

With --haproxy, a local HAProxy binary also validates CHECKPOINT, or else the
current checkpoint of each template. Do this before you change the proxy image:
recovery fails if the new HAProxy rejects the checkpoint. The files, including
private keys, are written to a temporary directory that only you can read. If
you cannot read Secrets, a generated certificate stands in for the real ones.
In HAProxy's errors, text from the configuration is replaced by [redacted]. To
read the line that an error names, run kubectl retained config.

Exit codes:
  0  every promoted checkpoint is verified and acknowledged
  1  at least one object is damaged, or HAProxy rejects a checkpoint
  2  no damage was found, but verification or validation was incomplete
  3  invalid usage, or the input cannot be read`

const verifyExamples = `  # Verify the checkpoints in a namespace of the current cluster
  %[1]s verify -n edge

  # Save all objects that verification needs, then verify the files
  kubectl get htplcfg,hpcfg,hpmap,hpgf,hpcl,leases -n edge -o yaml > edge.yaml
  kubectl get secrets -l haproxy-haptic.org/type -n edge -o yaml > secrets.yaml
  %[1]s verify -f edge.yaml -f secrets.yaml

  # Verify a backup directory in a script
  %[1]s verify -f backup/ -o name && echo verified

  # Check that another version of HAProxy accepts the current checkpoint
  %[1]s verify -n edge --haproxy /usr/local/sbin/haproxy`

func newVerifyCommand(o *options) *cobra.Command {
	var key string
	var haproxy haproxyOptions
	cmd := &cobra.Command{
		Use:     "verify [CHECKPOINT] [-f FILE|DIR|-]...",
		Short:   "Verify checkpoints in a cluster or in files",
		Long:    verifyHelp,
		Example: verifyExamples,
		Args:    cobra.MaximumNArgs(1),
		PreRunE: rejectEmpty("key", "haproxy"),

		ValidArgsFunction: o.completeCheckpoints(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			if haproxy.allowUnsafe && haproxy.binary == "" {
				return fmt.Errorf("--%s requires --haproxy", check.AllowUnsafeFlag)
			}

			report, err := readVerified(cmd.Context(), o, key)
			if err != nil {
				return err
			}

			var selected *source.Checkpoint
			if len(args) > 0 {
				selected, err = report.Find(args[0])
				if err != nil {
					return err
				}

				report.Checkpoints = []source.Checkpoint{*selected}
			}

			o.addResult(report.Result())
			if key != "" && display.IsTable(o.output) {
				err = verify.PrintAttested(o.Out, report)
			} else {
				err = verify.Print(o.Out, o.ErrOut, report, o.output, o.allNamespaces)
			}
			if err != nil || haproxy.binary == "" {
				return err
			}
			return haproxy.run(cmd.Context(), o, report, selected)
		},
	}
	cmd.Flags().StringVar(&key, "key", "", "Verify an export's attestation with the public key in this file.")
	haproxy.addFlags(cmd)
	o.addFlags(cmd, "Verify", display.TableFormats...)
	return cmd
}

func readVerified(ctx context.Context, o *options, key string) (*source.Report, error) {
	if key == "" {
		return o.read(ctx, (*source.Cluster).Verify)
	}
	keys, err := o.readKeys(ctx, key)
	if err != nil {
		return nil, err
	}
	return export.VerifyAttested(&source.Files{Paths: o.files, Stdin: o.In}, keys)
}
