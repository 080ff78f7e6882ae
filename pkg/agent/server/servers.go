package server

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/holdfast-project/holdfast/pkg/plan"
)

// configured is a server line, as far as it can be read without HAProxy.
type configured struct {
	serverKey
	address netip.AddrPort
	known   bool // false: a name, a variable, a socket; only that it exists is known
	// weight and disabled are what the line asks for, if whole: otherwise the
	// worker is only held against what it was loaded with.
	whole    bool
	weight   string
	disabled bool
}

// backends are the servers of a configuration. A pod may have thousands, and they
// are read at every apply in place, so they lie in one list.
type backends struct {
	open  map[string]bool // by name of the backend; true: it may have servers that no line names
	list  []configured    // in the order of the lines, which is HAProxy's, too
	plain bool            // no default-server line changes weights and states
	// defaults are the backends with such lines, and an empty name for defaults sections.
	defaults map[string]bool
	// index is made when something is not where it is looked for first.
	index map[serverKey]int
}

type serverKey struct{ backend, server string }

// find looks for a server, first at the place where it should be.
func (b *backends) find(backend, server []byte, at int) (int, bool) {
	if at < len(b.list) && b.list[at].backend == string(backend) && b.list[at].server == string(server) {
		return at, true
	}
	if b.index == nil {
		b.index = make(map[serverKey]int, len(b.list))
		for i, server := range b.list {
			b.index[server.serverKey] = i
		}
	}
	i, ok := b.index[serverKey{string(backend), string(server)}]
	return i, ok
}

// isConditional reports that conditions decide what of a configuration is in force,
// which only HAProxy can tell.
func isConditional(config string) bool {
	if !strings.Contains(config, ".if") {
		return false
	}
	for line := range strings.Lines(config) {
		if strings.HasPrefix(firstWord(line), ".if") {
			return true
		}
	}
	return false
}

// configuredServers reads the server lines of a configuration. It returns nil
// when it is conditional.
func configuredServers(config string) *backends {
	if isConditional(config) {
		return nil
	}
	lines := strings.Count(config, "server ") // hardly more than there are servers
	found := &backends{open: make(map[string]bool), defaults: make(map[string]bool), list: make([]configured, 0, lines), plain: true}
	var fields []string
	current := "" // the backend that lines belong to, if any
	for line := range strings.Lines(config) {
		word := firstWord(line)
		if word == "" || word[0] == '#' {
			continue
		}
		switch {
		case word == "server" && current != "":
			if fields = slices.AppendSeq(fields[:0], strings.FieldsSeq(line)); len(fields) > 2 {
				found.list = append(found.list, readServer(current, fields))
			}
		case word == "backend" || word == "listen":
			if fields := strings.Fields(line); len(fields) > 1 {
				current = fields[1]
				found.open[current] = false
			}
		case slices.Contains(sections, word):
			current = ""
		case word == "default-server":
			found.defaults[current] = true
			for _, option := range strings.Fields(line)[1:] {
				found.plain = found.plain && plan.IsPlainKeyword(option)
			}
		case word == "server-template" && current != "":
			found.open[current] = true
		}
	}
	return found
}

// firstWord is what a line begins with, after blanks.
func firstWord(line string) string {
	line = strings.TrimLeft(line, " \t\r\n")
	if end := strings.IndexAny(line, " \t\r\n"); end >= 0 {
		return line[:end]
	}
	return line
}

// readServer reads one server line.
func readServer(backend string, fields []string) configured {
	address, err := netip.ParseAddrPort(fields[2])
	server := configured{serverKey: serverKey{backend, fields[1]}, address: address, known: err == nil, weight: "1", whole: true}
	for i := 3; i < len(fields) && !strings.HasPrefix(fields[i], "#"); i++ {
		switch word := fields[i]; {
		case word == "weight" && i+1 < len(fields):
			i++
			server.weight = fields[i]
			_, err := strconv.Atoi(fields[i])
			server.whole = server.whole && err == nil
		case word == "disabled":
			server.disabled = true
		case !plan.IsPlainKeyword(word):
			server.whole = false
		}
	}
	return server
}

// hasDefaults reports that servers of the backend get defaults from a line of
// its own or of any defaults section. One that is added to a worker does not.
func hasDefaults(config, name string) bool {
	if !strings.Contains(config, "default-server") {
		return false // as a rule, and a large configuration takes longer to read
	}
	found := configuredServers(config)
	return found.defaults[""] || found.defaults[name]
}

