package runtimeapi

import (
	"cmp"
	"context"
	"errors"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
	"github.com/holdfast-project/holdfast/internal/util/bounded"
)

// Names of the ways in which an HAProxy worker can differ from the files that the agent had it load. Each name states
// the invariant that is violated.
const (
	ViolationMaps         = "worker_maps_are_the_files"
	ViolationCertificates = "worker_certificates_are_the_files"
	ViolationServers      = "worker_servers_are_the_configuration"
)

// compareTimeout limits one complete comparison of a worker with its files.
const compareTimeout = 8 * time.Second

// Compare compares the worker's runtime state with the files of its output, as far as HAProxy exposes
// it. This detects manual changes and verifies in-place updates.
//
// If justLoaded is true, only maps and ACLs are compared, because they are the only files that
// HAProxy can silently misread. A DriftError reports a difference; any other error means that the
// comparison could not be completed.
func (c *Client) Compare(ctx context.Context, justLoaded bool) error {
	ctx, cancel := context.WithTimeout(ctx, compareTimeout)
	defer cancel()
	checks := []func(context.Context) error{
		func(ctx context.Context) error { return c.ComparePatterns(ctx, "map") },
		func(ctx context.Context) error { return c.ComparePatterns(ctx, "acl") },
		func(ctx context.Context) error { return cmp.Or(c.compareCertificates(ctx), c.CompareCRTLists(ctx)) },
		c.CompareServers,
	}
	if justLoaded {
		checks = checks[:2] // maps and ACLs
	}

	// Run the checks in parallel, because each one mostly waits for a large response.
	found := make([]error, len(checks))
	var wg sync.WaitGroup
	for i, check := range checks {
		wg.Go(func() { found[i] = check(ctx) })
	}

	wg.Wait()
	err := errors.Join(found...)
	if drift, ok := errors.AsType[*DriftError](err); ok {
		return drift // A definite difference takes precedence over read errors.
	}
	return err
}

// compares reports whether comparisons cover path: it is one of the output's files, and c.Changed does not exclude it.
func (c *Client) compares(path string) bool {
	_, ok := c.Files[path]
	return ok && (c.Changed == nil || c.Changed[path])
}

// comparesKind reports whether comparisons may cover a file of the given kind.
func (c *Client) comparesKind(kind string) bool {
	for path := range c.Changed {
		if c.Files[path].Kind == kind {
			return true
		}
	}
	return c.Changed == nil
}

// ComparePatterns compares every map or ACL (kind is "map" or "acl") that the worker loaded from
// the output. It refers to them by ID, because a path may contain characters that are special to the
// CLI.
func (c *Client) ComparePatterns(ctx context.Context, kind string) error {
	response, err := c.queryWithRetry(ctx, "show "+kind)
	if err != nil {
		return err
	}

	loaded := patternFiles(response)
	for _, path := range slices.Sorted(maps.Keys(loaded)) {
		if !c.compares(path) {
			continue
		}

		file, err := c.Root.Open(path)
		if err != nil {
			return err
		}

		compare := compareRows
		if c.isUnordered(path) {
			compare = compareUnordered
		}

		err = c.cli.Stream(ctx, c.socket, c.prefix+"show "+kind+" #"+loaded[path], func(worker io.Reader) error {
			return compare(file, worker)
		})
		file.Close()
		if drift, ok := errors.AsType[*DriftError](err); ok {
			drift.Detail = path + ": " + drift.Detail
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// ServersPerQuery is about how many servers can be compared in the time that another command takes.
const ServersPerQuery = 100

// CompareServers compares the worker's servers with the configuration. After an update, it compares
// only the changed backends, unless comparing all servers is about as fast.
func (c *Client) CompareServers(ctx context.Context) error {
	if _, err := c.Config(); err != nil {
		return err
	}

	want := c.servers()
	if want == nil {
		return nil
	}

	check := func(command string, requested sets.Set[string]) error {
		return c.cli.Stream(ctx, c.socket, c.prefix+command, func(r io.Reader) error {
			response, err := bounded.ReadAll(r, haproxy.MaxServerTableBytes)
			if err != nil {
				return err
			}
			return c.checkServers(string(response), requested)
		})
	}
	total := len(c.output.Backends())
	for _, servers := range want.servers {
		total += len(servers)
	}

	backends := sets.List(c.ChangedBackends)
	allIsAsFast := total <= (len(backends)+1)*ServersPerQuery
	isUnsafeName := func(name string) bool { return !plan.NamePattern.MatchString(name) }
	if c.ChangedBackends == nil || allIsAsFast || slices.ContainsFunc(backends, isUnsafeName) {
		return check("show servers state", sets.KeySet(want.servers))
	}

	for _, name := range backends {
		if want.servers[name] == nil {
			continue // an operation deleted the backend
		}
		if err := check("show servers state "+name, sets.New(name)); err != nil {
			return err
		}
	}
	return nil
}

// addressSettleTimeout is how long a worker may keep reporting a server's previous address after a
// change.
const addressSettleTimeout = time.Second

// VerifyUpdate compares the updated worker with its files. HAProxy may apply an address change
// shortly after acknowledging it, so server differences are retried for up to addressSettleTimeout
// after such a change.
func (c *Client) VerifyUpdate(ctx context.Context) error {
	var deadline time.Time
	if c.addressChanged {
		deadline = time.Now().Add(addressSettleTimeout)
	}

	retry := backoff.Exponential{Initial: haproxy.PollStart, Max: addressSettleTimeout}
	for failures := 1; ; failures++ {
		err := c.Compare(ctx, false)
		var drift *DriftError
		if !errors.As(err, &drift) || drift.Invariant != ViolationServers || time.Now().After(deadline) {
			return err
		}
		if err := backoff.Sleep(ctx, retry.Delay(failures)); err != nil {
			return err
		}
	}
}

// ListPatternFiles returns the paths of the worker's maps and ACLs.
func (c *Client) ListPatternFiles(ctx context.Context) (paths sets.Set[string], err error) {
	for _, command := range []string{"show map", "show acl"} {
		response, err := c.queryWithRetry(ctx, command)
		if err != nil {
			return nil, err
		}
		paths = paths.Union(sets.KeySet(patternFiles(response)))
	}
	return paths, nil
}
