package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"regexp"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/internal/haproxy/redact"
)

// haproxyResults maps HAProxy's validation result to an exit code. Keep it in sync with verifyHelp.
var haproxyResults = map[check.Validity]source.Result{
	check.Valid:   source.ResultVerified,
	check.Refused: source.ResultDamaged,
	check.Unknown: source.ResultUnknown,
}

// defaultPathOrigin matches the directive with which HAPTIC templates set the pod's file
// directory. It is rewritten, because the files are validated in a temporary directory.
var defaultPathOrigin = regexp.MustCompile(`(?m)^(\s*default-path\s+)origin\s+\S+`)

// haproxyOptions holds the flags with which the verify command runs a local HAProxy.
type haproxyOptions struct {
	binary      string
	allowUnsafe bool
}

func (h *haproxyOptions) addFlags(cmd *cobra.Command) {
	cmd.Flags().StringVar(&h.binary, "haproxy", "", "Also validate with the HAProxy binary that has this name or path.")
	cmd.Flags().BoolVar(&h.allowUnsafe, check.AllowUnsafeFlag, false,
		"With --haproxy, validate a checkpoint even if it runs code, such as Lua, or opens other files on this machine.")
}

// run validates the selected checkpoint or, if that is nil, the intended checkpoint of each template.
func (h *haproxyOptions) run(ctx context.Context, o *options, report *source.Report, selected *source.Checkpoint) error {
	// Handle signals so that the temporary directory, which contains private keys, is always removed.
	ctx, stop := signalContext(ctx)
	defer stop()

	out := o.Out
	if !display.IsTable(o.output) {
		out = o.ErrOut
	}

	names, skipped := checkpointsToValidate(report, selected)
	o.warnIfIncomplete(skipped)
	for _, name := range names {
		verdict, err := h.validate(ctx, report, name)
		if err != nil {
			o.warnIfIncomplete(fmt.Errorf("HAProxy did not validate %s: %w", name, err))
			continue
		}

		o.addResult(haproxyResults[verdict.Outcome])
		if _, err := io.WriteString(out, describeVerdict(name, verdict)); err != nil {
			return err
		}
	}
	return nil
}

// checkpointsToValidate returns names of the form "namespace/name". skipped names the templates that have no intended checkpoint.
func checkpointsToValidate(report *source.Report, selected *source.Checkpoint) (names []string, skipped error) {
	if selected != nil {
		return []string{source.DisplayName(selected.View)}, nil
	}
	if len(report.Intents) == 0 {
		return nil, errors.New("HAProxy validated nothing, because no template was found; pass the name of a checkpoint")
	}

	for _, intent := range report.Intents {
		if intent.Status.Checkpoint == "" {
			template := intent.Namespace + "/" + intent.Name
			skipped = errors.Join(skipped, fmt.Errorf("template %q was not validated, because its intent has no checkpoint", template))
			continue
		}

		names = append(names, intent.Namespace+"/"+intent.Status.Checkpoint)
	}
	return names, skipped
}

// validate runs HAProxy on a checkpoint, and returns a redacted verdict.
// The outcome is Unknown if the checkpoint is unsafe to validate, or if it passes with stand-in certificates.
func (h *haproxyOptions) validate(ctx context.Context, report *source.Report, name string) (check.Validation, error) {
	restored, err := content.Restore(ctx, report, name)
	if err != nil {
		return check.Validation{}, err
	}

	standIns, err := restored.SubstituteCertificates()
	if err != nil {
		return check.Validation{}, err
	}

	restored.Output.Configuration = defaultPathOrigin.ReplaceAll(restored.Output.Configuration, []byte("${1}config"))

	checker := check.New(h.binary, "")
	checker.AllowUnsafe = h.allowUnsafe
	verdict, err := checker.Check(ctx, restored.Output, check.Rehearsal)
	if err != nil {
		return check.Validation{}, err
	}

	verdict = redactVerdict(verdict, redact.ForOutput(restored.Output, h.binary))
	if verdict.Unsafe {
		verdict.Outcome = check.Unknown // HAProxy has not seen the checkpoint
	}
	if standIns > 0 {
		verdict.Warnings = append(verdict.Warnings, fmt.Sprintf("Stand-ins replaced %d certificate files because their Secrets could not be read.", standIns))
		if verdict.Outcome == check.Valid {
			verdict.Outcome = check.Unknown
			verdict.Message = "HAProxy accepts the configuration, but the real certificates were not validated."
		}
	}
	if _, err := exec.LookPath(h.binary); err != nil {
		verdict.Warnings = append(verdict.Warnings, "Install the HAProxy version that you want to test, or pass its path with --haproxy.")
	}
	return verdict, nil
}

// redactVerdict removes the checkpoint's content from HAProxy's messages, because the command often runs in CI jobs.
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
	text := fmt.Sprintf("\n%s: %s for HAProxy %s\n", checkpointName, verdict.Outcome, verdict.Version)
	for _, line := range append([]string{verdict.Message}, verdict.Warnings...) {
		if line != "" {
			text += "  " + line + "\n"
		}
	}
	return text
}
