// Command holdfast-apiserver is an aggregated Kubernetes API server. It serves read-only views of
// the retained checkpoints and reports whether they can be recovered.
package main

import (
	"os"

	"github.com/spf13/cobra"
	genericapiserver "k8s.io/apiserver/pkg/server"
	"k8s.io/component-base/cli"
	"k8s.io/component-base/logs"
	logsapi "k8s.io/component-base/logs/api/v1"
	_ "k8s.io/component-base/logs/json/register"            // --logging-format=json
	_ "k8s.io/component-base/metrics/prometheus/restclient" // client metrics
	"k8s.io/component-base/version"

	"github.com/holdfast-project/holdfast/internal/apiserver"
	"github.com/holdfast-project/holdfast/internal/util/idlememory"
)

func main() {
	os.Exit(cli.Run(newCommand()))
}

func newCommand() *cobra.Command {
	options := apiserver.NewOptions()
	logging := logsapi.NewLoggingConfiguration()
	cmd := &cobra.Command{
		Use:          "holdfast-apiserver",
		Short:        "Serve retained checkpoints and deployment intents as an aggregated Kubernetes API",
		Version:      version.Get().GitVersion,
		Args:         cobra.NoArgs,
		SilenceUsage: true,
		RunE: func(*cobra.Command, []string) error {
			logs.InitLogs()
			if err := logsapi.ValidateAndApply(logging, nil); err != nil {
				return err
			}

			stopReleasing := idlememory.Start()
			defer stopReleasing()
			return apiserver.Run(genericapiserver.SetupSignalContext(), options)
		},
	}
	options.AddFlags(cmd.Flags())
	logsapi.AddFlags(logging, cmd.Flags())
	return cmd
}
