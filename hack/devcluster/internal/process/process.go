package process

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/holdfast-project/holdfast/hack/devcluster/internal/process/entry"
)

const namespaces = syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS | syscall.CLONE_NEWIPC

// maxFailureBytes limits the size of the error report from a container that failed to start.
const maxFailureBytes = 64 << 10

// Exit describes how a container terminated.
type Exit struct {
	Code     int
	Signal   int
	Finished time.Time
}

// Process is one running container.
type Process struct {
	// PID is the process ID in the node's PID namespace.
	PID     int
	Started time.Time

	spec  entry.Spec
	pidfd int
	done  chan struct{}
	exit  Exit
}

// Start starts a container that writes to output, and returns once its command has been executed.
// If the container's setup or the exec fails, the error is an *entry.Failure.
func Start(spec entry.Spec, output *os.File) (*Process, error) {
	if err := os.MkdirAll(spec.Scratch, 0o711); err != nil {
		return nil, fmt.Errorf("creating scratch directory: %w", err)
	}
	specRead, specWrite, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("creating pipe: %w", err)
	}
	defer specRead.Close()
	defer specWrite.Close()
	failRead, failWrite, err := os.Pipe()
	if err != nil {
		return nil, fmt.Errorf("creating pipe: %w", err)
	}
	defer failRead.Close()
	p := &Process{spec: spec, pidfd: -1, done: make(chan struct{})}
	cmd := exec.Command("/proc/self/exe")
	cmd.Args = []string{entry.Marker}
	cmd.Env = []string{}
	cmd.Dir = "/"
	cmd.Stdout = output
	cmd.Stderr = output
	cmd.ExtraFiles = []*os.File{specRead, failWrite}
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: namespaces, Setsid: true, PidFD: &p.pidfd}
	err = cmd.Start()
	_ = failWrite.Close()
	if err != nil {
		_ = os.RemoveAll(spec.Scratch)
		return nil, fmt.Errorf("creating process: %w", err)
	}
	p.PID = cmd.Process.Pid
	p.Started = time.Now()
	go p.wait(cmd)
	if err := sendSpec(specWrite, failRead, spec); err != nil {
		p.Kill()
		<-p.done
		return nil, err
	}
	return p, nil
}

// sendSpec sends the spec to the container's entry code and waits until that code executes the
// command or reports a failure.
func sendSpec(to io.WriteCloser, from io.Reader, spec entry.Spec) error {
	if err := json.NewEncoder(to).Encode(spec); err != nil {
		return fmt.Errorf("sending container spec: %w", err)
	}
	_ = to.Close()
	text, err := io.ReadAll(io.LimitReader(from, maxFailureBytes))
	if err != nil {
		return fmt.Errorf("waiting for container: %w", err)
	}
	if len(text) == 0 {
		return nil
	}
	failure := &entry.Failure{}
	if err := json.Unmarshal(text, failure); err != nil {
		return fmt.Errorf("decoding container failure: %w", err)
	}
	return failure
}

func (p *Process) wait(cmd *exec.Cmd) {
	defer close(p.done)
	err := cmd.Wait()
	p.exit = exitOf(cmd.ProcessState, err)
	_ = syscall.Close(p.pidfd)
	_ = os.RemoveAll(p.spec.Scratch)
}

func exitOf(state *os.ProcessState, err error) Exit {
	exit := Exit{Finished: time.Now()}
	var status syscall.WaitStatus
	if state != nil {
		status, _ = state.Sys().(syscall.WaitStatus)
	}
	switch {
	case state == nil && err != nil:
		exit.Code = 1
	case status.Signaled():
		exit.Signal = int(status.Signal())
		exit.Code = 128 + exit.Signal
	default:
		exit.Code = status.ExitStatus()
	}
	return exit
}

// Done returns a channel that is closed once the container has exited and its scratch directory
// has been removed.
func (p *Process) Done() <-chan struct{} { return p.done }

// Exit returns the container's exit status. It is valid only after Done is closed.
func (p *Process) Exit() Exit { return p.exit }

// Signal sends a signal to the container's PID 1, which may ignore it.
func (p *Process) Signal(signal syscall.Signal) {
	select {
	case <-p.done:
	default:
		_ = syscall.Kill(p.PID, signal)
	}
}

// Kill kills all processes in the container.
func (p *Process) Kill() { p.Signal(syscall.SIGKILL) }

// ErrExited is returned by Exec if the container is no longer running.
var ErrExited = errors.New("the container has exited")
