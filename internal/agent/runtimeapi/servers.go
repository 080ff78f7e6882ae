package runtimeapi

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/agent/streamed"
	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/util/bytediff"
)

// serverConfig is a "server" line, as far as the agent can interpret it without HAProxy.
type serverConfig struct {
	serverKey
	address    netip.AddrPort
	hasAddress bool // false for host names, variables and sockets
	// fullyParsed means that the agent understands every option on the line, so weight and
	// disabled are reliable. Otherwise, the worker's weight and state are compared only with the
	// initial values that it reports.
	fullyParsed bool
	weight      string
	disabled    bool
}

// backendConfig holds the servers of an HAProxy configuration. There can be thousands, so they
// are stored in one slice.
type backendConfig struct {
	hasTemplate   map[string]bool // by backend name; true if a server-template adds unlisted servers
	list          []serverConfig  // in configuration order, which is also HAProxy's order
	skipped       int             // the number of servers that parseServersOf left out
	plainDefaults bool            // no default-server line can change weights or states
	// defaults holds the keywords of the default-server lines by backend, each preceded by a space.
	// The empty name stands for any "defaults" section.
	defaults map[string]string
	// lateDefaults is the set of backends in which a default-server line follows a server, so that
	// not all servers have the same defaults.
	lateDefaults map[string]bool
	// conditional is the set of backends that are omitted because of ".if" blocks.
	conditional sets.Set[string]
	// profiles has the name of the defaults section of each backend.
	profiles map[string]string
	// draining has the removed servers that the worker may still have.
	draining map[string]DrainingObject
	// output identifies the streamed servers.
	output *streamed.Output
	// index is built on the first lookup that misses the expected position.
	index map[serverKey]int
	// requested is the backend that the response was requested for, or empty for all backends.
	requested string
}

// only returns the part of the configuration that a response about one backend must match.
func (b *backendConfig) only(backend string) *backendConfig {
	part := *b
	part.list = nil
	part.index = nil
	part.requested = backend
	for i := range b.list {
		if b.list[i].backend == backend {
			part.list = append(part.list, b.list[i])
		}
	}
	return &part
}

// DifferingBackends returns the backends of a configuration whose text an earlier configuration does
// not have. The result is never nil, and may also include the "listen" sections that follow them.
func DifferingBackends(earlier, config string) sets.Set[string] {
	const header = "\nbackend "
	// Skip the backends before the first difference and after the last one.
	start := max(0, strings.LastIndex(config[:bytediff.CommonPrefix(earlier, config)], header))
	earlier = earlier[start:]
	config = config[start:]
	suffix := config[len(config)-bytediff.CommonSuffix(earlier, config):]
	if at := strings.Index(suffix, header); at >= 0 {
		earlier = strings.TrimSuffix(earlier, suffix[at:])
		config = strings.TrimSuffix(config, suffix[at:])
	}
	known := sets.New(strings.Split(earlier, header)...)
	names := sets.New[string]()
	for i, text := range strings.Split(config, header) {
		if known.Has(text) {
			continue
		}
		if i > 0 {
			text = header + text
		}
		if parsed := parseServers(text); parsed != nil {
			names.Insert(slices.Collect(maps.Keys(parsed.hasTemplate))...)
		}
	}
	return names
}

func (b *backendConfig) isDraining(backend, server []byte) bool {
	_, ok := b.draining[string(backend)+"/"+string(server)]
	return ok
}

type serverKey struct{ backend, server string }

