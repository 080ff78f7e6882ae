package haproxy

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/version"
)

// ProcessTable is the parsed response to the master's "show proc" command.
type ProcessTable struct {
	MasterPID int64
	// Reloads counts all reload attempts. Failed counts consecutive failures since the last
	// successful reload. Both are needed to determine the result of a reload.
	Reloads int64
	Failed  int64
	// Worker is the PID of the current worker, or zero if there is none.
	Worker int64
	// Old lists the workers from earlier reloads, oldest first.
	Old []OldWorker
	// Inferred is the row of Worker if the table lists it among the old workers. See
	// inferCurrentWorker.
	Inferred OldWorker
}

// OldWorker is a worker that has been replaced but still has connections.
type OldWorker struct {
	PID int64
	// Reloads is the number of reloads since the worker started, including failed ones.
	Reloads int64
}

// parseProcesses parses a "show proc" response. It relies only on the column and section headers.
// A malformed row is an error, because skipping it could hide
// an old worker.
//
//	#<PID>  <type>  <reloads>      <uptime>     <version>
//	1       master  2 [failed: 0]  0d00h05m00s  3.4.0
//	# workers
//	31      worker  0              0d00h00m10s  3.4.0
//	# old workers
//	20      worker  1              0d00h02m00s  3.4.0
func parseProcesses(response string) (ProcessTable, error) {
	// A complete response ends with an empty line. A truncated table is unusable, since any row
	// could be missing.
	if !strings.HasSuffix(response, "\n\n") {
		return ProcessTable{}, errors.New("process table is truncated")
	}

	var p ProcessTable
	section := ""
	reloadsColumn := 0
	for line := range strings.SplitSeq(response, "\n") {
		fields := strings.Fields(line)
		switch {
		case len(fields) == 0:
			continue
		case strings.HasPrefix(line, "#<PID>"):
			reloadsColumn = slices.Index(fields, "<reloads>")
			continue
		case fields[0] == "#":
			section = strings.Join(fields[1:], " ")
			continue
		case reloadsColumn < 2 || len(fields) <= reloadsColumn: // columns 0 and 1 are the PID and the type
			return ProcessTable{}, fmt.Errorf("process table has a row with %d columns, but the reloads column has index %d", len(fields), reloadsColumn)
		}

		if err := p.parseRow(section, fields, reloadsColumn); err != nil {
			return ProcessTable{}, err
		}
	}

	if p.MasterPID == 0 {
		return ProcessTable{}, fmt.Errorf("process table lists no master")
	}

	slices.SortStableFunc(p.Old, func(a, b OldWorker) int { return cmp.Compare(b.Reloads, a.Reloads) })
	p.inferCurrentWorker()
	return p, nil
}

// inferCurrentWorker treats the newest old worker as current if the table lists no current worker.
// After a failed reload, HAProxy lists the serving worker as old until the next
// successful reload.
func (p *ProcessTable) inferCurrentWorker() {
	if newest := len(p.Old) - 1; p.Worker == 0 && newest >= 0 {
		p.Inferred = p.Old[newest]
		p.Worker = p.Inferred.PID
		p.Old = p.Old[:newest]
	}
}

// inferredWorkerWasReplaced reports whether the inferred worker really is an old one: a successful
// reload told it to stop, and its successor has since exited. After a failed reload there was no
// successor, so a stopping worker means that the pod is terminating.
func (p *ProcessTable) inferredWorkerWasReplaced(info WorkerInfo) bool {
	return p.Inferred.PID != 0 && info.Stopping != 0 && p.Failed == 0
}

