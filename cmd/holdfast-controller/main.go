// Command holdfast-controller renders the configuration of an HAProxy fleet, deploys it to the
// proxy pods, and stores acknowledged configurations as checkpoints.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"k8s.io/component-base/version"

	"github.com/holdfast-project/holdfast/internal/util/idlememory"
	"github.com/holdfast-project/holdfast/internal/util/logging"
	"github.com/holdfast-project/holdfast/internal/util/probes"
	"github.com/holdfast-project/holdfast/pkg/controller"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := newCommand().ExecuteContext(ctx)
	stop()
	if err != nil {
		os.Exit(1)
	}
}

func newCommand() *cobra.Command {
	var options controller.Options
	command := &cobra.Command{
		Use:   "holdfast-controller",
		Short: "Render, deploy and retain the configuration of an HAProxy fleet",
		Long: "holdfast-controller reconciles one HAProxyTemplateConfig. It renders the template from the watched\n" +
			"resources, validates the result with HAProxy, deploys it to the agent in every proxy pod, and stores\n" +
			"acknowledged configurations as checkpoints. Run two or more replicas; they elect a leader.",
		Example: "  # Run in a pod, with POD_NAME, POD_NAMESPACE and POD_IP set by the downward API\n" +
			"  holdfast-controller --template=edge -v=2\n\n" +
			"  # Run from a workstation against one namespace\n" +
			"  holdfast-controller --kubeconfig=$HOME/.kube/config --namespace=edge --template=edge \\\n" +
			"    --agent-cert-dir=./controller-tls --health-address=127.0.0.1:8081",
		Args:              cobra.NoArgs,
		Version:           version.Get().GitVersion,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		RunE: func(command *cobra.Command, _ []string) error {
			registry := probes.NewRegistry()
			c, err := controller.New(command.Context(), options, registry)
			if err != nil {
				return err
			}

			stopReleasing := idlememory.Start()
			defer stopReleasing()
			return c.Run(command.Context())
		},
	}
	options.AddFlags(command.Flags(), os.Getenv)
	logging.AddFlags(command)
	return command
}
