package runtimeapi

import (
	"fmt"
	"io"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/runtimeops"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// This file checks that a worker has the servers that its configuration lists. parseServers reads lines such as
// "server web-1 10.0.0.5:8080 weight 2", and checkServers compares them with the response to "show servers state".
// The agent understands only part of HAProxy's syntax. It skips what it cannot interpret, so as not to report false drift.

// defaultWeight is the weight of a server that does not set one.
const defaultWeight = 1

// serverConfig is a "server" line, as far as the agent can interpret it without HAProxy.
type serverConfig struct {
	address netip.AddrPort // invalid for host names, variables and sockets
	// fullyParsed means that the agent understands every option on the line, so weight and
	// disabled are reliable. Otherwise, the worker's weight and state are compared only with the
	// initial values that it reports.
	fullyParsed bool
	weight      int
	disabled    bool
}

// backendConfig holds the servers of an HAProxy configuration.
type backendConfig struct {
	// servers is keyed by the names of the backend and the server. It has an entry for every backend.
	servers       map[string]map[string]serverConfig
	hasTemplate   map[string]bool // by backend name; true if a server-template adds unlisted servers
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
}

// DifferingBackends returns the backends of a configuration whose text an earlier configuration does
// not have. The result is never nil, and may also include the "listen" sections that follow them.
func DifferingBackends(earlier, config string) sets.Set[string] {
	const header = "\nbackend "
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
			names.Insert(slices.Collect(maps.Keys(parsed.servers))...)
		}
	}
	return names
}

// parseServers parses the server lines of a configuration. Only HAProxy can evaluate ".if" blocks,
// so backends whose servers depend on one are omitted. The result is nil if such a block decides
// to which section a later server belongs.
func parseServers(config string) *backendConfig {
	found := &backendConfig{
		hasTemplate: make(map[string]bool), servers: make(map[string]map[string]serverConfig), plainDefaults: true,
		defaults: make(map[string]string), lateDefaults: make(map[string]bool),
		conditional: sets.New[string](), profiles: make(map[string]string),
	}
	var at configPosition
	for line := range strings.Lines(config) {
		fields := syntax.Fields(line)
		if len(fields) == 0 {
			continue
		}

		switch word := fields[0]; word {
		case ".if":
			at.depth++
		case ".elif", ".else":
			at.endBranch()
		case ".endif":
			at.endBranch()
			at.depth = max(0, at.depth-1)
		case "server", "default-server", "server-template":
			if at.sectionUnknown {
				return nil
			}

			found.addServerLine(at, fields)
		default:
			if syntax.StartsSection(word) {
				at.startSection(fields)
				found.addSection(at, fields)
			}
		}
	}

	for backend := range found.conditional {
		delete(found.servers, backend)
	}
	return found
}

// configPosition says which section and ".if" blocks enclose a line of a configuration.
type configPosition struct {
	backend      string // the name of the "backend" or "listen" section; empty in any other
	profile      string // the name of the last "defaults" section
	depth        int    // the number of enclosing ".if" blocks
	sectionDepth int    // the depth of the line that started the section
	// sectionUnknown is true after an ".if" branch that started a section. The following lines belong to that section
	// or to an earlier one, depending on the condition.
	sectionUnknown bool
}

// endBranch leaves one branch of an ".if" block.
func (p *configPosition) endBranch() {
	if p.depth > 0 && p.sectionDepth >= p.depth {
		p.sectionUnknown = true
	}
}

// startSection enters the section whose first line has these fields.
func (p *configPosition) startSection(fields []string) {
	*p = configPosition{profile: p.profile, depth: p.depth, sectionDepth: p.depth}
	name := ""
	if len(fields) > 1 {
		name = fields[1]
	}

	switch fields[0] {
	case "backend", "listen":
		p.backend = name
	case "defaults":
		p.profile = name
	}
}

// addSection records the section that has just started, if it is a backend: "backend NAME [from PROFILE]".
func (b *backendConfig) addSection(at configPosition, fields []string) {
	if at.backend == "" {
		return
	}

	b.servers[at.backend] = map[string]serverConfig{}
	b.profiles[at.backend] = at.profile
	if len(fields) > 3 && fields[2] == "from" {
		b.profiles[at.backend] = fields[3]
	}
	if at.depth > 0 {
		b.conditional.Insert(at.backend)
	}
}

// addServerLine records a "server", "default-server" or "server-template" line.
func (b *backendConfig) addServerLine(at configPosition, fields []string) {
	inBackend := at.backend != ""
	switch word := fields[0]; {
	case word == "default-server":
		b.addDefaults(at.backend, fields[1:])
	case word == "server" && inBackend && len(fields) > 2:
		b.servers[at.backend][fields[1]] = parseServerLine(fields)
	case word == "server-template" && inBackend:
		b.hasTemplate[at.backend] = true
	}

	if inBackend && at.depth > 0 {
		b.conditional.Insert(at.backend)
	}
}

