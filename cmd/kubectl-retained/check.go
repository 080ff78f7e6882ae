package main

import (
	"context"
	"fmt"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli/commands/check"
)

const checkHelp = `Check that the aggregated API is installed, reachable and up to date, that it
serves the namespace and its fleet's routes, and that you have permission to
list checkpoints. Each problem is printed on one line with a suggested fix. This
command requires no RBAC permissions.

It also names the value to set if a node has no IPv6, or if the kubelet has the
API server's port. If you may list Services, it warns of one that hides the
clients' addresses from the proxies. A warning does not change the exit code.

If you may create Ingresses, it sends a dry run of one, and says whether the
webhook for Ingresses answers. That does not change the exit code either,
because Ingresses can be applied without the webhook.

Exit codes:
  0  all checks passed
  1  at least one check failed
  3  invalid usage, or the cluster cannot be queried`

const checkExamples = `  # Wait up to a minute for a new installation to become ready
  %[1]s check -A --wait=1m

  # Find out why kubectl get retainedcheckpoints fails
  %[1]s check -n edge`

func newCheckCommand(o *options) *cobra.Command {
	var timeout time.Duration
	cmd := &cobra.Command{
		Use:     "check",
		Short:   "Check that the aggregated API is installed and usable",
		Long:    checkHelp,
		Example: checkExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := signalContext(cmd.Context())
			defer stop()
			if err := o.validate(ctx); err != nil {
				return err
			}

			cluster, err := o.clusterToRead(ctx)
			if err != nil {
				return err
			}

			err = o.runChecks(ctx, func(ctx context.Context) ([]string, error) { return check.Run(ctx, cluster) }, timeout)
			if err != nil {
				return err
			}

			if line := check.Webhook(ctx, cluster); line != "" {
				fmt.Fprintln(o.Out, line)
			}
			for _, warning := range check.Warnings(ctx, cluster) {
				fmt.Fprintln(o.ErrOut, "Warning:", warning)
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.Var((*durationValue)(&timeout), "wait", "Retry until all checks pass or this timeout expires. Without a value, the timeout is 5m.")
	flags.Lookup("wait").NoOptDefVal = "5m"
	flags.BoolVarP(&o.allNamespaces, "all-namespaces", "A", false, "Check access to all namespaces.")
	o.addClusterFlags(cmd)
	return cmd
}

// runChecks repeats attempt until it finds no problem or the timeout expires, and prints each new
// result. An error is retried too, and is returned only if the last attempt fails with it.
func (o *options) runChecks(ctx context.Context, attempt func(context.Context) ([]string, error), timeout time.Duration) error {
	waitCtx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	printed := ""
	for {
		problems, checkErr := attempt(ctx)
		out := o.Out
		text := "the aggregated API is installed, reachable, permitted and current"
		*o.exitCode = 0
		if len(problems) > 0 {
			*o.exitCode = 1
		}

		switch {
		case checkErr != nil && waitCtx.Err() != nil:
			return checkErr
		case checkErr != nil:
			out = o.ErrOut
			text = fmt.Sprintf("Warning: %v; retrying", checkErr)
		case len(problems) > 0:
			text = strings.Join(problems, "\n")
		}

		if text != printed {
			if _, err := io.WriteString(out, text+"\n"); err != nil {
				return err
			}
		}

		printed = text
		passed := checkErr == nil && len(problems) == 0
		if passed || !waitForNextPoll(waitCtx) {
			return checkErr
		}
	}
}