// sections are those without servers.
var sections = []string{
	"global", "defaults", "frontend", "peers", "resolvers", "mailers", "userlist", "ring", "log-forward",
	"http-errors", "cache", "program", "fcgi-app", "crt-store", "traces", "log-profile",
}

// Administrative states of a server, as HAProxy counts them.
const (
	forcedMaintenance     = 0x01
	configuredMaintenance = 0x04
	forcedDrain           = 0x08
)

// serverTable reads the answer line by line without keeping any of it.
type serverTable struct {
	columns map[string]int // those of this version, by name
	fields  [][]byte
	next    int // where the next row's server line should be
}

// head takes a line that names the columns, if it is one.
func (t *serverTable) head(line []byte) bool {
	names, ok := bytes.CutPrefix(line, []byte("# "))
	if !ok {
		return false
	}
	t.columns = make(map[string]int)
	for name := range strings.FieldsSeq(string(names)) {
		t.columns[name] = len(t.columns)
	}
	return true
}

// row takes a line of values, if it is a whole one.
func (t *serverTable) row(line []byte) bool {
	t.fields = slices.AppendSeq(t.fields[:0], bytes.FieldsSeq(line))
	return len(t.columns) > 0 && len(t.fields) >= len(t.columns)
}

func (t *serverTable) value(column string) []byte {
	if at, ok := t.columns[column]; ok {
		return t.fields[at]
	}
	return nil
}

// is compares a value without making a string of it: there are thousands.
func (t *serverTable) is(column, want string) bool { return string(t.value(column)) == want }

// checkServers compares what "show servers state" tells with the configuration,
// as it comes in. What health checks, resolvers and agents change is theirs to
// change.
func checkServers(answer io.Reader, want *backends) error {
	var table serverTable
	seen := make([]bool, len(want.list))
	scanner := newLines(answer)
	ended := false
	for scanner.Scan() {
		line := scanner.Bytes()
		ended = len(line) == 0
		if table.head(line) || !table.row(line) {
			continue
		}
		if err := table.hold(want, seen); err != nil {
			return err
		}
	}
	switch {
	case scanner.Err() != nil:
		return scanner.Err()
	case !ended:
		// Every whole answer ends with an empty line, or is nothing else. What is
		// missing from one that is cut would look like servers that were not asked for.
		return io.ErrUnexpectedEOF
	}
	if table.columns == nil {
		return nil // no table at all
	}
	for i, server := range want.list {
		// A name that is quoted is shown otherwise.
		if !seen[i] && !strings.ContainsAny(server.backend, `"'\$`) {
			return &driftError{violationServers, fmt.Sprintf("server %s/%s is not there", server.backend, server.server)}
		}
	}
	return nil
}

// hold holds one row against the configuration, and notes the server as seen.
func (t *serverTable) hold(want *backends, seen []bool) error {
	backend, name := t.value("be_name"), t.value("srv_name")
	open, declared := want.open[string(backend)]
	if !declared {
		return nil // HAProxy's own, or from a section this does not read
	}
	i, ok := want.find(backend, name, t.next)
	var server configured
	switch {
	case ok:
		seen[i], server, t.next = true, want.list[i], i+1
		server.whole = server.whole && want.plain
	case !open:
		return &driftError{violationServers, fmt.Sprintf("server %s/%s: is not in the configuration", backend, name)}
	}
	if err := t.check(server); err != nil {
		return &driftError{violationServers, fmt.Sprintf("server %s/%s: %v", backend, name, err)}
	}
	return nil
}

// check compares the row with what its server line says.
func (t *serverTable) check(server configured) error {
	if server.known && t.is("srv_fqdn", "-") && !t.hasAddress(server.address) {
		return errors.New("has another address")
	}
	if !t.is("srv_agent_state", "0") {
		return nil // an agent sets weight and state as it likes
	}
	weight := server.weight
	if !server.whole {
		weight = string(t.value("srv_iweight"))
	}
	if !t.is("srv_uweight", weight) {
		return errors.New("has another weight")
	}
	admin, err := strconv.Atoi(string(t.value("srv_admin_state")))
	if err != nil {
		return nil // not shown by this version
	}
	disabled := admin&configuredMaintenance != 0
	if server.whole {
		disabled = server.disabled
	}
	if admin&forcedDrain != 0 || (admin&forcedMaintenance != 0) != disabled {
		return errors.New("has another state")
	}
	return nil
}

func (t *serverTable) hasAddress(want netip.AddrPort) bool {
	address, err := netip.ParseAddr(string(t.value("srv_addr")))
	return err == nil && address.Unmap() == want.Addr().Unmap() && t.is("srv_port", strconv.Itoa(int(want.Port())))
}
