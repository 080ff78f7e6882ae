package haproxy

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strconv"
	"strings"
)

// ServerState is the administrative state of a server, named as in "set server ... state".
type ServerState string

// The administrative states.
const (
	ServerReady       ServerState = "ready"
	ServerDrain       ServerState = "drain"
	ServerMaintenance ServerState = "maint"
)

// Bits of the srv_admin_state column in "show servers state".
const (
	forcedMaintenance     = 0x01
	configuredMaintenance = 0x04
	forcedDrain           = 0x08
)

// Server is a server of a running worker.
type Server struct {
	Name string
	// Address is invalid if the server has no IP address.
	Address netip.AddrPort
	Weight  int
	State   ServerState
	// InitialWeight and InitiallyDisabled are the settings with which the server was loaded or added.
	InitialWeight     int
	InitiallyDisabled bool
	// HasHostName means that a resolver can change the address.
	HasHostName bool
	// HasAgentCheck means that an HAProxy agent check can change the weight and the state.
	HasAgentCheck bool
}

// ErrNoBackend means that the worker has no backend with the requested name.
var ErrNoBackend = errors.New("the worker has no such backend")

// ListServers is Conn.Servers on a new connection to a worker socket.
func ListServers(ctx context.Context, socket, backend string) (map[string][]Server, error) {
	conn, err := connect(ctx, socket, "")
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Servers(backend)
}

// Servers returns the servers of one backend, or of all if the name is empty, by backend name. It omits backends
// without servers. The Conn remains usable after ErrNoBackend.
func (c *Conn) Servers(backend string) (map[string][]Server, error) {
	if strings.ContainsAny(backend, " \t\r\n;\\<") {
		return nil, ErrNoBackend // The CLI would not read this as one word.
	}
	responses, err := c.Run("show servers state " + backend)
	if err != nil {
		return nil, err
	}
	return ParseServers(responses[0])
}

// Columns in version 1 of the format of "show servers state".
const (
	columnBackend       = 1
	columnName          = 3
	columnAddress       = 4
	columnState         = 6
	columnWeight        = 7
	columnInitialWeight = 8
	columnAgentState    = 14
	columnHostName      = 17
	columnPort          = 18
)

// ParseServers parses a complete "show servers state" response. Its result is that of Conn.Servers.
func ParseServers(response string) (map[string][]Server, error) {
	if strings.HasPrefix(response, "Can't find backend") {
		return nil, ErrNoBackend
	}

	rows, known := strings.CutPrefix(response, "1\n")
	if !known {
		return nil, errors.New("the table of servers has an unknown format")
	}

	servers := map[string][]Server{}
	var fields []string
	for line := range strings.Lines(rows) {
		fields = slices.AppendSeq(fields[:0], strings.FieldsSeq(line))
		if len(fields) <= columnPort || fields[0] == "#" {
			continue
		}

		ip, _ := netip.ParseAddr(fields[columnAddress]) // See Server.Address.
		port, portErr := strconv.Atoi(fields[columnPort])
		weight, weightErr := strconv.Atoi(fields[columnWeight])
		initialWeight, initialErr := strconv.Atoi(fields[columnInitialWeight])
		state, stateErr := strconv.Atoi(fields[columnState])
		if err := errors.Join(portErr, weightErr, initialErr, stateErr); err != nil {
			return nil, fmt.Errorf("parsing the table of servers: %w", err)
		}

		s := Server{
			Name: strings.Clone(fields[columnName]), Address: netip.AddrPortFrom(ip, uint16(port)), Weight: weight, State: ServerReady,
			InitialWeight: initialWeight, InitiallyDisabled: state&configuredMaintenance != 0,
			HasHostName: fields[columnHostName] != "-", HasAgentCheck: fields[columnAgentState] != "0",
		}
		if state&forcedMaintenance != 0 {
			s.State = ServerMaintenance
		} else if state&forcedDrain != 0 {
			s.State = ServerDrain
		}

		servers[fields[columnBackend]] = append(servers[fields[columnBackend]], s)
	}
	return servers, nil
}

// Columns of "show stat", whose order never changes.
const (
	statName             = 1
	statConnectionErrors = 13
	statRetries          = 15
	statRedispatches     = 16
)

// FailedAttempts returns how often each server of an existing backend could not be connected to, or caused a retry for
// another reason. The result is keyed by server name.
func (c *Conn) FailedAttempts(backend string) (map[string]int, error) {
	const allServers = " 4 -1" // object type 4 (servers), with any ID
	responses, err := c.Run("show stat " + backend + allServers)
	if err != nil {
		return nil, err
	}

	failures := map[string]int{}
	for line := range strings.Lines(responses[0]) {
		fields := strings.SplitN(line, ",", statRedispatches+2)
		if len(fields) <= statRedispatches || fields[0] != backend {
			continue
		}

		for _, column := range []int{statConnectionErrors, statRetries, statRedispatches} {
			count, _ := strconv.Atoi(fields[column]) // An empty column counts as zero.
			failures[fields[statName]] += count
		}
	}
	return failures, nil
}
