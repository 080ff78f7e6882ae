package supervisor

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"
	"time"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/netns"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/pki"
	"github.com/holdfast-project/holdfast/hack/devcluster/internal/state"
)

const (
	// NodeName is the name of the cluster's only node.
	NodeName    = "devnode"
	stopTimeout = 9 * time.Second
)

// Run starts the cluster and blocks until it stops. It writes startup progress and the startup
// result to report.
func Run(dir state.Dir, binDir string, report io.WriteCloser) error {
	// The cluster's init process is killed when the thread that started it exits (Pdeathsig), so
	// pin this goroutine to its thread.
	runtime.LockOSThread()
	ctx, cancel := signal.NotifyContext(context.Background(), syscall.SIGTERM, syscall.SIGINT)
	defer cancel()
	reporter := newReporter(report)
	err := run(ctx, dir, binDir, reporter)
	reporter.finish(err)
	return err
}

func run(ctx context.Context, dir state.Dir, binDir string, reporter *reporter) error {
	lock, err := dir.LockSupervisor()
	if err != nil {
		return fmt.Errorf("locking the state directory: %w", err)
	}
	defer lock.Release()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return fmt.Errorf("choosing a port on 127.0.0.1: %w", err)
	}
	defer listener.Close()
	port := listener.Addr().(*net.TCPAddr).Port
	info := state.Info{PID: os.Getpid(), Port: port, BinDir: binDir, StartedAt: time.Now()}
	if err := dir.Create(info); err != nil {
		return err
	}
	reporter.step("generating keys and certificates")
	err = pki.Generate(dir.Path("pki"), dir.Kubeconfig(), pki.Addresses{
		APIServer: netns.APIServerIP, Node: netns.NodeIP, NodeName: NodeName, HostPort: port,
	})
	if err != nil {
		return err
	}
	reporter.step("creating Linux namespaces")
	cluster, err := startInside(dir, reporter)
	if err != nil {
		return err
	}
	defer cluster.stop()
	go forwardAll(ctx, listener, dir.APISocket())
	ready := make(chan error, 1)
	go func() { ready <- waitReady(ctx, dir.Kubeconfig(), reporter) }()
	return supervise(ctx, dir, info, cluster, ready, reporter)
}

// supervise waits for the cluster to become ready, and then for it to stop.
func supervise(ctx context.Context, dir state.Dir, info state.Info, cluster *insideProcess, ready <-chan error, reporter *reporter) error {
	for {
		select {
		case err := <-ready:
			if err != nil {
				return err
			}
			info.Ready = true
			if err := dir.Write(info); err != nil {
				return err
			}
			reporter.finish(nil)
			ready = nil
		case <-cluster.ended:
			return cluster.failure()
		case <-ctx.Done():
			if ready != nil {
				return errors.New("the cluster was stopped before it became ready")
			}
			return nil
		}
	}
}

// insideProcess is the supervisor's handle on the cluster's init process. See package inside.
type insideProcess struct {
	cmd      *exec.Cmd
	lifeline *os.File
	ended    chan struct{}
	lastLine string
	err      error
}

func startInside(dir state.Dir, reporter *reporter) (*insideProcess, error) {
	lifelineRead, lifelineWrite, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("creating lifeline pipe: %w", err)
	}
	defer lifelineRead.Close()
	var output io.ReadCloser
	cmd, err := netns.Start(func() *exec.Cmd {
		cmd := exec.Command("/proc/self/exe")
		cmd.Args = []string{"devcluster", "component", "inside", string(dir)}
		cmd.ExtraFiles = []*os.File{lifelineRead}
		cmd.Stderr = os.Stderr
		output, err = cmd.StdoutPipe()
		return cmd
	})
	if err != nil {
		_ = lifelineWrite.Close()
		return nil, err
	}
	p := &insideProcess{cmd: cmd, lifeline: lifelineWrite, ended: make(chan struct{})}
	go func() {
		defer close(p.ended)
		lines := bufio.NewScanner(output)
		for lines.Scan() {
			p.lastLine = lines.Text()
			reporter.step(p.lastLine)
		}
		p.err = cmd.Wait()
	}()
	return p, nil
}

func (p *insideProcess) failure() error {
	if p.err != nil {
		return fmt.Errorf("the cluster exited: %s (%w)", p.lastLine, p.err)
	}
	return fmt.Errorf("the cluster exited: %s", p.lastLine)
}

// stop sends SIGTERM so that pods can terminate, and kills the cluster after stopTimeout.
func (p *insideProcess) stop() {
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.ended:
	case <-time.After(stopTimeout):
		_ = p.lifeline.Close()
		_ = p.cmd.Process.Kill()
		<-p.ended
	}
}
