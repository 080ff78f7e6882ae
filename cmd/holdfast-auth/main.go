// Command holdfast-auth runs next to HAProxy in a proxy pod, and authenticates the requests of protected routes.
package main

import (
	"context"
	"io"
	"log"
	"os"
	"os/signal"
	"path/filepath"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"k8s.io/component-base/version"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/auth/server"
	"github.com/holdfast-project/holdfast/internal/util/logging"
)

const (
	drainPollInterval = 100 * time.Millisecond
	// aliveTimeout is shorter than the timeout of the liveness probe, so that the pod's event has the error.
	aliveTimeout = 4 * time.Second
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	err := newCommand().ExecuteContext(ctx)
	stop()
	if err != nil {
		os.Exit(1)
	}
}

func newCommand() *cobra.Command {
	var dir, socket string
	command := &cobra.Command{
		Use:   "holdfast-auth",
		Short: "Authenticate requests for the HAProxy in a proxy pod",
		Long: "holdfast-auth checks passwords and calls authentication servers for the HAProxy in its pod.\n" +
			"After SIGTERM, it keeps serving until the agent reports that HAProxy has exited.",
		Example:      "  holdfast-auth --dir=/var/lib/holdfast",
		Args:         cobra.NoArgs,
		Version:      version.Get().GitVersion,
		SilenceUsage: true,
		RunE: func(command *cobra.Command, _ []string) error {
			// net/http logs the unexpected bytes that a server sends, which can contain credentials.
			log.SetOutput(io.Discard)
			return run(command.Context(), dir, socket)
		},
	}
	command.Flags().StringVar(&dir, "dir", "/var/lib/holdfast", "directory that the agent shares with HAProxy; it may be read-only")
	command.PersistentFlags().StringVar(&socket, "socket", "/var/lib/holdfast-auth/spoe.sock", "Unix socket to which HAProxy connects")
	command.CompletionOptions.DisableDefaultCmd = true
	command.AddCommand(&cobra.Command{
		Use:     "alive",
		Short:   "Check that holdfast-auth responds",
		Long:    "alive is the liveness probe of the container. It fails unless holdfast-auth responds on its socket.",
		Example: "  holdfast-auth alive",
		Args:    cobra.NoArgs,
		RunE: func(command *cobra.Command, _ []string) error {
			ctx, cancel := context.WithTimeout(command.Context(), aliveTimeout)
			defer cancel()
			return server.Ping(ctx, socket)
		},
	})
	logging.AddFlags(command)
	return command
}

// run serves until ctx has ended and HAProxy has exited. If the agent is down and cannot report that, the kubelet
// kills the process at the end of the pod's grace period.
func run(ctx context.Context, dir, socket string) error {
	listener, err := server.Listen(socket)
	if err != nil {
		return err
	}

	var group sync.WaitGroup
	defer group.Wait()
	serving, stop := context.WithCancel(context.WithoutCancel(ctx))
	defer stop()
	group.Go(func() { server.New(filepath.Join(dir, "current")).Serve(serving, listener) })
	klog.FromContext(ctx).Info("Listening", "socket", socket)

	<-ctx.Done()
	klog.FromContext(ctx).Info("Waiting for HAProxy to exit")
	for {
		if _, err := os.Stat(filepath.Join(dir, api.DrainedFile)); err == nil {
			return nil
		}

		time.Sleep(drainPollInterval)
	}
}
