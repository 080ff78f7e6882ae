// Package runtimeapi updates a running HAProxy worker to a file set, and compares the worker's maps, certificates and
// servers with that set. Package server decides when to do either.
package runtimeapi

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/streamed"
	"github.com/holdfast-project/holdfast/internal/util/backoff"
)

// retryBackoff spaces the retries of a command that HAProxy cannot execute yet.
var retryBackoff = backoff.Exponential{Initial: haproxy.PollStart, Max: haproxy.PollMax}

// Limits on how long an update waits for requests that were routed before a map changed.
const (
	// lookupWait applies between two route maps, which a request reads in quick succession.
	lookupWait = 20 * time.Millisecond
	// DefaultRoutingWait applies before settings and backends are removed. A request may still need them
	// after it has waited for authentication.
	DefaultRoutingWait = 500 * time.Millisecond
)

// Client uses HAProxy's runtime API to compare a worker with a file set and to update the
// worker to that set.
//
// For an update, the caller sets Changed and ChangedBackends, and calls Run and then VerifyUpdate. To look for drift
// (changes that the agent did not make), it leaves both nil and calls Compare.
type Client struct {
	// The worker.
	cli    *haproxy.CLI
	socket string
	prefix string // "@!PID " when socket is the master's

	// The file set.
	Root   *os.Root
	Files  map[string]api.File    // by path
	output *streamed.ParsedOutput // identifies the streamed servers, which are not compared with the configuration

	// Changed limits comparisons to these paths. If it is nil, all files are compared.
	Changed map[string]bool
	// ChangedBackends limits comparisons to these backends. If it is nil, all servers are compared.
	ChangedBackends sets.Set[string]

	// These are read on first use, and then cached.
	Config           func() (string, error) // the text of the set's configuration
	servers          func() *backendConfig  // nil if the servers cannot be determined
	committedServers func() *backendConfig  // like servers, for the set that an update starts from
	crtLists         func() (map[string]crtList, error)
	loadedCerts      []string          // the names of the worker's certificates before the update
	mapIDs           map[string]string // the IDs of the worker's maps, by path

	// The state of an update.
	Draining       map[string]DrainingObject // starts as a copy of the agent's, and is changed by operations
	timeDeleting   time.Duration             // the part of deleteBudget that is used up
	routingWait    time.Duration
	addressChanged bool // an operation has set the address of an existing server
}

// Options names the worker and the file set of a Client.
type Options struct {
	CLI    *haproxy.CLI
	Socket string
	// Prefix is "@!PID " if Socket is the master's.
	Prefix string
	Layout filestore.Layout
	Set    *filestore.Set
	// Output identifies the streamed servers of Set.
	Output *streamed.ParsedOutput
	// CommittedConfig reads the configuration that an update starts from.
	CommittedConfig func() (string, error)
	// Draining is modified by the client's operations.
	Draining map[string]DrainingObject
	// RoutingWait is normally DefaultRoutingWait.
	RoutingWait time.Duration
}

// New returns a client for one update or comparison. The caller must close it.
func New(o Options) (*Client, error) {
	root, err := os.OpenRoot(filepath.Join(o.Layout.Set(o.Set.ID), filestore.FilesDir))
	if err != nil {
		return nil, err
	}

	config := sync.OnceValues(func() (string, error) {
		content, err := root.ReadFile(filepath.Base(o.Layout.Config(o.Set.ID)))
		return string(content), err
	})
	c := &Client{
		cli: o.CLI, socket: o.Socket, prefix: o.Prefix, Root: root, Files: o.Set.Index, Config: config,
		output: o.Output, routingWait: o.RoutingWait, Draining: o.Draining,
	}
	c.servers = parseServersOnce(config)
	c.committedServers = parseServersOnce(o.CommittedConfig)
	c.crtLists = sync.OnceValues(c.readCRTLists)
	return c, nil
}

func parseServersOnce(read func() (string, error)) func() *backendConfig {
	return sync.OnceValue(func() *backendConfig {
		text, err := read()
		if err != nil {
			return nil
		}
		return parseServers(text)
	})
}

// Close releases the directory of the set.
func (c *Client) Close() { _ = c.Root.Close() } // The root is only read from.

