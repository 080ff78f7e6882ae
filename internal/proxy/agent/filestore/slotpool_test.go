package filestore

import (
	"bytes"
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func FuzzSet(f *testing.F) {
	seed, err := json.Marshal(&Set{ID: "s1-" + strings.Repeat("0", 32), Bootstrap: true, Files: []api.File{{Path: "a"}}})
	if err != nil {
		f.Fatal(err)
	}
	f.Add(seed)
	f.Fuzz(func(t *testing.T, raw []byte) {
		s, err := decodeSet(raw)
		if err != nil {
			return
		}
		if !IsSetID(s.ID) || !s.Bootstrap && !s.IsOutput() {
			t.Errorf("accepted %+v", s)
		}
	})
}

// A slot holds one set at a time and is emptied before reuse, but its directory is never removed.
func TestSlotPool_ReusesDirectories(t *testing.T) {
	l := Layout{Dir: t.TempDir()}
	s := NewSlotPool(&Disk{}, l)
	var claimed []*Staging
	for range MaxSlots {
		st, err := NewStaging(s)
		must(t, err)
		claimed = append(claimed, st)
	}
	if _, err := NewStaging(s); err == nil {
		t.Fatal("claimed more than maxSlots slots")
	}
	file := api.Declare(api.File{Path: "a/b", Kind: plan.FileMap}, []byte("x"))
	must(t, claimed[3].Write(file, strings.NewReader("x")))
	dir := filepath.Join(l.Set(claimed[3].ID), FilesDir)
	before, err := os.Stat(dir)
	must(t, err)
	must(t, claimed[3].Discard())
	again, err := NewStaging(s)
	must(t, err)
	if SlotOf(again.ID) != SlotOf(claimed[3].ID) || again.ID == claimed[3].ID {
		t.Errorf("after discarding %s the next set is %s, want a new ID in the same slot", claimed[3].ID, again.ID)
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
	l := Layout{Dir: t.TempDir()}
	fail := false
	d := &Disk{}
	d.Intercept(func(step string) error {
		if fail && strings.HasPrefix(step, "link ") {
			return errors.New("invalid cross-device link")
		}
		return nil
	})
	s := NewSlotPool(d, l)
	source, err := NewStaging(s)
	must(t, err)
	content := []byte("content")
	file := api.Declare(api.File{Path: "d/f", Kind: plan.FileMap}, content)
	must(t, source.Write(file, bytes.NewReader(content)))
	for _, linkFails := range []bool{false, true} {
		fail = linkFails
		for _, kind := range []string{plan.FileMap, plan.FileCert} {
			next, err := NewStaging(s)
			must(t, err)
			file.Kind = kind
			err = next.Reuse(file, source.ID)
			if carried := next.Have[file.Path]; err != nil || !carried {
				t.Fatalf("reuse as %s with failing links %t: reused %t, error %v", kind, linkFails, carried, err)
			}
			got, mode, err := hashFile(next.Root, file.Path)
			must(t, err)
			if got != file.FileState || mode != fileMode(kind) {
				t.Errorf("file reused as %s has state %+v and mode %s", kind, got, mode)
			}
			must(t, next.Discard())
		}
	}
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
