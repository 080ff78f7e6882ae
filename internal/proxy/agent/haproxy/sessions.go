package haproxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"time"
)

// Session is a request or a tunnel in a "show sess" response.
type Session struct {
	// ID is a memory address, which HAProxy reuses. Epoch tells such sessions apart, because every
	// "show sess" increments it.
	ID, Epoch       string
	Backend, Server string
	// Blocked means that HAProxy waits for the server to read more of the request.
	Blocked bool
	// Routing is true until HAProxy has run the request's rules and chosen a server.
	Routing bool
}

// sessionID accepts only hexadecimal IDs, so that no other text from a response ends up in a command.
var sessionID = regexp.MustCompile(`^0x[0-9a-f]+$`)

// ParseSessions parses a "show sess" response. It omits HAProxy's internal sessions and those of
// the CLI, which include the agent's own.
//
//	0x7f3a5c02e000: proto=tcpv4 src=192.0.2.7:51234 fe=http be=shop srv=<none> ts=00 epoch=0x2 ... scb=[8,1h,fd=9,rex=,wex=59s] ...
func ParseSessions(response io.Reader) ([]Session, error) {
	var sessions []Session
	scanner := bufio.NewScanner(response)
	for scanner.Scan() {
		id, fields, _ := strings.Cut(scanner.Text(), ":")
		field := func(prefix string) string {
			_, value, _ := strings.Cut(fields, prefix)
			value, _, _ = strings.Cut(value, " ")
			return value
		}
		if frontend := field(" fe="); sessionID.MatchString(id) && frontend != "GLOBAL" && frontend != "" {
			_, writeTimeout, _ := strings.Cut(strings.TrimSuffix(field(" scb="), "]"), ",wex=")
			server := field(" srv=")
			sessions = append(sessions, Session{
				ID: id, Epoch: field(" epoch="), Backend: field(" be="), Server: server,
				Blocked: writeTimeout != "", Routing: server == "<none>",
			})
		}
	}
	return sessions, scanner.Err()
}

// ListSessions returns the client sessions of the worker that socket and prefix lead to. For prefix, see
// Client.QueryWorker.
func ListSessions(ctx context.Context, cli *CLI, socket, prefix string) (sessions []Session, err error) {
	err = cli.Stream(ctx, socket, prefix+"show sess", func(response io.Reader) (err error) {
		sessions, err = ParseSessions(response)
		return err
	})
	return sessions, err
}

// sessionsTimeout limits listing or closing the sessions of one old worker.
const sessionsTimeout = time.Second

// OldSessions returns the sessions of the old workers that respond in time, by PID.
func (c *Client) OldSessions(ctx context.Context, old []OldWorker) map[int64][]Session {
	ctx, cancel := context.WithTimeout(ctx, CommandTimeout)
	defer cancel()
	found := map[int64][]Session{}
	for _, worker := range slices.Backward(old) {
		queryCtx, cancelQuery := context.WithTimeout(ctx, sessionsTimeout)
		if sessions, err := ListSessions(queryCtx, &c.CLI, c.MasterSocket, fmt.Sprintf("@!%d ", worker.PID)); err == nil {
			found[worker.PID] = sessions
		}
		cancelQuery()
	}
	return found
}

// CloseSessions closes all sessions of an old worker, which then exits. It uses the CLI because a
// signal would require a shared process namespace.
func (c *Client) CloseSessions(ctx context.Context, pid int64) error {
	ctx, cancel := context.WithTimeout(ctx, sessionsTimeout)
	defer cancel()
	prefix := fmt.Sprintf("@!%d ", pid)
	sessions, err := ListSessions(ctx, &c.CLI, c.MasterSocket, prefix)
	if err != nil {
		return fmt.Errorf("listing sessions of worker %d: %w", pid, err)
	}
	if len(sessions) == 0 {
		// Idle connections keep the worker alive but are not listed as sessions, so make it exit
		// directly.
		_, err := c.CLI.Query(ctx, c.MasterSocket, "expert-mode on; "+prefix+"debug dev exit 0")
		return err
	}
	var errs []error
	for _, session := range sessions {
		_, err := c.CLI.Query(ctx, c.MasterSocket, prefix+"shutdown session "+session.ID)
		errs = append(errs, err)
	}
	return errors.Join(errs...)
}
