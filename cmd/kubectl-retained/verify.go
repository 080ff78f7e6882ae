package main

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/pkg/inspect"
)

const verifyHelp = `Verify every checkpoint: names, checksums, plan, files, owners, receipt.

Without -f it reads the cluster; it writes nothing, and needs the right to list
HAProxyCfgs. What else may not be read is Unknown, not damaged. With -f it reads
what kubectl or a backup tool wrote, and needs no cluster.

Exit codes:
  0  every promoted checkpoint is verified and acknowledged
  1  something is damaged
  2  something could not be judged, and nothing is damaged
  3  wrong usage, or input that cannot be read`

const verifyExamples = `  # Verify what is retained in a namespace of the current cluster
  %[1]s verify -n edge

  # Verify an export, with all that verification needs
  kubectl get htplcfg,hpcfg,hpmap,hpgf,hpcl,leases -n edge -o yaml > edge.yaml
  kubectl get secrets -l haproxy-haptic.org/type -n edge -o yaml > secrets.yaml
  %[1]s verify -f edge.yaml -f secrets.yaml

  # Verify the directory that a backup tool wrote, for a script
  %[1]s verify -f backup/ -o name && echo sound

  # See the verdict on each file as the API would serve it
  %[1]s verify -f edge.yaml -o yaml`

func newVerifyCommand(s *source) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "verify [-f FILE|DIR|-]...",
		Short:   "Verify checkpoints, from files or from the cluster",
		Long:    verifyHelp,
		Example: verifyExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			report, err := s.read(cmd.Context(), false, (*inspect.Cluster).Verify)
			if err != nil {
				return err
			}
			*s.code = int(report.Outcome())
			printer := inspect.Printer{Out: s.Out, ErrOut: s.ErrOut, Format: s.output}
			return printer.Print(report)
		},
	}
	s.addFlags(cmd, "Verify", inspect.Formats...)
	return cmd
}

const listHelp = `List the checkpoints of a namespace, or of all, with their verdicts.

It asks the aggregated API. Where that is not installed or does not answer, it
reads and verifies the stored objects itself, says so on standard error, and
needs the rights that verify needs. With -f it reads what kubectl, a backup tool
or export wrote.

Exit codes:
  0  listed, whatever the verdicts
  3  wrong usage, or something that cannot be read`

const listExamples = `  # What is retained in a namespace
  %[1]s list -n edge

  # Everywhere, with plans, evidence and reasons
  %[1]s list -A -o wide

  # Names alone, of an export
  %[1]s list -f edge.yaml -o name`

func newListCommand(s *source) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "list [-f FILE|DIR|-]...",
		Aliases: []string{"ls"},
		Short:   "List checkpoints with their verdicts",
		Long:    listHelp,
		Example: listExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			report, err := s.list(cmd.Context(), (*inspect.Cluster).List)
			if err != nil {
				return err
			}
			printer := inspect.Printer{Out: s.Out, ErrOut: s.ErrOut, Format: s.output}
			return printer.PrintList(report, s.allNamespaces || s.fromFiles())
		},
	}
	s.addFlags(cmd, "List", inspect.ListFormats...)
	return cmd
}
