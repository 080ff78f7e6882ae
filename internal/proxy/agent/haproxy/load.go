package haproxy

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"
)

// loadTimeout limits one reading of a worker's load. The master may never respond if the worker exits meanwhile.
const loadTimeout = time.Second

// Workers describes the worker that accepts clients, and then the old ones that respond in time. It can be called
// during a reload, and omits the new worker until that one has taken over the worker socket.
func (c *Client) Workers(ctx context.Context) ([]WorkerInfo, error) {
	accepting, err := c.acceptingWorker(ctx)
	if err != nil {
		return nil, err
	}

	processes, err := c.listProcesses(ctx)
	if err != nil {
		return nil, err
	}

	workers := []WorkerInfo{accepting}
	for _, worker := range processes.Old {
		if worker.PID == accepting.PID {
			continue // Its successor is still starting.
		}

		queryCtx, cancel := context.WithTimeout(ctx, loadTimeout)
		if info, err := c.QueryWorker(queryCtx, c.MasterSocket, fmt.Sprintf("@!%d ", worker.PID), worker.PID); err == nil {
			workers = append(workers, info)
		}

		cancel()
	}
	return workers, nil
}

// acceptingWorker describes the worker behind the worker socket. It asks the master only if that socket is closed, because
// the master can lose a command for a worker that is still starting, and the caller would wait for CommandTimeout.
func (c *Client) acceptingWorker(ctx context.Context) (WorkerInfo, error) {
	ctx, cancel := context.WithTimeout(ctx, CommandTimeout)
	defer cancel()

	response, err := c.CLI.Query(ctx, c.WorkerSocket, "show info")
	if errors.Is(err, errNotSent) {
		response, err = c.CLI.Query(ctx, c.MasterSocket, "@1 show info") // The prefix selects the current worker.
	}
	if err != nil {
		return WorkerInfo{}, fmt.Errorf("querying the current worker: %w", err)
	}
	return parseInfo(response)
}

// UsedSlots returns the number of requests that the current worker has admitted and not finished. It fails unless the
// configuration counts them like the built-in template.
func (c *Client) UsedSlots(ctx context.Context) (int, error) {
	ctx, cancel := context.WithTimeout(ctx, loadTimeout)
	defer cancel()
	response, err := c.CLI.Query(ctx, c.WorkerSocket, "show table requests key all")
	if err != nil {
		return 0, err
	}
	if strings.TrimSpace(response) == "" {
		return 0, nil // The entry of an idle proxy has expired.
	}

	_, count, _ := strings.Cut(response, " conn_cur=")
	return strconv.Atoi(strings.TrimSpace(count))
}

// spareBuffers is the number of HTTP/2 receive buffers that a stream can hold even if its reader keeps up.
const spareBuffers = 2

// Backlog is a stream that holds more than two HTTP/2 receive buffers, because its server reads more slowly than its client sends.
type Backlog struct {
	// Worker is a PID, and ID is that of Session.
	Worker      int64
	ID, Backend string
	Bytes       int64
	// Waiting is a lower bound for the time since the server last accepted data. Both are whole seconds.
	Age, Waiting time.Duration
}

// Backlogs returns the backlog of a worker's session, if it has one. The ID "all" stands for every session.
func (c *Client) Backlogs(ctx context.Context, worker int64, id string) (backlogs []Backlog, err error) {
	err = c.CLI.Stream(ctx, c.MasterSocket, inWorker(worker, "show sess "+id), func(response io.Reader) (err error) {
		backlogs, err = parseBacklogs(worker, response)
		return err
	})
	return backlogs, err
}

// EndSession aborts a session of a worker.
func (c *Client) EndSession(ctx context.Context, worker int64, id string) error {
	_, err := c.CLI.Query(ctx, c.MasterSocket, inWorker(worker, "shutdown session "+id))
	return err
}

// EndServerSessions aborts all sessions of the current worker's servers, which are given as "backend/server". Their names
// must fit into one of HAProxy's buffers.
func (c *Client) EndServerSessions(ctx context.Context, servers ...string) error {
	const command = "shutdown sessions server "
	_, err := c.CLI.Query(ctx, c.WorkerSocket, command+strings.Join(servers, ";"+command))
	return err
}

