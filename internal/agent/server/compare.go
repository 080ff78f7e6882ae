package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/agent/api"
)

// Names of the invariants that an owned worker must satisfy, in addition to reporting the right
// nonce.
const (
	violationMaps         = "worker_maps_are_the_files"
	violationCertificates = "worker_certificates_are_the_files"
	violationServers      = "worker_servers_are_the_configuration"
)

// compareTimeout limits one complete comparison of a worker with a set.
const compareTimeout = 8 * time.Second

// compare compares the worker's runtime state with the set, as far as HAProxy exposes
// it. This detects manual changes and verifies in-place updates.
//
// If justLoaded is true, only maps and ACLs are compared, because they are the only files that
// HAProxy can silently misread. A driftError reports a difference; any other error means that the
// comparison could not be completed.
func (c *runtimeClient) compare(ctx context.Context, justLoaded bool) error {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	checks := []func(context.Context) error{
		func(ctx context.Context) error { return c.comparePatterns(ctx, "map") },
		func(ctx context.Context) error { return c.comparePatterns(ctx, "acl") },
		func(ctx context.Context) error { return cmp.Or(c.compareCertificates(ctx), c.compareCRTLists(ctx)) },
		c.compareServers,
	}
	if justLoaded {
		checks = checks[:2]
	}
	// Run the checks in parallel, because each one mostly waits for a large response.
	found := make([]error, len(checks))
	var wg sync.WaitGroup
	for i, check := range checks {
		wg.Go(func() { found[i] = check(ctx) })
	}
	wg.Wait()
	err := errors.Join(found...)
	if drift, ok := errors.AsType[*driftError](err); ok {
		return drift // A definite difference takes precedence over read errors.
	}
	return err
}

// compares reports whether path is a file of the set that comparisons cover.
func (c *runtimeClient) compares(path string) bool {
	_, ok := c.files[path]
	return ok && (c.changed == nil || c.changed[path])
}

// comparesKind reports whether comparisons may cover a file of the given kind.
func (c *runtimeClient) comparesKind(kind string) bool {
	for path := range c.changed {
		if c.files[path].Kind == kind {
			return true
		}
	}
	return c.changed == nil
}

// verifyLoadedMaps compares the maps and ACLs of a new worker with their files. HAProxy splits a
// row that exceeds its buffer into two, so a successful reload does not prove that they match.
// Another reload would not fix drift that is found here.
func (a *agent) verifyLoadedMaps(ctx context.Context) {
	if err := a.compareCurrent(ctx, true); err != nil {
		klog.FromContext(ctx).Error(err, "Failed to compare the new worker's maps; the next verified read will retry")
	}
	a.driftAfterLoad = a.drift
}

// reloadMayFixDrift reports whether the worker differs from its files in a way that a reload may fix. A difference
// that already existed right after the worker loaded the files would reappear after a reload.
func (a *agent) reloadMayFixDrift() bool {
	return a.drift != nil && (a.driftAfterLoad == nil || *a.drift != *a.driftAfterLoad)
}

// compareCurrent compares an owned worker with the committed set and stores the result in a.drift.
// It returns an error only if the worker could not be read.
func (a *agent) compareCurrent(ctx context.Context, justLoaded bool) error {
	if a.workerStatus() != api.WorkerOwned || a.current == nil || a.filesErr != nil || a.hasEarlyOps() {
		a.drift = nil
		return nil
	}
	// Query through the master, which can address the current worker by PID.
	c, err := a.newRuntimeClient(a.current, a.haproxy.MasterSocket, fmt.Sprintf("@!%d ", a.observed.Info.PID))
	if err != nil {
		return err
	}
	defer c.close()
	err = c.compare(ctx, justLoaded)
	var drift *driftError
	if err != nil && !errors.As(err, &drift) {
		return fmt.Errorf("comparing worker %d with its files: %w", a.observed.Info.PID, err)
	}
	if drift != nil && a.drift == nil {
		a.metrics.violations.WithLabelValues(drift.invariant).Inc()
		klog.FromContext(ctx).Error(drift, "Worker state does not match its files", "invariant", drift.invariant, "worker", a.observed.Info.PID)
	}
	if drift != nil && !justLoaded && (a.drift == nil || *a.drift != *drift) {
		a.noteDrift(drift)
	}
	a.drift = drift
	return nil
}

// noteDrift remembers a finding for the controller, which may read the state only after a reload has repaired it.
func (a *agent) noteDrift(drift *driftError) {
	a.lastDrift = &api.Drift{Invariant: drift.invariant, Detail: drift.detail, At: time.Now()}
}

// comparePatterns compares every map or ACL (kind is "map" or "acl") that the worker loaded from
// the set. It refers to them by ID, because a path may contain characters that are special to the
// CLI.
func (c *runtimeClient) comparePatterns(ctx context.Context, kind string) error {
	response, err := c.queryWithRetry(ctx, "show "+kind)
	if err != nil {
		return err
	}
	loaded := patternFiles(response)
	for _, path := range slices.Sorted(maps.Keys(loaded)) {
		if !c.compares(path) {
			continue
		}
		file, err := c.root.Open(path)
		if err != nil {
			return err
		}
		err = c.cli.Stream(ctx, c.socket, c.prefix+"show "+kind+" #"+loaded[path], func(worker io.Reader) error { return compareRows(file, worker) })
		file.Close()
		if drift, ok := errors.AsType[*driftError](err); ok {
			drift.detail = path + ": " + drift.detail
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// serversPerQuery is about how many servers can be compared in the time that another command takes.
const serversPerQuery = 100

// compareServers compares the worker's servers with the configuration. After an update, it compares
// only the changed backends, unless comparing all servers is about as fast.
func (c *runtimeClient) compareServers(ctx context.Context) error {
	config, err := c.config()
	if err != nil {
		return err
	}
	want := c.servers()
	if want == nil {
		return nil
	}
	check := func(command string, want *backendConfig) error {
		want.draining = c.draining
		want.output = c.output
		return c.cli.Stream(ctx, c.socket, c.prefix+command, func(response io.Reader) error { return checkServers(response, want) })
	}
	backends := sets.List(c.changedBackends)
	if c.changedBackends == nil || len(want.list)+want.skipped+len(c.output.Backends()) <= (len(backends)+1)*serversPerQuery ||
		slices.ContainsFunc(backends, func(name string) bool { return !api.NamePattern.MatchString(name) }) {
		if c.changedBackends != nil {
			want = parseServers(config)
		}
		return check("show servers state", want)
	}
	for _, name := range backends {
		if _, declared := want.hasTemplate[name]; !declared {
			continue // an operation deleted the backend
		}
		if err := check("show servers state "+name, want.only(name)); err != nil {
			return err
		}
	}
	return nil
}
