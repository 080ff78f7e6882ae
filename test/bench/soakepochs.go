package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"time"

	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
)

const epochInterval = 2 * time.Second

// monitorEpochs checks that no agent's epoch floor decreases, until ctx is done.
func (r *soakRun) monitorEpochs(ctx context.Context) error {
	template, err := r.stored.HapticV1alpha1().HAProxyTemplateConfigs(firstFleet).Get(ctx, firstFleet, metav1.GetOptions{})
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "soak")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	agents, err := r.newAgentClient(ctx, dir)
	if err != nil {
		return err
	}
	defer agents.Close()

	floors := map[string]uint64{}
	var decreases error
	for wait(ctx, epochInterval) == nil {
		for _, pod := range r.readyProxies() {
			target := client.Target{PodName: pod.Name, Address: net.JoinHostPort(pod.Status.PodIP, "9444"), PodUID: string(pod.UID), TemplateUID: string(template.UID)}
			state, err := agents.State(ctx, target, client.StateOptions{WithoutPlan: true})
			if err != nil {
				continue // the agent is starting, terminating or busy
			}
			if state.EpochFloor < floors[pod.Name] {
				decreases = errors.Join(decreases, fmt.Errorf("the epoch floor of %s fell from %d to %d", pod.Name, floors[pod.Name], state.EpochFloor))
			}
			floors[pod.Name] = state.EpochFloor
		}
	}
	if len(floors) == 0 {
		return errors.New("no agent responded")
	}
	return decreases
}

// newAgentClient returns a client with the controllers' certificate, which it copies to dir.
func (r *soakRun) newAgentClient(ctx context.Context, dir string) (*client.Client, error) {
	secret, err := r.core.CoreV1().Secrets(firstFleet).Get(ctx, "holdfast-controller-identity", metav1.GetOptions{})
	if err != nil {
		return nil, err
	}
	for name, content := range secret.Data {
		if err := os.WriteFile(filepath.Join(dir, name), content, 0o600); err != nil {
			return nil, err
		}
	}
	return client.New(dir)
}
