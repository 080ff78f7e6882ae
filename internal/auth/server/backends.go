package server

import (
	"bufio"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"strings"
	"sync"
)

// maxLineBytes bounds a line of the configuration.
const maxLineBytes = 1 << 20

// backends reads the addresses of pods from HAProxy's configuration file, which the agent also replaces after updates
// without a reload. Requests do not go through HAProxy, because it accepts no connections while it drains.
type backends struct {
	path string

	mu sync.Mutex
	// loaded describes the file from which servers was read.
	loaded  fs.FileInfo
	servers map[string][]string
}

// serversOf returns the current addresses of a backend's servers.
func (b *backends) serversOf(backend string) ([]string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	file, err := os.Open(b.path)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}
	if b.loaded == nil || !os.SameFile(info, b.loaded) || !info.ModTime().Equal(b.loaded.ModTime()) || info.Size() != b.loaded.Size() {
		servers, err := parseServers(file)
		if err != nil {
			return nil, err
		}
		b.servers = servers
		b.loaded = info
	}
	return b.servers[backend], nil
}

// parseServers reads backends in the form in which the template function "backend" prints them. It skips servers that
// have no IP address.
func parseServers(configuration io.Reader) (map[string][]string, error) {
	servers := map[string][]string{}
	backend := ""
	lines := bufio.NewScanner(configuration)
	lines.Buffer(nil, maxLineBytes)
	for lines.Scan() {
		words := strings.Fields(lines.Text())
		if len(words) < 2 {
			continue
		}
		switch words[0] {
		case "backend":
			backend = words[1]
		case "listen", "peers", "ring":
			backend = ""
		case "server":
			if len(words) < 3 || backend == "" {
				continue
			}
			if at, err := netip.ParseAddrPort(words[2]); err == nil && !at.Addr().IsUnspecified() {
				servers[backend] = append(servers[backend], at.String())
			}
		}
	}
	return servers, lines.Err()
}