func (p *ProcessTable) parseRow(section string, fields []string, column int) error {
	pid, err := strconv.ParseInt(fields[0], 10, 64)
	if err != nil || pid <= 0 {
		return fmt.Errorf("process table has a row without a PID: %q", fields[0])
	}

	reloads, err := strconv.ParseInt(fields[column], 10, 64)
	if err != nil {
		return fmt.Errorf("process table has invalid reload count %q for process %d", fields[column], pid)
	}

	switch {
	case section == "" && fields[1] == "master":
		p.MasterPID = pid
		p.Reloads = reloads
		failed := failedReloadsPattern.FindStringSubmatch(strings.Join(fields, " "))
		if failed == nil {
			return errors.New("process table has no count of failed reloads")
		}

		p.Failed, err = strconv.ParseInt(failed[1], 10, 64)
		return err
	case section == "workers" && fields[1] == "worker":
		if p.Worker != 0 {
			return fmt.Errorf("process table lists two current workers, %d and %d", p.Worker, pid)
		}

		p.Worker = pid
	case section == "old workers":
		// Count every process type in this section, since each one uses memory.
		p.Old = append(p.Old, OldWorker{PID: pid, Reloads: reloads})
	}
	return nil
}

// failedReloadsPattern matches the count of failed reloads in the master's row.
var failedReloadsPattern = regexp.MustCompile(`\[failed: ([0-9]+)\]`)

// WorkerInfo is the parsed response to a worker's "show info" command.
type WorkerInfo struct {
	PID         int64
	StartTime   int64 // seconds since 1970
	Description string
	FullVersion string
	Connections int64
	// PoolBytes is the memory that the worker uses for buffers, streams and connections.
	PoolBytes int64
	// Stopping is nonzero once the worker has stopped accepting new connections.
	Stopping int64
	// Listeners counts the open listeners. UnstoppableJobs is the number of those that connect to the master, which
	// stay open in a stopping worker.
	Listeners, UnstoppableJobs int64
}

func parseInfo(response string) (WorkerInfo, error) {
	var info WorkerInfo
	numbers := map[string]*int64{
		"Pid": &info.PID, "Start_time_sec": &info.StartTime, "CurrConns": &info.Connections, "Stopping": &info.Stopping,
		"Listeners": &info.Listeners, "Unstoppable Jobs": &info.UnstoppableJobs, "PoolUsed_bytes": &info.PoolBytes,
	}
	for line := range strings.SplitSeq(response, "\n") {
		key, value, ok := strings.Cut(line, ": ")
		if !ok {
			continue
		}

		value = strings.TrimSpace(value)
		switch target := numbers[key]; {
		case target != nil:
			number, err := strconv.ParseInt(value, 10, 64)
			if err != nil {
				return WorkerInfo{}, fmt.Errorf("worker reports invalid %s %q", key, value)
			}

			*target = number
		case key == "description":
			info.Description = value
		case key == "Version":
			info.FullVersion = value
		}
	}

	if info.PID <= 0 || info.StartTime <= 0 {
		return WorkerInfo{}, fmt.Errorf("worker did not report its PID and start time")
	}
	return info, nil
}

// shortVersion matches the numeric part of a version, such as "3.4.7" in "3.4.7-1".
var shortVersion = regexp.MustCompile(`^[0-9.]*`)

// parseReload parses the response to "reload" into whether the reload failed and the startup log.
// failed is also false for an unrecognized response, so that does not prove success.
func parseReload(response string) (failed bool, log string) {
	head, log, _ := strings.Cut(response, "\n")
	head = strings.TrimSpace(head)
	if head != "Success=0" && head != "Success=1" {
		return false, ""
	}
	return head == "Success=0", strings.TrimSpace(strings.TrimPrefix(log, "--\n"))
}

// Version returns the numeric part of FullVersion.
func (i WorkerInfo) Version() string { return shortVersion.FindString(i.FullVersion) }

// minVersion is the first HAProxy version that can add and delete backends at run time.
var minVersion = version.MajorMinor(3, 4)

// CheckVersion returns an error if the worker is known to be too old for the agent.
func (i WorkerInfo) CheckVersion() error {
	running, err := version.ParseGeneric(i.Version())
	if err == nil && running.LessThan(minVersion) {
		return fmt.Errorf("HAProxy %s is not supported; use an image with HAProxy %s or later in the proxy pod", i.FullVersion, minVersion)
	}
	return nil
}
