// Command holdfast-agent runs beside HAProxy in a proxy pod. It owns the pod's
// file tree and reloads, and answers the controller.
package main

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"os"
	"os/signal"
	"path/filepath"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/component-base/version"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/agent/server"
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

// newCommand is the command with its subcommands; run is the default.
func newCommand() *cobra.Command {
	config := &server.Config{Version: version.Get().GitVersion, Registry: probes.NewRegistry()}
	run := newRun(config)
	root := &cobra.Command{
		Use:   "holdfast-agent",
		Short: "Own HAProxy's files and reloads in a proxy pod",
		Long: "holdfast-agent applies outputs of holdfast-controller to the HAProxy in its pod and proves\n" +
			"what runs there. HAProxy starts from the same directory, as\n\n" +
			"  haproxy -W -dr -S DIR/run/master.sock,level,admin -f DIR/current/haproxy.cfg -f DIR/nonce.cfg\n\n" +
			"and as the same user: keys are readable by their owner alone.",
		Example: "  # init container: lay out the bootstrap configuration\n" +
			"  holdfast-agent init\n\n" +
			"  # container beside HAProxy\n" +
			"  POD_IP=10.244.0.7 POD_NAME=edge-0 POD_UID=... holdfast-agent run -v=2\n\n" +
			"  # preStop hook\n" +
			"  holdfast-agent drain --bound=5m",
		Args:              cobra.NoArgs,
		Version:           version.Get().GitVersion,
		RunE:              run.RunE,
		SilenceUsage:      true,
		CompletionOptions: cobra.CompletionOptions{DisableDefaultCmd: true},
	}
	root.Flags().AddFlagSet(run.Flags())
	root.PersistentFlags().StringVar(&config.Dir, "dir", "/var/lib/holdfast", "directory that the agent shares with HAProxy")
	logflags.Add(root.PersistentFlags(), "v", "vmodule")
	root.AddCommand(run, newInit(config), newAlive(config), newDrain(config))
	return root
}

func newRun(config *server.Config) *cobra.Command {
	command := &cobra.Command{
		Use:   "run",
		Short: "Serve the agent until a signal ends it (the default)",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			agent, err := server.New(*config)
			if err != nil {
				return err
			}
			return agent.Run(command.Context())
		},
	}
	config.AddFlags(command.Flags(), os.Getenv)
	return command
}

func newInit(config *server.Config) *cobra.Command {
	var bootstrap string
	command := &cobra.Command{
		Use:   "init",
		Short: "Lay out the bootstrap set, unless a set is current already",
		Example: "  holdfast-agent init --dir=/var/lib/holdfast\n" +
			"  holdfast-agent init --bootstrap=/etc/holdfast/bootstrap.cfg",
		Args: cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			var content []byte
			if bootstrap != "" {
				var err error
				if content, err = os.ReadFile(bootstrap); err != nil {
					return fmt.Errorf("reading the bootstrap configuration: %w", err)
				}
			}
			return server.Initialise(command.Context(), config.Dir, content)
		},
	}
	command.Flags().StringVar(&bootstrap, "bootstrap", "",
		"file with the configuration to start from; built in: /healthz 200 and /ready 503 on ${POD_IP}:8404")
	return command
}

func newAlive(config *server.Config) *cobra.Command {
	return &cobra.Command{
		Use:   "alive",
		Short: "Succeed if the agent answers, for probes",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			_, err := ask(command.Context(), config.Dir, api.RouteHealth) // the kubelet ends it in time
			return err
		},
	}
}

// ask gets a route of the agent's local socket, which other pods cannot reach.
func ask(ctx context.Context, dir, route string) ([]byte, error) {
	transport := &http.Transport{DialContext: func(ctx context.Context, _, _ string) (net.Conn, error) {
		var dialer net.Dialer
		return dialer.DialContext(ctx, "unix", filepath.Join(dir, "run", "agent.sock"))
	}}
	defer transport.CloseIdleConnections()
	request, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://agent"+route, nil)
	if err != nil {
		return nil, err
	}
	response, err := (&http.Client{Transport: transport}).Do(request)
	if err != nil {
		return nil, fmt.Errorf("asking the agent: %w", err)
	}
	defer response.Body.Close()
	answer, err := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	if err != nil {
		return nil, fmt.Errorf("reading the agent's answer: %w", err)
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("the agent refused: %s", answer)
	}
	return answer, nil
}

func newDrain(config *server.Config) *cobra.Command {
	var bound time.Duration
	command := &cobra.Command{
		Use:   "drain",
		Short: "Wait until HAProxy has ended, for the preStop hook of the agent, which answers for it until then",
		Args:  cobra.NoArgs,
		// A hook that failed on a flag of an earlier manifest would end the agent before HAProxy.
		FParseErrWhitelist: cobra.FParseErrWhitelist{UnknownFlags: true},
		RunE: func(command *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(command.Context(), bound+10*time.Second)
			defer cancel()
			answer, err := ask(ctx, config.Dir, api.RouteDrain+"?"+url.Values{"bound": {bound.String()}}.Encode())
			if err != nil {
				return err
			}
			_, err = command.OutOrStdout().Write(answer)
			return err
		},
	}
	command.Flags().DurationVar(&bound, "bound", 10*time.Second, "longest wait, at most 5m")
	return command
}
