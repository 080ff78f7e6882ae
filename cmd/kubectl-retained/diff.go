package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli/changes"
	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	"github.com/holdfast-project/holdfast/internal/cli/source/content"
	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const checkpointHelp = `Specify a checkpoint by its name, such as edge-4e61de1390b7c2a5, or by the start
of the hash in its name, such as 4e61de13.`

const diffHelp = `Show what manifests would change, or compare two moments or checkpoints.

Without FROM and TO, -f names manifests: Ingresses, Gateways, ListenerSets,
routes, ReferenceGrants, Namespaces, Services, a template, or the
output of helm template. The command renders the inputs of the fleet in the
namespace with and without them. It prints refusals, warnings, and the changes
of each Ingress or route and of the fleet's settings. It writes nothing,
reads no Secret and fetches no URL. It runs haproxy -c if HAProxy is installed.
It needs the retained-previewer role, and permission to list what else a custom
template watches, except Secrets. With --local, it needs no cluster.

With FROM and TO, it compares two moments in the change log, or two checkpoints.
Only checkpoints can be read from a backup, which -f then names. In a cluster,
TO defaults to what runs now. The output begins with the same
list of changes, followed by a unified diff of the configuration and
files. Certificates, CA bundles, and the values of a route's matches and header
filters are never printed. The newest edits of Services come first, because the
configuration does not show them.

With --site, it lists only the changes of that site and of the fleet's settings,
and prints no unified diff.
` + siteHelp + `

Specify a moment by a time or by the name of a ChangeRecord.
` + timeHelp + `

` + checkpointHelp + `
Damaged checkpoints are rejected. Requires the retained-previewer or the
retained-config-reader role.

Output to a terminal is colored unless NO_COLOR is set. Use --color=always with
a pager. Redirected output is a plain patch.

Exit codes:
  0  there is no difference
  1  there are differences
  2  the manifests could not be checked completely
  3  invalid usage, or the content is missing or cannot be verified
  4  the manifests would be refused, or an object would not be served`

const diffExamples = `  # Show what applying a file would change
  %[1]s diff -n edge -f ingresses.yaml

  # Check a pull request, including the objects that it deletes
  %[1]s diff -n edge -f proposed/ --base main/ -o json

  # Test a template without a cluster
  %[1]s diff --local -f template.yaml -f ingresses.yaml

  # Show what changed in the last hour
  %[1]s diff -n edge 1h now

  # Show what changed for one site
  %[1]s diff -n edge 1h --site shop.example

  # Show what has changed since a checkpoint
  %[1]s diff -n edge 4e61de13

  # Compare two checkpoints
  %[1]s diff -n edge 4e61de13 c37ac098

  # Read from a backup and show the colored diff in a pager
  %[1]s diff -f edge.yaml 4e61de13 c37ac098 --color=always | less -R`

const configHelp = `Verify a checkpoint and print its HAProxy configuration, or the file selected
with --path. The default is the current checkpoint. Certificates, private keys
and CA bundles are never printed.
The addresses of your applications' pods are normally not in the configuration.
Instead, each backend has a holdfast:service comment that names its Service.

The command reads the stored objects. If you cannot read them, it uses the
aggregated API instead, which requires the retained-config-reader role.

With --at, it prints the file from the change log, and fails if the record of
that moment has no content. If the file lists server addresses, they may differ
from those at that moment, because endpoint changes are not recorded.
` + timeHelp + `

Exit codes:
  0  the file was printed
  3  invalid usage, or the checkpoint or file cannot be read or verified`

const configExamples = `  # Print the current HAProxy configuration
  %[1]s config -n edge

  # Print the configuration of an hour ago
  %[1]s config -n edge --at 1h

  # Print a map file of an earlier checkpoint
  %[1]s config -n edge 4e61de13 --path maps/hosts.map`

var errLogFlagsWithCheckpoint = errors.New("--key and --template apply to the change log, not to checkpoints")

