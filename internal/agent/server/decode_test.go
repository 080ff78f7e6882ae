package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/plan"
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

func FuzzSet(f *testing.F) {
	seed, err := json.Marshal(&fileSet{ID: "s1-" + strings.Repeat("0", 32), Bootstrap: true, Files: []api.File{{Path: "a"}}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, raw []byte) {
		s, err := decodeSet(raw)
		if err != nil {
			return
		}
		if !isSetID(s.ID) || !s.Bootstrap && !s.isOutput() {
			t.Errorf("accepted %+v", s)
		}
	})
}

// FuzzManifestPart checks that decodeManifest never panics or accepts an invalid manifest.
func FuzzManifestPart(f *testing.F) {
	f.Add([]byte(`{"identity_version":1}`))
	f.Fuzz(func(t *testing.T, raw []byte) {
		up := upload{base: &fileSet{}}
		if err := up.decodeManifest(raw); err == nil && up.manifest.Validate() != nil {
			t.Error("accepted an invalid manifest")
		}
	})
}

func TestReadLimited(t *testing.T) {
	if _, err := readLimited(bytes.NewReader(make([]byte, 11)), 10); err == nil {
		t.Error("11 bytes were accepted with a limit of 10")
	}
	if got, err := readLimited(bytes.NewReader(make([]byte, 10)), 10); err != nil || len(got) != 10 {
		t.Errorf("10 bytes at a limit of 10: %v", err)
	}
}

// A slot holds one set at a time and is emptied before reuse, but its directory is never removed.
func TestSlotPool_ReusesDirectories(t *testing.T) {
	l := layout{dir: t.TempDir()}
	s := newSlots(&disk{}, l)
	var claimed []*staging
	for range maxSlots {
		st, err := newStaging(s)
		must(t, err)
		claimed = append(claimed, st)
	}
	if _, err := newStaging(s); err == nil {
		t.Fatal("claimed more than maxSlots slots")
	}
	file := api.Declare(api.File{Path: "a/b", Kind: plan.FileMap}, []byte("x"))
	must(t, claimed[3].write(file, strings.NewReader("x")))
	dir := filepath.Join(l.set(claimed[3].id), setFiles)
	before, err := os.Stat(dir)
	must(t, err)
	must(t, claimed[3].discard())
	again, err := newStaging(s)
	must(t, err)
	if slotOf(again.id) != slotOf(claimed[3].id) || again.id == claimed[3].id {
		t.Errorf("after discarding %s the next set is %s, want a new ID in the same slot", claimed[3].id, again.id)
	}
	after, err := os.Stat(dir)
	must(t, err)
	entries, err := os.ReadDir(dir)
	must(t, err)
	if len(entries) != 0 || !os.SameFile(before, after) {
		t.Errorf("directory holds %d entries, same directory: %t", len(entries), os.SameFile(before, after))
	}
}

// A file is copied if it cannot be hard-linked or needs different permissions.
func TestStaging_CopiesWhenLinkFails(t *testing.T) {
	l := layout{dir: t.TempDir()}
	fail := false
	d := &disk{}
	d.intercept(func(step string) error {
		if fail && strings.HasPrefix(step, "link ") {
			return errors.New("invalid cross-device link")
		}
		return nil
	})
	s := newSlots(d, l)
	source, err := newStaging(s)
	must(t, err)
	content := []byte("content")
	file := api.Declare(api.File{Path: "d/f", Kind: plan.FileMap}, content)
	must(t, source.write(file, bytes.NewReader(content)))
	for _, linkFails := range []bool{false, true} {
		fail = linkFails
		for _, kind := range []string{plan.FileMap, plan.FileCert} {
			next, err := newStaging(s)
			must(t, err)
			file.Kind = kind
			err = next.reuse(file, source.id)
			if carried := next.have[file.Path]; err != nil || !carried {
				t.Fatalf("reuse as %s with failing links %t: reused %t, error %v", kind, linkFails, carried, err)
			}
			got, mode, err := hashFile(next.root, file.Path)
			must(t, err)
			if got != file.FileState || mode != fileMode(kind) {
				t.Errorf("file reused as %s has state %+v and mode %s", kind, got, mode)
			}
			must(t, next.discard())
		}
	}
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
	for _, dir := range []string{"relative", "/a/../b", "/with space", "/" + strings.Repeat("x", maxDirBytes)} {
		if _, err := newLayout(dir); err == nil {
			t.Errorf("directory %q was accepted", dir)
		}
	}
}

func TestTailBuffer_KeepsLastBytes(t *testing.T) {
	b := &tailBuffer{limit: 8}
	for range 100 {
		_, err := io.WriteString(b, "warning ")
		must(t, err)
	}
	_, err := io.WriteString(b, "refusal!")
	must(t, err)
	if b.String() != "refusal!" {
		t.Errorf("buffer = %q, want the last 8 bytes", b)
	}
}
