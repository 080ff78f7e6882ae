package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// valueFlags are HAProxy's options that take the next argument as their value.
var valueFlags = []string{"-f", "-S", "-p", "-L", "-C", "-n", "-N", "-m", "-x"}

// listFlags are followed by files or process IDs.
var listFlags = []string{"--", "-sf", "-st"}

// judgingFlags change what a configuration has to be to be taken, so a check
// that is to explain a refusal needs the same ones.
var judgingFlags = []string{"-dr", "-dW"}

// peer is the process at the other end of the master's socket, zero where it
// cannot be seen: a container sees those of another one only with a shared
// process namespace.
func (s *haproxy) peer(ctx context.Context) int64 {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", s.master)
	if err != nil {
		return 0
	}
	defer conn.Close()
	raw, err := conn.(*net.UnixConn).SyscallConn()
	if err != nil {
		return 0
	}
	var peer *unix.Ucred
	err = raw.Control(func(fd uintptr) { peer, _ = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED) })
	if err != nil || peer == nil {
		return 0
	}
	return int64(peer.Pid)
}

// startFlags reads how a master was started, nil where it cannot be seen.
func startFlags(master int64) []string {
	process, err := procfs.NewProc(int(master))
	if err != nil {
		return nil
	}
	arguments, err := process.CmdLine()
	if err != nil || len(arguments) == 0 {
		return nil
	}
	return flagsOf(arguments)
}

// flagsOf keeps the options and drops their values, files and process IDs.
func flagsOf(arguments []string) []string {
	flags := []string{}
	for i := 1; i < len(arguments); i++ {
		argument := arguments[i]
		switch {
		case slices.Contains(valueFlags, argument):
			i++
		case strings.HasPrefix(argument, "-") && !slices.Contains(listFlags, argument) && !slices.Contains(flags, argument):
			flags = append(flags, argument)
		}
	}
	return flags
}

// checkFlags are those of a check that judges as the master does. A master that
// cannot be seen is taken to be started as the manifests say.
func checkFlags(flags []string) []string {
	if flags == nil {
		return []string{"-dr"}
	}
	return slices.DeleteFunc(slices.Clone(judgingFlags), func(flag string) bool { return !slices.Contains(flags, flag) })
}

// memoryInterval is how many refreshes lie between two readings of memory.
const memoryInterval = 10

// measureMemory sets the metric of all workers' resident memory, at intervals. HAProxy
// itself tells only of its pools. In another process namespace the workers' IDs would be
// those of other processes, so the master's ID has to be the one that its socket reports.
func (a *agent) measureMemory() {
	if a.refreshes++; a.refreshes%memoryInterval != 1 {
		return
	}
	a.metrics.workersResident.Set(-1)
	if a.seen.MasterPID == 0 || a.masterPeer != a.seen.MasterPID {
		return
	}
	total := 0
	for _, worker := range append([]oldWorker{{PID: a.seen.Worker}}, a.seen.Old...) {
		process, err := procfs.NewProc(int(worker.PID))
		if err != nil {
			return
		}
		stat, err := process.Stat()
		if err != nil {
			return
		}
		total += stat.ResidentMemory()
	}
	a.metrics.workersResident.Set(float64(total))
}

// Bounds on the workers of earlier loads. Each holds a whole configuration in
// memory until its last connection ends.
const (
	defaultMaxOldWorkers = 16
	// mostOldWorkers keeps the master's table within the one buffer it is
	// answered from: beyond about 240 rows HAProxy leaves rows out.
	mostOldWorkers = 128
	// stopWait is how long a reload is held up by an old worker whose sessions
	// were closed; most end within milliseconds.
	stopWait = 300 * time.Millisecond
	// stopAgain is how often the sessions of one worker are closed.
	stopAgain = time.Second
)

// hasRoom reports that a reload would not leave more old workers than there may
// be. At the limit it stops the oldest: new connections have to be served by a
// current configuration, and those that keep the oldest worker alive pay for
// it. Until that worker ends the reload waits, and so it does while the master is
// silent: how many there are is unknown then. A master that is gone left none.
func (a *agent) hasRoom(ctx context.Context, seen observation) bool {
	if seen.Master == api.MasterSilent {
		return false
	}
	for deadline := time.Now().Add(stopWait); len(seen.Old) >= a.config.MaxOldWorkers; {
		a.stop(ctx, seen.Old[0])
		if time.Now().After(deadline) || pause(ctx, pollStart) != nil {
			return false
		}
		seen, _ = a.haproxy.observe(ctx)
	}
	return true
}

func (a *agent) stop(ctx context.Context, oldest oldWorker) {
	if a.stopped == oldest.PID && time.Since(a.stoppedAt) < stopAgain {
		return
	}
	logger := klog.FromContext(ctx)
	if a.stopped != oldest.PID {
		a.metrics.oldWorkersStop.Inc()
		logger.Info("Closed the connections of the oldest worker, since no more old workers may be left", "worker", oldest.PID, "limit", a.config.MaxOldWorkers)
	}
	a.stopped, a.stoppedAt = oldest.PID, time.Now()
	if err := a.haproxy.closeSessions(ctx, oldest.PID); err != nil {
		logger.Error(err, "Could not close every connection of the oldest worker", "worker", oldest.PID)
	}
}

// closeSessions ends every session of an old worker, which then ends by itself.
// A signal would need the processes of another container to be visible here.
func (s *haproxy) closeSessions(ctx context.Context, pid int64) error {
	ctx, cancel := context.WithTimeout(ctx, stopAgain)
	defer cancel()
	prefix := fmt.Sprintf("@!%d ", pid)
	answer, err := ask(ctx, s.master, prefix+"show sess")
	if err != nil {
		return fmt.Errorf("asking worker %d for its sessions: %w", pid, err)
	}
	sessions := sessionsOf(answer)
	if len(sessions) == 0 {
		// Connections without a request keep it, and are no sessions.
		_, err := ask(ctx, s.master, "expert-mode on; "+prefix+"debug dev exit 0")
		return err
	}
	var problems []error
	for _, session := range sessions {
		_, err := ask(ctx, s.master, prefix+"shutdown session "+session)
		problems = append(problems, err)
	}
	return errors.Join(problems...)
}

// sessionsOf lists the sessions of clients, leaving out those of the command
// line: the one that asks is among them.
func sessionsOf(answer string) []string {
	var sessions []string
	for _, session := range sessionLine.FindAllStringSubmatch(answer, -1) {
		if !strings.Contains(session[2], " fe=GLOBAL ") {
			sessions = append(sessions, session[1])
		}
	}
	return sessions
}

// sessionLine keeps whatever else an answer may hold out of a command.
var sessionLine = regexp.MustCompile(`(?m)^(0x[0-9a-f]+): (.*)$`)
