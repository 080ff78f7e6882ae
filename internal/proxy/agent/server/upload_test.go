package server

import (
	"bytes"
	"encoding/json"
	"errors"
	"mime/multipart"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/filestore"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// FuzzUpload checks that a request body is either accepted or rejected without leftovers, and
// never writes outside its slot.
func FuzzUpload(f *testing.F) {
	good := output{api.ConfigPath: "x\n", "a/b.map": "k v\n"}.request(api.Token{LeaderEpoch: 1})
	manifest, err := json.Marshal(good.Manifest)
	if err != nil {
		f.Fatal(err)
	}
	body := "--x\r\nContent-Disposition: form-data; name=\"manifest\"\r\n\r\n" + string(manifest) +
		"\r\n--x\r\nContent-Disposition: form-data; name=\"plan\"\r\n\r\n" + string(good.Plan) +
		"\r\n--x\r\nContent-Disposition: form-data; name=\"file\"; filename=\"a/b.map\"\r\n\r\nk v\n" +
		"\r\n--x\r\nContent-Disposition: form-data; name=\"file\"; filename=\"haproxy.cfg\"\r\n\r\nx\n\r\n--x--\r\n"
	f.Add([]byte(body))
	f.Add([]byte(body[:len(body)/2]))
	f.Add([]byte("--x--"))
	patched := good.Manifest
	patched.Files = nil
	patched.FileEdits = &api.NewPatch(contentOf(good), contentOf(good)).Files
	edits, _ := json.Marshal(patched)
	f.Add([]byte(strings.NewReplacer(string(manifest), string(edits), "\r\n"+string(good.Plan), "Content-Encoding: "+api.EncodingDiff+"\r\n\r\n\x00\x01\x01p").Replace(body)))
	dir, err := os.MkdirTemp("", "hff")
	if err != nil {
		f.Fatal(err)
	}
	f.Cleanup(func() { _ = os.RemoveAll(dir) })
	l, err := filestore.NewLayout(filepath.Join(dir, "d"))
	if err != nil {
		f.Fatal(err)
	}
	if err := errors.Join(os.MkdirAll(l.Sets(), 0o700), os.MkdirAll(l.Run(), 0o700)); err != nil {
		f.Fatal(err)
	}
	a := newAgent(Config{Registry: prometheus.NewRegistry()}, l, &filestore.Disk{})
	a.published.Store(&snapshot{applied: &filestore.Set{Files: good.Manifest.Files, Plan: good.Plan}})
	f.Fuzz(func(t *testing.T, raw []byte) {
		up := &upload{}
		err := a.receive(multipart.NewReader(bytes.NewReader(raw), "x"), up)
		if err == nil {
			for path := range up.staging.Have {
				if plan.ValidatePath(path) != nil {
					t.Errorf("accepted invalid path %q", path)
				}
			}
			err = up.staging.Discard()
			must(t, err)
		}
		for i := range filestore.MaxSlots {
			left, _ := os.ReadDir(filepath.Join(l.Slot("s"+string(rune('0'+i))), filestore.FilesDir))
			if len(left) > 0 {
				t.Fatalf("left %s behind", left[0].Name())
			}
		}
		if entries, _ := os.ReadDir(l.Dir); len(entries) != 2 {
			t.Fatalf("unexpected entries in the agent's directory: %v", entries)
		}
	})
}
