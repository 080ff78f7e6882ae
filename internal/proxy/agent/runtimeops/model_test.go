package runtimeops

import (
	"encoding/json"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// fakeWorker models the state of an HAProxy worker that operations can change.
type fakeWorker struct {
	Servers map[string]map[string]plan.Server
	Maps    map[string][]plan.MapEntry
	Certs   map[string]string
	CAs     map[string]string
	Lists   map[string][]plan.CRTListEntry
}

// newFakeWorker returns a worker that has loaded the plan.
func newFakeWorker(p *plan.Plan) fakeWorker {
	w := fakeWorker{Servers: map[string]map[string]plan.Server{}, Maps: map[string][]plan.MapEntry{}, Certs: map[string]string{},
		CAs: map[string]string{}, Lists: map[string][]plan.CRTListEntry{}}
	for name, b := range p.Backends {
		w.Servers[name] = map[string]plan.Server{}
		for _, s := range b.Servers {
			if s.Weight == nil {
				s.Weight = new(int64(1))
			}
			w.Servers[name][s.Name] = s
		}
	}
	for path, m := range p.Maps {
		w.Maps[path] = slices.Clone(m.Entries)
	}
	for _, f := range p.Files {
		switch f.Kind {
		case plan.FileCert:
			w.Certs[f.Path] = f.Digest
		case plan.FileCA:
			w.CAs[f.Path] = f.Digest
		}
	}
	for path, list := range p.CRTLists {
		w.Lists[path] = slices.Clone(list.Entries)
	}
	return w
}

// apply executes one operation as HAProxy would. It fails the test if HAProxy would reject the
// operation.
func (w fakeWorker) apply(t *testing.T, op Operation, to *plan.Plan) {
	t.Helper()
	reject := func(why string) { t.Fatalf("%+v: %s", op, why) }
	server, exists := w.Servers[op.Backend][op.Server]
	if strings.HasPrefix(string(op.Kind), "server_") && exists == (op.Kind == OpServerAdd) {
		reject("server to add already exists, or server to change does not exist")
	}
	if strings.HasPrefix(string(op.Kind), "backend_") {
		if servers, exists := w.Servers[op.Backend]; exists == (op.Kind == OpBackendAdd) || len(servers) > 0 {
			reject("backend to add already exists, or backend to delete is missing or not empty")
		}
		if delete(w.Servers, op.Backend); op.Kind == OpBackendAdd {
			w.Servers[op.Backend] = map[string]plan.Server{}
		}
		return
	}
	rows := w.Maps[op.Path]
	has := slices.ContainsFunc(rows, func(r plan.MapEntry) bool { return r.Key == op.Key })
	switch op.Kind {
	case OpServerAdd:
		server = plan.Server{Name: op.Server, Address: op.Address, Port: op.Port, Weight: op.Weight, Disabled: op.Disabled}
		if server.Weight == nil {
			server.Weight = new(int64(1))
		}
	case OpServerAddress:
		server.Address = op.Address
		server.Port = op.Port
	case OpServerWeight:
		server.Weight = op.Weight
	case OpServerState:
		server.Disabled = op.Disabled
	case OpServerDelete:
		delete(w.Servers[op.Backend], op.Server)
		return
	case OpMapAdd:
		w.Maps[op.Path] = append(rows, plan.MapEntry{Key: op.Key, Value: op.Value})
		return
	case OpMapSet:
		if !has || op.Value == "" {
			reject("no such map entry, or empty value")
		}
		for i := range rows {
			if rows[i].Key == op.Key {
				rows[i].Value = op.Value
			}
		}
		return
	case OpMapDelete:
		if !has {
			reject("no such map entry")
		}
		w.Maps[op.Path] = slices.DeleteFunc(rows, func(r plan.MapEntry) bool { return r.Key == op.Key })
		return
	case OpMapMerge: // The order does not matter here, because OpMapReplace follows.
		next := to.Maps[op.Path].Entries
		w.Maps[op.Path] = slices.Concat(next, slices.DeleteFunc(rows, func(r plan.MapEntry) bool { return !losesKeys([]plan.MapEntry{r}, next) }))
		return
	case OpMapReplace:
		w.Maps[op.Path] = slices.Clone(to.Maps[op.Path].Entries)
		return
	case OpCertReplace:
		if _, stored := w.Certs[op.Path]; !stored {
			reject("no such certificate")
		}
		w.Certs[op.Path] = byPath(to.Files)[op.Path].Digest
		return
	default:
		reject("unknown kind")
	}
	w.Servers[op.Backend][op.Server] = server
}

// planSpec is the input from which these tests build a plan.
type planSpec struct {
	core     string
	backends map[string]plan.Backend // BodyDigest holds the body text itself
	maps     map[string][]plan.MapEntry
	files    map[string]plan.File // Digest holds the content itself
	lists    map[string][]plan.CRTListEntry
}

// plan builds the plan and computes its digests, as the renderer would.
func (s planSpec) plan(t *testing.T) *plan.Plan {
	t.Helper()
	p := &plan.Plan{SchemaVersion: plan.SchemaVersion, Backends: map[string]plan.Backend{}, Profiles: map[string]plan.Profile{}, Maps: map[string]plan.Map{}}
	var size int64
	section := func(kind, name, text string) {
		p.Sections = append(p.Sections, plan.Section{Kind: kind, Name: name, TextDigest: plan.DigestString(text), Length: int64(len(text))})
		size += int64(len(text))
	}
	section(plan.SectionCore, "", s.core)
	section(plan.SectionProfile, "services", "defaults services\n")
	p.Profiles["services"] = plan.Profile{Name: "services"}
	for _, name := range slices.Sorted(maps.Keys(s.backends)) {
		b := s.backends[name]
		b.Name = name
		raw, err := json.Marshal(b)
		if err != nil {
			t.Fatal(err)
		}
		b.TextDigest = plan.DigestString(string(raw))
		p.Backends[name] = b
		section(plan.SectionBackend, name, string(raw))
		section(plan.SectionCore, "", "\n")
	}
	p.Files = append(p.Files, plan.File{Path: plan.ConfigPath, Kind: plan.FileConfig, Size: size, Digest: p.Sections[0].TextDigest})
	for _, path := range slices.Sorted(maps.Keys(s.files)) {
		f := s.files[path]
		f.Path = path
		f.Size = int64(len(f.Digest))
		f.Digest = plan.DigestString(f.Digest)
		p.Files = append(p.Files, f)
	}
	for _, path := range slices.Sorted(maps.Keys(s.maps)) {
		text := fmt.Sprint(s.maps[path])
		p.Maps[path] = plan.Map{Path: path, Ordered: true, Entries: s.maps[path]}
		p.Files = append(p.Files, plan.File{Path: path, Kind: plan.FileMap, Digest: plan.DigestString(text), Size: int64(len(text))})
	}
	for _, path := range slices.Sorted(maps.Keys(s.lists)) {
		text := fmt.Sprint(s.lists[path])
		if p.CRTLists == nil {
			p.CRTLists = map[string]plan.CRTList{}
		}
		p.CRTLists[path] = plan.CRTList{Path: path, Entries: s.lists[path]}
		p.Files = append(p.Files, plan.File{Path: path, Kind: plan.FileCRTList, Digest: plan.DigestString(text), Size: int64(len(text))})
	}
	id, err := p.ComputeID()
	if err != nil {
		t.Fatal(err)
	}
	p.ID = id
	return p
}

// editRows returns a copy of rows with up to two entries added, changed or deleted.
func editRows(r *rand.Rand, rows []plan.MapEntry) []plan.MapEntry {
	rows = slices.Clone(rows)
	for range r.IntN(3) {
		value := []string{"", "v", "other"}[r.IntN(3)]
		if len(rows) == 0 || r.IntN(3) == 0 {
			rows = append(rows, plan.MapEntry{Key: fmt.Sprint("k", r.IntN(8)), Value: value})
			continue
		}
		if i := r.IntN(len(rows)); r.IntN(2) == 0 {
			rows[i].Value = value
		} else {
			rows = slices.Delete(rows, i, i+1)
		}
	}
	return rows
}

// randomSpec returns a random planSpec. It uses few names, so that two specs mostly overlap.
func randomSpec(r *rand.Rand) planSpec {
	s := planSpec{
		core: "global\n", backends: map[string]plan.Backend{}, maps: map[string][]plan.MapEntry{},
		files: map[string]plan.File{"c.pem": {Kind: plan.FileCert, Digest: fmt.Sprint(r.IntN(3))}, "n.txt": {Kind: plan.FileGeneral, Digest: fmt.Sprint(r.IntN(3))},
			"ca.pem": {Kind: plan.FileCA}},
		lists: map[string][]plan.CRTListEntry{"certs.txt": {{Cert: "c.pem"}}},
	}
	for _, name := range []string{"a", "b"} {
		backend := plan.Backend{Shape: plan.ShapeDynamic, Balance: "roundrobin", BodyDigest: "body"}
		for i := range 4 {
			if r.IntN(3) == 0 {
				continue
			}
			server := plan.Server{Name: fmt.Sprint("s", i), Address: fmt.Sprintf("10.0.0.%d", r.IntN(3)), Port: 80 + r.Int64N(2), Disabled: r.IntN(4) == 0}
			if r.IntN(2) == 0 {
				server.Weight = new(r.Int64N(3))
			}
			backend.Servers = append(backend.Servers, server)
		}
		s.backends[name] = backend
	}
	if r.IntN(2) == 0 {
		s.backends["app"] = profileOnlyBackend()
	}
	for _, path := range []string{"m.map", "n.map"} {
		s.maps[path] = nil
		for range r.IntN(6) {
			s.maps[path] = append(s.maps[path], plan.MapEntry{Key: fmt.Sprint("k", r.IntN(8)), Value: []string{"", "v", "w x", "z\x01"}[r.IntN(4)]})
		}
	}
	return s
}
