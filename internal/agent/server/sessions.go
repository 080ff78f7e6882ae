package server

import (
	"context"
	"io"
	"regexp"
	"strings"
	"time"

	"k8s.io/apimachinery/pkg/util/sets"
)

// Limits on how long an update waits for requests that were routed before a map changed.
const (
	// lookupWait applies between two route maps, which a request reads in quick succession.
	lookupWait = 20 * time.Millisecond
	// routingWait applies before settings and backends are removed. A request may still need them
	// after it has waited for authentication.
	routingWait = 500 * time.Millisecond
)

// clientSession is a request or a tunnel in a "show sess" response.
type clientSession struct {
	// id is a memory address, which HAProxy reuses. epoch tells such sessions apart, because every
	// "show sess" increments it.
	id, epoch string
	backend   string
	// routing is true until HAProxy has run the request's rules and chosen a server.
	routing bool
}

// sessionID accepts only hexadecimal IDs, so that no other text from a response ends up in a command.
var sessionID = regexp.MustCompile(`^0x[0-9a-f]+$`)

// parseSessions parses a "show sess" response. It omits HAProxy's internal sessions and those of
// the CLI, which include the agent's own.
func parseSessions(response io.Reader) ([]clientSession, error) {
	var sessions []clientSession
	scanner := newLineScanner(response)
	for scanner.Scan() {
		id, fields, _ := strings.Cut(scanner.Text(), ":")
		field := func(prefix string) string {
			_, value, _ := strings.Cut(fields, prefix)
			value, _, _ = strings.Cut(value, " ")
			return value
		}
		if frontend := field(" fe="); sessionID.MatchString(id) && frontend != "GLOBAL" && frontend != "" {
			sessions = append(sessions, clientSession{id: id, epoch: field(" epoch="), backend: field(" be="), routing: field(" srv=") == "<none>"})
		}
	}
	return sessions, scanner.Err()
}

// listSessions returns the client sessions of the worker that socket and prefix lead to.
func listSessions(ctx context.Context, cli *cliClient, socket, prefix string) (sessions []clientSession, err error) {
	err = cli.stream(ctx, socket, prefix+"show sess", func(response io.Reader) (err error) {
		sessions, err = parseSessions(response)
		return err
	})
	return sessions, err
}

// awaitRouting waits until the requests that are being routed now have a server or have ended. It
// gives up after limit or an error, because a stuck request must not block an update.
func (c *runtimeClient) awaitRouting(ctx context.Context, limit time.Duration) {
	deadline := time.Now().Add(limit)
	var waiting sets.Set[string]
	for attempt := 1; ; attempt++ {
		sessions, err := listSessions(ctx, c.cli, c.socket, c.prefix)
		left := sets.New[string]()
		for _, s := range sessions {
			if s.routing && (waiting == nil || waiting.Has(s.id+s.epoch)) {
				left.Insert(s.id + s.epoch)
			}
		}
		waiting = left
		if err != nil || len(waiting) == 0 || sleep(ctx, min(retryBackoff.Delay(attempt), time.Until(deadline))) != nil || time.Now().After(deadline) {
			return
		}
	}
}
