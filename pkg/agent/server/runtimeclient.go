package server

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"k8s.io/apimachinery/pkg/util/version"

	"github.com/holdfast-project/holdfast/pkg/agent/api"
	"github.com/holdfast-project/holdfast/pkg/plan"
)

// deletePause is the longest of the pauses, each twice the one before, in which the
// last connection of a server may end. Old connections may last for hours; a reload
// leaves them to the worker before.
const deletePause = 80 * time.Millisecond

// The oldest HAProxy, as major and minor, that is given operations, and the one that
// makes backends. Each has all others.
var (
	firstVersion    = version.MustParseGeneric("2.6")
	backendsVersion = version.MustParseGeneric("3.4")
)

// opsOf are the kinds of operations that a version of HAProxy has, as a state
// lists them; an unknown one has none.
func opsOf(running string) []string {
	has, err := version.ParseGeneric(running)
	ops := []string{}
	for _, kind := range plan.OperationKinds() {
		first := firstVersion
		if kind == plan.OpBackendAdd || kind == plan.OpBackendDelete {
			first = backendsVersion
		}
		if err == nil && has.AtLeast(first) {
			ops = append(ops, string(kind))
		}
	}
	return ops
}

// runtimeClient holds one worker against one set, and sends the commands that lead there.
type runtimeClient struct {
	socket string
	prefix string   // leads to the worker where the socket is the master's
	root   *os.Root // the set's files
	files  map[string]api.File
	config func() (string, error)
	maps   map[string]string // numbers by path, once asked for
}

func (a *agent) newRuntimeClient(s *set, socket, prefix string) (*runtimeClient, error) {
	root, err := os.OpenRoot(filepath.Join(a.layout.set(s.ID), setFiles))
	if err != nil {
		return nil, err
	}
	config := sync.OnceValues(func() (string, error) {
		content, err := root.ReadFile(api.ConfigPath)
		return string(content), err
	})
	return &runtimeClient{socket: socket, prefix: prefix, root: root, files: byPath(s.Files), config: config}, nil
}

func (c *runtimeClient) close() { _ = c.root.Close() } // only read from

// refusal says why an operation did not happen. It quotes neither a command nor
// an answer: either may be confidential.
type refusal string

func (r refusal) Error() string { return string(r) }

const (
	refusedByWorker = refusal("the worker refused it")
	refusedBySize   = refusal("it exceeds what HAProxy takes at once")
)

// run carries out operations until one fails.
func (c *runtimeClient) run(ctx context.Context, ops []plan.Operation) ([]api.OpResult, error) {
	var results []api.OpResult
	for i, op := range ops {
		if err := c.do(ctx, op); err != nil {
			results = append(results, api.OpResult{Kind: op.Kind, Message: err.Error()})
			return results, fmt.Errorf("operation %d, %s: %w", i, op.Kind, err)
		}
		results = append(results, api.OpResult{Kind: op.Kind, OK: true})
	}
	return results, nil
}

func (c *runtimeClient) do(ctx context.Context, op plan.Operation) error {
	server := op.Backend + "/" + op.Server
	if op.Backend != "" {
		config, err := c.config()
		switch {
		case err != nil:
			return refusal("the configuration is the same as before")
		case isConditional(config):
			return refusal("the configuration has conditions, so the servers could not be compared")
		case op.Kind == plan.OpServerAdd && hasDefaults(config, op.Backend):
			return refusal("the configuration has defaults for its servers")
		}
	}
	switch op.Kind {
	case plan.OpServerAddress:
		return c.command(ctx, fmt.Sprintf("set server %s addr %s port %d", server, op.Address, op.Port),
			"IP changed from", "port changed from", "no need to change", "nothing changed")
	case plan.OpServerWeight:
		return c.command(ctx, fmt.Sprintf("set server %s weight %d", server, *op.Weight))
	case plan.OpServerState:
		return c.setState(ctx, server, op.Disabled)
	case plan.OpServerAdd:
		return c.addServer(ctx, server, op)
	case plan.OpServerDelete:
		if err := c.setState(ctx, server, true); err != nil {
			return err
		}
		return c.remove(ctx, "del server "+server, "Server deleted.")
	case plan.OpBackendAdd:
		if err := c.command(ctx, fmt.Sprintf("add backend %s from %s", op.Backend, op.Profile), "New backend registered."); err != nil {
			return err
		}
		return c.command(ctx, "publish backend "+op.Backend, "Backend published.")
	case plan.OpBackendDelete:
		if err := c.command(ctx, "unpublish backend "+op.Backend, "Backend unpublished."); err != nil {
			return err
		}
		return c.remove(ctx, "del backend "+op.Backend, "Backend deleted.")
	case plan.OpMapSet, plan.OpMapAdd, plan.OpMapDelete:
		return c.changeRow(ctx, op)
	case plan.OpMapReplace:
		return c.replaceMap(ctx, op.Path)
	case plan.OpCertReplace:
		return c.replaceCertificate(ctx, op.Path)
	}
	return refusal("not a kind that is known here")
}

