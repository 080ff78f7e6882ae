package streamed

import (
	"bytes"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"github.com/holdfast-project/holdfast/internal/endpoints"
)

// Output is an unfilled configuration and its references. It is immutable. A nil Output has no references.
type Output struct {
	config     []byte
	references map[string]endpoints.Reference
	// backends holds the sorted keys of references. The order decides who gets the rest of a namespace's limit.
	backends []string
}

// ParseOutput returns nil if no backend names a Service port. It fails if a reference is malformed.
func ParseOutput(config []byte) (*Output, error) {
	if !endpoints.HasReferences(config) {
		return nil, nil
	}
	references, err := endpoints.References(config)
	if err != nil {
		return nil, err
	}
	return &Output{config: config, references: references, backends: slices.Sorted(maps.Keys(references))}, nil
}

// Backends returns the sorted names of the backends that name a Service port. The result must not be modified.
func (o *Output) Backends() []string {
	if o == nil {
		return nil
	}
	return o.backends
}

// Has reports whether a backend names a Service port.
func (o *Output) Has(backend string) bool {
	return o != nil && o.references[backend] != endpoints.Reference{}
}

// Owns reports whether the Updater manages a server while a worker runs this output.
func (o *Output) Owns(backend, server string) bool { return o.Has(backend) && IsServerName(server) }

// IsServerName reports whether a name can be a result of endpoints.ServerName. Other servers are configuration.
func IsServerName(name string) bool { return strings.HasPrefix(name, "srv-") }

func (o *Output) fill(serversOf func(backend string) endpoints.Answer) []byte {
	// ParseOutput has checked the references.
	filled, _ := endpoints.Fill(o.config, func(backend string, r endpoints.Reference) string {
		var lines strings.Builder
		for _, s := range servers(serversOf(backend)) {
			fmt.Fprintf(&lines, "    server %s %s\n", s.name, s.arguments(r.Settings))
		}
		return lines.String()
	})
	return filled
}

// Derives reports whether filled is this output with nothing but streamed servers added.
func (o *Output) Derives(filled []byte) bool {
	found := parseFilled(filled)
	return o != nil && bytes.Equal(filled, o.fill(func(backend string) endpoints.Answer { return found[backend] }))
}

// parseFilled returns the streamed servers of a filled configuration, by backend. The answers are Unknown.
func parseFilled(filled []byte) map[string]endpoints.Answer {
	found := map[string]endpoints.Answer{}
	backend := ""
	for line := range strings.Lines(string(filled)) {
		words := strings.Fields(line)
		if len(words) > 1 && words[0] == "backend" {
			backend = words[1]
		}
		if len(words) < 5 || words[0] != "server" {
			continue
		}
		at, err := netip.ParseAddrPort(words[2])
		if err != nil || at.Addr().Zone() != "" || words[1] != endpoints.ServerName(at) {
			continue
		}
		answer := found[backend]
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
}

// arguments returns the text after the name, both on a "server" line and in an "add server" command.
func (s server) arguments(settings string) string {
	return strings.TrimSpace(fmt.Sprintf("%s weight %d %s", s.address, s.weight, settings))
}

// servers skips repeated addresses, with which HAProxy would reject the configuration.
func servers(answer endpoints.Answer) []server {
	list := make([]server, 0, answer.Len())
	seen := make(map[netip.AddrPort]bool, answer.Len())
	add := func(addresses []netip.AddrPort, weight int) {
		for _, at := range addresses {
			if !seen[at] {
				list = append(list, server{name: endpoints.ServerName(at), address: at, weight: weight})
			}
			seen[at] = true
		}
	}
	add(answer.Ready, 1)
	add(answer.Terminating, 0)
	return list
}
