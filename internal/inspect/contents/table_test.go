package contents

import (
	"crypto/x509"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/util/sets"

	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/certificates"
)

const bindList = "bind :443 ssl crt-list files/list\n"

// site describes an output. backends maps names to numbers of servers, and files maps paths to contents.
type site struct {
	configuration, rows string
	backends            map[string]int
	files               map[string]string
}

func (s site) plan() *plan.Plan {
	p := &plan.Plan{
		Sections: []plan.Section{{Kind: plan.SectionCore, TextDigest: plan.Digest([]byte(s.configuration))}},
		Backends: map[string]plan.Backend{},
		Maps:     map[string]plan.Map{"m": {Path: "m", Entries: plan.MapEntries([]byte(s.rows))}},
	}
	for name, servers := range s.backends {
		backend := plan.Backend{Name: name}
		for i := range servers {
			backend.Servers = append(backend.Servers, plan.Server{Address: fmt.Sprint("10.0.0.", i)})
		}
		p.Backends[name] = backend
	}
	for _, path := range slices.Sorted(maps.Keys(s.files)) {
		file := plan.File{Path: path, Kind: plan.FileGeneral, Digest: plan.Digest([]byte(s.files[path])), Size: int64(len(s.files[path]))}
		if strings.HasPrefix(path, "ssl/") {
			file.Kind = plan.FileCert
		}
		p.Files = append(p.Files, file)
	}
	return p
}

func (s site) content(path string) []byte {
	if path == plan.ConfigPath {
		return []byte(s.configuration)
	}
	return []byte(s.files[path])
}

func (s site) table() *Table { return New(s.plan(), s.content, nil) }

func issue(t testing.TB, names ...string) string {
	certificate, key := certificates.NewAuthority(t, "authority").Issue("common", func(c *x509.Certificate) { c.DNSNames = names })
	return string(key) + string(certificate)
}

func tlsNames(t *Table) string {
	return strings.Join(slices.Sorted(maps.Keys(maps.Collect(t.TLSNames()))), " ")
}

func TestTable_Counts(t *testing.T) {
	table := site{rows: "a/ a\nb/ b\ntoken alice\na/ b", backends: map[string]int{"a": 2, "b": 0, "c": 1}}.table()
	if diff := cmp.Diff(Counts{Routes: 2, Backends: 3, BackendsWithServers: 2}, table.Counts()); diff != "" {
		t.Errorf("Counts() (-want +got):\n%s", diff)
	}
	if got := table.backendOf("m", "a/"); got != "a" {
		t.Errorf("a repeated key leads to %s, want the backend of its first row", got)
	}
	var none *Table
	if none.Counts() != (Counts{}) || !cmp.Equal(Difference{}, Diff(none, none)) {
		t.Error("a nil table is not empty")
	}
}

func TestTable_TLSNames(t *testing.T) {
	files := map[string]string{"ssl/a.pem": issue(t, "A.example", "*.w.example"), "ssl/b.pem": issue(t), "ssl/bad.pem": "text"}
	for _, tc := range []struct{ name, configuration, list, want string }{
		{"covered filters", bindList, "ssl/a.pem a.example x.w.example other.example x.y.w.example", "a.example x.w.example"},
		{"options and negative filters", bindList, "# ssl/b.pem\nssl/a.pem [alpn h2] *.w.example !x.w.example", "*.w.example"},
		{"no filters", bindList, "ssl/a.pem\nssl/b.pem\nssl/bad.pem", "*.w.example a.example common"},
		{"absolute paths", "bind :443 ssl crt-list /etc/haproxy/files/list", "a.pem a.example", "a.example"},
		{"one file", `bind :443 ssl crt "ssl/b.pem"`, "", "common"},
		{"directory", "bind :443 ssl crt ssl/", "", "*.w.example a.example common"},
		{"no listener", "# " + bindList + "server s 10.0.0.1 ssl crt ssl/b.pem", "ssl/a.pem", ""},
	} {
		t.Run(tc.name, func(t *testing.T) {
			files["files/list"] = tc.list
			if got := tlsNames(site{configuration: tc.configuration, files: files}.table()); got != tc.want {
				t.Errorf("TLS names = %q, want %q", got, tc.want)
			}
		})
	}
	t.Run("crt-list in the plan", func(t *testing.T) {
		s := site{configuration: bindList, files: files}
		p := s.plan()
		p.CRTLists = map[string]plan.CRTList{"files/list": {Entries: []plan.CRTListEntry{{Cert: "a.pem", SNIFilters: []string{"a.example"}}}}}
		if got := tlsNames(New(p, s.content, nil)); got != "a.example" {
			t.Errorf("TLS names = %q, want a.example", got)
		}
	})
}

