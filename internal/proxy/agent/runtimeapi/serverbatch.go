package runtimeapi

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/streamed"
)

// nextBatch returns the leading operations that all add, or all remove, servers of one backend. Any other operation
// runs alone. A batch shares CLI connections, which cost ten times as much as a command. Otherwise a large backend
// could make the update time out.
func nextBatch(ops []runtimeops.Operation) []runtimeops.Operation {
	first := ops[0]
	if first.Kind != runtimeops.OpServerAdd && first.Kind != runtimeops.OpServerDelete {
		return ops[:1]
	}
	for i, op := range ops {
		if op.Kind != first.Kind || op.Backend != first.Backend {
			return ops[:i]
		}
	}
	return ops
}

func serverOf(op runtimeops.Operation) string { return op.Backend + "/" + op.Server }

func addressCommand(op runtimeops.Operation) string {
	return fmt.Sprintf("set server %s addr %s port %d", serverOf(op), op.Address, op.Port)
}

func weightCommand(op runtimeops.Operation) string {
	return fmt.Sprintf("set server %s weight %d", serverOf(op), *cmp.Or(op.Weight, new(int64(defaultWeight))))
}

func stateCommand(op runtimeops.Operation, disabled bool) string {
	if disabled {
		return "set server " + serverOf(op) + " state maint"
	}
	return "set server " + serverOf(op) + " state ready"
}

func addCommand(op runtimeops.Operation, keywords string) string {
	command := "add server " + serverOf(op) + " " + net.JoinHostPort(op.Address, fmt.Sprint(op.Port)) + keywords
	if op.Weight != nil {
		command += fmt.Sprintf(" weight %d", *op.Weight)
	}
	if op.Disabled {
		command += " disabled"
	}
	return command
}

// addServers adds servers with their backend's default-server keywords, or reuses draining ones with the same names.
// The comparison after the update verifies their addresses, weights and states.
//
// The time that HAProxy needs to add a server grows with the number of servers in its backend, including draining ones.
func (c *Client) addServers(ctx context.Context, ops []runtimeops.Operation) error {
	keywords, ok := c.servers().inheritedKeywords(ops[0].Backend)
	if !ok {
		return errDefaultServer
	}
	if c.output != nil {
		keywords += streamed.IdleKeywords // as in the filled configuration
	}

	var addCommands, stateCommands []string
	newServers := 0
	for _, op := range ops {
		if c.reclaim(serverOf(op)) {
			c.addressChanged = true
			addCommands = append(addCommands, addressCommand(op), weightCommand(op))
		} else {
			newServers++
			addCommands = append(addCommands, addCommand(op, keywords))
		}

		stateCommands = append(stateCommands, stateCommand(op, op.Disabled))
	}

	response, err := c.queryAll(ctx, addCommands)
	if err != nil {
		return err
	}
	// The responses of all commands arrive as one text, so count the confirmations. A reused server gets none.
	if strings.Count(response, "New server registered.") != newServers {
		return errRejectedByWorker
	}
	return c.execAll(ctx, stateCommands)
}

// removeServers stops new requests to servers, and deletes each now or after its last request.
func (c *Client) removeServers(ctx context.Context, ops []runtimeops.Operation) error {
	var states []string
	for _, op := range ops {
		states = append(states, stateCommand(op, true))
	}

	if err := c.execAll(ctx, states); err != nil {
		return err
	}

	for _, op := range ops {
		c.Draining[serverOf(op)] = DrainingObject{Since: time.Now()}
		if _, err := c.deleteWithinBudget(ctx, serverOf(op)); err != nil {
			return err
		}
	}
	return nil
}

// execAll sends commands whose responses must be empty.
func (c *Client) execAll(ctx context.Context, commands []string) error {
	response, err := c.queryAll(ctx, commands)
	if err == nil && strings.TrimSpace(response) != "" {
		return errRejectedByWorker
	}
	return err
}

// queryAll sends commands to the worker's own socket in as few lines as possible, and returns all responses.
func (c *Client) queryAll(ctx context.Context, commands []string) (string, error) {
	var responses strings.Builder
	for len(commands) > 0 {
		count := 1
		size := len(commands[0])
		for count < len(commands) && size+len(commands[count]) < api.MaxLineBytes {
			size += len(";") + len(commands[count])
			count++
		}

		response, err := c.query(ctx, strings.Join(commands[:count], ";"))
		if err != nil {
			return "", err
		}

		responses.WriteString(response)
		commands = commands[count:]
	}
	return responses.String(), nil
}

// TakeOverServers handles backends that no longer name a Service port. Their streamed servers are reused if ops adds
// a server of the same name. It returns ops with the removal of the others.
func (c *Client) TakeOverServers(ctx context.Context, backends []string, ops []runtimeops.Operation) ([]runtimeops.Operation, error) {
	addedByOps := map[string]bool{}
	for _, op := range ops {
		addedByOps[serverOf(op)] = op.Kind == runtimeops.OpServerAdd
	}

	var removals []runtimeops.Operation
	for _, backend := range backends {
		actual, err := haproxy.ListServers(ctx, c.socket, backend)
		if err != nil {
			return nil, err
		}

		for _, s := range actual[backend] {
			if addedByOps[backend+"/"+s.Name] {
				c.Draining[backend+"/"+s.Name] = DrainingObject{Since: time.Now()} // addServers reclaims it.
			} else if streamed.IsServerName(s.Name) {
				removals = append(removals, runtimeops.Operation{Kind: runtimeops.OpServerDelete, Backend: backend, Server: s.Name})
			}
		}
	}

	// A backend can be deleted only after its servers.
	at := slices.IndexFunc(ops, func(op runtimeops.Operation) bool { return op.Kind == runtimeops.OpBackendDelete })
	if at < 0 {
		at = len(ops)
	}
	return slices.Insert(ops, at, removals...), nil
}
