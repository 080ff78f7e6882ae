//go:build integration

package acceptance

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"

	corev1 "k8s.io/api/core/v1"
)

// processes returns the PIDs of the pod's processes that run the given command, in the order of
// /proc. Containers of the development cluster are ordinary processes on the same machine.
func (s *scenario) processes(pod *corev1.Pod, command string) []int {
	s.t.Helper()
	all, err := filepath.Glob("/proc/[0-9]*")
	if err != nil {
		s.t.Fatal(err)
	}
	var found []int
	for _, dir := range all {
		// Both reads fail if the process has exited in the meantime.
		line, _ := os.ReadFile(filepath.Join(dir, "cmdline"))
		environment, _ := os.ReadFile(filepath.Join(dir, "environ"))
		name, _, _ := strings.Cut(string(line), "\x00")
		if filepath.Base(name) != command || !bytes.Contains(environment, []byte("HOSTNAME="+pod.Name+"\x00")) {
			continue
		}
		pid, err := strconv.Atoi(filepath.Base(dir))
		if err != nil {
			s.t.Fatal(err)
		}
		found = append(found, pid)
	}
	if len(found) == 0 {
		s.t.Fatalf("pod %s has no %s process", pod.Name, command)
	}
	return found
}

// signal sends a signal to every process of the pod that runs the given command.
func (s *scenario) signal(pod *corev1.Pod, command string, signal syscall.Signal) {
	s.t.Helper()
	for _, pid := range s.processes(pod, command) {
		// Killing one process may already have terminated the others.
		if err := syscall.Kill(pid, signal); err != nil && !errors.Is(err, syscall.ESRCH) {
			s.t.Fatal(fmt.Errorf("signal %s to %s of pod %s: %w", signal, command, pod.Name, err))
		}
	}
}

// agentDir returns the path at which the test can access an agent's data directory.
func (s *scenario) agentDir(pod *corev1.Pod) string {
	s.t.Helper()
	return fmt.Sprintf("/proc/%d/root/var/lib/holdfast", s.processes(pod, "holdfast-agent")[0])
}