// lockedAnswer is what every command on certificates says while another one is at
// work, ours or another client's. Nothing was done then, and a list would read
// like that of a worker without certificates.
const lockedAnswer = "currently locked"

// maxLocked is how long such an answer may be; a longer one lists something.
const maxLocked = 256

// read asks the worker, again for as long as there is time while its
// certificates are locked.
func (c *runtimeClient) read(ctx context.Context, command string) (string, error) {
	for wait := pollStart; ; wait = min(2*wait, pollMax) {
		answer, err := ask(ctx, c.socket, c.prefix+command)
		if err != nil || len(answer) > maxLocked || !strings.Contains(answer, lockedAnswer) {
			return answer, err
		}
		if err := pause(ctx, wait); err != nil {
			return "", fmt.Errorf("certificates stay locked: %w", err)
		}
	}
}

// ask gives the worker one command. What goes wrong is not quoted: the error of
// a broken connection would name the command.
func (c *runtimeClient) ask(ctx context.Context, command string) (string, error) {
	line, payload, _ := strings.Cut(command, "\n")
	if len(line) > api.MaxLineBytes || len(payload) > api.MaxLineBytes {
		return "", refusedBySize
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	answer, err := c.read(ctx, command)
	if err != nil {
		return "", refusal("the worker gave no whole answer")
	}
	return answer, nil
}

// command requires an answer with a line that starts with one of the sentences, or none
// where there are no sentences. News of servers may stand ahead of them.
func (c *runtimeClient) command(ctx context.Context, command string, sentences ...string) error {
	answer, err := c.ask(ctx, command)
	if err != nil {
		return err
	}
	worked := len(sentences) == 0 && strings.TrimSpace(answer) == ""
	if !worked && !slices.ContainsFunc(sentences, func(s string) bool { return strings.Contains("\n"+answer, "\n"+s) }) {
		return refusedByWorker
	}
	return nil
}

func (c *runtimeClient) setState(ctx context.Context, server string, disabled bool) error {
	state := "ready"
	if disabled {
		state = "maint"
	}
	return c.command(ctx, "set server "+server+" state "+state)
}

// addServer adds a server and takes it out of the maintenance that it starts in.
func (c *runtimeClient) addServer(ctx context.Context, server string, op plan.Operation) error {
	command := "add server " + server + " " + net.JoinHostPort(op.Address, fmt.Sprint(op.Port))
	if op.Weight != nil {
		command += fmt.Sprintf(" weight %d", *op.Weight)
	}
	if op.Disabled {
		command += " disabled"
	}
	if err := c.command(ctx, command, "New server registered."); err != nil || op.Disabled {
		return err
	}
	return c.setState(ctx, server, false)
}

// remove deletes a server or backend once nothing is connected to it any more.
func (c *runtimeClient) remove(ctx context.Context, command, sentence string) error {
	for wait := pollStart; ; wait *= 2 {
		err := c.command(ctx, command, sentence)
		if !errors.Is(err, refusedByWorker) || wait > deletePause {
			return err
		}
		if err := pause(ctx, wait); err != nil {
			return err
		}
	}
}

// known is the one name under which the worker has loaded a file, for as long as
// there is no other: a file that is also loaded under a second spelling would be
// changed by half.
func known(loaded []string, file string) error {
	for _, name := range loaded {
		if name != file && (path.Clean(name) == file || strings.HasSuffix(name, "/"+file)) {
			return refusal("the worker has the file under another name")
		}
	}
	if !slices.Contains(loaded, file) {
		return refusal("the worker has no such file")
	}
	return nil
}
