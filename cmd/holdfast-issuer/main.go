// Command holdfast-issuer keeps the certificates of an installation that has no
// cert-manager.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"k8s.io/component-base/version"

	"github.com/holdfast-project/holdfast/pkg/issuer"
	"github.com/holdfast-project/holdfast/pkg/logflags"
	"github.com/holdfast-project/holdfast/pkg/probes"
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
	var options issuer.Options
	command := &cobra.Command{
		Use:   "holdfast-issuer",
		Short: "Keep the certificates of API server, controllers and agents",
		Long: "holdfast-issuer keeps an authority and the certificates that it issues in Secrets that are there\n" +
			"already, and the APIService of the API server, which it creates once that answers. Certificates\n" +
			"are renewed a month before they end.",
		Example: "  # the serving certificate of the API server, and its APIService\n" +
			"  holdfast-issuer --namespace=holdfast-system --authority=holdfast-apiserver-ca \\\n" +
			"    --server=holdfast-apiserver-serving=holdfast-apiserver.holdfast-system.svc --api-service\n\n" +
			"  # the identities of one fleet\n" +
			"  holdfast-issuer --namespace=edge --authority=holdfast-fleet-ca \\\n" +
			"    --client=holdfast-controller-identity=controller.holdfast.internal \\\n" +
			"    --server=holdfast-agent-identity=agent.holdfast.internal",
		Args:              cobra.NoArgs,
		Version:           version.Get().GitVersion,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
		RunE: func(command *cobra.Command, _ []string) error {
			return issuer.Run(command.Context(), options, probes.NewRegistry())
		},
	}
	options.AddFlags(command.Flags(), os.Getenv)
	logflags.Add(command.PersistentFlags(), "v", "vmodule")
	command.AddCommand(newRegisterCommand(), newUnregisterCommand())
	return command
}

func newRegisterCommand() *cobra.Command {
	var (
		place              issuer.Place
		bundle, injectFrom string
	)
	command := &cobra.Command{
		Use:   "register",
		Short: "Create the APIService once the API server answers, where others keep its certificate",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			return issuer.Register(command.Context(), place, bundle, injectFrom)
		},
	}
	place.AddFlags(command.Flags(), os.Getenv)
	command.Flags().StringVar(&bundle, "bundle", "/etc/holdfast/serving/ca.crt", "file with whom the aggregator is to trust")
	command.Flags().StringVar(&injectFrom, "inject-ca-from", "", "Certificate from which cert-manager is to keep the caBundle, as NAMESPACE/NAME")
	return command
}

func newUnregisterCommand() *cobra.Command {
	var place issuer.Place
	command := &cobra.Command{
		Use:   "unregister",
		Short: "Delete the APIService, before anything else is uninstalled",
		Args:  cobra.NoArgs,
		RunE:  func(command *cobra.Command, _ []string) error { return issuer.Unregister(command.Context(), place) },
	}
	place.AddFlags(command.Flags(), os.Getenv)
	return command
}
