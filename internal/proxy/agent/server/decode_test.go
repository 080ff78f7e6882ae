package server

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
)

// FuzzJournal checks that a decoded journal references only valid slots, so it cannot cause path
// traversal.
func FuzzJournal(f *testing.F) {
	seed, err := json.Marshal(&journal{Version: journalVersion, Current: "s1-" + strings.Repeat("0", 32),
		Good: []goodSet{{Set: "s2-" + strings.Repeat("a", 32)}}, Pending: &pendingApply{Set: "s3-" + strings.Repeat("b", 32)}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Add([]byte(`{"version":1,"current":"../x"}`))
	f.Fuzz(func(t *testing.T, raw []byte) {
		j, err := decodeJournal(raw)
		if err != nil {
			return
		}
		for slot := range j.slots() {
			if len(slot) != 2 || slot[0] != 's' {
				t.Errorf("journal references invalid slot %q", slot)
			}
		}
	})
}

// FuzzManifestPart checks that decodeManifest never panics or accepts an invalid manifest.
func FuzzManifestPart(f *testing.F) {
	f.Add([]byte(`{"identity_version":1}`))
	f.Fuzz(func(t *testing.T, raw []byte) {
		up := upload{base: &filestore.Set{}}
		if err := up.decodeManifest(raw); err == nil && up.manifest.Validate() != nil {
			t.Error("accepted an invalid manifest")
		}
	})
}

func TestConfig_Validate(t *testing.T) {
	valid := Config{PodName: "p", PodUID: "u", MaxOldWorkers: 1, ListenAddress: ":1", HealthAddress: ":2", Registry: prometheus.NewRegistry()}
	must(t, valid.validate())
	for name, change := range map[string]func(*Config){
		"no name": func(c *Config) { c.PodName = "" }, "no UID": func(c *Config) { c.PodUID = "" },
		"no port": func(c *Config) { c.ListenAddress = "x" }, "no registry": func(c *Config) { c.Registry = nil },
		"reload interval too long": func(c *Config) { c.MinReloadInterval = 2 * api.MaxReloadInterval },
	} {
		broken := valid
		change(&broken)
		if broken.validate() == nil {
			t.Errorf("%s was accepted", name)
		}
	}
	for _, dir := range []string{"relative", "/a/../b", "/with space", "/" + strings.Repeat("x", filestore.MaxDirBytes)} {
		if _, err := filestore.NewLayout(dir); err == nil {
			t.Errorf("directory %q was accepted", dir)
		}
	}
}