// TrimMemory makes a worker return its free memory to the kernel, which can pause it for most of a second.
//
// HAProxy has no command for that, but does it after clearing an ACL or a map. TrimMemory clears a version that does
// not exist, so it deletes nothing. It fails if the configuration has neither an ACL nor a map with the ID 0.
func (c *Client) TrimMemory(ctx context.Context, worker int64) (err error) {
	ctx, cancel := context.WithTimeout(ctx, CommandTimeout)
	defer cancel()

	var response string
	for _, kind := range []string{"acl", "map"} {
		// Without the echo, success would look like a connection that a reload has closed.
		response, err = c.CLI.Query(ctx, c.MasterSocket, inWorker(worker, "clear "+kind+" @4000000000 #0;echo done"))
		if err != nil {
			return err
		}
		if strings.TrimSpace(response) == "done" {
			return nil
		}
	}
	return fmt.Errorf("clearing an unused version of the first ACL or map: unexpected response %q", response)
}

// inWorker returns a line for the master that makes a worker run commands.
func inWorker(worker int64, commands string) string {
	return fmt.Sprintf("@@!%d %s", worker, commands)
}

// receiveBuffers matches the number of a stream's buffers, and the size of the last one.
var receiveBuffers = regexp.MustCompile(`\.rxbuf\.c=(\d{1,9}) \.t=\S+/(\d{1,9}) `)

// parseBacklogs parses detailed "show sess" output. HAProxy may change this format, so lines that do not match are
// ignored. Ending a stream frees only the buffers of the client's side, and only if the server's side (scb) is still open.
//
//	0x7f3a5c02e000: [31/Dec/2026:10:00:00.000000] id=7 proto=tcpv4 source=192.0.2.7:51234
//	  backend=shop_web_80 (id=9 mode=http) addr=10.0.0.2:40000
//	  task=0x7f3a5c02f000 (state=0x00 ... age=4s)
//	      h2s=0x7f3a5c030000 h2s.id=1 .st=OPN .flg=0x4100 .rxwin=0 .rxbuf.c=88 .t=1024@0x7f3a5d000000+0/32768 .h=...
//	  scb=0x7f3a5c031000 flags=0x00000011 ioto=1m state=EST ... wex=56s ...
func parseBacklogs(worker int64, response io.Reader) ([]Backlog, error) {
	var backlogs []Backlog
	var stream Backlog
	scanner := bufio.NewScanner(response)
	scanner.Buffer(make([]byte, bufio.MaxScanTokenSize), 0) // The response has megabytes, so read it in large parts.
	for scanner.Scan() {
		line := scanner.Text()
		switch {
		case strings.HasPrefix(line, "0x"):
			id, _, _ := strings.Cut(line, ":")
			stream = Backlog{Worker: worker, ID: id}
		case strings.HasPrefix(line, "  backend="):
			stream.Backend, _, _ = strings.Cut(strings.TrimPrefix(line, "  backend="), " ")
		case strings.HasPrefix(line, "  task="):
			stream.Age, _ = parseTime(strings.TrimSuffix(wordAfter(line, " age="), ")"))
		case strings.HasPrefix(line, "  scb="):
			stream.Waiting = waitingTime(line, stream.Age)
			if stream.Bytes > 0 && sessionID.MatchString(stream.ID) && !strings.Contains(line, " state=CLO") {
				backlogs = append(backlogs, stream)
			}
		default:
			stream.Bytes += backlogBytes(line)
		}
	}
	return backlogs, scanner.Err()
}

// waitingTime reads from the line "scb" how much of the write timeout has passed. Each write restarts that timeout.
func waitingTime(line string, age time.Duration) time.Duration {
	if !strings.Contains(line, " state=EST") {
		return age
	}
	timeout, _ := parseTime(wordAfter(line, " ioto="))
	remaining, precision := parseTime(wordAfter(line, " wex="))
	if precision == 0 {
		return 0 // No write is pending.
	}
	return max(timeout-remaining-precision, 0)
}

// parseTime parses a time such as "59m59s" or "1d2h", which HAProxy rounds down to two units. It returns zeros for other text.
func parseTime(text string) (value, precision time.Duration) {
	if days, rest, found := strings.Cut(text, "d"); found {
		count, _ := strconv.Atoi(days)
		value, _ = time.ParseDuration(rest) // It may be empty.
		return time.Duration(count)*24*time.Hour + value, time.Hour
	}

	value, err := time.ParseDuration(text)
	switch {
	case err != nil:
		return 0, 0
	case value >= time.Hour:
		return value, time.Minute
	}
	return value, time.Second
}

// backlogBytes returns the size of a line's receive buffers, or 0 unless it has more than spareBuffers.
func backlogBytes(line string) int64 {
	match := receiveBuffers.FindStringSubmatch(line)
	if match == nil {
		return 0
	}
	count, _ := strconv.ParseInt(match[1], 10, 64) // The pattern admits only valid numbers.
	size, _ := strconv.ParseInt(match[2], 10, 64)
	if count <= spareBuffers {
		return 0
	}
	return count * size
}
