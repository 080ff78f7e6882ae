package server

import (
	"bufio"
	"bytes"
	"errors"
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
	// loaded describes the file from which servers and references were read.
	loaded     fs.FileInfo
	servers    map[string][]string
	references map[string]endpoints.Reference
}

// serversOf returns the current addresses of a backend's servers.
func (b *backends) serversOf(backend string) ([]string, error) {
	b.mu.Lock()
	err := b.load()
	listed := b.servers[backend]
	reference, streamed := b.references[backend]
	b.mu.Unlock()
	if err != nil {
		return nil, err
	}
	if !streamed {
		return listed, nil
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

// load reads the configuration if it has changed. It prefers the copy without streamed servers, which changes less often.
func (b *backends) load() error {
	file, err := os.Open(filepath.Join(b.dir, plan.UnfilledConfigPath))
	if errors.Is(err, fs.ErrNotExist) {
		file, err = os.Open(filepath.Join(b.dir, api.ConfigPath))
	}
	if err != nil {
		return err
	}

	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}

	sameFile := b.loaded != nil && os.SameFile(info, b.loaded)
	if sameFile && info.ModTime().Equal(b.loaded.ModTime()) && info.Size() == b.loaded.Size() {
		return nil
	}

	config, err := io.ReadAll(io.LimitReader(file, plan.MaxApplyBytes))
	if err != nil {
		return err
	}

	servers, serversErr := parseServers(bytes.NewReader(config))
	references, referencesErr := endpoints.References(config)
	if err := errors.Join(serversErr, referencesErr); err != nil {
		return err
	}

	b.servers = servers
	b.references = references
	b.loaded = info
	b.answers.Clear()
	return nil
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
