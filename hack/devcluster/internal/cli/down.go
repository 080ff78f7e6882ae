package cli

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

const (
	stopTimeout      = 15 * time.Second
	killTimeout      = 5 * time.Second
	exitPollInterval = 20 * time.Millisecond
)

func newDown(dir func() (state.Dir, error)) *cobra.Command {
	return &cobra.Command{
		Use:     "down",
		Short:   "Stop the cluster and delete its state directory",
		Example: "  devcluster down\n  devcluster down --state /tmp/second",
		Args:    cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			d, err := dir()
			if err != nil {
				return err
			}
			return down(cmd.Context(), d)
		},
	}
}

func down(ctx context.Context, dir state.Dir) error {
	if _, err := os.Stat(string(dir)); errors.Is(err, fs.ErrNotExist) {
		fmt.Printf("No cluster in %s; nothing to do.\n", dir)
		return nil
	}
	if err := dir.CheckUsable(); err != nil {
		return err
	}
	lockCtx, cancel := context.WithTimeout(ctx, lockTimeout)
	defer cancel()
	lock, err := dir.LockCommand(lockCtx)
	if err != nil {
		return err
	}
	defer lock.Release()
	if dir.Alive() {
		if err := stopSupervisor(ctx, dir); err != nil {
			return err
		}
	}
	if err := dir.Remove(); err != nil {
		return err
	}
	fmt.Printf("Stopped the cluster and deleted %s.\n", dir)
	return nil
}

// stopSupervisor sends SIGTERM and, after a timeout, SIGKILL. It detects the exit through the
// supervisor's file lock, which the kernel releases when the process ends.
func stopSupervisor(ctx context.Context, dir state.Dir) error {
	info, err := dir.Read()
	if err != nil {
		return err
	}
	for _, step := range []struct {
		signal syscall.Signal
		wait   time.Duration
	}{{syscall.SIGTERM, stopTimeout}, {syscall.SIGKILL, killTimeout}} {
		if err := syscall.Kill(info.PID, step.signal); err != nil && !errors.Is(err, syscall.ESRCH) {
			return fmt.Errorf("stopping supervisor %d: %w", info.PID, err)
		}
		if waitForSupervisorExit(ctx, dir, step.wait) {
			return nil
		}
	}
	return fmt.Errorf("supervisor %d did not exit after SIGKILL", info.PID)
}

func waitForSupervisorExit(ctx context.Context, dir state.Dir, limit time.Duration) bool {
	deadline := time.After(limit)
	for dir.Alive() {
		select {
		case <-ctx.Done():
			return false
		case <-deadline:
			return false
		case <-time.After(exitPollInterval):
		}
	}
	return true
}
