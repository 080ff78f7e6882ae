package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli/commands/routelist"
	"github.com/holdfast-project/holdfast/internal/cli/display"
	"github.com/holdfast-project/holdfast/internal/cli/site"
	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

const siteHelp = `A site is a host, a URL, or NAMESPACE/NAME, such as web/shop or
web/httproute:shop. A host also selects the wildcards that cover it.`

const routesHelp = `List what is served for each Ingress and each route of the Gateway API, who can
reach it, and when its first certificate expires. The HTTPRoute shop is shown as
httproute:shop.

SITE can also be just a name, such as shop or httproute:shop. For a host, the
command adds the paths, the Services and the problems.
` + siteHelp + `

With the namespace of a fleet, the command lists all routes of that fleet.
This requires the retained-auditor role there, or the retained-viewer role in
all namespaces. With any other namespace, it lists the routes in it.

The command reads ServedRoutes from the aggregated API. If it cannot, or
with -f for a backup or an export, it computes them from the checkpoints. Then
an edit is shown as Pending only if the leader reports it as held or waiting.
While the fleet is pinned, blocked or without a leader, such a list shows what
is served, and counts as incomplete.

With --at, the command lists the access and the hosts at an earlier time, from
the change log. This requires the retained-auditor role in the fleet's
namespace. An object is listed with the paths that it served, and its state is
not known. With --until, each object and each path has its most open access in
that period. If the log lacks the configuration of a time, --at alone fails,
and a period names the times that it lacks.
` + timeHelp + `

Exit codes:
  0  the list is complete
  2  nothing matches SITE, or the list may be incomplete and a warning says why
  3  invalid usage, or the input cannot be read`

const routesExamples = `  # Show what serves a host, and what is wrong with it
  %[1]s routes -A shop.example

  # List the routes whose certificates expire within 30 days
  %[1]s routes -n edge --expires-within 30d

  # List what may be public in all fleets
  %[1]s routes -A --public

  # List what may have been public at any time of one day, a week ago
  %[1]s routes -n edge --public --at 7d --until 6d

  # Show the routes and problems that a backup contains
  %[1]s routes -f edge.yaml -o yaml`

type routesOptions struct {
	*options
	within time.Duration
	public bool
	// at, until and log select routes from the change log.
	at, until string
	log       changeLogFlags
}

func newRoutesCommand(o *options) *cobra.Command {
	r := &routesOptions{options: o}
	cmd := &cobra.Command{
		Use:     "routes [SITE] [-f FILE|DIR|-]...",
		Short:   "List the state, access and certificate of each Ingress and route",
		Long:    routesHelp,
		Example: routesExamples,
		Args:    cobra.MaximumNArgs(1),
		RunE:    r.run,
	}
	cmd.Flags().Var((*durationValue)(&r.within), "expires-within", "List only routes with a certificate that expires within this time, or whose expiry is unknown.")
	cmd.Flags().BoolVar(&r.public, "public", false, "List only routes whose access is Public or Unknown.")
	r.addPastFlags(cmd)
	o.addFlags(cmd, "List", display.TableFormats...)
	return cmd
}

func (r *routesOptions) run(cmd *cobra.Command, args []string) error {
	selector, err := parseSiteOrName(args)
	if err != nil {
		return err
	}
	if r.at != "" {
		return r.runAt(cmd, selector)
	}
	if r.until != "" || r.log.isSet() {
		return errors.New("--until, --template and --key require --at")
	}

	scope := "in the files"
	var cluster *source.Cluster
	report, err := r.readViews(cmd.Context(), func(c *source.Cluster, ctx context.Context) (*source.Report, error) {
		cluster = c
		scope = "in all namespaces"
		if c.Namespace != "" {
			scope = "in or served from namespace " + c.Namespace
		}
		return c.Served(ctx)
	})
	if err != nil {
		return err
	}

	// 1. Select the views.
	all, incompleteErr := source.ServedRoutesOf(report)
	found, isNamed := site.Select(all, selector)
	readNothing := len(all) == 0 && incompleteErr != nil
	if !isNamed && !readNothing {
		fmt.Fprintf(r.ErrOut, "None of the %d Ingresses and routes %s has the name or host %s.\n", len(all), scope, display.Printable(selector.String()))
	}
	if !isNamed && incompleteErr == nil && selector.Host == "" {
		fmt.Fprintln(r.ErrOut, "If the object exists, check its class or parents.")
	}
	if !isNamed && len(found) > 0 {
		fmt.Fprintln(r.ErrOut, "These are for all hosts, or their hosts are not known:")
	}

	matchesNothing := !isNamed && !readNothing && len(found) == 0
	if matchesNothing {
		r.addResult(source.ResultUnknown)
	}
	if r.public {
		found = slices.DeleteFunc(found, func(v *views.ServedRoute) bool { return !routelist.MayBePublic(v) })
	}

	now := time.Now()
	if cmd.Flag("expires-within").Changed {
		found = slices.DeleteFunc(found, func(v *views.ServedRoute) bool { return !routelist.MayExpireBy(v, now.Add(r.within)) })
	}

	// 2. Print them.
	isTable := display.IsTable(r.output)
	switch {
	case isTable && matchesNothing: // the message above suffices
	case isTable && len(found) == 0 && incompleteErr != nil:
		_, err = fmt.Fprintln(r.Out, "The result is UNKNOWN.")
	default:
		err = routelist.Print(r.Out, found, r.output, now)
	}

	if isTable && selector.Host != "" {
		routelist.Explain(r.Out, found, selector.Host)
	}

	hasHistory := selector.Host != "" || selector.Namespace != ""
	if isTable && hasHistory && !readNothing && !r.fromFiles() {
		if !isNamed {
			found = all
		}

		fmt.Fprint(r.Out, cluster.Suggest(cmd.Context(), routelist.HistoryCommand(found, selector)))
	}

	r.warnIfIncomplete(incompleteErr)
	return err
}

// parseSiteOrName reads the optional argument. A name can have dots, so a host without a scheme counts as a name too.
func parseSiteOrName(args []string) (site.Selector, error) {
	if len(args) == 0 {
		return site.Selector{}, nil
	}

	text := args[0]
	if text == "" {
		return site.Selector{}, errors.New("SITE must not be empty")
	}
	if strings.Contains(text, "/") {
		return site.Parse(text)
	}

	selector, _ := site.Parse(text) // if it is no host, it is only a name
	selector.Name = text
	return selector, nil
}
