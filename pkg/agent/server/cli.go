package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
)

// maxAnswerBytes bounds one answer of HAProxy's command line. A start-up log
// with thousands of warnings fits.
const maxAnswerBytes = 4 << 20

// askTimeout bounds one question; answers come from memory. Twice that, behind
// another client's, is less than a client waits for a state.
const askTimeout = 3 * time.Second

// errNotSent says that HAProxy never saw the command.
var errNotSent = errors.New("command was not sent")

// ask sends one command and reads the answer to its end. The client's side is
// closed after the command: the master keeps a connection open otherwise, and
// reading to the end would hang. A broken connection is an error, never a short
// answer.
func ask(ctx context.Context, socket, command string) (string, error) {
	var answer []byte
	err := stream(ctx, socket, command, func(from io.Reader) (err error) {
		answer, err = readPart(from, maxAnswerBytes)
		return err
	})
	return string(answer), err
}

// stream is ask for an answer that may be larger than what is worth holding.
func stream(ctx context.Context, socket, command string, read func(io.Reader) error) error {
	var dialer net.Dialer
	conn, err := dialer.DialContext(ctx, "unix", socket)
	if err != nil {
		return fmt.Errorf("%w: %w", errNotSent, err)
	}
	defer conn.Close()
	// A deadline in the past ends whatever waits for HAProxy.
	defer context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })()
	name, _, _ := strings.Cut(command, "\n") // a payload may be a private key
	if _, err := io.WriteString(conn, command+"\n"); err != nil {
		return fmt.Errorf("sending %q: %w", name, err)
	}
	if err := conn.(*net.UnixConn).CloseWrite(); err != nil {
		return fmt.Errorf("closing after %q: %w", name, err)
	}
	if err := read(conn); err != nil {
		return fmt.Errorf("reading answer to %q: %w", name, err)
	}
	return nil
}

// processes is what the master's "show proc" says about itself and its workers.
type processes struct {
	MasterPID int64
	// Reloads counts attempts, Failed the failures in a row since the last one
	// that worked. Neither alone tells what became of one reload.
	Reloads int64
	Failed  int64
	// Worker is the current one, zero while there is none.
	Worker int64
	// Old are the workers of earlier loads, the oldest first.
	Old []oldWorker
	// Presumed is the row of Worker if the table has it among the old ones.
	Presumed oldWorker
}

// oldWorker is a worker that was replaced and still has connections.
type oldWorker struct {
	PID int64
	// Reloads is how many loads, refused ones included, it has outlived.
	Reloads int64
}

// parseProcesses reads the table by its header and its section headers, which
// is all that the known versions have in common. A row that does not fit is an
// error: to overlook one could mean to overlook an old worker.
func parseProcesses(answer string) (processes, error) {
	// Every whole answer of the command line ends with an empty line. Missing rows may
	// be anything, so none of a table that is cut is used.
	if !strings.HasSuffix(answer, "\n\n") {
		return processes{}, errors.New("process table is cut")
	}
	var p processes
	section, reloads := "", 0
	for line := range strings.SplitSeq(answer, "\n") {
		fields := strings.Fields(line)
		switch {
		case len(fields) == 0:
			continue
		case strings.HasPrefix(line, "#<PID>"):
			reloads = slices.Index(fields, "<reloads>")
			continue
		case fields[0] == "#":
			section = strings.Join(fields[1:], " ")
			continue
		case reloads < 2 || len(fields) <= reloads:
			return processes{}, fmt.Errorf("process table has a row of %d columns and counts reloads in column %d", len(fields), reloads)
		}
		if err := p.readRow(section, fields, reloads); err != nil {
			return processes{}, err
		}
	}
	if p.MasterPID == 0 {
		return processes{}, fmt.Errorf("process table lists no master")
	}
	slices.SortStableFunc(p.Old, func(a, b oldWorker) int { return cmp.Compare(b.Reloads, a.Reloads) })
	p.presume()
	return p, nil
}

