package logrelay

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// Program is the name of the relay's binary.
	Program = "holdfast-logs"
	// PipeName is the agent's pipe for the traffic lines. It also appears in the command of the HAProxy container.
	PipeName = "traffic.fifo"

	// prefixVariable tells the configuration where to put the files "access" and "traffic".
	prefixVariable = "HOLDFAST_RING_PREFIX"
	// knownBranch is the HAProxy branch whose rings the relay can read.
	knownBranch = "3.4"
	// flushTimeout limits how long a full destination delays the end of the container.
	flushTimeout = 2 * time.Second
	// versionTimeout limits "haproxy -v".
	versionTimeout = time.Minute
	// signalExitCode is what a shell adds to the number of a fatal signal.
	signalExitCode = 128

	usage = "Usage: DIR/run/" + Program + ` haproxy [ARGUMENT...]

Runs HAProxy, forwards signals to it, and copies its logs to the standard output and to the agent.
"holdfast-agent init" installs this program in DIR/run.`
)

// forwardedSignals are those that HAProxy's master handles.
var forwardedSignals = []os.Signal{unix.SIGUSR1, unix.SIGUSR2, unix.SIGTERM, unix.SIGINT, unix.SIGHUP, unix.SIGTTIN, unix.SIGTTOU}

// Main runs the program, and returns its exit code, which is HAProxy's. It takes over the process's signals and children.
func Main(args []string) int {
	if len(args) < 2 || strings.HasPrefix(args[1], "-") {
		fmt.Println(usage)
		return 0
	}

	runtime.GOMAXPROCS(1) // Further threads would only spin after each poll.
	log.SetFlags(0)
	log.SetPrefix(Program + ": ")
	code, err := run(filepath.Dir(args[0]), args[1:])
	if err != nil {
		log.Printf("Failed to run HAProxy: %v", err)
		return 1
	}
	return code
}

func run(dir string, command []string) (exitCode int, err error) {
	binary, err := exec.LookPath(command[0])
	if err != nil {
		return 0, err
	}

	// 1. Become HAProxy if its rings could not be read.
	ringDir := filepath.Join(dir, "rings")
	pipe, err := prepare(binary, ringDir, filepath.Join(dir, PipeName))
	if err != nil {
		log.Printf("HAProxy will write its logs itself, and can drop lines under load: %v", err)
		return 0, unix.Exec(binary, command, os.Environ())
	}

	// 2. Start HAProxy and the followers.
	pid, err := start(binary, command, prefixVariable+"="+ringDir+"/")
	if err != nil {
		return 0, err
	}

	stop := make(chan struct{})
	var followers sync.WaitGroup
	for name, destination := range map[string]int{"access": unix.Stdout, "traffic": pipe} {
		f := &follower{path: filepath.Join(ringDir, name), destination: destination}
		followers.Go(func() { f.run(stop) })
	}

	// 3. Once HAProxy has exited, copy its last lines.
	exitCode, err = await(pid)
	close(stop)
	flushed, cancel := context.WithTimeout(context.Background(), flushTimeout)
	go func() {
		followers.Wait()
		cancel()
	}()
	<-flushed.Done()
	return exitCode, err
}

// prepare checks that the relay can work, empties ringDir, and opens the agent's pipe.
func prepare(binary, ringDir, pipePath string) (pipe int, err error) {
	ctx, cancel := context.WithTimeout(context.Background(), versionTimeout)
	defer cancel()
	version, err := exec.CommandContext(ctx, binary, "-v").Output() //nolint:gosec // The pod's spec names the command.
	if err != nil {
		return 0, fmt.Errorf("reading HAProxy's version: %w", err)
	}
	if !strings.HasPrefix(string(version), "HAProxy version "+knownBranch+".") {
		return 0, errors.New("this release can read only the rings of HAProxy " + knownBranch)
	}

	if err := errors.Join(os.RemoveAll(ringDir), os.Mkdir(ringDir, 0o700)); err != nil {
		return 0, err
	}
	if err := checkWriterDetection(ringDir); err != nil {
		return 0, err
	}

	// With O_RDWR, the pipe opens and keeps its lines while the agent is down.
	pipe, err = unix.Open(pipePath, unix.O_RDWR|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("opening %s: %w", pipePath, err)
	}
	return pipe, nil
}

// start starts HAProxy with one more environment variable, and forwards signals to it.
func start(binary string, command []string, variable string) (pid int, err error) {
	signal.Ignore(unix.SIGPIPE)
	signals := make(chan os.Signal, len(forwardedSignals))
	signal.Notify(signals, forwardedSignals...)

	process, err := os.StartProcess(binary, command, &os.ProcAttr{ //nolint:gosec // The pod's spec names the command.
		Env: slices.Concat(os.Environ(), []string{variable}), Files: []*os.File{os.Stdin, os.Stdout, os.Stderr}, Sys: endWithParent(),
	})
	if err != nil {
		return 0, err
	}

	go func() {
		for s := range signals {
			_ = process.Signal(s) // HAProxy may have exited.
		}
	}()
	return process.Pid, nil
}

// await returns the exit code of a child. It also reaps the orphans that a container's main process inherits.
func await(child int) (exitCode int, err error) {
	for {
		var status syscall.WaitStatus
		pid, err := syscall.Wait4(-1, &status, 0, nil)
		switch {
		case errors.Is(err, syscall.EINTR):
		case err != nil:
			return 0, fmt.Errorf("waiting for its exit: %w", err)
		case pid == child && status.Signaled():
			return signalExitCode + int(status.Signal()), nil
		case pid == child:
			return status.ExitStatus(), nil
		}
	}
}