func TestDiff(t *testing.T) {
	both := issue(t, "a", "b")
	before := site{bindList, "1 x\n2 x\n3 y", map[string]int{"x": 1, "y": 1}, map[string]string{"files/list": "ssl/1 a b", "ssl/1": both}}
	after := site{bindList, "1 x\n2 z\n4 z", map[string]int{"x": 2, "z": 1}, map[string]string{"files/list": "ssl/1", "ssl/1": issue(t, "b", "c")}}
	want := Difference{
		Routes:   Changes[Route]{Added: []Route{{"m", "4", "z"}}, Removed: []Route{{"m", "3", "y"}}, Changed: []Route{{"m", "2", "z"}}},
		Backends: Changes[string]{Added: []string{"z"}, Removed: []string{"y"}, Changed: []string{"x"}},
		TLSNames: Changes[string]{Added: []string{"c"}, Removed: []string{"a"}, Changed: []string{"b"}},
	}
	if diff := cmp.Diff(want, Diff(before.table(), after.table())); diff != "" {
		t.Errorf("Diff() (-want +got):\n%s", diff)
	}
}

func TestDiff_IgnoresUnknownTLSNames(t *testing.T) {
	s := site{configuration: bindList, files: map[string]string{"files/list": "ssl/1\nssl/2", "ssl/1": issue(t, "a"), "ssl/2": issue(t, "b")}}
	known := s.table()
	unknown := New(s.plan(), nil, nil)
	s.files["ssl/2"] = issue(t, "b")
	partial := New(s.plan(), nil, known)
	for _, other := range []*Table{unknown, partial} {
		if !cmp.Equal(Difference{}, Diff(known, other)) || !cmp.Equal(Difference{}, Diff(other, known)) {
			t.Errorf("Diff() = %+v and %+v, want nothing", Diff(known, other), Diff(other, known))
		}
	}
	if diff := cmp.Diff(Loss{TLSNames: []string{"a"}}, Lost(partial, nil)); diff != "" {
		t.Errorf("loss of the unchanged certificate (-want +got):\n%s", diff)
	}
	if got := tlsNames(New(s.plan(), s.content, partial)); got != "a b" {
		t.Errorf("TLS names once the content is known = %q, want both", got)
	}
}

func TestLost(t *testing.T) {
	type servers = map[string]int
	for _, tc := range []struct {
		name          string
		before, after site
		want          Loss
	}{
		{"additions", site{}, site{rows: "1 a", backends: servers{"a": 1}}, Loss{}},
		{"a route moves", site{rows: "1 a", backends: servers{"a": 2, "b": 0}}, site{rows: "1 b", backends: servers{"a": 1, "b": 0}}, Loss{}},
		{"a key no longer names a backend", site{rows: "1 a\ntoken alice", backends: servers{"a": 1}}, site{rows: "1 no_route", backends: servers{"a": 1}}, Loss{Routes: []Route{{"m", "1", "a"}}}},
		{"backends", site{backends: servers{"a": 1, "b": 1, "c": 0}}, site{backends: servers{"b": 0}}, Loss{Backends: []string{"a", "b", "c"}, EmptyBackends: []string{"c"}}},
		{"a route closes", site{rows: "1 a", backends: servers{"a": 1}}, site{rows: "1 closed_route", backends: servers{rows.ClosedBackend: 0}}, Loss{}},
		{"a route with a snippet closes", site{rows: "1 a\n(?s)^h(?-i)/x a", backends: servers{"a": 1}}, site{rows: "1 closed_route", backends: servers{rows.ClosedBackend: 0}}, Loss{}},
		{"a closed route is removed", site{rows: "1 closed_route", backends: servers{rows.ClosedBackend: 0}}, site{}, Loss{}},
		{
			"one route closes and one is removed", site{rows: "1 a\n2 a", backends: servers{"a": 1}}, site{rows: "1 closed_route", backends: servers{rows.ClosedBackend: 0}},
			Loss{Routes: []Route{{"m", "2", "a"}}, Backends: []string{"a"}},
		},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, Lost(tc.before.table(), tc.after.table())); diff != "" {
				t.Errorf("Lost() (-want +got):\n%s", diff)
			}
		})
	}
}

func TestLoss_Methods(t *testing.T) {
	files := map[string]string{"files/list": "ssl/1", "ssl/1": issue(t, "x", "y")}
	loss := Lost(site{bindList, "secret1 a\nsecret2 a", map[string]int{"a": 1, "b": 1, "c": 0, "d": 0}, files}.table(), nil)
	files["files/list"] = "ssl/1 x"
	kept := loss.KeptBy(site{bindList, "secret1 a\nsecret2 b", map[string]int{"a": 1, "b": 0, "c": 0}, files}.table())
	want := Loss{Routes: []Route{{"m", "secret1", "a"}}, Backends: []string{"a", "c"}, EmptyBackends: []string{"c"}, TLSNames: []string{"x"}}
	if diff := cmp.Diff(want, kept); diff != "" {
		t.Errorf("KeptBy() (-want +got):\n%s", diff)
	}
	want = Loss{Routes: []Route{{"m", "secret2", "a"}}, Backends: []string{"b", "d"}, EmptyBackends: []string{"d"}, TLSNames: []string{"y"}}
	if diff := cmp.Diff(want, loss.Without(kept)); diff != "" {
		t.Errorf("Without() (-want +got):\n%s", diff)
	}
	if got, want := loss.String(), "2 routes, backend a, backend b, backend c, 1 more backend, TLS name x, TLS name y"; got != want {
		t.Errorf("String() = %q, want %q", got, want)
	}
	if got := (Loss{TLSNames: []string{"\x1b" + strings.Repeat("x", 5000)}}).String(); len(got) > 200 || strings.Contains(got, "\x1b") {
		t.Errorf("String() = %q, want a short, printable text", got)
	}
	digests := sets.New[string]()
	losses := []Loss{{}, {Routes: kept.Routes}, {Routes: want.Routes}, {Backends: []string{"a"}}, {TLSNames: []string{"a"}}}
	for _, l := range losses {
		digests.Insert(l.Digest())
	}
	if len(digests) != len(losses) {
		t.Errorf("%d losses have %d digests", len(losses), len(digests))
	}
}

