package runtimeops

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// profileOnlyBackend returns a backend that can be created at runtime.
func profileOnlyBackend() plan.Backend {
	return plan.Backend{Shape: plan.ShapeDynamic, Profile: "services", BodyDigest: plan.LinesDigest(nil), Servers: []plan.Server{{Name: "s1", Address: "10.0.0.1", Port: 80}}}
}

func baseSpec() planSpec {
	return planSpec{
		core: "global\n",
		backends: map[string]plan.Backend{
			"b": {Shape: plan.ShapeDynamic, Balance: "roundrobin", BodyDigest: "x", Servers: []plan.Server{
				{Name: "s1", Address: "10.0.0.1", Port: 80}, {Name: "s2", Address: "10.0.0.2", Port: 80, Weight: new(int64(5))},
			}},
			"app": profileOnlyBackend(),
			"checked": {Shape: plan.ShapeStructural, Servers: []plan.Server{
				{Name: "s1", Address: "10.0.0.1", Port: 80, Extra: []plan.Keyword{{Name: "check", Args: []string{"inter", "2s"}}}},
			}},
			"named": {Shape: plan.ShapeStructural, Servers: []plan.Server{{Name: "s1", Address: "host.example", Port: 80}}},
			"hash":  {Shape: plan.ShapeStructural, Balance: "source", Servers: []plan.Server{{Name: "s1", Address: "10.0.0.1", Port: 80}, {Name: "s2", Address: "10.0.0.2", Port: 80}}},
		},
		maps: map[string][]plan.MapEntry{"m.map": {{Key: "k1", Value: "a"}, {Key: "k2", Value: "b"}, {Key: "k3", Value: "c"}}},
		files: map[string]plan.File{
			"c.pem": {Kind: plan.FileCert, Digest: "one"}, "ca.pem": {Kind: plan.FileCA, Digest: "one"}, "l.txt": {Kind: plan.FileCRTList, Digest: "one"},
			"d.pem": {Kind: plan.FileCert, Digest: "one"}, "note.txt": {Kind: plan.FileGeneral, Digest: "one"}, "page.http": {Kind: plan.FileGeneral, ReloadOnChange: true, Digest: "one"},
			"r.pem": {Kind: plan.FileCert, ReloadOnChange: true, Digest: "one"},
		},
		lists: map[string][]plan.CRTListEntry{"list.txt": {{Cert: "c.pem"}, {Cert: "d.pem", SNIFilters: []string{"d.example"}}, {Cert: "c.pem", SNIFilters: []string{"c.example"}}}},
	}
}

// editBackend returns a change that modifies one backend of a planSpec.
func editBackend(name string, change func(*plan.Backend)) func(*planSpec) {
	return func(s *planSpec) {
		b := s.backends[name]
		b.Servers = slices.Clone(b.Servers)
		change(&b)
		s.backends[name] = b
	}
}

func setContent(path, text string) func(*planSpec) {
	return func(s *planSpec) {
		f := s.files[path]
		f.Digest = text
		s.files[path] = f
	}
}

func setRows(rows ...plan.MapEntry) func(*planSpec) {
	return func(s *planSpec) { s.maps["m.map"] = rows }
}

func setCRTListEntries(entries ...plan.CRTListEntry) func(*planSpec) {
	return func(s *planSpec) { s.lists = map[string][]plan.CRTListEntry{"list.txt": entries} }
}

