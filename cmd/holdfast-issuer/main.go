// Command holdfast-issuer manages TLS certificates for installations without cert-manager.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/component-base/version"

	"github.com/holdfast-project/holdfast/internal/issuer"
	"github.com/holdfast-project/holdfast/internal/util/logging"
	"github.com/holdfast-project/holdfast/internal/util/probes"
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
		Short: "Manage TLS certificates for the API server, controllers and agents",
		Long: "holdfast-issuer maintains a CA and the certificates that it issues in existing Secrets.\n" +
			"Certificates are renewed 30 days before they expire. With --api-service, it also creates the\n" +
			"APIService once the API server is available.",
		Example: "  # Maintain the API server's serving certificate and APIService\n" +
			"  holdfast-issuer --namespace=holdfast-system --authority=holdfast-apiserver-ca \\\n" +
			"    --server=holdfast-apiserver-serving=holdfast-apiserver.holdfast-system.svc --api-service\n\n" +
			"  # Maintain the mTLS certificates of one fleet\n" +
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
	logging.AddFlags(command)
	command.AddCommand(newRegisterCommand(), newUnregisterCommand(), newSetupCommand(), newWaitCommand())
	return command
}

func newRegisterCommand() *cobra.Command {
	var (
		cluster            issuer.ClusterOptions
		bundle, injectFrom string
	)
	command := &cobra.Command{
		Use:   "register",
		Short: "Create the APIService and wait until it is Available (for externally managed certificates)",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			return issuer.Register(command.Context(), cluster, bundle, injectFrom)
		},
	}
	cluster.AddFlags(command.Flags(), os.Getenv)
	command.Flags().StringVar(&bundle, "bundle", "/etc/holdfast/serving/ca.crt",
		"path to the CA bundle that the aggregator uses to verify the API server")
	command.Flags().StringVar(&injectFrom, "inject-ca-from", "", "name of the cert-manager Certificate to inject the caBundle from, as NAMESPACE/NAME")
	return command
}

func newUnregisterCommand() *cobra.Command {
	var cluster issuer.ClusterOptions
	command := &cobra.Command{
		Use:   "unregister",
		Short: "Delete the APIService (the first step of uninstalling)",
		Args:  cobra.NoArgs,
		RunE:  func(command *cobra.Command, _ []string) error { return issuer.Unregister(command.Context(), cluster) },
	}
	cluster.AddFlags(command.Flags(), os.Getenv)
	return command
}

func newSetupCommand() *cobra.Command {
	var options issuer.SetupOptions
	command := &cobra.Command{
		Use:   "setup",
		Short: "Prepare the cluster for a Helm installation, upgrade or rollback",
		Args:  cobra.NoArgs,
		RunE:  func(command *cobra.Command, _ []string) error { return issuer.Setup(command.Context(), options) },
	}
	command.Flags().StringVar(&options.Kubeconfig, "kubeconfig", "", "path to a kubeconfig file; if empty, the pod's service account is used")
	command.Flags().StringVar(&options.File, "file", "", "path to a YAML file with the CRDs, Namespaces and templates to apply, in that order")
	command.Flags().StringArrayVar(&options.Deployments, "deployment", nil, "name of a Deployment whose replica count Helm may overwrite, as NAMESPACE/NAME; can be repeated")
	return command
}

func newWaitCommand() *cobra.Command {
	var options issuer.WaitOptions
	command := &cobra.Command{
		Use:   "wait",
		Short: "Wait until the templates of a Helm release are Ready, and fail if one is rejected",
		Args:  cobra.NoArgs,
		RunE:  func(command *cobra.Command, _ []string) error { return issuer.Wait(command.Context(), options) },
	}
	command.Flags().StringVar(&options.Kubeconfig, "kubeconfig", "", "path to a kubeconfig file; if empty, the pod's service account is used")
	command.Flags().StringArrayVar(&options.Templates, "template", nil,
		"name of a template to wait for, as NAMESPACE/NAME; can be repeated")
	command.Flags().DurationVar(&options.Timeout, "timeout", 4*time.Minute, "how long to wait for all templates")
	return command
}
