package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli"
	"github.com/holdfast-project/holdfast/internal/cli/content"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/haproxy/redact"
)

const drillHelp = `Validate a checkpoint with a local HAProxy binary.

Run this before you change the proxy or controller image: recovery is not
possible if the new HAProxy rejects the checkpoint. Warnings are printed too,
because they often become errors in the next HAProxy version. To find out
whether replacement pods would start now, use the status command.

Without CHECKPOINT, the intended checkpoint of each template is validated. The
checkpoint, including its private keys, is written to a temporary directory that
only you can read. The directory is removed before the result is printed.
If you cannot read Secrets, a generated certificate stands in for the real ones.

Text that HAProxy quotes from the checkpoint is redacted. To read the line that
a message names, use the config command.

A checkpoint that would make HAProxy run code, such as Lua, or open other files
on this machine is not validated unless you pass --allow-unsafe-directives.

Exit codes:
  0  HAProxy accepts the checkpoint
  1  HAProxy rejects the checkpoint
  2  unknown: the HAProxy binary did not produce a result, or it accepts the
     checkpoint with stand-in certificates, or a template has no checkpoint
  3  invalid usage, or a checkpoint cannot be read or verified`

const drillExamples = `  # Validate with the haproxy on PATH, for example inside a new image
  %[1]s drill -n edge

  # Validate checkpoints from a file with a specific binary
  %[1]s drill -f edge.yaml --haproxy /usr/local/sbin/haproxy`

// drillExitCodes maps HAProxy's validation result to an exit code. Keep it in sync with drillHelp.
var drillExitCodes = map[check.Validity]cli.Result{check.Valid: cli.ResultVerified, check.Refused: cli.ResultDamaged, check.Unknown: cli.ResultUnknown}

// defaultPathOrigin matches the directive with which HAPTIC templates set the pod's file
// directory. The drill rewrites it, because it puts the files in a temporary directory.
var defaultPathOrigin = regexp.MustCompile(`(?m)^(\s*default-path\s+)origin\s+\S+`)

func newDrillCommand(o *options) *cobra.Command {
	var haproxy string
	var allowUnsafe bool
	cmd := &cobra.Command{
		Use:     "drill [CHECKPOINT] [-f FILE|DIR|-]...",
		Short:   "Validate a checkpoint with a local HAProxy binary",
		Long:    drillHelp,
		Example: drillExamples,
		Args:    cobra.MaximumNArgs(1),

		ValidArgsFunction: o.completeCheckpoints(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			report, err := o.read(cmd.Context(), (*cli.Cluster).Verify)
			if err != nil {
				return err
			}
			// Handle signals so that the temporary directory, which contains private keys, is
			// always removed.
			ctx, stop := signalContext(cmd.Context())
			defer stop()
			var skipped error
			if len(args) == 0 {
				skipped = skippedTemplatesError(report)
				if args, err = report.IntendedCheckpoints(); err != nil {
					return err
				}
			}
			for _, ref := range args {
				restored, err := content.Restore(ctx, report, ref)
				if err != nil {
					return err
				}
				verdict, err := validateCheckpoint(ctx, restored, haproxy, allowUnsafe)
				if err != nil {
					return err
				}
				o.addResult(drillExitCodes[verdict.Outcome])
				if _, err := io.WriteString(o.Out, describeVerdict(restored.DisplayName, verdict)); err != nil {
					return err
				}
			}
			o.warnIfIncomplete(skipped)
			return nil
		},
	}
	cmd.Flags().StringVar(&haproxy, "haproxy", "haproxy", "Name or path of the HAProxy binary.")
	cmd.Flags().BoolVar(&allowUnsafe, check.AllowUnsafeFlag, false, "Validate a checkpoint even if it runs code or opens other files on this machine.")
	o.addFlags(cmd, "Check")
	return cmd
}

// validateCheckpoint runs HAProxy on a checkpoint, and returns a redacted verdict. It modifies restored.
// The outcome is Unknown if the checkpoint is unsafe to validate, or if it passes with stand-in certificates.
func validateCheckpoint(ctx context.Context, restored *content.Restored, haproxy string, allowUnsafe bool) (check.Validation, error) {
	standIns, err := restored.SubstituteCertificates()
	if err != nil {
		return check.Validation{}, err
	}
	restored.Output.Configuration = defaultPathOrigin.ReplaceAll(restored.Output.Configuration, []byte("${1}config"))
	checker := check.New(haproxy, "")
	checker.AllowUnsafe = allowUnsafe
	verdict, err := checker.Check(ctx, restored.Output, check.Rehearsal)
	if err != nil {
		return check.Validation{}, err
	}
	verdict = redactVerdict(verdict, redact.ForOutput(restored.Output, haproxy))
	if verdict.Unsafe {
		verdict.Outcome = check.Unknown // HAProxy has not seen the checkpoint
	}
	if standIns > 0 {
		verdict.Warnings = append(verdict.Warnings, fmt.Sprintf("Stand-ins replaced %d certificate files because you have no permission to read Secrets.", standIns))
		if verdict.Outcome == check.Valid {
			verdict.Outcome = check.Unknown
			verdict.Message = "HAProxy accepts the configuration, but the real certificates were not validated."
		}
	}
	if _, err := exec.LookPath(haproxy); err != nil {
		verdict.Warnings = append(verdict.Warnings, "Install the HAProxy version that you want to test, or pass its path with --haproxy.")
	}
	return verdict, nil
}

// skippedTemplatesError names the templates that have no intended checkpoint to validate. It returns nil if there
// are none.
func skippedTemplatesError(report *cli.Report) (err error) {
	for _, intent := range report.Intents {
		if intent.Status.Checkpoint == "" {
			err = errors.Join(err, fmt.Errorf("template %q was not validated, because its intent has no checkpoint", intent.Namespace+"/"+intent.Name))
		}
	}
	return err
}

// redactVerdict removes the checkpoint's content from HAProxy's messages, because drills often run in CI jobs.
func redactVerdict(verdict check.Validation, filter *redact.Filter) check.Validation {
	var warnings []string
	for _, warning := range verdict.Warnings {
		warnings = append(warnings, filter.Message(warning))
	}
	verdict.Warnings = warnings
	verdict.Message = filter.Message(verdict.Message)
	return verdict
}

func describeVerdict(checkpointName string, verdict check.Validation) string {
	text := fmt.Sprintf("%s: %s for HAProxy %s\n", checkpointName, verdict.Outcome, verdict.Version)
	for _, line := range append([]string{verdict.Message}, verdict.Warnings...) {
		if line != "" {
			text += "  " + line + "\n"
		}
	}
	return text
}