func newDiffCommand(o *options) *cobra.Command {
	var logFlags changeLogFlags
	var manifests manifestOptions
	var siteName string
	cmd := &cobra.Command{
		Use:     "diff [FROM [TO]] [-f FILE|DIR|-]...",
		Short:   "Show what manifests would change, or compare two checkpoints",
		Long:    diffHelp,
		Example: diffExamples,
		Args:    validateDiffArgs,

		ValidArgsFunction: o.completeCheckpoints(2),
		RunE: func(cmd *cobra.Command, args []string) error {
			if len(args) == 0 {
				return manifests.run(cmd.Context(), o, logFlags.template)
			}

			selector, err := site.Parse(siteName)
			if err != nil {
				return err
			}

			found, err := readDiff(cmd.Context(), o, logFlags, selector, args)
			if err != nil {
				return err
			}
			return found.print(o)
		},
	}
	logFlags.addFlags(cmd)
	o.color.addFlag(cmd)
	o.addFlags(cmd, "Search", "table", "json")
	manifests.addFlags(cmd)
	cmd.Flags().StringVar(&siteName, "site", "", "With FROM, show only the changes of this host, URL or NAMESPACE/NAME.")
	cmd.Flag("template").Usage = "Use this template, or its change log. Required if there are several."
	cmd.Flag("all-namespaces").Usage = "Search all namespaces for FROM and TO. With -f, this is the default unless -n is set."
	cmd.PreRunE = rejectEmpty("key", "site", "haproxy", "default-namespace")
	return cmd
}

// difference is the result of comparing two moments or checkpoints.
type difference struct {
	// text is empty if the configuration is the same.
	text     string
	services changes.ServiceEdits
}

func (d difference) print(o *options) error {
	text := d.services.List + d.text
	if text != "" {
		*o.exitCode = 1
	}

	_, err := io.WriteString(o.Out, o.color.formatDiff(text, o.Out))
	switch {
	case text == "":
		fmt.Fprintln(o.ErrOut, "The configuration is the same.")
	case d.text == "":
		fmt.Fprintln(o.ErrOut, "Only Services were edited. Check their targetPort and selector, whose earlier values are not recorded.")
	}

	fmt.Fprint(o.ErrOut, d.services.Caveat)
	return err
}

// readDiff compares two moments of the change log, such as "1h" and "now", or two checkpoints, such as "4e61de13" and
// "c37ac098". If one reference is a moment, the other must be one too. A single one is compared with what runs now.
func readDiff(ctx context.Context, o *options, logFlags changeLogFlags, selector site.Selector, refs []string) (difference, error) {
	toRef := ""
	if len(refs) > 1 {
		toRef = refs[1]
	}

	switch {
	case slices.ContainsFunc(refs, changes.IsRevision):
		revisions, err := logFlags.read(ctx, o, refs[0], cmp.Or(toRef, "now"))
		if err != nil {
			return difference{}, err
		}
		return diffRevisions(revisions[0], revisions[1], selector), nil
	case logFlags.isSet():
		return difference{}, errLogFlagsWithCheckpoint
	}
	return diffCheckpoints(ctx, o, refs[0], toRef, selector)
}

func diffRevisions(from, to *changes.PastOutput, selector site.Selector) (d difference) {
	if selector.IsZero() {
		d.text = changes.DiffRevisions(from, to)
	} else {
		d.text = compare.Selected(from.Output(), to.Output(), selector)
	}

	if to.Time.Before(from.Time) {
		from, to = to, from
	}

	d.services = from.Log.ServiceEdits(from.Time, to.Time, compare.ServicesOf(from.Output(), selector))
	return d
}

// diffCheckpoints compares two checkpoints. toRef is empty for the current one.
func diffCheckpoints(ctx context.Context, o *options, fromRef, toRef string, selector site.Selector) (d difference, _ error) {
	report, err := o.read(ctx, focused((*source.Cluster).Contents, fromRef, toRef))
	if err != nil {
		return d, err
	}

	// The comparison itself names the Secrets that may differ.
	report.Notices = slices.DeleteFunc(report.Notices, func(n source.Notice) bool { return n.UnreadableKind == v1alpha1.KindSecret })
	if err := report.PrintOmissions(o.ErrOut); err != nil {
		return d, err
	}

	from, err := content.Restore(ctx, report, fromRef)
	if err != nil {
		return d, err
	}

	isToNow := toRef == ""
	if isToNow {
		toRef, err = currentCheckpoint(o, report, from.View.Namespace, from.View.Status.Template.Name)
		if err != nil {
			return d, err
		}
	}

	to, err := content.Restore(ctx, report, toRef)
	if err != nil {
		return d, err
	}

	if selector.IsZero() {
		d.text = compare.Checkpoints(from, to)
	} else {
		d.text = compare.Selected(compare.Of(from), compare.Of(to), selector)
	}

	isWithItself := !isToNow && from.View.UID == to.View.UID
	if o.fromFiles() || isWithItself {
		return d, nil
	}

	cluster, err := o.cluster()
	if err != nil {
		return d, err
	}

	end := to.View
	if isToNow {
		end = nil // the running output may have no checkpoint yet
	}

	cluster.Namespace = from.View.Namespace
	logs := changes.ReadBriefly(ctx, cluster, from.View.Status.Template.Name)
	d.services = changes.ServiceEditsBetween(logs, from.View, end, compare.ServicesOf(compare.Of(from), selector))
	return d, nil
}

