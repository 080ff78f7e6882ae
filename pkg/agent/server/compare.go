package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
)

// Names of what a worker that is ours must hold, besides its nonce.
const (
	violationMaps         = "worker_maps_are_the_files"
	violationCertificates = "worker_certificates_are_the_files"
	violationServers      = "worker_servers_are_the_configuration"
)

// compareTimeout bounds one whole comparison.
const compareTimeout = 8 * time.Second

// compare reads the worker again, as far as its version shows, and holds it against
// the set: the one it was loaded from, since it may have been changed by hand, or one
// that it was brought to without a reload. A worker that was loaded just now can have
// read maps and lists otherwise than they are meant, and nothing else. It returns a
// driftError, or an error that says nothing about the worker.
func (c *runtimeClient) compare(ctx context.Context, loaded bool) error {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	checks := []func(context.Context) error{
		func(ctx context.Context) error { return c.patterns(ctx, "map") },
		func(ctx context.Context) error { return c.patterns(ctx, "acl") },
		c.certificates, c.servers,
	}
	if loaded {
		checks = checks[:2]
	}
	// Side by side: each mostly waits for an answer of many kilobytes.
	found := make([]error, len(checks))
	var wg sync.WaitGroup
	for i, check := range checks {
		wg.Go(func() { found[i] = check(ctx) })
	}
	wg.Wait()
	err := errors.Join(found...)
	if drift, ok := errors.AsType[*driftError](err); ok {
		return drift // whatever else could not be read
	}
	return err
}

// proveMaps compares what a worker was just loaded with, before that counts as a
// proof: HAProxy reads a row that exceeds its buffer as two. What differs now is
// not cured by another reload.
func (a *agent) proveMaps(ctx context.Context) {
	if err := a.compareCurrent(ctx, true); err != nil {
		klog.FromContext(ctx).Error(err, "Could not compare the maps of a new worker, which the next verified read does")
	}
	a.uncured = a.drift
}

// isCurable reports that a reload may help against what was found.
func (a *agent) isCurable() bool {
	return a.drift != nil && (a.uncured == nil || *a.drift != *a.uncured)
}

// compareCurrent compares a worker that is ours and remembers what it found. An
// error says that the worker could not be read, which is no finding.
func (a *agent) compareCurrent(ctx context.Context, loaded bool) error {
	if a.workerStatus() != api.WorkerOwned || a.current == nil || a.tree != nil || a.isAhead() {
		a.drift = nil
		return nil
	}
	// Through the master, which knows which worker is the current one.
	c, err := a.newRuntimeClient(a.current, a.haproxy.master, fmt.Sprintf("@!%d ", a.seen.Info.PID))
	if err != nil {
		return err
	}
	defer c.close()
	err = c.compare(ctx, loaded)
	var drift *driftError
	if err != nil && !errors.As(err, &drift) {
		return fmt.Errorf("reading worker %d again: %w", a.seen.Info.PID, err)
	}
	if drift != nil && a.drift == nil {
		a.metrics.violations.WithLabelValues(drift.invariant).Inc()
		klog.FromContext(ctx).Error(drift, "The worker is not what its files say", "invariant", drift.invariant, "worker", a.seen.Info.PID)
	}
	a.drift = drift
	return nil
}

// patterns compares every map, or every list, that was loaded from a file of the
// set. It is named by number: a path may hold what the command line reads as
// more than a letter.
func (c *runtimeClient) patterns(ctx context.Context, kind string) error {
	answer, err := c.read(ctx, "show "+kind)
	if err != nil {
		return err
	}
	loaded := patternFiles(answer)
	for _, path := range slices.Sorted(maps.Keys(loaded)) {
		if _, ok := c.files[path]; !ok {
			continue
		}
		file, err := c.root.Open(path)
		if err != nil {
			return err
		}
		err = stream(ctx, c.socket, c.prefix+"show "+kind+" #"+loaded[path], func(worker io.Reader) error { return sameRows(file, worker) })
		file.Close()
		if drift, ok := errors.AsType[*driftError](err); ok {
			drift.what = path + ": " + drift.what
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// servers compares all servers with the configuration, which is read while HAProxy
// writes its answer.
func (c *runtimeClient) servers(ctx context.Context) error {
	return stream(ctx, c.socket, c.prefix+"show servers state", func(answer io.Reader) error {
		config, err := c.root.ReadFile(api.ConfigPath)
		if err != nil {
			return err
		}
		if want := configuredServers(string(config)); want != nil {
			return checkServers(answer, want)
		}
		return nil
	})
}
