package runtimeapi

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"k8s.io/klog/v2"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

const (
	// deleteBudget is the time that an update spends on deletions, each of which briefly stops all of
	// HAProxy's threads. It leaves the remaining ones to sweeps, unless maxDeferred objects already wait.
	deleteBudget = 20 * time.Millisecond
	maxDeferred  = 20000
	// sweepBudget is the time after which a sweep starts no further deletion, because applies wait for it.
	sweepBudget = 100 * time.Millisecond
	// maxSweepDelay is the longest time between attempts to delete one object. The delay grows with its age.
	maxSweepDelay = time.Minute
)

// DrainingObject is a removed server or backend that still has requests, or a file of such a server.
//
// HAProxy cannot delete an object that is in use. An update therefore stops new requests to it, and tries to delete it.
// What remains goes into a map, keyed by "backend/server", "backend" or a path, until Sweep deletes it or an update adds it again.
type DrainingObject struct {
	Since time.Time `json:"since"`
	// Settings is the result of backendConfig.settings for a backend. A returning backend reuses this one only if they match.
	Settings string `json:"settings,omitempty"`

	nextAttempt time.Time
	// busy is true if an attempt to delete the object has found it in use.
	busy bool
}

// Sweep deletes each draining object whose requests have ended, both from the worker and from the map. If more than
// limit servers are still in use, it closes the connections of the excess ones.
func Sweep(ctx context.Context, cli *haproxy.CLI, socket string, objects map[string]DrainingObject, limit int) (anyDeleted bool) {
	began := time.Now()
	c := &Client{cli: cli, socket: socket, Draining: objects}
	excess := excessDraining(c.Draining, limit)
	for i, name := range slices.Concat(excess, dueDraining(c.Draining, began)) {
		object, exists := c.Draining[name]
		if !exists || time.Since(began) > sweepBudget {
			continue
		}

		object.nextAttempt = began.Add(min(began.Sub(object.Since)/4, maxSweepDelay))
		object.busy = true // unless tryDelete removes it
		c.Draining[name] = object
		deleted, err := c.tryDelete(ctx, name)
		isExcess := i < len(excess)
		if err == nil && !deleted && isExcess {
			klog.FromContext(ctx).Info("Closing the connections of a removed server because too many are draining", "server", name, "limit", limit)
			err = c.exec(ctx, "shutdown sessions server "+name)
		}
		if err != nil {
			klog.FromContext(ctx).Error(err, "Failed to delete a removed server or backend, will retry", "name", name)
		}

		anyDeleted = anyDeleted || deleted
	}
	return anyDeleted
}

// dueDraining returns the objects whose next attempt is due, starting with the most overdue.
func dueDraining(objects map[string]DrainingObject, now time.Time) []string {
	names := slices.Sorted(maps.Keys(objects))
	slices.Reverse(names) // Servers now precede their backend.
	slices.SortStableFunc(names, func(a, b string) int { return objects[a].nextAttempt.Compare(objects[b].nextAttempt) })
	return slices.DeleteFunc(names, func(name string) bool { return objects[name].nextAttempt.After(now) })
}

// excessDraining returns the busy servers to close so that no more than limit remain. It takes the oldest servers of the
// owners (see OwnerOf) that have the most. For example, with a limit of 4, if one owner has five servers and another has one,
// the first loses its two oldest. Backends do not count, because they can be deleted once their servers are gone.
func excessDraining(objects map[string]DrainingObject, limit int) []string {
	servers := slices.DeleteFunc(slices.Sorted(maps.Keys(objects)), func(name string) bool {
		return !objects[name].busy || !namesServer(name)
	})
	if len(servers) <= limit {
		return nil
	}

	// Order the servers so that those to keep come first: every owner's newest one, then every owner's second newest, and so on.
	slices.SortStableFunc(servers, func(a, b string) int { return objects[b].Since.Compare(objects[a].Since) })
	counts := map[string]int{}
	rank := map[string]int{} // 1 for an owner's newest server
	for _, name := range servers {
		counts[OwnerOf(name)]++
		rank[name] = counts[OwnerOf(name)]
	}

	slices.SortStableFunc(servers, func(a, b string) int { return rank[a] - rank[b] })
	return servers[limit:]
}

