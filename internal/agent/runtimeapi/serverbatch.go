package runtimeapi

import (
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/agent/streamed"
	"github.com/holdfast-project/holdfast/internal/plan"
)

// A CLI connection costs about ten times as much as a server command. With one connection for each command, the
// endpoints of a single large Service could make an update time out, which reloads HAProxy.

// minServerBatch is the number of operations from which they share connections. Fewer keep their individual errors.
const minServerBatch = 4

// serverBatch returns the leading operations that add, or that remove, ordinary servers of one backend. It returns nil
// if the first operation must run alone.
func (c *Client) serverBatch(ops []plan.Operation) []plan.Operation {
	first := ops[0]
	if first.Kind != plan.OpServerAdd && first.Kind != plan.OpServerDelete || !c.canVerify(first.Backend) {
		return nil
	}
	count := 0
	for _, op := range ops {
		if op.Kind != first.Kind || op.Backend != first.Backend || op.Weight != nil || op.Disabled {
			break
		}
		count++
	}
	if count < minServerBatch {
		return nil
	}
	return ops[:count]
}

// addServers is addServer for a result of serverBatch. The comparison after the update verifies addresses and states.
func (c *Client) addServers(ctx context.Context, ops []plan.Operation) error {
	keywords, ok := c.servers().inheritedKeywords(ops[0].Backend)
	if !ok {
		return errDefaultServer
	}
	var additions, states []string
	added := 0
	for _, op := range ops {
		server := op.Backend + "/" + op.Server
		if c.reclaim(server) {
			c.addressChanged = true
			additions = append(additions, fmt.Sprintf("set server %s addr %s port %d", server, op.Address, op.Port), "set server "+server+" weight 1")
		} else {
			added++
			additions = append(additions, "add server "+server+" "+net.JoinHostPort(op.Address, fmt.Sprint(op.Port))+keywords)
		}
		states = append(states, "set server "+server+" state ready")
	}
	response, err := c.queryAll(ctx, additions)
	if err != nil {
		return err
	}
	if strings.Count(response, "New server registered.") != added {
		return errRejectedByWorker
	}
	return c.execAll(ctx, states)
}

// removeServers is removeServer for a result of serverBatch.
func (c *Client) removeServers(ctx context.Context, ops []plan.Operation) error {
	var states []string
	for _, op := range ops {
		states = append(states, "set server "+op.Backend+"/"+op.Server+" state maint")
	}
	if err := c.execAll(ctx, states); err != nil {
		return err
	}
	for _, op := range ops {
		server := op.Backend + "/" + op.Server
		c.Draining[server] = DrainingObject{Since: time.Now()}
		if _, err := c.deleteWithinBudget(ctx, server); err != nil {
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

// TakeOverServers lets ops reuse the streamed servers of the backends, and adds the removal of those that ops do not list.
func (c *Client) TakeOverServers(ctx context.Context, backends []string, ops []plan.Operation) ([]plan.Operation, error) {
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
				c.Draining[backend+"/"+s.Name] = DrainingObject{Since: time.Now()} // addServer reclaims it.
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
