package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
	"github.com/holdfast-project/holdfast/internal/cli/commands/pin"
)

const pinHelp = `

Requires the retained-previewer role and permission to patch the template, but
not the aggregated API. Without a terminal, pass --yes. A fleet in strict mode
cannot be paused or rolled back.

Exit codes:
  0  done, or there was nothing to do
  1  the template was updated, but the fleet reports a failure
  2  the template was updated, but there was no result in time
  3  invalid usage, no confirmation or permission, or an unusable checkpoint`

const pauseHelp = `Pin a fleet to its current checkpoint, unless it already has a pin. Until you
resume, all changes wait, including revocations and certificate renewals.
Edits of Services still apply, endpoints stay current, and new proxies start.` + pinHelp

const rollbackHelp = `Return a fleet to an earlier checkpoint, and pin it there until you resume.
Without CHECKPOINT, list the checkpoints. CHANGE names the Ingresses and routes
that differ from the row below. Find the lowest row of the incident that names
the site, and roll back to the row below it.

` + checkpointHelp + `

The command warns if the rollback reopens a path, brings back a credential or
needs a missing Service. It then lists the affected routes, asks for
confirmation, and waits for the proxies. It also works if only the recovery
controller runs.

With --yes, the command exits with 3 if the rollback may widen access: it
weakens a protection, replaces a password file or a CA, restores a route, host
or reference that was withdrawn, or cannot be compared, as with a custom
template. It then prints the command with --reopen, which accepts that.

A rollback restores the proxies' configuration, not the cluster's objects.` + pinHelp

const resumeHelp = `Remove the pin of a pause or a rollback, and wait until the fleet is Ready.
The controller deploys the cluster as it is now, so repair the cause first.
Before it asks for confirmation, the command shows the affected routes and the
mistyped edits that may be held. It warns if the controller would refuse to
remove that many routes.` + pinHelp

const pauseExamples = `  # Stop deploying changes
  %[1]s pause -n edge --reason=INC-4711`

const rollbackExamples = `  # List the checkpoints
  %[1]s rollback -n edge

  # Show everything that a rollback would change
  %[1]s rollback -n edge 4e61de13 --dry-run

  # Roll back, and tell the next person why
  %[1]s rollback -n edge 4e61de13 --reason=INC-4711

  # Roll back without a question
  %[1]s rollback -n edge 4e61de13 --yes`

const resumeExamples = `  # Deploy changes again
  %[1]s resume -n edge`

func newPauseCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "pause",
		Short:   "Stop deploying changes to a fleet",
		Long:    pauseHelp,
		Example: pauseExamples,
		Args:    cobra.NoArgs,
	}
	reason := addReasonFlag(cmd)
	return withPinFlags(cmd, o, func(ctx context.Context, c *pin.Command, _ []string) error {
		c.Reason = *reason
		return c.Pause(ctx)
	})
}

func addReasonFlag(cmd *cobra.Command) *string {
	return cmd.Flags().String("reason", "", "Why the fleet is pinned. All viewers can read it, in the status and in the change log.")
}

func newRollbackCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{
		Use: "rollback [CHECKPOINT]", Short: "Return a fleet to an earlier checkpoint", Long: rollbackHelp, Example: rollbackExamples,
		Args: cobra.MaximumNArgs(1), ValidArgsFunction: o.completeCheckpoints(1),
	}
	reason := addReasonFlag(cmd)
	reopen := cmd.Flags().Bool("reopen", false, "With --yes, roll back even if that may widen access.")
	return withPinFlags(cmd, o, func(ctx context.Context, c *pin.Command, args []string) error {
		c.Reason = *reason
		c.Reopen = *reopen
		if len(args) > 0 {
			return c.Rollback(ctx, args[0])
		}

		if c.Confirm == nil { // --yes was passed; an unset variable in a script must not look like a successful rollback
			return errors.New("--yes requires a checkpoint")
		}
		return c.List(ctx)
	})
}

func newResumeCommand(o *options) *cobra.Command {
	cmd := &cobra.Command{
		Use:     "resume",
		Short:   "Deploy changes again after a pause or a rollback",
		Long:    resumeHelp,
		Example: resumeExamples,
		Args:    cobra.NoArgs,
	}
	return withPinFlags(cmd, o, func(ctx context.Context, c *pin.Command, _ []string) error {
		return c.Resume(ctx, func(ctx context.Context, template string) error {
			return dryrun.PrintPending(ctx, o.Out, c.Cluster, c.Cluster.Namespace, template)
		})
	})
}

// withPinFlags gives a command the flags and exit codes that pause, rollback and resume share.
func withPinFlags(cmd *cobra.Command, o *options, run func(context.Context, *pin.Command, []string) error) *cobra.Command {
	c := &pin.Command{Timeout: pin.DefaultTimeout, Out: o.Out}
	var yes bool
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "Do not ask for confirmation.")
	cmd.Flags().BoolVar(&c.DryRun, "dry-run", false, "Show the effects and check the permissions, but change nothing.")
	cmd.Flags().Var((*durationValue)(&c.Timeout), "timeout", "How long to wait for the result. 0 means not to wait.")
	cmd.Flags().StringVar(&c.Template, "template", "", "Name of the template, if the namespace has several.")
	registerCompletion(cmd, "template", func(cmd *cobra.Command, _ []string, typed string) ([]string, cobra.ShellCompDirective) {
		return o.completeTemplates()(cmd, nil, typed)
	})
	o.addClusterFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) (err error) {
		if err := o.validate(cmd.Context()); err != nil {
			return err
		}

		c.Cluster, err = o.cluster()
		if err != nil {
			return err
		}

		c.Context = o.contextName()
		if !yes {
			c.Confirm = o.confirm
		}

		// Signals keep their default handler, because reading the confirmation cannot be canceled.
		err = run(cmd.Context(), c, args)
		switch {
		case errors.Is(err, pin.ErrFailed):
			*o.exitCode = 1
		case errors.Is(err, pin.ErrUnconfirmed):
			*o.exitCode = 2
		default:
			return err
		}

		fmt.Fprintf(o.ErrOut, "error: %v\n", err)
		return nil
	}
	return cmd
}

// confirm asks a question on the terminal, and returns an error unless the user agrees.
func (o *options) confirm(question string) error {
	if !isTerminal(o.In) {
		return errors.New("nothing was changed, because standard input is not a terminal; pass --yes to confirm")
	}
	fmt.Fprintf(o.ErrOut, "%s [y/N] ", question)
	line, err := bufio.NewReader(o.In).ReadString('\n')
	if err != nil || !slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(line))) {
		return errors.New("canceled; nothing was changed")
	}
	return nil
}