func TestDiff(t *testing.T) {
	many := make([]plan.MapEntry, 100)
	for i := range many {
		many[i] = plan.MapEntry{Key: fmt.Sprint("k", i), Value: "x"}
	}
	replace := []Operation{{Kind: OpMapReplace, Path: "m.map"}}
	tests := []struct {
		name   string
		change func(*planSpec)
		want   []Operation
		reload bool
	}{
		{name: "nothing changed", change: func(*planSpec) {}},
		{name: "server address changed", change: editBackend("b", func(b *plan.Backend) { b.Servers[0].Address = "10.0.0.9" }),
			want: []Operation{{Kind: OpServerAddress, Backend: "b", Server: "s1", Address: "10.0.0.9", Port: 80}}},
		{name: "port of a health-checked server changed", change: editBackend("checked", func(b *plan.Backend) { b.Servers[0].Port = 81 }),
			want: []Operation{{Kind: OpServerAddress, Backend: "checked", Server: "s1", Address: "10.0.0.1", Port: 81}}},
		{name: "weight set to zero", change: editBackend("b", func(b *plan.Backend) { b.Servers[0].Weight = new(int64(0)) }),
			want: []Operation{{Kind: OpServerWeight, Backend: "b", Server: "s1", Weight: new(int64(0))}}},
		{name: "weight removed", change: editBackend("b", func(b *plan.Backend) { b.Servers[1].Weight = nil }),
			want: []Operation{{Kind: OpServerWeight, Backend: "b", Server: "s2", Weight: new(int64(1))}}},
		{name: "server disabled", change: editBackend("b", func(b *plan.Backend) { b.Servers[0].Disabled = true }),
			want: []Operation{{Kind: OpServerState, Backend: "b", Server: "s1", Disabled: true}}},
		{name: "server replaced, addition first", change: editBackend("b", func(b *plan.Backend) {
			b.Servers[0] = plan.Server{Name: "s0", Address: "::1", Port: 1, Disabled: true}
		}),
			want: []Operation{{Kind: OpServerAdd, Backend: "b", Server: "s0", Address: "::1", Port: 1, Disabled: true}, {Kind: OpServerDelete, Backend: "b", Server: "s1"}}},
		{name: "backend added before the map entry that routes to it", change: func(s *planSpec) {
			s.backends["apps"] = profileOnlyBackend()
			setRows(append(baseSpec().maps["m.map"], row("k4", "apps"))...)(s)
		}, want: []Operation{
			{Kind: OpBackendAdd, Backend: "apps", Profile: "services"},
			{Kind: OpServerAdd, Backend: "apps", Server: "s1", Address: "10.0.0.1", Port: 80},
			{Kind: OpMapAdd, Path: "m.map", Key: "k4", Value: "apps"},
		}},
		{name: "backend removed after the map entry that routes to it", change: func(s *planSpec) {
			delete(s.backends, "app")
			setRows(baseSpec().maps["m.map"][:2]...)(s)
		}, want: []Operation{
			{Kind: OpMapDelete, Path: "m.map", Key: "k3"},
			{Kind: OpServerDelete, Backend: "app", Server: "s1"},
			{Kind: OpBackendDelete, Backend: "app"},
		}},
		{name: "only comments changed", change: editBackend("b", func(b *plan.Backend) { b.CommentsDigest = "other" })},
		{name: "map entry appended", change: setRows(row("k1", "a"), row("k2", "b"), row("k3", "c"), row("k ü", "d")),
			want: []Operation{{Kind: OpMapAdd, Path: "m.map", Key: "k ü", Value: "d"}}},
		{name: "map entries deleted, set and added", change: setRows(row("k2", "x y"), row("k3", "c"), row("k3", "d")),
			want: replace},
		{name: "map value changed", change: setRows(row("k1", "a"), row("k2", "x y"), row("k3", "c")),
			want: []Operation{{Kind: OpMapSet, Path: "m.map", Key: "k2", Value: "x y"}}},
		{name: "map entries reordered", change: setRows(row("k2", "b"), row("k1", "a"), row("k3", "c")), want: replace},
		{name: "map entry inserted in the middle", change: setRows(row("k1", "a"), row("new", ""), row("k2", "b"), row("k3", "c")), want: replace},
		{name: "map value emptied", change: setRows(row("k1", ""), row("k2", "b"), row("k3", "c")), want: replace},
		{name: "map value with a control character", change: setRows(row("k1", "\x01"), row("k2", "b"), row("k3", "c")), want: replace},
		{name: "many map entries changed", change: setRows(many...), want: replace},
		{name: "map entries unchanged", change: func(s *planSpec) { s.maps["m.map"] = slices.Clone(s.maps["m.map"]) }},
		{name: "certificate changed", change: setContent("c.pem", "two"), want: []Operation{{Kind: OpCertReplace, Path: "c.pem"}}},
		{name: "file that no worker loads changed", change: setContent("note.txt", "two")},
		{name: "file that no worker loads added", change: func(s *planSpec) { s.files["more.txt"] = plan.File{Kind: plan.FileGeneral} }},

		{name: "text outside backends changed", change: func(s *planSpec) { s.core = "global\n maxconn 1\n" }, reload: true},
		{name: "backend without a profile added", change: func(s *planSpec) { s.backends["z"] = plan.Backend{Shape: plan.ShapeDynamic} }, reload: true},
		{name: "backend with its own settings removed", change: func(s *planSpec) { delete(s.backends, "b") }, reload: true},
		{name: "backend with its own settings added", change: func(s *planSpec) {
			s.backends["z"] = profileOnlyBackend()
			editBackend("z", func(b *plan.Backend) { b.BodyDigest = "x" })(s)
		}, reload: true},
		{name: "backend body changed", change: editBackend("b", func(b *plan.Backend) { b.BodyDigest = "y" }), reload: true},
		{name: "balance algorithm changed", change: editBackend("b", func(b *plan.Backend) { b.Balance = "leastconn" }), reload: true},
		{name: "text changed without a change to servers or comments", change: editBackend("b", func(b *plan.Backend) { b.ShapeReason = "other" }), reload: true},
		{name: "servers reordered", change: editBackend("b", func(b *plan.Backend) { slices.Reverse(b.Servers) }), reload: true},
		{name: "weight changed with hash balancing", change: editBackend("hash", func(b *plan.Backend) { b.Servers[0].Weight = new(int64(9)) }), reload: true},
		{name: "server removed with hash balancing", change: editBackend("hash", func(b *plan.Backend) { b.Servers = b.Servers[1:] }), reload: true},
		{name: "server added with hash balancing", change: editBackend("hash", func(b *plan.Backend) {
			b.Servers = append(b.Servers, plan.Server{Name: "s3", Address: "10.0.0.3", Port: 1})
		}), reload: true},
		{name: "host name replaced by an address", change: editBackend("named", func(b *plan.Backend) { b.Servers[0].Address = "10.0.0.1" }), reload: true},
		{name: "server keyword removed", change: editBackend("checked", func(b *plan.Backend) { b.Servers[0].Extra = nil }), reload: true},
		{name: "keyword added that may depend on the address", change: editBackend("checked", func(b *plan.Backend) {
			b.Servers[0].Extra = []plan.Keyword{{Name: "resolvers", Args: []string{"r"}}}
			b.Servers[0].Port = 7
		}), reload: true},
		{name: "crt-list without plan entries changed", change: setContent("l.txt", "two"), reload: true},
		{name: "first crt-list entry removed", change: setCRTListEntries(baseSpec().lists["list.txt"][1:]...), reload: true},
		{name: "crt-list reordered", change: setCRTListEntries(baseSpec().lists["list.txt"][0], baseSpec().lists["list.txt"][2], baseSpec().lists["list.txt"][1]), reload: true},
		{name: "crt-list entry added", change: setCRTListEntries(append(baseSpec().lists["list.txt"], plan.CRTListEntry{Cert: "c.pem"})...), reload: true},
		{name: "crt-list removed", change: func(s *planSpec) { delete(s.lists, "list.txt") }, reload: true},
		{name: "general file with reloadOnChange changed", change: setContent("page.http", "two"), reload: true},
		{name: "CA file changed", change: setContent("ca.pem", "two"), reload: true},
		{name: "certificate with reloadOnChange changed", change: setContent("r.pem", "two"), reload: true},
		{name: "certificate added", change: func(s *planSpec) { s.files["e.pem"] = plan.File{Kind: plan.FileCert} }, reload: true},
		{name: "certificate removed", change: func(s *planSpec) { delete(s.files, "c.pem") }, reload: true},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			next := baseSpec()
			tc.change(&next)
			from := baseSpec().plan(t)
			to := next.plan(t)
			ops, ok := Diff(from, to)
			if ok == tc.reload {
				t.Fatalf("applicable without a reload: %t, want the opposite; operations %+v", ok, ops)
			}
			if diff := cmp.Diff(tc.want, ops, cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("operations (-want +got):\n%s", diff)
			}
			again, _ := Diff(from, to)
			if diff := cmp.Diff(ops, again); diff != "" {
				t.Errorf("result is not deterministic (-first +second):\n%s", diff)
			}
		})
	}
}