// addDefaults records the words of a default-server line.
func (b *backendConfig) addDefaults(backend string, words []string) {
	keywords := " " + strings.Join(words, " ")
	b.defaults[backend] += keywords
	if len(b.servers[backend]) > 0 {
		b.lateDefaults[backend] = true
	}
	isUnsafe := func(word string) bool { return !runtimeops.IsRuntimeSafeKeyword(word) }
	if b.plainDefaults && slices.ContainsFunc(words, isUnsafe) {
		b.plainDefaults = plan.AreProtocolKeywords(keywords)
	}
}

// parseServerLine parses the fields of one "server" line.
func parseServerLine(fields []string) serverConfig {
	address, _ := netip.ParseAddrPort(fields[2]) // See serverConfig.address.
	server := serverConfig{address: address, weight: defaultWeight, fullyParsed: true}
	for i := 3; i < len(fields); i++ {
		switch word := fields[i]; {
		case word == "weight" && i+1 < len(fields):
			i++
			weight, err := strconv.Atoi(fields[i])
			server.weight = weight
			server.fullyParsed = server.fullyParsed && err == nil
		case word == "disabled":
			server.disabled = true
		case !runtimeops.IsRuntimeSafeKeyword(word):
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

// checkServers compares a "show servers state" response with the configuration. The response must have all servers
// of the requested backends.
func (c *Client) checkServers(response string, requested sets.Set[string]) error {
	// A complete response ends with an empty line. Rows that were cut off must not be reported as missing servers.
	if !strings.HasSuffix(response, "\n\n") {
		return io.ErrUnexpectedEOF
	}

	actual, err := haproxy.ParseServers(response)
	if err != nil {
		return err
	}
	return c.compareServerTable(actual, requested)
}

// CompareListedServers is CompareServers for a caller that has already listed all of the worker's servers.
func (c *Client) CompareListedServers(actual map[string][]haproxy.Server) error {
	if _, err := c.Config(); err != nil || c.servers() == nil {
		return err
	}
	return c.compareServerTable(actual, sets.KeySet(c.servers().servers))
}

func (c *Client) compareServerTable(actual map[string][]haproxy.Server, requested sets.Set[string]) error {
	for _, backend := range sets.List(requested.Union(sets.KeySet(actual))) {
		missing := sets.KeySet(c.servers().servers[backend])
		for _, got := range actual[backend] {
			missing.Delete(got.Name)
			if difference := c.serverDifference(backend, got); difference != "" {
				return &DriftError{ViolationServers, fmt.Sprintf("server %s/%s: %s", backend, got.Name, difference)}
			}
		}

		// HAProxy shows names with quotes, escapes or variables differently from the configuration.
		if len(missing) > 0 && !strings.ContainsAny(backend, `"'\$`) {
			return &DriftError{ViolationServers, fmt.Sprintf("server %s/%s is missing from the worker", backend, sets.List(missing)[0])}
		}
	}
	return nil
}

// serverDifference describes how a worker's server differs from the configuration, or returns "".
func (c *Client) serverDifference(backend string, got haproxy.Server) string {
	config := c.servers()
	if want, listed := config.servers[backend][got.Name]; listed {
		want.fullyParsed = want.fullyParsed && config.plainDefaults
		return want.difference(got)
	}

	// The configuration does not list the server, so look for another reason why the worker has it.
	_, draining := c.Draining[backend+"/"+got.Name]
	switch {
	case c.output.Owns(backend, got.Name):
		return "" // streamed.Updater.Audit compares it.
	case draining && got.State != haproxy.ServerMaintenance:
		return "was removed, but is not in maintenance"
	case draining:
		return ""
	case config.servers[backend] == nil:
		return "" // The backend is internal, removed, or omitted by parseServers.
	case config.hasTemplate[backend]:
		return serverConfig{}.difference(got) // Compare it with its own initial values.
	}
	return "is not in the configuration"
}

// difference describes how a worker's server differs from s, or returns "". It ignores the changes that health checks,
// DNS resolvers and HAProxy's agent-check option make.
func (s serverConfig) difference(got haproxy.Server) string {
	if !s.fullyParsed {
		s.weight = got.InitialWeight
		s.disabled = got.InitiallyDisabled
	}

	sameAddress := got.Address.Addr().Unmap() == s.address.Addr().Unmap() && got.Address.Port() == s.address.Port()
	switch {
	case s.address.IsValid() && !got.HasHostName && !sameAddress:
		return "address differs"
	case got.HasAgentCheck:
		return ""
	case got.Weight != s.weight:
		return "weight differs"
	case got.State == haproxy.ServerDrain, (got.State == haproxy.ServerMaintenance) != s.disabled:
		return "state differs"
	}
	return ""
}
