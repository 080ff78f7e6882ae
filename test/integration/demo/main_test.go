//go:build integration

package demo

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// startLimit is the timeout for one run of the demo script. The script has its own timeouts, which
// give more precise messages.
const startLimit = 8 * time.Minute

func TestMain(m *testing.M) {
	code, err := runAll(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, "integration:", err)
		code = 1
	}
	os.Exit(code)
}

// runAll starts the demo, runs the tests, and checks that stopping the demo leaves nothing behind.
// It starts the demo twice to check that starting is idempotent.
func runAll(m *testing.M) (int, error) {
	if os.Getenv(exportFileEnv) != "" { // this is the subprocess of a test
		return m.Run(), nil
	}
	bin := os.Getenv("HOLDFAST_BIN")
	if bin == "" {
		return 0, errors.New("HOLDFAST_BIN is not set: run make test-integration")
	}
	state, err := os.MkdirTemp("", "holdfast-it-")
	if err != nil {
		return 0, fmt.Errorf("creating a state directory: %w", err)
	}
	if err := os.Setenv("HOLDFAST_DEVCLUSTER", filepath.Join(state, "c")); err != nil {
		return 0, err
	}
	defer func() { _ = os.RemoveAll(state) }()

	for _, attempt := range []string{"first", "second"} {
		fmt.Printf("integration: starting the demo, %s time\n", attempt)
		if err := demo("up"); err != nil {
			return 0, errors.Join(fmt.Errorf("starting the demo for the %s time: %w", attempt, err), demo("down"))
		}
	}
	code := m.Run()
	fmt.Println("integration: stopping the demo")
	if err := demo("down"); err != nil {
		return code, fmt.Errorf("stopping the demo: %w", err)
	}
	return code, awaitNoLeftovers(owncluster.StateDir())
}

func demo(verb string) error {
	ctx, cancel := context.WithTimeout(context.Background(), startLimit)
	defer cancel()
	cmd := exec.CommandContext(ctx, "../../../hack/demo/demo.sh", verb)
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	return cmd.Run()
}

// awaitNoLeftovers waits until nothing refers to the state directory. The last process may exit
// shortly after the command that stops it.
func awaitNoLeftovers(state string) error {
	return owncluster.Poll(context.Background(), "stopping the demo", 10*time.Second, func(context.Context) error { return leftovers(state) })
}

// leftovers returns an error that lists the processes, mounts, sockets and files that still refer
// to the state directory.
func leftovers(state string) error {
	var left []string
	if _, err := os.Lstat(state); !errors.Is(err, os.ErrNotExist) {
		left = append(left, "directory "+state)
	}
	processes, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		return err
	}
	self := fmt.Sprintf("/proc/%d", os.Getpid())
	for _, p := range processes {
		// Skip the test process, which refers to the directory itself.
		if p == self {
			continue
		}
		cmdline, _ := os.ReadFile(filepath.Join(p, "cmdline"))
		if strings.Contains(string(cmdline), state) {
			left = append(left, "process "+p+": "+strings.ReplaceAll(string(cmdline), "\x00", " "))
		}
	}
	for _, table := range []string{"/proc/self/mountinfo", "/proc/net/unix"} {
		content, err := os.ReadFile(table)
		if err != nil {
			return fmt.Errorf("reading %s: %w", table, err)
		}
		for line := range strings.Lines(string(content)) {
			if strings.Contains(line, state) {
				left = append(left, table+": "+strings.TrimSpace(line))
			}
		}
	}
	if len(left) > 0 {
		return fmt.Errorf("left behind after the demo was stopped:\n  %s", strings.Join(left, "\n  "))
	}
	return nil
}
