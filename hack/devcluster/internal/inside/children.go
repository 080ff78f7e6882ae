package inside

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

const (
	restartDelay     = time.Second
	reapInterval     = time.Second
	dialInterval     = 50 * time.Millisecond
	etcdStartTimeout = 60 * time.Second
	etcdAddress      = "127.0.0.1:2379"
)

// component is a long-running child process. If an essential component exits, the cluster shuts
// down. Other components are restarted.
type component struct {
	name      string
	essential bool
}

// children starts child processes and reaps orphans. mu is held from before a process starts until
// its PID is recorded in known, so the reaper never consumes an exit status that cmd.Wait is
// waiting for.
type children struct {
	dir   state.Dir
	fatal chan error

	mu    sync.Mutex
	known map[int]bool
	node  *exec.Cmd
	ended map[string]chan struct{}
}

func newChildren(dir state.Dir) *children {
	return &children{dir: dir, fatal: make(chan error, 4), known: map[int]bool{}, ended: map[string]chan struct{}{}}
}

func (c *children) start(cmd *exec.Cmd) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if err := cmd.Start(); err != nil {
		return err
	}
	c.known[cmd.Process.Pid] = true
	return nil
}

func (c *children) wait(cmd *exec.Cmd) error {
	err := cmd.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.known, cmd.Process.Pid)
	return err
}

// reap collects orphaned processes, which this process inherits because it is PID 1.
func (c *children) reap(ctx context.Context) {
	exits := make(chan os.Signal, 16)
	signal.Notify(exits, syscall.SIGCHLD)
	defer signal.Stop(exits)
	ticks := time.NewTicker(reapInterval)
	defer ticks.Stop()
	for {
		for c.reapOne() {
		}
		select {
		case <-ctx.Done():
			return
		case <-exits:
		case <-ticks.C:
		}
	}
}

// reapOne reaps one exited orphan and reports whether it did. It first peeks with WNOWAIT so that
// it can leave known children to cmd.Wait.
func (c *children) reapOne() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	var info unix.Siginfo
	if err := unix.Waitid(unix.P_ALL, 0, &info, unix.WEXITED|unix.WNOHANG|unix.WNOWAIT, nil); err != nil {
		return false
	}
	pid := exitedPID(&info)
	if pid == 0 || c.known[pid] {
		return false
	}
	_, err := unix.Wait4(pid, nil, unix.WNOHANG, nil)
	return err == nil
}

func (c *children) startAll(ctx context.Context) error {
	progress("starting etcd")
	if err := c.startComponent(ctx, component{"etcd", false}); err != nil {
		return err
	}
	if err := c.waitForEtcd(ctx); err != nil {
		return err
	}
	progress("starting kube-apiserver, kube-controller-manager and the node")
	for _, comp := range []component{{"kube-apiserver", false}, {"kube-controller-manager", false}, {"node", true}} {
		if err := c.startComponent(ctx, comp); err != nil {
			return err
		}
	}
	return nil
}

// startComponent starts a component and supervises it in the background.
func (c *children) startComponent(ctx context.Context, comp component) error {
	cmd, err := c.launch(comp)
	if err != nil {
		return err
	}
	c.mu.Lock()
	ended := make(chan struct{})
	c.ended[comp.name] = ended
	c.mu.Unlock()
	go func() {
		defer close(ended)
		c.superviseComponent(ctx, comp, cmd)
	}()
	return nil
}

func (c *children) superviseComponent(ctx context.Context, comp component, cmd *exec.Cmd) {
	logger := klog.FromContext(ctx)
	for {
		err := c.wait(cmd)
		if ctx.Err() != nil {
			return
		}
		if comp.essential {
			c.fatal <- fmt.Errorf("%s exited (%w), see %s", comp.name, errOrExit(err), c.dir.Log(comp.name))
			return
		}
		logger.Info("Restarting component after it exited", "component", comp.name, "reason", errOrExit(err))
		select {
		case <-ctx.Done():
			return
		case <-time.After(restartDelay):
		}
		next, err := c.launch(comp)
		if err != nil {
			c.fatal <- err
			return
		}
		cmd = next
	}
}

func (c *children) launch(comp component) (*exec.Cmd, error) {
	log, err := os.OpenFile(c.dir.Log(comp.name), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		return nil, fmt.Errorf("opening log of %s: %w", comp.name, err)
	}
	defer log.Close()
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{"devcluster", "component", comp.name, string(c.dir)}
	cmd.Stdout = log
	cmd.Stderr = log
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	if err := c.start(cmd); err != nil {
		return nil, fmt.Errorf("starting %s: %w", comp.name, err)
	}
	if comp.name == "node" {
		c.node = cmd
	}
	return cmd, nil
}

// stopNode gives the node time to terminate its pods. The other components need no graceful
// shutdown, because their data is about to be deleted.
func (c *children) stopNode(limit time.Duration) {
	c.mu.Lock()
	node := c.node
	ended := c.ended["node"]
	c.mu.Unlock()
	if node == nil {
		return
	}
	_ = node.Process.Signal(syscall.SIGTERM)
	select {
	case <-ended:
	case <-time.After(limit):
	}
}

func (c *children) waitForEtcd(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, etcdStartTimeout)
	defer cancel()
	dialer := net.Dialer{}
	for {
		conn, err := dialer.DialContext(ctx, "tcp", etcdAddress)
		if err == nil {
			return conn.Close()
		}
		select {
		case err := <-c.fatal:
			return err
		case <-ctx.Done():
			return fmt.Errorf("waiting for etcd, see %s: %w", c.dir.Log("etcd"), ctx.Err())
		case <-time.After(dialInterval):
		}
	}
}

func errOrExit(err error) error {
	if err == nil {
		return errors.New("exit status 0")
	}
	return err
}

// progress reports a startup step to the supervisor, which reads this process's standard output
// line by line.
func progress(text string) { fmt.Println(text) }