// find returns the index of a server in list, trying the expected position first.
func (b *backendConfig) find(backend, server []byte, at int) (int, bool) {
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

// parseServers parses the server lines of a configuration. Only HAProxy can evaluate ".if" blocks,
// so backends whose servers depend on one are omitted. The result is nil if such a block decides
// to which section a later server belongs.
func parseServers(config string) *backendConfig { return parseServersOf(config, nil) }

// parseServersOf is like parseServers, but only counts the servers of backends that are not in scope. A nil scope
// stands for all backends.
func parseServersOf(config string, scope sets.Set[string]) *backendConfig {
	lines := 0
	if scope == nil {
		lines = strings.Count(config, "server ") // A close upper bound on the number of servers.
	}
	found := &backendConfig{
		hasTemplate: make(map[string]bool), list: make([]serverConfig, 0, lines), plainDefaults: true,
		defaults: make(map[string]string), lateDefaults: make(map[string]bool),
		conditional: sets.New[string](), profiles: make(map[string]string),
	}
	var fields []string
	current := ""     // the enclosing backend, if any
	depth := 0        // the number of enclosing ".if" blocks
	sectionDepth := 0 // the depth of the line that started the section
	sectionUnknown := false
	inScope := false
	profile := "" // the last defaults section
	for line := range strings.Lines(config) {
		word := firstWord(line)
		if word == "" || word[0] == '#' {
			continue
		}
		startsSection := word == "backend" || word == "listen" || word != "server" && slices.Contains(nonBackendSections, word)
		declaresServers := word == "server" || word == "default-server" || word == "server-template"
		switch {
		case word == ".if":
			depth++
		case word == ".elif" || word == ".else" || word == ".endif":
			sectionUnknown = sectionUnknown || depth > 0 && sectionDepth >= depth
			if word == ".endif" {
				depth = max(0, depth-1)
			}
		case declaresServers && sectionUnknown:
			return nil
		case word == "server" && current != "" && !inScope:
			found.skipped++
		case word == "server" && current != "":
			if fields = slices.AppendSeq(fields[:0], strings.FieldsSeq(line)); len(fields) > 2 {
				found.list = append(found.list, parseServerLine(current, fields))
			}
		case word == "backend" || word == "listen":
			if name := firstWord(strings.TrimSpace(line)[len(word):]); name != "" {
				current = name
				inScope = scope == nil || scope.Has(name)
				if !inScope {
					break
				}
				fields := strings.Fields(line)
				found.hasTemplate[current] = false
				found.profiles[current] = profile
				if len(fields) > 3 && fields[2] == "from" {
					found.profiles[current] = fields[3]
				}
			}
		case word == "defaults":
			current = ""
			profile = firstWord(strings.TrimSpace(line)[len(word):])
		case startsSection:
			current = ""
		case word == "default-server":
			found.addDefaults(current, strings.Fields(line)[1:])
		case word == "server-template" && current != "" && inScope:
			found.hasTemplate[current] = true
		}
		if startsSection {
			sectionDepth = depth
			sectionUnknown = false
		}
		if depth > 0 && current != "" && (startsSection || declaresServers) {
			found.conditional.Insert(current)
		}
	}
	for backend := range found.conditional {
		delete(found.hasTemplate, backend)
	}
	found.list = slices.DeleteFunc(found.list, func(s serverConfig) bool { return found.conditional.Has(s.backend) })
	return found
}

// addDefaults records the words of a default-server line.
func (b *backendConfig) addDefaults(backend string, words []string) {
	keywords := " " + strings.Join(words, " ")
	b.defaults[backend] += keywords
	if len(b.list) > 0 && b.list[len(b.list)-1].backend == backend {
		b.lateDefaults[backend] = true
	}
	isUnsafe := func(word string) bool { return !plan.IsRuntimeSafeKeyword(word) }
	b.plainDefaults = b.plainDefaults && (!slices.ContainsFunc(words, isUnsafe) || plan.AreProtocolKeywords(keywords))
}

// firstWord returns the first whitespace-separated word of a line.
func firstWord(line string) string {
	start := 0
	for start < len(line) && isSpace(line[start]) {
		start++
	}
	end := start
	for end < len(line) && !isSpace(line[end]) {
		end++
	}
	return line[start:end]
}

func isSpace(c byte) bool { return c == ' ' || c == '\t' || c == '\r' || c == '\n' }

// parseServerLine parses the fields of one "server" line.
func parseServerLine(backend string, fields []string) serverConfig {
	address, err := netip.ParseAddrPort(fields[2])
	server := serverConfig{serverKey: serverKey{backend, fields[1]}, address: address, hasAddress: err == nil, weight: "1", fullyParsed: true}
	for i := 3; i < len(fields) && !strings.HasPrefix(fields[i], "#"); i++ {
		switch word := fields[i]; {
		case word == "weight" && i+1 < len(fields):
			i++
			server.weight = fields[i]
			_, err := strconv.Atoi(fields[i])
			server.fullyParsed = server.fullyParsed && err == nil
		case word == "disabled":
			server.disabled = true
		case !plan.IsRuntimeSafeKeyword(word):
			server.fullyParsed = false
		}
	}
	return server
}

// inheritedKeywords returns the keywords that a backend's servers inherit from default-server
// lines, each preceded by a space. A server that is added at runtime inherits nothing, so its
// command must repeat them. It returns false if that might not have the same effect.
func (b *backendConfig) inheritedKeywords(backend string) (string, bool) {
	keywords := b.defaults[backend]
	return keywords, b.defaults[""] == "" && !b.lateDefaults[backend] && plan.AreProtocolKeywords(keywords)
}

// settings describes what a backend that was added at runtime cannot change later: its profile and
// the keywords of its servers. It is empty for a nil receiver.
func (b *backendConfig) settings(backend string) string {
	if b == nil {
		return ""
	}
	return "from " + b.profiles[backend] + b.defaults[backend]
}

// nonBackendSections are the section keywords that end a backend.
var nonBackendSections = []string{
	"global", "defaults", "frontend", "peers", "resolvers", "mailers", "userlist", "ring", "log-forward",
	"http-errors", "cache", "program", "fcgi-app", "crt-store", "traces", "log-profile",
}

// serverTable parses a "show servers state" response one line at a time.
type serverTable struct {
	columns map[string]int // column index by name; varies with the HAProxy version
	fields  [][]byte
	next    int // expected index of the next row in backendConfig.list
}

// parseHeader parses the line that names the columns. It returns false for other lines.
func (t *serverTable) parseHeader(line []byte) bool {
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

// parseRow parses a line of values. It returns false unless the line has all columns.
func (t *serverTable) parseRow(line []byte) bool {
	t.fields = slices.AppendSeq(t.fields[:0], bytes.FieldsSeq(line))
	return len(t.columns) > 0 && len(t.fields) >= len(t.columns)
}

func (t *serverTable) value(column string) []byte {
	if at, ok := t.columns[column]; ok {
		return t.fields[at]
	}
	return nil
}

// is compares a column's value without allocating, since there can be thousands of rows.
func (t *serverTable) is(column, want string) bool { return string(t.value(column)) == want }

// checkServers streams a "show servers state" response and compares it with the configuration. It
// ignores changes made by health checks, DNS resolvers and agent checks.
func checkServers(response io.Reader, want *backendConfig) error {
	var table serverTable
	seen := make([]bool, len(want.list))
	scanner := newLineScanner(response)
	ended := false
	for scanner.Scan() {
		line := scanner.Bytes()
		ended = len(line) == 0
		if table.parseHeader(line) || !table.parseRow(line) {
			continue
		}
		if err := table.compareRow(want, seen); err != nil {
			return err
		}
	}
	switch {
	case scanner.Err() != nil:
		return scanner.Err()
	case !ended:
		// A complete response ends with an empty line. Rows missing from a truncated response must
		// not be reported as missing servers.
		return io.ErrUnexpectedEOF
	case table.columns == nil && want.requested != "":
		return &DriftError{ViolationServers, fmt.Sprintf("backend %s is missing from the worker", want.requested)}
	case table.columns == nil:
		return nil // The response has no table.
	}
	for i, server := range want.list {
		// HAProxy shows names with quotes, escapes or variables differently from the
		// configuration.
		if !seen[i] && !strings.ContainsAny(server.backend, `"'\$`) {
			return &DriftError{ViolationServers, fmt.Sprintf("server %s/%s is missing from the worker", server.backend, server.server)}
		}
	}
	return nil
}

// compareRow compares the current row with the configuration and marks its server as seen.
func (t *serverTable) compareRow(want *backendConfig, seen []bool) error {
	backend := t.value("be_name")
	name := t.value("srv_name")
	open, declared := want.hasTemplate[string(backend)]
	i, ok := want.find(backend, name, t.next)
	var server serverConfig
	switch {
	case ok:
		seen[i] = true
		server = want.list[i]
		t.next = i + 1
		server.fullyParsed = server.fullyParsed && want.plainDefaults
	case want.output.Owns(string(backend), string(name)):
		return nil // auditEndpoints compares it.
	case want.isDraining(backend, name):
		if admin, _ := strconv.Atoi(string(t.value("srv_admin_state"))); admin&haproxy.ForcedMaintenance == 0 {
			return &DriftError{ViolationServers, fmt.Sprintf("server %s/%s: was removed, but is not in maintenance", backend, name)}
		}
		return nil
	case !declared:
		return nil // An internal backend, or one from a section that parseServers skips.
	case !open:
		return &DriftError{ViolationServers, fmt.Sprintf("server %s/%s: is not in the configuration", backend, name)}
	}
	if err := t.compareServer(server); err != nil {
		return &DriftError{ViolationServers, fmt.Sprintf("server %s/%s: %v", backend, name, err)}
	}
	return nil
}

// compareServer compares the current row with its server line.
func (t *serverTable) compareServer(server serverConfig) error {
	if server.hasAddress && t.is("srv_fqdn", "-") && !t.hasAddress(server.address) {
		return errors.New("address differs")
	}
	if !t.is("srv_agent_state", "0") {
		return nil // An HAProxy agent check controls the weight and state.
	}
	weight := server.weight
	if !server.fullyParsed {
		weight = string(t.value("srv_iweight"))
	}
	if !t.is("srv_uweight", weight) {
		return errors.New("weight differs")
	}
	admin, err := strconv.Atoi(string(t.value("srv_admin_state")))
	if err != nil {
		return nil // This HAProxy version lacks the column.
	}
	disabled := admin&haproxy.ConfiguredMaintenance != 0
	if server.fullyParsed {
		disabled = server.disabled
	}
	if admin&haproxy.ForcedDrain != 0 || (admin&haproxy.ForcedMaintenance != 0) != disabled {
		return errors.New("state differs")
	}
	return nil
}

func (t *serverTable) hasAddress(want netip.AddrPort) bool {
	address, err := netip.ParseAddr(string(t.value("srv_addr")))
	return err == nil && address.Unmap() == want.Addr().Unmap() && t.is("srv_port", strconv.Itoa(int(want.Port())))
}