func newConfigCommand(o *options) *cobra.Command {
	var path, at string
	var logFlags changeLogFlags
	cmd := &cobra.Command{
		Use:     "config [CHECKPOINT|--at TIME] [-f FILE|DIR|-]...",
		Short:   "Print the configuration or a file of a checkpoint or moment",
		Long:    configHelp,
		Example: configExamples,
		Args:    cobra.MaximumNArgs(1),

		ValidArgsFunction: o.completeCheckpoints(1),
		RunE: func(cmd *cobra.Command, args []string) error {
			text, err := readConfig(cmd.Context(), o, logFlags, args, at, path)
			if err != nil {
				return err
			}
			if endpoints.HasReferences(text) {
				fmt.Fprintln(o.ErrOut, "Note: the configuration names Service ports, and does not contain their streamed addresses.")
			}

			_, err = o.Out.Write(text)
			return err
		},
	}
	cmd.Flags().StringVar(&at, "at", "", "Read from the change log, at this time or from the ChangeRecord with this name.")
	logFlags.addFlags(cmd)
	cmd.Flags().StringVar(&path, "path", "", "Print the file at this path instead of the configuration.")
	o.addFlags(cmd, "Search")
	return cmd
}

// readConfig returns a file of the checkpoint in args, of the moment that --at names, or else of the current checkpoint.
// An empty path selects the HAProxy configuration.
func readConfig(ctx context.Context, o *options, logFlags changeLogFlags, args []string, at, path string) ([]byte, error) {
	hasCheckpoint := len(args) > 0
	hasMoment := at != ""
	switch {
	case hasCheckpoint && hasMoment:
		return nil, errors.New("specify a checkpoint or --at, not both")
	case hasMoment:
		revisions, err := logFlags.read(ctx, o, at)
		if err != nil {
			return nil, err
		}
		return revisions[0].File(path)
	case hasCheckpoint && logFlags.isSet():
		return nil, errLogFlagsWithCheckpoint
	case logFlags.key != "":
		return nil, errors.New("--key requires --at")
	}

	report, err := o.read(ctx, focused((*source.Cluster).Contents, args...))
	if err != nil {
		return nil, err
	}
	if err := report.PrintOmissions(o.ErrOut); err != nil {
		return nil, err
	}
	if hasCheckpoint {
		return content.File(ctx, report, args[0], path)
	}

	name, err := currentCheckpoint(o, report, "", logFlags.template)
	if err != nil {
		return nil, err
	}
	return content.File(ctx, report, name, path)
}

// currentCheckpoint returns the namespace/name of the checkpoint that a fleet runs. If that has not been stored, it warns and
// returns the newest one. An empty namespace or template matches any, but only one fleet may match.
func currentCheckpoint(o *options, report *source.Report, namespace, template string) (string, error) {
	var intents []*views.DeploymentIntent
	for _, intent := range report.Intents {
		inNamespace := namespace == "" || intent.Namespace == namespace
		if inNamespace && (template == "" || intent.Name == template) {
			intents = append(intents, intent)
		}
	}

	switch {
	case len(intents) == 0:
		return "", errors.New("no matching template was found; check -n and --template, or specify a checkpoint")
	case len(intents) > 1:
		return "", errors.New("there are several templates; choose one with -n and --template, or specify a checkpoint")
	}

	current := report.CurrentCheckpoint(intents[0])
	if current == nil {
		return "", fmt.Errorf("template %q has no checkpoint", intents[0].Name)
	}
	if current.Name != intents[0].Status.Checkpoint {
		fmt.Fprintf(o.ErrOut, "Warning: no checkpoint is known to hold the current configuration; showing the newest one, %s\n", current.Name)
	}
	return source.DisplayName(current), nil
}
