package haproxy

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"time"
)

// MaxServerTableBytes fits the state of more than 200,000 servers.
const MaxServerTableBytes = 64 << 20

const (
	// enablePromptCommand selects the CLI's prompt mode ("p"). HAProxy then keeps the connection open after a command,
	// and ends each response with prompt, which is how readResponse finds that end.
	enablePromptCommand = "prompt p"
	prompt              = "\n> "
)

// Conn is an interactive CLI connection. Unlike separate queries, all of its commands reach the same worker. An open
// Conn keeps a replaced worker alive, so close it soon.
type Conn struct {
	// Worker describes the worker at the time of the connection.
	Worker WorkerInfo

	socket net.Conn
	reader *bufio.Reader
}

// Connect opens a connection to the current worker. ctx applies only to dialing. It prefers the worker's own socket,
// which also responds during a reload. A stopping worker can be reached only through the master.
func (c *Client) Connect(ctx context.Context) (*Conn, error) {
	conn, err := connect(ctx, c.WorkerSocket, "")
	if err != nil {
		return connect(ctx, c.MasterSocket, "@@1 ") // the prefix makes the master connect the session to the current worker
	}
	return conn, nil
}

// connect dials a socket, turns on the prompt, and asks which worker it has reached. prefix precedes only the first command.
func connect(ctx context.Context, socket, prefix string) (*Conn, error) {
	dialer := net.Dialer{Timeout: CommandTimeout}
	raw, err := dialer.DialContext(ctx, "unix", socket)
	if err != nil {
		return nil, err
	}

	c := &Conn{socket: raw, reader: bufio.NewReader(raw)}
	responses, err := c.Run(prefix+enablePromptCommand, "show info")
	if err == nil {
		c.Worker, err = parseInfo(responses[1])
	}
	if err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Close closes the connection.
func (c *Conn) Close() { c.socket.Close() }

// Run sends commands of one line each, and returns their responses. It takes at most CommandTimeout. All commands are
// sent before any response is read, so they must fit into the socket's buffer. After an error, the Conn is unusable.
func (c *Conn) Run(commands ...string) ([]string, error) {
	if err := c.socket.SetDeadline(time.Now().Add(CommandTimeout)); err != nil {
		return nil, err
	}
	if _, err := io.WriteString(c.socket, strings.Join(commands, "\n")+"\n"); err != nil {
		return nil, fmt.Errorf("sending commands to the worker: %w", err)
	}

	responses := make([]string, len(commands))
	for i := range commands {
		response, err := c.readResponse()
		if err != nil {
			return nil, fmt.Errorf("reading the worker's response: %w", err)
		}

		responses[i] = response
	}
	return responses, nil
}

// readResponse reads up to the next prompt, and returns the text before it. The size limit is that of a server table.
func (c *Conn) readResponse() (string, error) {
	var response bytes.Buffer
	for response.Len() < MaxServerTableBytes {
		// ErrBufferFull only means that the line is longer than the buffer, and part is still valid.
		part, err := c.reader.ReadSlice(prompt[0])
		if err != nil && !errors.Is(err, bufio.ErrBufferFull) {
			return "", err
		}

		response.Write(part)
		if err != nil {
			continue
		}

		// After every line, at least the rest of the prompt follows.
		next, err := c.reader.Peek(len(prompt) - 1)
		if err != nil {
			return "", err
		}
		if string(next) == prompt[1:] {
			_, err = c.reader.Discard(len(next))
			return strings.TrimSuffix(response.String(), prompt[:1]), err
		}
	}
	return "", fmt.Errorf("exceeds %d bytes", MaxServerTableBytes)
}
