package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/prometheus/procfs"
)

const (
	screenLines = 40
	costHeading = "elapsed     CPU  memory  servers' CPU  requests"
)

// loggedResponse matches the line that client-go logs for each request with -v=6.
var loggedResponse = regexp.MustCompile(`(?m)^I\d{4} .*"Response" verb=.*\n`)

// loggedInfo matches every line that -v=6 adds, which would hide the command's error.
var loggedInfo = regexp.MustCompile(`(?m)^I\d{4} .*\n`)

// commandCost describes one run of a command.
type commandCost struct {
	// cpu includes the command's children. serversCPU is all that kube-apiserver, etcd and the aggregated API used meanwhile.
	elapsed, cpu, serversCPU time.Duration
	peakMiB                  float64
	requests                 int
}

func (c commandCost) String() string {
	return fmt.Sprintf("%5.2f s %5.2f s %3.0f MiB %11.2f s %9d", c.elapsed.Seconds(), c.cpu.Seconds(), c.peakMiB, c.serversCPU.Seconds(), c.requests)
}

func (r *commandsRun) argumentsOf(row commandRow) []string {
	args := strings.Fields(strings.NewReplacer("DAY-START", r.dayStart, "DAY-END", r.dayEnd,
		"HOST", r.host, "OLDER", r.olderCheckpoint, "MANIFEST", r.manifestPath(), "NEW-FILE", r.exportPath()).Replace(row.line))
	if args[0] == "version" {
		return args
	}
	if last := len(args) - 1; args[last] == "AS-TEAM" {
		args = append(args[:last], "--namespace", r.apps.oldest.namespace(), "--as="+teamUser)
	} else if args[0] != "preview" && !slices.Contains(args, "-A") {
		args = append(args, "--namespace", r.fleet)
	}
	return slices.Concat(args, r.extraFlags, []string{"-v=6"})
}

func (r *commandsRun) manifestPath() string { return filepath.Join(r.dir, "manifest.yaml") }
func (r *commandsRun) exportPath() string   { return filepath.Join(r.dir, "export.tar") }

// costOf runs a command once. It returns an error for an unexpected exit code, because a command that fails may be fast.
func (r *commandsRun) costOf(ctx context.Context, program string, row commandRow) (cost commandCost, err error) {
	defer os.Remove(r.exportPath())
	var messages strings.Builder
	cmd := exec.CommandContext(ctx, program, r.argumentsOf(row)...)
	cmd.Env = append(os.Environ(), "KUBECACHEDIR="+filepath.Join(r.dir, "cache"))
	cmd.Stderr = &messages
	stdout, err := cmd.StdoutPipe()
	if err != nil {
		return cost, err
	}

	before, err := findServers()
	if err != nil {
		return cost, err
	}

	began := time.Now()
	if err := cmd.Start(); err != nil {
		return cost, err
	}

	peak := make(chan float64, 1)
	go func() { peak <- followPeakMiB(cmd.Process.Pid) }()
	lines := bufio.NewReader(stdout)
	var output []string
	isScreenFull := false
	for err == nil && !isScreenFull {
		var line string
		line, err = lines.ReadString('\n')
		output = append(output, line)
		isScreenFull = row.isPaged && len(output) == screenLines
	}
	if isScreenFull {
		_ = cmd.Process.Kill() // it may have ended
	}

	err = cmd.Wait()
	cost.elapsed = time.Since(began)
	if err != nil && !isScreenFull && !slices.Contains(row.exitCodes, cmd.ProcessState.ExitCode()) {
		return cost, fmt.Errorf("%s: %w: %.1000s%.1000s", row.line, err, loggedInfo.ReplaceAllString(messages.String(), ""), strings.Join(output, ""))
	}

	after, err := findServers()
	cost.cpu = cmd.ProcessState.UserTime() + cmd.ProcessState.SystemTime()
	cost.serversCPU = after.cpu() - before.cpu()
	cost.peakMiB = <-peak
	cost.requests = len(loggedResponse.FindAllStringIndex(messages.String(), -1))
	if row.maxRequests > 0 && cost.requests == 0 {
		err = errors.Join(err, fmt.Errorf("%s: its log shows no request", row.line))
	}
	return cost, errors.Join(err, ctx.Err())
}

func findServers() (processes, error) { return findProcesses("kube-apiserver", "etcd", serverProcess) }

// followPeakMiB returns the peak resident memory of a process once it has ended. The figure in its resource usage would
// include the memory of this process, which it shared until it executed its program.
func followPeakMiB(pid int) (peak float64) {
	p, err := procfs.NewProc(pid)
	for err == nil {
		var status procfs.ProcStatus
		status, err = p.NewStatus()
		peak = max(peak, float64(status.VmHWM)/(1<<20))
		time.Sleep(clockTick)
	}
	return peak
}
