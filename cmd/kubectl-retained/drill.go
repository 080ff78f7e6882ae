package main

import (
	"fmt"
	"io"
	"regexp"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/pkg/controller/gate"
	"github.com/holdfast-project/holdfast/pkg/inspect"
	"github.com/holdfast-project/holdfast/pkg/selection"
)

const drillHelp = `Would this HAProxy take what is retained?

Ask before you change the image of proxies or controllers: a recovery is refused
if the new HAProxy refuses the checkpoint. Warnings are shown too, since they
say what the next version will refuse. Whether pods would start now is for
status to say.

Without CHECKPOINT it checks the output that each template's fleet is to run.
The checkpoint, keys included, is laid out in a directory that only you can
read, and removed before the answer is printed.

Exit codes:
  0  HAProxy accepts it
  1  HAProxy refuses it
  2  that is not known: the binary gave no answer
  3  wrong usage, or a checkpoint that cannot be read or verified`

const drillExamples = `  # Would the HAProxy of a new image take it? Run this in the image
  %[1]s drill -n edge

  # Another binary, and an export in place of the cluster
  %[1]s drill -f edge.yaml --haproxy /usr/local/sbin/haproxy`

// outcomeCodes are the exit codes of checks. They are documented in the help.
var outcomeCodes = map[gate.Outcome]int{gate.Valid: 0, gate.Refused: 1, gate.Unknown: 2}

// origin is how templates of HAPTIC name the directory of the pod's files, which are
// elsewhere here.
var origin = regexp.MustCompile(`(?m)^(\s*default-path\s+)origin\s+\S+`)

func newDrillCommand(s *source) *cobra.Command {
	var haproxy string
	cmd := &cobra.Command{
		Use:     "drill [CHECKPOINT] [-f FILE|DIR|-]...",
		Short:   "Ask whether a HAProxy binary takes what is retained",
		Long:    drillHelp,
		Example: drillExamples,
		Args:    cobra.MaximumNArgs(1),

		ValidArgsFunction: s.checkpoints(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := s.read(cmd.Context(), false, (*inspect.Cluster).Verify)
			if err != nil {
				return err
			}
			// A signal must leave nothing behind: the directory holds keys.
			ctx, stop := untilInterrupted(cmd.Context())
			defer stop()
			if len(args) == 0 {
				if args, err = report.Intended(); err != nil {
					return err
				}
			}
			for _, which := range args {
				restored, err := report.Restore(ctx, which)
				if err != nil {
					return err
				}
				restored.Output.Configuration = origin.ReplaceAll(restored.Output.Configuration, []byte("${1}config"))
				verdict, err := gate.New(haproxy, "").Check(ctx, restored.Output, gate.Rehearsal)
				if err != nil {
					return err
				}
				*s.code = max(*s.code, outcomeCodes[verdict.Outcome])
				text := fmt.Sprintf("%s: %s for HAProxy %s\n", restored.Called, verdict.Outcome, verdict.Version)
				for _, said := range append([]string{verdict.Message}, verdict.Warnings...) {
					if said != "" {
						text += "  " + said + "\n"
					}
				}
				if _, err := io.WriteString(s.Out, selection.Redact(restored.Output, text)); err != nil {
					return err
				}
			}
			return nil
		},
	}
	cmd.Flags().StringVar(&haproxy, "haproxy", "haproxy", "HAProxy binary that is asked.")
	s.addFlags(cmd, "Check")
	return cmd
}