// opError explains why a runtime operation failed. It never quotes a command or a response,
// because either may be confidential.
type opError string

func (r opError) Error() string { return string(r) }

const (
	errRejectedByWorker = opError("worker rejected the command")
	errDefaultServer    = opError("configuration has default-server settings that cannot be repeated for a server added at runtime")
	errCommandTooLarge  = opError("command exceeds HAProxy's size limit")
)

// Run executes operations in order and stops at the first failure.
//
// After each change of a route map, it pauses for the requests that may have read the old rows. The next operation
// could otherwise remove a backend or a setting that those rows name.
func (c *Client) Run(ctx context.Context, ops []runtimeops.Operation) ([]api.OpResult, error) {
	var results []api.OpResult
	routesJustChanged := false // requests may be in progress that read a route map before its last change
	for len(results) < len(ops) {
		i := len(results)
		op := ops[i]
		changesRoutes := runtimeops.IsRouteMap(op.Path)
		addsOrDeletesRow := op.Kind == runtimeops.OpMapAdd || op.Kind == runtimeops.OpMapDelete
		continuesChange := i > 0 && addsOrDeletesRow && ops[i-1].Kind == op.Kind && ops[i-1].Path == op.Path
		switch {
		case continuesChange: // The rows are one change of the map.
		case routesJustChanged && changesRoutes:
			c.awaitRouting(ctx, lookupWait)
		case routesJustChanged:
			c.awaitRouting(ctx, c.routingWait)
		}

		routesJustChanged = changesRoutes
		batch := nextBatch(ops[i:])
		if err := c.runBatch(ctx, batch); err != nil {
			results = append(results, api.OpResult{Kind: op.Kind, Message: err.Error()})
			return results, fmt.Errorf("operation %d, %s: %w", i, op.Kind, err)
		}

		for range batch {
			results = append(results, api.OpResult{Kind: op.Kind, OK: true})
		}
	}
	return results, nil
}

// runBatch executes a result of nextBatch.
func (c *Client) runBatch(ctx context.Context, batch []runtimeops.Operation) error {
	op := batch[0]
	if op.Backend != "" && (c.servers() == nil || c.servers().conditional.Has(op.Backend)) {
		return opError("configuration is unreadable or has conditional servers, so they cannot be verified")
	}

	switch op.Kind {
	case runtimeops.OpServerAddress:
		c.addressChanged = true
		return c.exec(ctx, addressCommand(op), "IP changed from", "port changed from", "no need to change", "nothing changed")
	case runtimeops.OpServerWeight:
		return c.exec(ctx, weightCommand(op))
	case runtimeops.OpServerState:
		return c.exec(ctx, stateCommand(op, op.Disabled))
	case runtimeops.OpServerAdd:
		return c.addServers(ctx, batch)
	case runtimeops.OpServerDelete:
		return c.removeServers(ctx, batch)
	case runtimeops.OpBackendAdd:
		return c.addBackend(ctx, op)
	case runtimeops.OpBackendDelete:
		return c.removeBackend(ctx, op.Backend)
	case runtimeops.OpMapSet, runtimeops.OpMapAdd, runtimeops.OpMapDelete, runtimeops.OpMapReplace, runtimeops.OpMapMerge:
		return c.updateMap(ctx, op)
	case runtimeops.OpCertReplace:
		return c.replaceCertificate(ctx, op.Path)
	case runtimeops.OpCertAdd:
		return c.addCertificate(ctx, op.Path)
	case runtimeops.OpCertDelete:
		return c.deleteCertificate(ctx, op.Path)
	case runtimeops.OpCAAdd:
		return c.addCAFile(ctx, op.Path)
	case runtimeops.OpCADelete:
		return c.deleteCAFile(ctx, op.Path)
	case runtimeops.OpCRTListUpdate:
		return c.updateCRTList(ctx, op.Path)
	}
	return opError("unknown operation kind")
}

// lockedResponse is part of HAProxy's response to any certificate command while another one is
// running, from any client. The command was not executed, and the response must not be mistaken
// for an empty certificate list.
const lockedResponse = "currently locked"

// maxLockedResponseBytes is the maximum length of a "locked" response. A longer response is real
// output.
const maxLockedResponseBytes = 256

