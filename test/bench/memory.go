package main

import (
	"context"
	"fmt"
	"time"
)

// Memory targets: resident memory per checkpoint, and its independence from the size of the
// content.
const (
	memoryBoundKiB = 24
	// heapRatioBound is the maximum heap ratio between large and small checkpoints. Content is not
	// kept in memory, but the plans of large checkpoints have more backends.
	heapRatioBound = 1.1
)

// measureMemory measures the API server's memory per checkpoint in two cases: the checkpoints are
// created while it runs, or they exist when it starts. Both must meet the target.
func measureMemory(ctx context.Context, c *cluster, _ settings, r *report) error {
	grown, err := c.grownMemory(ctx)
	if err != nil {
		return err
	}
	if err := c.fill(ctx, smallNamespace, smallShape); err != nil {
		return err
	}
	var after [3]usage
	for i, namespace := range []string{idleNamespace, smallNamespace, largeNamespace} {
		if err := c.restart(ctx, namespace); err != nil {
			return err
		}
		if namespace != idleNamespace {
			if err := c.waitVerified(ctx, namespace); err != nil {
				return err
			}
		}
		after[i], err = c.settledUsage(ctx, "restarted-"+namespace)
		if err != nil {
			return err
		}
	}
	idle := after[0]
	small := after[1]
	large := after[2]
	restarted := c.perCheckpoint(idle.resident, large.resident)
	logf("  after a restart: %.1f KiB resident per %d KiB checkpoint, %.1f KiB per %d KiB checkpoint; heap only %.1f KiB and %.1f KiB",
		restarted, largeShape.configurationBytes>>10, c.perCheckpoint(idle.resident, small.resident), smallShape.configurationBytes>>10,
		c.perCheckpoint(idle.heap, large.heap), c.perCheckpoint(idle.heap, small.heap))
	r.add(target{name: "memory-per-checkpoint", value: max(grown, restarted), bound: memoryBoundKiB, unit: "KiB", relation: ceiling})
	// Use the heap for the ratio, because resident memory is too noisy.
	r.add(target{name: "memory-large-to-small", value: (large.heap - idle.heap) / (small.heap - idle.heap), bound: heapRatioBound, unit: "x", relation: ceiling})
	return nil
}

// grownMemory returns the resident memory, in KiB, that each checkpoint adds when it is created
// while the API server runs.
func (c *cluster) grownMemory(ctx context.Context) (float64, error) {
	if c.filled[largeNamespace] {
		return 0, fmt.Errorf("namespace %s is already filled", largeNamespace)
	}
	if err := c.serve(ctx, largeNamespace); err != nil {
		return 0, err
	}
	before, err := c.settledUsage(ctx, "empty")
	if err != nil {
		return 0, err
	}
	if err := c.prepareNamespace(ctx, largeNamespace, largeShape); err != nil {
		return 0, err
	}
	after, err := c.settledUsage(ctx, "grown")
	if err != nil {
		return 0, err
	}
	grown := c.perCheckpoint(before.resident, after.resident)
	logf("  created while running: %.1f KiB resident per checkpoint, heap only %.1f KiB", grown, c.perCheckpoint(before.heap, after.heap))
	return grown, nil
}

func (c *cluster) perCheckpoint(before, after float64) float64 {
	return (after - before) / float64(c.checkpoints) / 1024
}

const (
	settleTimeout  = 3 * time.Minute
	settleInterval = time.Second
	// settledAfter is the number of consecutive samples without a decrease after which memory
	// counts as settled.
	settledAfter = 10
	// settleStep is the smallest decrease that counts, in bytes.
	settleStep = 256 << 10
)

// settledUsage returns the memory usage of the idle API server. It forces garbage collection, then
// waits until the Go runtime stops returning memory to the operating system.
func (c *cluster) settledUsage(ctx context.Context, name string) (usage, error) {
	first, err := c.server.usage(ctx)
	if err != nil {
		return usage{}, err
	}
	// The server builds these documents when the aggregator first requests them. Otherwise only some samples would include them.
	for _, path := range []string{"/openapi/v2", "/openapi/v3"} {
		body, err := c.server.get(ctx, path)
		if err != nil {
			return usage{}, err
		}
		_ = body.Close()
	}
	// It takes two collections to empty a sync.Pool.
	for range 2 {
		if err := c.profile(ctx, "heap?gc=1", name); err != nil {
			return usage{}, err
		}
	}
	best, err := c.server.usage(ctx)
	if err != nil {
		return usage{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, settleTimeout)
	defer cancel()
	ticker := time.NewTicker(settleInterval)
	defer ticker.Stop()
	for still := 0; still < settledAfter; still++ {
		select {
		case <-ctx.Done():
			return usage{}, fmt.Errorf("memory did not settle within %s: %w", settleTimeout, ctx.Err())
		case <-ticker.C:
		}
		now, err := c.server.usage(ctx)
		if err != nil {
			return usage{}, err
		}
		if now.resident < best.resident-settleStep {
			best.resident = now.resident
			still = 0
		}
	}
	const mib = 1 << 20
	logf("  %s: %.1f MiB resident before it settled, %.1f MiB after, heap %.1f MiB", name, first.resident/mib, best.resident/mib, best.heap/mib)
	return best, nil
}
