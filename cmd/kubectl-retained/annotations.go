package main

import (
	"fmt"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/util/logflags"
)

const annotationsHelp = `List the Ingresses whose requests get 403 because they, or their Services, have
an unsupported annotation or an invalid value. The command applies the rules of
the plugin's own release, so you can run it before you install or upgrade
Holdfast. It needs permission to list Ingresses and Services and, with --class,
IngressClasses.

Exit codes:
  0  no annotation closes a route
  1  at least one annotation closes a route
  3  invalid usage, or the cluster cannot be queried`

const annotationsExamples = `  # Find the routes that an upgrade would close
  %[1]s annotations -A --class holdfast

  # Check the Ingresses of one namespace, whatever their class
  %[1]s annotations -n shop`

func newAnnotationsCommand(o *options) *cobra.Command {
	var class string
	cmd := &cobra.Command{
		Use:     "annotations",
		Short:   "List the Ingresses that are closed because of their annotations",
		Long:    annotationsHelp,
		Example: annotationsExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			ctx, stop := signalContext(cmd.Context())
			defer stop()
			if err := o.validate(ctx); err != nil {
				return err
			}
			cluster, err := o.cluster()
			if err != nil {
				return err
			}
			problems, err := cluster.ClosedIngresses(ctx, class)
			if err != nil {
				return err
			}
			*o.exitCode = min(len(problems), 1)
			if len(problems) == 0 {
				_, err := fmt.Fprintln(o.Out, "no annotation closes a route")
				return err
			}
			for _, problem := range problems {
				if _, err := fmt.Fprintln(o.Out, problem); err != nil {
					return err
				}
			}
			return nil
		},
	}
	flags := cmd.Flags()
	flags.StringVar(&class, "class", "", "Check only the Ingresses of this IngressClass.")
	flags.BoolVarP(&o.allNamespaces, "all-namespaces", "A", false, "Check all namespaces.")
	o.config.AddFlags(flags)
	logflags.Add(flags, "v")
	return cmd
}
