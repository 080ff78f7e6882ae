//go:build integration

package acceptance

import (
	"errors"
	"fmt"
	"syscall"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// signal sends a signal to every process of the pod that runs the given command.
func (s *scenario) signal(pod *corev1.Pod, command string, signal syscall.Signal) {
	s.t.Helper()
	processes, err := owncluster.Processes(pod.Name, command)
	owncluster.Must(s.t, err)
	for _, process := range processes {
		// Killing one process may already have terminated the others.
		if err := syscall.Kill(process.PID, signal); err != nil && !errors.Is(err, syscall.ESRCH) {
			s.t.Fatal(fmt.Errorf("signal %s to %s of pod %s: %w", signal, command, pod.Name, err))
		}
	}
}

// agentDir returns the path at which the test can access an agent's data directory.
func (s *scenario) agentDir(pod *corev1.Pod) string {
	s.t.Helper()
	dir, err := owncluster.AgentDir(pod.Name)
	owncluster.Must(s.t, err)
	return dir
}