// presume takes the newest worker for the current one where none is listed as
// such. After a refused reload HAProxy 3.2 and 3.4 have the worker that serves on
// among the old ones, until the next reload that works.
func (p *processes) presume() {
	if newest := len(p.Old) - 1; p.Worker == 0 && newest >= 0 {
		p.Presumed = p.Old[newest]
		p.Worker, p.Old = p.Presumed.PID, p.Old[:newest]
	}
}

// replaced reports that the presumed worker is an old one after all: a worker that
// took its place, and has ended since, had it asked to end. After a refused reload
// none did, so that one which ends then is the last of a pod that ends.
func (p *processes) replaced(said workerInfo) bool {
	return p.Presumed.PID != 0 && said.Stopping != 0 && p.Failed == 0
}

func (p *processes) readRow(section string, fields []string, column int) error {
	pid, err := strconv.ParseInt(fields[0], 10, 64)
	if err != nil || pid <= 0 {
		return fmt.Errorf("process table has a row without a PID: %q", fields[0])
	}
	reloads, err := strconv.ParseInt(fields[column], 10, 64)
	if err != nil {
		return fmt.Errorf("process table counts %q reloads of process %d", fields[column], pid)
	}
	switch {
	case section == "" && fields[1] == "master":
		p.MasterPID, p.Reloads = pid, reloads
		failed := failures.FindStringSubmatch(strings.Join(fields, " "))
		if failed == nil {
			return errors.New("process table does not count failures")
		}
		p.Failed, err = strconv.ParseInt(failed[1], 10, 64)
		return err
	case section == "workers" && fields[1] == "worker":
		if p.Worker != 0 {
			return fmt.Errorf("process table lists two current workers, %d and %d", p.Worker, pid)
		}
		p.Worker = pid
	case section == "old workers":
		// Whatever calls itself otherwise here still holds memory.
		p.Old = append(p.Old, oldWorker{PID: pid, Reloads: reloads})
	}
	return nil
}

// failures is the column in which the master counts them.
var failures = regexp.MustCompile(`\[failed: ([0-9]+)\]`)

// workerInfo is what a worker says about itself in "show info".
type workerInfo struct {
	PID         int64
	StartTime   int64 // seconds since 1970
	Description string
	FullVersion string
	Connections int64
	// Stopping is not 0 once HAProxy serves open connections only.
	Stopping int64
}

func parseInfo(answer string) (workerInfo, error) {
	var info workerInfo
	numbers := map[string]*int64{"Pid": &info.PID, "Start_time_sec": &info.StartTime, "CurrConns": &info.Connections, "Stopping": &info.Stopping}
	for line := range strings.SplitSeq(answer, "\n") {
		key, value, ok := strings.Cut(line, ": ")
		if !ok {
			continue
		}
		value = strings.TrimSpace(value)
		switch target := numbers[key]; {
		case target != nil:
			number, err := strconv.ParseInt(value, 10, 64)
			if err != nil {
				return workerInfo{}, fmt.Errorf("worker reports %s %q", key, value)
			}
			*target = number
		case key == "description":
			info.Description = value
		case key == "Version":
			info.FullVersion = value
		}
	}
	if info.PID <= 0 || info.StartTime <= 0 {
		return workerInfo{}, fmt.Errorf("worker does not report its identity")
	}
	return info, nil
}

// shortVersion is the numeric part of a version, "2.6.12" of "2.6.12-1+deb12u4".
var shortVersion = regexp.MustCompile(`^[0-9.]*`)

// parseReload splits the answer of a version that gives one, 2.7 and later, into
// whether the reload was refused and the start-up log.
func parseReload(answer string) (refused bool, log string) {
	head, log, _ := strings.Cut(answer, "\n")
	head = strings.TrimSpace(head)
	if head != "Success=0" && head != "Success=1" {
		return false, ""
	}
	return head == "Success=0", strings.TrimSpace(strings.TrimPrefix(log, "--\n"))
}