func namesServer(name string) bool {
	return strings.Contains(name, "/") && !plan.IsBackendFile(name)
}

// OwnerOf returns the first part of the name of a backend or a "backend/server". In the built-in
// template, that is the namespace.
func OwnerOf(name string) string {
	if end := strings.IndexAny(name, "_/"); end >= 0 {
		return name[:end]
	}
	return name
}

// tryDelete deletes a server that is in maintenance, a backend that is unpublished or a file of servers. It returns
// false if the object is still in use.
func (c *Client) tryDelete(ctx context.Context, name string) (bool, error) {
	deleted, err := c.sendDelete(ctx, name)
	if errors.Is(err, errRejectedByWorker) {
		// HAProxy omits its confirmation if earlier messages have filled its buffer of 1 KiB. A second attempt then finds no object.
		return c.sendDelete(ctx, name)
	}
	return deleted, err
}

func (c *Client) sendDelete(ctx context.Context, name string) (bool, error) {
	command := "del backend "
	success := "Backend deleted."
	switch {
	case namesServer(name):
		command = "del server "
		success = "Server deleted."
	case plan.IsClientCertificate(name):
		command = "del ssl cert "
		success = "Certificate '" + name + "' deleted!"
	case plan.IsBackendCA(name):
		command = "del ssl ca-file "
		success = "CA file '" + name + "' deleted!"
	}

	response, err := c.query(ctx, command+name)
	if err != nil {
		return false, err
	}

	// Messages of earlier commands can precede the result.
	response = strings.TrimSpace(response)
	result := response[strings.LastIndexByte(response, '\n')+1:]
	switch {
	case result == success, strings.HasPrefix(result, "No such "), strings.Contains(result, " doesn't exist"):
		delete(c.Draining, name)
		return true, nil
	case strings.Contains(result, " still has "), strings.HasPrefix(result, "Only a backend without server"), strings.Contains(result, " in use, "):
		return false, nil
	}
	return false, errRejectedByWorker
}

// removeBackend stops new requests to a backend, and deletes it now or after its last request.
func (c *Client) removeBackend(ctx context.Context, backend string) error {
	if err := c.exec(ctx, "unpublish backend "+backend, "Backend unpublished."); err != nil {
		return err
	}
	deleted, err := c.deleteWithinBudget(ctx, backend)
	if err == nil && !deleted {
		c.Draining[backend] = DrainingObject{Since: time.Now(), Settings: c.committedServers().settings(backend)}
	}
	return err
}

// removeBackendFile unloads a client certificate or a CA file, now or after the last server that uses it.
func (c *Client) removeBackendFile(ctx context.Context, file string) error {
	deleted, err := c.tryDelete(ctx, file)
	if err == nil && !deleted {
		c.Draining[file] = DrainingObject{Since: time.Now()}
	}
	return err
}

// deleteWithinBudget calls tryDelete, or leaves the object to Sweep if the update has used up deleteBudget.
func (c *Client) deleteWithinBudget(ctx context.Context, name string) (bool, error) {
	if c.timeDeleting > deleteBudget && len(c.Draining) < maxDeferred {
		return false, nil
	}
	began := time.Now()
	deleted, err := c.tryDelete(ctx, name)
	c.timeDeleting += time.Since(began)
	return deleted, err
}

// reclaim ends the draining of a server or backend that is being added again, and reports whether it
// was draining. The worker may still lack it, if an agent crashed right after deleting it.
func (c *Client) reclaim(name string) bool {
	_, draining := c.Draining[name]
	delete(c.Draining, name)
	return draining
}
