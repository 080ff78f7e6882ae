package server

import (
	"context"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/agent/streamed"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// runOps runs the operations of an in-place update in Envoy's order: backends, endpoints, routes, removals. The
// operations do not mention streamed servers, and there may be none if only a reference changes.
func (a *agent) runOps(ctx context.Context, worker *runtimeClient, staged *filestore.Set, ops []plan.Operation) ([]api.OpResult, error) {
	before := a.outputOf(a.current)
	after := a.outputOf(staged)
	if before == after {
		return worker.run(ctx, ops)
	}

	// 1. Load the certificates and create the backends.
	first, rest := splitAtEndpoints(ops)
	results, err := worker.run(ctx, first)
	if err != nil {
		return results, err
	}

	// 2. Give the backends their endpoints. This adopts the servers that they listed or drained until now.
	rest = slices.DeleteFunc(rest, func(op plan.Operation) bool { return after.Owns(op.Backend, op.Server) })
	maps.DeleteFunc(worker.draining, func(name string, _ drainingObject) bool {
		backend, server, _ := strings.Cut(name, "/")
		return after.Owns(backend, server)
	})
	a.setIncoming(ctx, staged)
	if after != nil {
		if err := a.endpoints.Sync(ctx, a.observed.WorkerID()); err != nil {
			return results, err
		}
	}

	// 3. Take over the servers of the backends that no longer name a Service port.
	released := slices.DeleteFunc(slices.Clone(before.Backends()), after.Has)
	rest, err = worker.takeOverServers(ctx, released, rest)
	if err != nil {
		return results, err
	}

	// 4. Change the listed servers and the routes, and remove what is no longer used.
	later, err := worker.run(ctx, rest)
	return append(results, later...), err
}

// splitAtEndpoints returns the operations that must precede the endpoints, and the others.
func splitAtEndpoints(ops []plan.Operation) (first, rest []plan.Operation) {
	for _, op := range ops {
		loadsFile := op.Backend == "" && !strings.HasPrefix(string(op.Kind), "map_")
		if op.Kind == plan.OpBackendAdd || loadsFile && len(rest) == 0 {
			first = append(first, op)
		} else {
			rest = append(rest, op)
		}
	}
	return first, rest
}

// takeOverServers lets ops reuse the streamed servers of the backends, and adds the removal of those that ops do not list.
func (c *runtimeClient) takeOverServers(ctx context.Context, backends []string, ops []plan.Operation) ([]plan.Operation, error) {
	listed := map[serverKey]bool{}
	for _, op := range ops {
		listed[serverKey{op.Backend, op.Server}] = op.Kind == plan.OpServerAdd
	}
	var removals []plan.Operation
	for _, backend := range backends {
		actual, err := haproxy.ListServers(ctx, c.socket, backend)
		if err != nil {
			return nil, err
		}
		for _, s := range actual[backend] {
			if listed[serverKey{backend, s.Name}] {
				c.draining[backend+"/"+s.Name] = drainingObject{Since: time.Now()} // addServer reclaims it.
			} else if streamed.IsServerName(s.Name) {
				removals = append(removals, plan.Operation{Kind: plan.OpServerDelete, Backend: backend, Server: s.Name})
			}
		}
	}
	at := slices.IndexFunc(ops, func(op plan.Operation) bool { return op.Kind == plan.OpBackendDelete })
	if at < 0 {
		at = len(ops)
	}
	return slices.Insert(ops, at, removals...), nil
}