func TestNew_ReadsOnlyChangedFiles(t *testing.T) {
	s := site{bindList, "1 a", map[string]int{"a": 1}, map[string]string{"files/list": "ssl/1\nssl/2", "ssl/1": issue(t, "a"), "ssl/2": issue(t, "b")}}
	var read []string
	content := func(path string) []byte {
		read = append(read, path)
		return s.content(path)
	}
	first := s.table()
	s.backends["a"] = 2
	second := New(s.plan(), content, first)
	if second.tls != first.tls || second.maps["m"] != first.maps["m"] {
		t.Error("an endpoint change rebuilt the routes or the TLS names")
	}
	s.files["ssl/2"] = issue(t, "b")
	New(s.plan(), content, second)
	if diff := cmp.Diff([]string{plan.ConfigPath, plan.ConfigPath, "ssl/2"}, read); diff != "" {
		t.Errorf("files read for an endpoint change and a renewal (-want +got):\n%s", diff)
	}
}

func FuzzNew_IncrementalEqualsFresh(f *testing.F) {
	contents := []string{issue(f, "a"), issue(f, "a", "b"), issue(f, "*.c"), "malformed"}
	for seed := range uint64(50) {
		f.Add(seed, "ssl/0 [x] a !b")
	}
	f.Fuzz(func(t *testing.T, seed uint64, text string) {
		random := rand.New(rand.NewPCG(seed, 0))
		pick := func(options ...string) string { return options[random.IntN(len(options))] }
		s := site{configuration: bindList, backends: map[string]int{}, files: map[string]string{}}
		var previous, previousFresh *Table
		for range 60 {
			switch random.IntN(7) {
			case 0:
				s.configuration = pick(bindList, bindList, "bind :1 crt ssl", "", text)
			case 1:
				s.rows = pick("1 a\n", "1 b\n", "") + pick("2 a", "2 closed_route", text)
			case 2:
				s.backends[pick("a", "b", rows.ClosedBackend)] = random.IntN(3)
			case 3:
				delete(s.backends, pick("a", "b"))
				s.backends[pick("a", "b")] = 1
			case 4:
				s.files[pick("ssl/0", "ssl/1")] = pick(contents...)
			case 5:
				s.files["files/list"] = pick("ssl/0\n", "ssl/0 b\n", "") + pick("ssl/1 a x.c", text)
			case 6:
				delete(s.files, pick("ssl/0", "ssl/1"))
			}
			next := New(s.plan(), s.content, previous)
			fresh := s.table()
			if d := Diff(fresh, next); !cmp.Equal(Difference{}, d) || next.Counts() != fresh.Counts() {
				t.Fatalf("the incremental table differs: %+v, counts %+v, want %+v", d, next.Counts(), fresh.Counts())
			}
			if diff := cmp.Diff(Diff(previousFresh, fresh), Diff(previous, next)); diff != "" {
				t.Fatalf("Diff() (-fresh +incremental):\n%s", diff)
			}
			previous = next
			previousFresh = fresh
		}
	})
}

func TestTable_ForwardingBackendsExcludeRedirectsAndClosedRoutes(t *testing.T) {
	table := site{backends: map[string]int{"a_web_80": 1, "a_web_redirect": 0, "a_redirect": 0, "b_redirect": 0, "own_redirect": 1, rows.ClosedBackend: 0}}.table()
	if total, empty := table.ForwardingBackends(); total != 3 || len(empty) != 1 {
		t.Errorf("ForwardingBackends() = %d, %q, want 3, 1", total, empty)
	}
}

func TestCountRoutes_IgnoresHostsWithoutDefaultBackend(t *testing.T) {
	p := &plan.Plan{Maps: map[string]plan.Map{
		"maps/prefix.map": {Entries: []plan.MapEntry{{Key: "shop.example/", Value: "shop"}}},
		"maps/hosts.map":  {Entries: []plan.MapEntry{{Key: "shop.example", Value: rows.NoRoute}}},
	}}
	if got := CountRoutes(p, []byte("backend shop\nbackend "+rows.NoRoute+"\n")); got != 1 {
		t.Errorf("CountRoutes() = %d, want 1", got)
	}
}
