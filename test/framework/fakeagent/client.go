package fakeagent

import (
	"context"
	"fmt"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/client"
)

// Client sends a controller's requests to fake agents. The function returns the agent at an
// address, or nil if there is none.
type Client func(address string) *Agent

// State reads the state of a pod.
func (c Client) State(ctx context.Context, target client.Target, opts client.StateOptions) (*api.State, error) {
	if err := AwaitSpread(ctx, opts); err != nil {
		return nil, err
	}
	a, err := c.lock(target)
	if err != nil {
		return nil, err
	}
	defer a.Unlock()
	return a.ReadLocked(ctx, target, opts)
}

// AwaitSpread waits for as long as an agent spreads the verification of a state request.
func AwaitSpread(ctx context.Context, opts client.StateOptions) error {
	if opts.Spread == 0 {
		return nil
	}
	select {
	case <-ctx.Done():
	case <-time.After(opts.Spread):
	}
	return ctx.Err()
}

// Announce sends an epoch to a pod.
func (c Client) Announce(ctx context.Context, target client.Target, epoch uint64) (api.Floor, error) {
	a, err := c.lock(target)
	if err != nil {
		return api.Floor{}, err
	}
	defer a.Unlock()
	return a.AnnounceLocked(ctx, target, epoch)
}

// Apply sends an output to a pod.
func (c Client) Apply(ctx context.Context, target client.Target, request client.ApplyRequest) (*api.Result, error) {
	a, err := c.lock(target)
	if err != nil {
		return nil, err
	}
	defer a.Unlock()
	return a.ApplyLocked(ctx, target, request)
}

// Close does nothing, because the test owns the agents.
func (c Client) Close() {}

func (c Client) lock(target client.Target) (*Agent, error) {
	a := c(target.Address)
	if a == nil {
		return nil, fmt.Errorf("pod %s: %w", target.PodName, errRefused)
	}
	a.Lock()
	return a, nil
}
