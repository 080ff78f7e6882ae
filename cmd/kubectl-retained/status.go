package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli/commands/status"
	"github.com/holdfast-project/holdfast/internal/cli/source"
)

const statusHelp = `Print the DeploymentIntent of each template: whether the fleet is Ready,
Rendering, Serving and Recoverable, each problem with advice, the leader, the
checkpoint, and the proxies. It suggests only commands that you may run.

It also counts the Ingresses and routes that are not Served, and names the five
worst. That requires the aggregated API and a role in all namespaces. They do
not change the exit code, because a tenant's mistake is no fault of the fleet.

The conditions come from the aggregated API, which requires the retained-viewer
role, and are the same for every user. If that API is unavailable, the command
prints a warning and computes them from the stored objects that you can read.
With -f, it treats the newest timestamp in the files as the current time. The
command never modifies the cluster or connects to pods.

Exit codes:
  0  every fleet is Ready and Recoverable, as far as its controller reports
  1  at least one fleet is not Ready or not Recoverable
  2  unknown: a change or a checkpoint is in progress, evidence is missing, the
     namespace is not served, or there is no template
  3  invalid usage, or the input cannot be read`

const statusExamples = `  # Show the templates in one namespace
  %[1]s status -n edge

  # Show the templates in all namespaces
  %[1]s status -A

  # Read the objects from standard input
  kubectl get htplcfg,hpcfg,hpmap,hpgf,hpcl,leases,pods,events -n edge -o yaml |
    %[1]s status -f -`

// statusExitCodes maps the overall result to an exit code. Keep it in sync with statusHelp.
var statusExitCodes = map[status.Health]int{status.Healthy: 0, status.Unhealthy: 1, status.HealthUnknown: 2}

// statusHighlighter colors the keywords on the status screen.
var statusHighlighter = func() *strings.Replacer {
	const red, green, yellow = "31", "32", "33"
	var pairs []string
	highlight := func(before, word, color string) {
		pairs = append(pairs, before+word, before+"\x1b[1;"+color+"m"+word+"\x1b[0m")
	}
	const afterLabel = "  " // wrapped text never has two spaces between words
	highlight(afterLabel, "True", green)
	highlight(afterLabel, "Unknown", yellow)
	highlight(afterLabel, "Pending", yellow)
	highlight(afterLabel, "False", red)
	return strings.NewReplacer(pairs...)
}()

// waitForNextPoll sleeps for the polling interval. It returns false if ctx is done first.
func waitForNextPoll(ctx context.Context) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(2 * time.Second):
		return true
	}
}

func newStatusCommand(o *options) *cobra.Command {
	var watch bool
	cmd := &cobra.Command{
		Use:     "status [-f FILE|DIR|-]...",
		Short:   "Show whether each fleet is ready and recoverable",
		Long:    statusHelp,
		Example: statusExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if watch {
				return watchStatus(cmd.Context(), o)
			}

			found, err := readStatus(cmd.Context(), o, status.Read)
			if err != nil {
				return err
			}
			return printStatus(o, found, false)
		},
	}
	cmd.Flags().BoolVarP(&watch, "watch", "w", false, "Refresh every two seconds until interrupted.")
	o.color.addFlag(cmd)
	o.addFlags(cmd, "Show", "table", "json")
	return cmd
}

// watchStatus prints the status of a cluster until it is interrupted. The last status decides the exit code.
// Before the first one, the health is unknown.
func watchStatus(ctx context.Context, o *options) error {
	if o.fromFiles() {
		return errors.New("--watch cannot be used with -f")
	}

	*o.exitCode = statusExitCodes[status.HealthUnknown]
	ctx, stop := signalContext(ctx)
	defer stop()
	for {
		found, err := readStatus(ctx, o, status.Read)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		if err := printStatus(o, found, true); err != nil {
			return err
		}
		if !waitForNextPoll(ctx) {
			return nil
		}
	}
}

// printStatus prints the status in one write, and sets the exit code. With watch, it replaces the content of a terminal.
func printStatus(o *options, found *status.Status, watch bool) error {
	*o.exitCode = statusExitCodes[found.Health]
	var screen strings.Builder
	if err := found.Print(&screen, o.output); err != nil {
		return err
	}

	text := screen.String()
	if o.output == "table" && o.color.enabled(o.Out) {
		text = statusHighlighter.Replace(text)
	}
	if watch && isTerminal(o.Out) {
		const clearScreen = "\x1b[H\x1b[2J"
		text = clearScreen + text
	}

	_, err := io.WriteString(o.Out, text)
	return err
}

// readStatus returns the status of the files given with -f, or otherwise the result of query.
func readStatus(
	ctx context.Context, o *options, query func(context.Context, *source.Cluster) (*status.Status, error),
) (found *status.Status, err error) {
	// readViews calls the function only for a cluster. It passes on only the report, so the function saves the status in found.
	report, err := o.readViews(ctx, func(c *source.Cluster, ctx context.Context) (*source.Report, error) {
		found, err = query(ctx, c)
		if err != nil {
			return nil, err
		}
		return found.Report, nil
	})
	if err == nil && o.fromFiles() {
		found = status.New(report)
	}
	return found, err
}

const reportHelp = `Generate an HTML report for an audit or after an incident. It begins with the
numbers of public routes, of weakenings (losses of protection), and of
certificates that expire within 30 days. If its data is incomplete, a number is
shown as "At least" or "Unknown". The report also has a timeline of checkpoints
and pins, the status, the change log, and the state of each checkpoint.

The report is a single file with no scripts or external resources. It includes
the names of routes, hosts, files, backends and pods, but no configuration
text, private keys or digests of individual files. Requires the same permissions
as status. The retained-auditor role adds the routes and Kubernetes Events.

Exit codes:
  0  the report was written, regardless of the status
  3  invalid usage, or a read or write error`

const reportExamples = `  # Generate a report for one namespace
  %[1]s report -n edge -o edge.html

  # Generate a report from a file
  %[1]s report -f edge.yaml -o edge.html`

func newReportCommand(o *options) *cobra.Command {
	var to string
	cmd := &cobra.Command{
		Use:     "report -o FILE.html|- [-f FILE|DIR|-]...",
		Short:   "Generate an HTML report",
		Long:    reportHelp,
		Example: reportExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if to == "" {
				return errors.New("-o is required: specify a file, or - for standard output")
			}

			found, err := readStatus(cmd.Context(), o, status.ReadWithDetails)
			if err != nil {
				return err
			}

			found.Context = o.contextName()
			found.Version = cmd.Root().Version
			var page bytes.Buffer
			if err := found.WriteHTML(&page, time.Now()); err != nil {
				return err
			}
			if to == "-" {
				_, err = page.WriteTo(o.Out)
				return err
			}
			if err := os.WriteFile(to, page.Bytes(), 0o600); err != nil {
				return err
			}

			_, err = fmt.Fprintf(o.Out, "Wrote %s\n", to)
			return err
		},
	}
	cmd.Flags().StringVarP(&to, "output", "o", "", "File to create or overwrite, or - for standard output.")
	o.addFlags(cmd, "Show")
	return cmd
}
