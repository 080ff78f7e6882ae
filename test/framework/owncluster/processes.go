package owncluster

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
)

// Process is a process of a pod. The development cluster runs containers as ordinary processes on this machine.
type Process struct {
	PID  int
	Args []string
}

// Path returns the path at which a test can access a file of the process's container.
func (p Process) Path(name string) string {
	return filepath.Join("/proc", strconv.Itoa(p.PID), "root", name)
}

// Processes returns the processes of a pod that run a program, in the order of /proc. They include those of probes.
// It returns an error if there is none.
func Processes(pod, program string) ([]Process, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}

	var found []Process
	for _, entry := range entries {
		pid, err := strconv.Atoi(entry.Name())
		if err != nil {
			continue
		}
		args := readProcList(pid, "cmdline")
		if filepath.Base(args[0]) == program && slices.Contains(readProcList(pid, "environ"), "HOSTNAME="+pod) {
			found = append(found, Process{PID: pid, Args: args})
		}
	}
	if len(found) == 0 {
		return nil, fmt.Errorf("pod %s has no %s process", pod, program)
	}
	return found, nil
}

// readProcList splits a file of a process at its null bytes. If the process has exited, it returns one empty string.
func readProcList(pid int, name string) []string {
	content, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), name))
	return strings.Split(strings.TrimSuffix(string(content), "\x00"), "\x00")
}

// MainProcess is like Processes, but returns the first process that is not a liveness probe.
func MainProcess(pod, program string) (Process, error) {
	all, err := Processes(pod, program)
	if err != nil {
		return Process{}, err
	}

	for _, p := range all {
		if !strings.HasSuffix(p.Args[len(p.Args)-1], "alive") {
			return p, nil
		}
	}
	return Process{}, fmt.Errorf("only a probe of pod %s runs %s", pod, program)
}

// AgentDir returns the path at which a test can access the data directory of a proxy pod's agent.
func AgentDir(pod string) (string, error) {
	agent, err := MainProcess(pod, "holdfast-agent")
	if err != nil {
		return "", err
	}
	return agent.Path("/var/lib/holdfast"), nil
}
