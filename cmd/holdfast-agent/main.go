// Command holdfast-agent runs next to HAProxy in a proxy pod. It manages HAProxy's files and
// reloads on behalf of the controller.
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
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/server"
	"github.com/holdfast-project/holdfast/internal/proxy/logrelay"
	"github.com/holdfast-project/holdfast/internal/util/idlememory"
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

// newCommand returns the root command. Without a subcommand, it behaves like "run".
func newCommand() *cobra.Command {
	config := &server.Config{Version: version.Get().GitVersion, Registry: probes.NewRegistry()}
	run := newRun(config)
	root := &cobra.Command{
		Use:   "holdfast-agent",
		Short: "Manage HAProxy's files and reloads in a proxy pod",
		Long: "holdfast-agent applies configurations from holdfast-controller to the HAProxy in its pod and\n" +
			"verifies what HAProxy is running. Start HAProxy from the same directory:\n\n" +
			"  haproxy -W -dr -S DIR/run/master.sock,level,admin -f DIR/current/haproxy.cfg -f DIR/nonce.cfg\n\n" +
			"HAProxy must run as the same user as the agent, because only the owner can read private keys.\n" +
			"For traffic metrics, it must inherit DIR/run/traffic.fifo, open for reading and writing, as the\n" +
			"descriptor that HOLDFAST_TRAFFIC_FD names. To lose no log lines under load, put DIR/run/holdfast-logs,\n" +
			"which \"holdfast-agent init\" installs, before that command.",
		Example: "  # init container: write the bootstrap configuration\n" +
			"  holdfast-agent init\n\n" +
			"  # container next to HAProxy\n" +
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
	logging.AddFlags(root)
	root.AddCommand(run, newInit(config), newAlive(config), newDrain(config), newServers(config))
	return root
}

func newRun(config *server.Config) *cobra.Command {
	command := &cobra.Command{
		Use:   "run",
		Short: "Run the agent (default command)",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			agent, err := server.New(*config)
			if err != nil {
				return err
			}

			stopReleasing := idlememory.Start()
			defer stopReleasing()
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
		Short: "Write the bootstrap configuration, unless the directory already has a configuration",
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
			if err := server.Initialize(command.Context(), config.Dir, content); err != nil {
				return err
			}

			if err := logrelay.Install(filepath.Join(config.Dir, "run")); err != nil {
				klog.FromContext(command.Context()).Error(err, "Failed to install holdfast-logs, HAProxy can drop log lines under load")
			}
			return nil
		},
	}
	command.Flags().StringVar(&bootstrap, "bootstrap", "",
		"HAProxy configuration file to start with; the built-in default serves /healthz (200) and /ready (503) on ${POD_IP}:8404")
	return command
}

func newAlive(config *server.Config) *cobra.Command {
	return &cobra.Command{
		Use:   "alive",
		Short: "Check that the agent responds (for liveness probes)",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			_, err := getLocal(command.Context(), config.Dir, api.RouteHealth) // The kubelet enforces the probe timeout.
			return err
		},
	}
}

// getLocal sends a GET request to the agent's Unix socket, which other pods cannot reach.
func getLocal(ctx context.Context, dir, route string) ([]byte, error) {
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
		return nil, fmt.Errorf("connecting to the agent: %w", err)
	}

	defer response.Body.Close()
	body, err := io.ReadAll(io.LimitReader(response.Body, 64<<10))
	if err != nil {
		return nil, fmt.Errorf("reading the agent's response: %w", err)
	}
	if response.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("agent returned an error: %s", body)
	}
	return body, nil
}

func newDrain(config *server.Config) *cobra.Command {
	var bound time.Duration
	command := &cobra.Command{
		Use:   "drain",
		Short: "Wait until HAProxy has exited (for the agent's preStop hook, so that the agent outlives HAProxy)",
		Args:  cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(command.Context(), bound+10*time.Second)
			defer cancel()
			body, err := getLocal(ctx, config.Dir, api.RouteDrain+"?"+url.Values{"bound": {bound.String()}}.Encode())
			if err != nil {
				return err
			}

			_, err = command.OutOrStdout().Write(body)
			return err
		},
	}
	command.Flags().DurationVar(&bound, "bound", 10*time.Second, "maximum time to wait, at most 5m")
	return command
}
