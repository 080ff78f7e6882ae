package streamed

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"strings"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/haproxy/syntax"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/haproxy"
)

// ParsedOutput is a configuration without streamed servers, and its references: the comments with which backends name Service
// ports. It is immutable. A nil ParsedOutput has no references.
type ParsedOutput struct {
	// config has IdleKeywords on the servers that it lists.
	config     []byte
	references map[string]endpoints.Reference
	// backends holds the keys of references in the order of config, and offsets has the byte offset in config at which
	// the servers of each are inserted.
	backends []string
	offsets  []int
}

// ParseOutput returns nil if no backend names a Service port. It fails if a reference is malformed.
func ParseOutput(config []byte) (*ParsedOutput, error) {
	if !endpoints.HasReferences(config) {
		return nil, nil
	}

	config = withIdleKeywords(config)
	o := &ParsedOutput{config: config, references: make(map[string]endpoints.Reference, bytes.Count(config, []byte(endpoints.Marker)))}
	err := endpoints.Scan(config, func(backend string, r endpoints.Reference, end int) {
		o.references[backend] = r
		o.backends = append(o.backends, backend)
		o.offsets = append(o.offsets, end)
	})
	if err != nil {
		return nil, err
	}
	if len(o.references) < len(o.backends) {
		return nil, errors.New("two backends that name a Service have the same name")
	}
	return o, nil
}

// Backends returns the names of the backends that name a Service port. The result must not be modified.
func (o *ParsedOutput) Backends() []string {
	if o == nil {
		return nil
	}
	return o.backends
}

// Has reports whether a backend names a Service port.
func (o *ParsedOutput) Has(backend string) bool {
	return o != nil && o.references[backend] != endpoints.Reference{}
}

// Owns reports whether the Updater manages a server while a worker runs this output.
func (o *ParsedOutput) Owns(backend, server string) bool {
	return o.Has(backend) && IsServerName(server)
}

// IsServerName reports whether a name can be that of a streamed server. All other servers are written in the output
// itself.
func IsServerName(name string) bool { return strings.HasPrefix(name, "srv-") }

// serverLines is the text for one backend. Formatting it is most of the cost of a fill, so it is cached.
type serverLines struct {
	answer         endpoints.Answer
	settings, text string
}

// fill inserts the servers after each reference. It updates cache, which is keyed by backend name.
//
//	backend shop
//	    # holdfast:service web/shop:http limit=3000
//	    server srv-10-0-0-5-80 10.0.0.5:80 weight 1 pool-purge-delay 200ms   (inserted)
func (o *ParsedOutput) fill(serversOf func(backend string) endpoints.Answer, cache map[string]serverLines) []byte {
	size := len(o.config)
	for _, name := range o.backends {
		lines := cache[name]
		if answer, settings := serversOf(name), o.references[name].Settings; !answer.Equal(lines.answer) || settings != lines.settings {
			var text strings.Builder
			for _, s := range servers(answer) {
				fmt.Fprintf(&text, "    server %s %s\n", s.name, s.arguments(settings))
			}

			lines = serverLines{answer: answer, settings: settings, text: text.String()}
			cache[name] = lines
		}

		size += len(lines.text)
	}

	maps.DeleteFunc(cache, func(name string, _ serverLines) bool { return !o.Has(name) })
	filled := make([]byte, 0, size)
	copied := 0
	for i, name := range o.backends {
		filled = append(filled, o.config[copied:o.offsets[i]]...)
		filled = append(filled, cache[name].text...)
		copied = o.offsets[i]
	}
	return append(filled, o.config[copied:]...)
}

// Derives reports whether filled is this output with nothing but streamed servers and IdleKeywords added. An
// agent of release 0.2.0 fills it without those keywords.
func (o *ParsedOutput) Derives(filled []byte) bool {
	if o == nil {
		return false
	}

	found := parseFilled(filled)
	want := o.fill(func(backend string) endpoints.Answer { return found[backend] }, map[string]serverLines{})
	return bytes.Equal(filled, want) || bytes.Equal(filled, bytes.ReplaceAll(want, []byte(IdleKeywords), nil))
}

// parseFilled returns the streamed servers of a filled configuration, by backend. The text does not show the state
// of a Service, so each answer has the state endpoints.Unknown.
func parseFilled(filled []byte) map[string]endpoints.Answer {
	found := map[string]endpoints.Answer{}
	backend := ""
	for line := range strings.Lines(string(filled)) {
		words := syntax.Fields(line)
		if len(words) > 1 && words[0] == "backend" {
			backend = words[1]
		}

		// A streamed server has the form "server NAME ADDRESS weight WEIGHT ...".
		if len(words) < 5 || words[0] != "server" {
			continue
		}

		answer := found[backend]
		if words[1] == endpoints.NoneReadyServer {
			answer.NoneReady = true
			found[backend] = answer
			continue
		}

		at, err := netip.ParseAddrPort(words[2])
		if err != nil || at.Addr().Zone() != "" || words[1] != endpoints.ServerName(at) {
			continue
		}
		if words[4] == "0" {
			answer.Terminating = append(answer.Terminating, at)
		} else {
			answer.Ready = append(answer.Ready, at)
		}

		found[backend] = answer
	}
	return found
}

// server is a server that a backend should have.
type server struct {
	name    string
	address netip.AddrPort
	// weight is 0 or 1. With 0, HAProxy sends only the requests that a cookie or a stick table binds to the server.
	weight int
	state  haproxy.ServerState
}

// arguments returns the text after the name, both on a "server" line and in an "add server" command.
func (s server) arguments(settings string) string {
	return strings.TrimSpace(fmt.Sprintf("%s weight %d %s", s.address, s.weight, settings)) + IdleKeywords
}

// servers returns the servers for an answer. It skips duplicate addresses, which HAProxy would reject.
func servers(answer endpoints.Answer) []server {
	list := make([]server, 0, answer.Len())
	seen := make(map[netip.AddrPort]bool, answer.Len())
	add := func(addresses []netip.AddrPort, weight int) {
		for _, at := range addresses {
			if !seen[at] {
				list = append(list, server{name: endpoints.ServerName(at), address: at, weight: weight, state: haproxy.ServerReady})
			}

			seen[at] = true
		}
	}
	add(answer.Ready, 1)
	add(answer.Terminating, 0)
	if answer.NoneReady {
		list = append(list, server{name: endpoints.NoneReadyServer, address: endpoints.NoneReadyAddress, state: haproxy.ServerReady})
	}
	return list
}