// queryWithRetry sends a command, and retries until ctx ends while HAProxy's certificate store is
// locked.
func (c *Client) queryWithRetry(ctx context.Context, command string) (string, error) {
	for failures := 1; ; failures++ {
		response, err := c.cli.Query(ctx, c.socket, c.prefix+command)
		isLocked := len(response) <= maxLockedResponseBytes && strings.Contains(response, lockedResponse)
		if err != nil || !isLocked {
			return response, err
		}
		if err := backoff.Sleep(ctx, retryBackoff.Delay(failures)); err != nil {
			return "", fmt.Errorf("waiting for the certificate lock: %w", err)
		}
	}
}

// query sends a command that belongs to a runtime operation. It hides the underlying error, which
// would quote the command.
func (c *Client) query(ctx context.Context, command string) (string, error) {
	line, payload, _ := strings.Cut(command, "\n")
	if len(line) > api.MaxLineBytes || len(payload) > api.MaxLineBytes {
		return "", errCommandTooLarge
	}

	ctx, cancel := context.WithTimeout(ctx, haproxy.CommandTimeout)
	defer cancel()
	response, err := c.queryWithRetry(ctx, command)
	if err != nil {
		return "", opError("worker did not send a complete response")
	}
	return response, nil
}

// exec sends a command and checks that a line of the response starts with one of successPrefixes.
// Server state messages may precede that line. Without prefixes, the response must be empty.
func (c *Client) exec(ctx context.Context, command string, successPrefixes ...string) error {
	response, err := c.query(ctx, command)
	if err != nil {
		return err
	}
	if len(successPrefixes) == 0 && strings.TrimSpace(response) == "" {
		return nil
	}

	for _, prefix := range successPrefixes {
		if strings.Contains("\n"+response, "\n"+prefix) {
			return nil
		}
	}
	return errRejectedByWorker
}

// addBackend creates and publishes a backend, or publishes a draining one again.
func (c *Client) addBackend(ctx context.Context, op runtimeops.Operation) error {
	publish := func() error { return c.exec(ctx, "publish backend "+op.Backend, "Backend published.") }
	sameSettings := c.Draining[op.Backend].Settings == c.servers().settings(op.Backend)
	wasDraining := c.reclaim(op.Backend)
	if wasDraining && sameSettings && publish() == nil {
		return nil
	}

	// This fails if a draining backend with other settings has the name.
	if err := c.exec(ctx, fmt.Sprintf("add backend %s from %s", op.Backend, op.Profile), "New backend registered."); err != nil {
		return err
	}
	return publish()
}

// checkLoadedOnce checks that the worker loaded the file under exactly this path and no other. If
// the file is also loaded under another spelling, an update would change only one of the copies.
func checkLoadedOnce(loaded []string, file string) error {
	for _, name := range loaded {
		mayBeSameFile := path.Clean(name) == file || strings.HasSuffix(name, "/"+file)
		if name != file && mayBeSameFile {
			return opError("worker also loaded the file under another path")
		}
	}
	if !slices.Contains(loaded, file) {
		return opError("worker has not loaded the file")
	}
	return nil
}

// awaitRouting waits until the requests that are being routed now have a server or have ended. It
// gives up after limit or an error, because a stuck request must not block an update.
func (c *Client) awaitRouting(ctx context.Context, limit time.Duration) {
	deadline := time.Now().Add(limit)
	var awaitedSessions sets.Set[string] // nil until the first listing
	for attempt := 1; ; attempt++ {
		sessions, err := haproxy.ListSessions(ctx, c.cli, c.socket, c.prefix)
		stillRouting := sets.New[string]()
		for _, s := range sessions {
			id := s.ID + s.Epoch // HAProxy reuses IDs, so the ID alone could match a later session
			// Wait only for the sessions of the first listing. Later ones read the new rows, and a busy proxy always has some.
			if s.Routing && (awaitedSessions == nil || awaitedSessions.Has(id)) {
				stillRouting.Insert(id)
			}
		}

		awaitedSessions = stillRouting
		if err != nil || len(awaitedSessions) == 0 {
			return
		}

		delay := min(retryBackoff.Delay(attempt), time.Until(deadline))
		if backoff.Sleep(ctx, delay) != nil || time.Now().After(deadline) {
			return
		}
	}
}
