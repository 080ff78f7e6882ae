package inside

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/signal"
	"syscall"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/netns"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

const (
	// LifelineFD is the read end of a pipe that reaches EOF when the supervisor exits.
	LifelineFD = 3
	// nodeStopTimeout is how long the node gets to terminate its pods on shutdown.
	nodeStopTimeout = 6 * time.Second
	hostname        = "devnode"
)

// Run sets up the namespaces and runs the cluster until it receives SIGTERM or SIGINT, the
// supervisor exits, or an essential component fails. It must run as PID 1.
func Run(ctx context.Context, dir state.Dir) error {
	if os.Getpid() != 1 {
		return errors.New("must run as PID 1 of a PID namespace")
	}
	ctx, cancel := signal.NotifyContext(ctx, syscall.SIGTERM, syscall.SIGINT)
	defer cancel()
	syscall.CloseOnExec(LifelineFD)
	lifeline := make(chan struct{})
	go func() {
		defer close(lifeline)
		_, _ = io.Copy(io.Discard, os.NewFile(LifelineFD, "lifeline"))
	}()
	if err := setUpNamespaces(ctx, dir); err != nil {
		return netns.Explain(err)
	}
	children := newChildren(dir)
	go children.reap(ctx)
	if err := serve(ctx, dir, children); err != nil {
		return err
	}
	if err := children.startAll(ctx); err != nil {
		return err
	}
	select {
	case <-lifeline:
		return errors.New("the supervisor has exited")
	case err := <-children.fatal:
		return err
	case <-ctx.Done():
		children.stopNode(nodeStopTimeout)
		return nil
	}
}

// setUpNamespaces creates the mounts, hostname and network that the components expect. It first
// makes all mounts private so that none propagates to the host.
func setUpNamespaces(ctx context.Context, dir state.Dir) error {
	if err := syscall.Mount("", "/", "", syscall.MS_REC|syscall.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("making mounts private: %w", err)
	}
	// Mounting a new /proc is forbidden in a container that masks parts of /proc. The inherited
	// mount still provides /proc/self, which is all this process needs.
	if err := syscall.Mount("proc", "/proc", "proc", syscall.MS_NOSUID|syscall.MS_NODEV|syscall.MS_NOEXEC, ""); err != nil {
		klog.FromContext(ctx).Info("Could not mount a new /proc; /proc shows the host's PIDs", "reason", err)
	}
	if err := syscall.Mount("tmpfs", dir.Scratch(), "tmpfs", syscall.MS_NOSUID|syscall.MS_NODEV, "mode=0711"); err != nil {
		return fmt.Errorf("mounting scratch tmpfs: %w", err)
	}
	if err := syscall.Sethostname([]byte(hostname)); err != nil {
		return fmt.Errorf("setting hostname: %w", err)
	}
	return netns.Configure()
}