func TestDiff_LimitsOperations(t *testing.T) {
	before := baseSpec()
	after := baseSpec()
	servers := make([]plan.Server, MaxOperations+1)
	for i := range servers {
		servers[i] = plan.Server{Name: fmt.Sprint("s", i), Address: "10.0.0.1", Port: 1}
	}
	before.backends["x"] = plan.Backend{Shape: plan.ShapeDynamic}
	after.backends["x"] = plan.Backend{Shape: plan.ShapeDynamic, Servers: servers}
	if ops, ok := Diff(before.plan(t), after.plan(t)); ok {
		t.Errorf("got %d operations, want a reload", len(ops))
	}
	after.backends["x"] = plan.Backend{Shape: plan.ShapeDynamic, Servers: servers[1:]}
	if ops, ok := Diff(before.plan(t), after.plan(t)); !ok || len(ops) != MaxOperations {
		t.Errorf("got %d operations and ok=%t, want MaxOperations and true", len(ops), ok)
	}
	if _, ok := Diff(nil, after.plan(t)); ok {
		t.Error("a change from a nil plan must need a reload")
	}
}

// FuzzOperations checks that applying the operations to a worker gives the same state as loading
// the target plan.
func FuzzOperations(f *testing.F) {
	for seed := range uint64(300) {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, seed uint64) {
		r := rand.New(rand.NewPCG(seed, 0))
		first := randomSpec(r)
		second := randomSpec(r)
		if r.IntN(2) == 0 { // change only a few map entries
			second.backends = first.backends
			second.files = first.files
			for path, rows := range first.maps {
				second.maps[path] = editRows(r, rows)
			}
		}
		from := first.plan(t)
		to := second.plan(t)
		ops, ok := Diff(from, to)
		if !ok {
			t.Fatalf("unexpected reload from %+v to %+v", from, to)
		}
		w := newFakeWorker(from)
		for _, op := range ops {
			w.apply(t, op, to)
		}
		same := cmp.Options{cmpopts.EquateEmpty(), cmpopts.IgnoreFields(plan.Server{}, "Comment")}
		if diff := cmp.Diff(newFakeWorker(to), w, same); diff != "" {
			t.Errorf("seed %d (-want +got):\n%s\n%+v", seed, diff, ops)
		}
	})
}

func TestDiff_OrdersMaps(t *testing.T) {
	before := baseSpec()
	after := baseSpec()
	for _, name := range []string{"exact", "hosts", "prefix", "regex-0", "settings"} {
		before.maps[name+".map"] = []plan.MapEntry{row("old", "v")}
		after.maps[name+".map"] = []plan.MapEntry{row("new", "v")}
	}
	ops, _ := Diff(before.plan(t), after.plan(t))
	var got []string
	for _, op := range ops {
		got = append(got, fmt.Sprint(op.Kind, " ", op.Path))
	}
	want := []string{
		"map_merge settings.map", "map_merge regex-0.map", "map_merge exact.map", "map_merge prefix.map", "map_replace hosts.map",
		"map_replace prefix.map", "map_replace exact.map", "map_replace regex-0.map", "map_replace settings.map",
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("operations (-want +got):\n%s", diff)
	}
}

func row(key, value string) plan.MapEntry { return plan.MapEntry{Key: key, Value: value} }
