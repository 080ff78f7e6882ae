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
	// Connection is the same for the streams of one client connection.
	Connection string
	// HTTP1 means that the client is known to use HTTP/1.1. See SessionsWithVersions.
	HTTP1 bool
	// Blocked means that HAProxy waits for the server to read more of the request.
	Blocked bool
	// Routing is true until HAProxy has run the request's rules and chosen a server.
	Routing bool
}

// streamsFrontend carries whole TLS connections in the built-in template, if passthrough is on. Its sessions are never Blocked
// or Routing: they buffer no uploads, and their rules wait only for the ClientHello.
const streamsFrontend = "holdfast_streams"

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
		fields, requestLine, _ := strings.Cut(fields, ` uri="`) // A client chooses this text.
		field := func(prefix string) string { return wordAfter(fields, prefix) }
		if frontend := field(" fe="); sessionID.MatchString(id) && frontend != "GLOBAL" && frontend != "" {
			_, writeTimeout, _ := strings.Cut(strings.TrimSuffix(field(" scb="), "]"), ",wex=")
			server := field(" srv=")
			connection, _, _ := strings.Cut(wordAfter(field(" scf="), ",fd="), ",")
			isRequest := frontend != streamsFrontend
			sessions = append(sessions, Session{
				ID: id, Epoch: field(" epoch="), Backend: field(" be="), Server: server,
				Blocked: isRequest && writeTimeout != "", Routing: isRequest && server == "<none>",
				Connection: connection, HTTP1: strings.HasSuffix(requestLine, ` HTTP/1.1"`),
			})
		}
	}
	return sessions, scanner.Err()
}

// wordAfter returns the text between the first occurrence of prefix and the next space.
func wordAfter(text, prefix string) string {
	_, word, _ := strings.Cut(text, prefix)
	word, _, _ = strings.Cut(word, " ")
	return word
}

// ListSessions returns the client sessions of the worker that socket and prefix lead to. For prefix, see
// Client.QueryWorker.
func ListSessions(ctx context.Context, cli *CLI, socket, prefix string) ([]Session, error) {
	return querySessions(ctx, cli, socket, prefix+"show sess")
}

// SessionsWithVersions returns the client sessions of the current worker, and sets their field HTTP1. HAProxy shows the
// version only in the request line, of which it keeps 1,023 bytes if the frontend has a rule or a log format that reads HTTP.
func (c *Client) SessionsWithVersions(ctx context.Context) ([]Session, error) {
	return querySessions(ctx, &c.CLI, c.WorkerSocket, "show sess show-uri")
}

func querySessions(ctx context.Context, cli *CLI, socket, command string) (sessions []Session, err error) {
	err = cli.Stream(ctx, socket, command, func(response io.Reader) (err error) {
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
