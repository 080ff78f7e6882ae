package main

import (
	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/internal/cli/commands/dryrun"
)

const expandHelp = `Print the complete template that spec.ingress stands for, with the built-in
template of the plugin's own release. The command changes nothing.

You can edit the result, and apply it as a custom template. Upgrades then no
longer update its rules, and the access to its routes is reported as Unknown.
To add only a few rules, use spec.ingress.requestRules instead.

Exit codes:
  0  the template was printed
  3  invalid usage, unreadable input, or an invalid template`

const expandExamples = `  # Save the complete template of a fleet
  %[1]s expand -n edge > custom.yaml

  # Expand a manifest, without a cluster
  %[1]s expand -f template.yaml`

func newExpandCommand(o *options) *cobra.Command {
	var template string
	cmd := &cobra.Command{
		Use:     "expand",
		Short:   "Print spec.ingress as a complete custom template",
		Long:    expandHelp,
		Example: expandExamples,
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := o.validate(cmd.Context()); err != nil {
				return err
			}

			manifests := manifestOptions{local: o.fromFiles()}
			request, err := manifests.request(cmd.Context(), o, template)
			if err != nil {
				return err
			}
			return dryrun.PrintExpansion(cmd.Context(), o.Out, request)
		},
	}
	cmd.Flags().StringSliceVarP(&o.files, "filename", "f", nil, "Read the template from a file, a directory, or - for standard input.")
	cmd.Flags().StringVar(&template, "template", "", "Name of the template, if there are several.")
	o.addClusterFlags(cmd)
	return cmd
}
