package server

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/endpointfiles"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// maxLineBytes bounds a line of the configuration.
const maxLineBytes = 1 << 20

// backends reads the addresses of pods from HAProxy's configuration file, which the agent also replaces after updates
// without a reload, and from the agent's endpoint state. holdfast-auth calls authentication servers at these addresses
// directly, because HAProxy accepts no connections while it drains.
type backends struct {
	// dir holds HAProxy's current files. Its parent is the agent's directory.
	dir string
	// answers caches the streamed endpoints of Service ports. It is cleared with each new configuration, to bound its size.
	answers endpointfiles.Cache

	mu sync.Mutex
	// loaded has the configurations that were read last, starting with the newest.
	loaded []*configuration
}

// maxLoaded allows for the configurations of the current, the next and the previous output.
const maxLoaded = 3

// configuration has the backends of one file.
type configuration struct {
	file fs.FileInfo
	// servers has a key for each backend, even if it has no servers.
	servers    map[string][]string
	references map[string]endpoints.Reference
}

// serversOf returns the current addresses of a backend's servers.
func (b *backends) serversOf(backend string) ([]string, error) {
	config, err := findInFiles(b.dir, func(dir string) (*configuration, error) {
		config, err := b.load(dir)
		if err != nil {
			return nil, err
		}
		if _, exists := config.servers[backend]; !exists {
			return nil, fmt.Errorf("backend %s: %w", backend, fs.ErrNotExist)
		}
		return config, nil
	})
	if err != nil {
		return nil, err
	}

	reference, streamed := config.references[backend]
	if !streamed {
		return config.servers[backend], nil
	}

	// The agent keeps the addresses of a deleted Service for a few seconds. An unrelated pod could get one of them and
	// approve requests, so use the addresses only while the Service is known to exist.
	answer, err := b.answers.Read(endpointfiles.In(filepath.Dir(b.dir)), reference.Key)
	if err != nil || answer.State != endpoints.Known {
		return nil, err
	}

	addresses := make([]string, len(answer.Ready))
	for i, at := range answer.Ready {
		addresses[i] = at.String()
	}
	return addresses, nil
}

// load reads the configuration in a directory, unless it is cached. It prefers the copy without streamed servers, which
// changes less often.
func (b *backends) load(dir string) (*configuration, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	file, err := os.Open(filepath.Join(dir, plan.UnfilledConfigPath))
	if errors.Is(err, fs.ErrNotExist) {
		file, err = os.Open(filepath.Join(dir, api.ConfigPath))
	}
	if err != nil {
		return nil, err
	}

	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}

	for _, c := range b.loaded {
		if os.SameFile(info, c.file) && info.ModTime().Equal(c.file.ModTime()) && info.Size() == c.file.Size() {
			return c, nil
		}
	}

	text, err := io.ReadAll(io.LimitReader(file, plan.LargeApplyBytes))
	if err != nil {
		return nil, err
	}

	servers, serversErr := parseServers(bytes.NewReader(text))
	references, referencesErr := endpoints.References(text)
	if err := errors.Join(serversErr, referencesErr); err != nil {
		return nil, err
	}

	config := &configuration{file: info, servers: servers, references: references}
	b.loaded = append([]*configuration{config}, b.loaded[:min(len(b.loaded), maxLoaded-1)]...)
	b.answers.Clear()
	return config, nil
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
			servers[backend] = nil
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
