package server

import (
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/endpointfiles"
)

func TestBackends_TrustOnlyKnownEndpoints(t *testing.T) {
	dir := t.TempDir()
	key := endpoints.Key{Namespace: "web", Service: "sso", Port: "80"}
	b := &backends{dir: filepath.Join(dir, "current")}
	config := "backend streamed\n    # " + endpoints.Reference{Key: key}.Comment() + "\n    server stale 192.0.2.9:80\n" +
		"backend listed\n    server s 192.0.2.1:80\n"
	if err := os.Mkdir(b.dir, 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(b.dir, api.ConfigPath), []byte(config), 0o600); err != nil {
		t.Fatal(err)
	}
	wantServers := func(backend string, want ...string) {
		t.Helper()
		if got, err := b.serversOf(backend); err != nil || !slices.Equal(want, got) {
			t.Errorf("servers of %s are %q, %v, want %q", backend, got, err, want)
		}
	}
	store := func(state endpoints.State, address string) error {
		return endpointfiles.In(dir).Write(key, endpoints.Answer{State: state, Ready: []netip.AddrPort{netip.MustParseAddrPort(address)}})
	}
	mustStore := func(state endpoints.State, address string) {
		t.Helper()
		if err := store(state, address); err != nil {
			t.Fatal(err)
		}
	}
	wantServers("listed", "192.0.2.1:80")
	wantServers("streamed")
	mustStore(endpoints.Known, "192.0.2.2:80")
	wantServers("streamed", "192.0.2.2:80")
	mustStore(endpoints.Absent, "192.0.2.2:80")
	wantServers("streamed")
	mustStore(endpoints.Known, "192.0.2.3:80")
	wantServers("streamed", "192.0.2.3:80")
	mustStore(endpoints.Known, "192.0.2.5:80") // a file of the same size
	wantServers("streamed", "192.0.2.5:80")

	// A failed write must not leave the previous address.
	if err := os.Mkdir(filepath.Join(string(endpointfiles.In(dir)), "temporary"), 0o700); err != nil {
		t.Fatal(err)
	}
	if store(endpoints.Known, "192.0.2.4:80") == nil {
		t.Fatal("the write did not fail")
	}
	wantServers("streamed")
}
