package server

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeapi"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
)

// runOps runs the operations of an in-place update in an order in which no route leads to an unprepared backend:
// backends, endpoints, routes, removals. The operations do not mention streamed servers, so ops may be empty if a
// backend only names another Service port.
func (a *agent) runOps(
	ctx context.Context, worker *runtimeapi.Client, staged *filestore.Set, ops []runtimeops.Operation,
) ([]api.OpResult, error) {
	// before and after say which backends name a Service port, and so get their servers from the endpoint stream. They
	// are equal if the configuration is unchanged, or if neither set has such a backend (both are then nil).
	before := a.outputOf(a.current)
	after := a.outputOf(staged)
	if before == after {
		return worker.Run(ctx, ops)
	}

	// 1. Load the certificates and create the backends.
	first, rest := splitAtEndpoints(ops)
	results, err := worker.Run(ctx, first)
	if err != nil {
		return results, err
	}

	// 2. Give the backends their endpoints. Package streamed manages their servers from now on, so drop the operations
	// and draining entries for those servers.
	rest = slices.DeleteFunc(rest, func(op runtimeops.Operation) bool { return after.Owns(op.Backend, op.Server) })
	maps.DeleteFunc(worker.Draining, func(name string, _ runtimeapi.DrainingObject) bool {
		backend, server, _ := strings.Cut(name, "/")
		return after.Owns(backend, server)
	})
	a.setIncoming(ctx, staged)
	if after != nil {
		if err := a.endpoints.Sync(ctx, a.observed.WorkerID()); err != nil {
			return results, err
		}
	}

	// 3. Some backends no longer name a Service port. Take their servers over from package streamed.
	released := slices.DeleteFunc(slices.Clone(before.Backends()), after.Has)
	rest, err = worker.TakeOverServers(ctx, released, rest)
	if err != nil {
		return results, err
	}

	// 4. Change the routes and the servers that the configuration itself lists, and remove what is no longer used.
	later, err := worker.Run(ctx, rest)
	return append(results, later...), err
}

// splitAtEndpoints returns the operations that must precede the endpoints, and the others. first has all additions of
// backends, and the operations on certificates, CAs and crt-lists with which ops begins.
func splitAtEndpoints(ops []runtimeops.Operation) (first, rest []runtimeops.Operation) {
	for _, op := range ops {
		loadsFile := op.Backend == "" && !strings.HasPrefix(string(op.Kind), "map_")
		isLeadingLoad := loadsFile && len(rest) == 0
		if op.Kind == runtimeops.OpBackendAdd || isLeadingLoad {
			first = append(first, op)
		} else {
			rest = append(rest, op)
		}
	}
	return first, rest
}
