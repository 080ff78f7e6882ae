package runtimeops

import (
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

func TestDiff_CRTLists(t *testing.T) {
	const list = "certificates.txt"
	add := func(path string) func(*planSpec) {
		return func(s *planSpec) { s.files[path] = plan.File{Kind: plan.FileCert} }
	}
	remove := func(path string) func(*planSpec) { return func(s *planSpec) { delete(s.files, path) } }
	editList := setContent(list, "two")
	update := Operation{Kind: OpCRTListUpdate, Path: list}
	tests := []struct {
		name    string
		changes []func(*planSpec)
		want    []Operation // nil if a reload is needed
	}{
		{"only lines change", []func(*planSpec){editList}, []Operation{update}},
		{"certificates are loaded first and deleted last, all before maps", []func(*planSpec){
			editList, add("z.pem"), remove("c.pem"), setContent("d.pem", "two"), setRows(baseSpec().maps["m.map"][:2]...),
		}, []Operation{
			{Kind: OpCertReplace, Path: "d.pem"}, {Kind: OpCertAdd, Path: "z.pem"}, update, {Kind: OpCertDelete, Path: "c.pem"},
			{Kind: OpMapDelete, Path: "m.map", Key: "k3"},
		}},
		{"certificate added without a line", []func(*planSpec){add("z.pem")}, nil},
		{"key file of another certificate added", []func(*planSpec){editList, add("c.pem.key")}, nil},
		{"certificate with reloadOnChange removed", []func(*planSpec){editList, remove("r.pem")}, nil},
		{"another loaded file changes too", []func(*planSpec){editList, setContent("page.http", "two")}, nil},
		{"list removed", []func(*planSpec){remove(list)}, nil},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			before := baseSpec()
			after := baseSpec()
			before.files[list] = plan.File{Kind: plan.FileGeneral, ReloadOnChange: true, Digest: "one"}
			after.files[list] = before.files[list]
			for _, change := range tc.changes {
				change(&after)
			}
			ops, ok := Diff(before.plan(t), after.plan(t), list)
			if diff := cmp.Diff(tc.want, ops); diff != "" || ok != (tc.want != nil) {
				t.Errorf("applicable without a reload: %t, operations (-want +got):\n%s", ok, diff)
			}
		})
	}
}

// Endpoints are streamed to a backend for as long as it exists, and each new server needs the backend's CA.
func TestDiff_BackendCAOutlivesItsBackend(t *testing.T) {
	const oldCA, newCA = plan.BackendCAPrefix + "1.crt", plan.BackendCAPrefix + "2.crt"
	before := baseSpec()
	before.files[oldCA] = plan.File{Kind: plan.FileCA}
	after := baseSpec()
	after.files[newCA] = plan.File{Kind: plan.FileCA}
	after.backends["next"] = after.backends["app"]
	delete(after.backends, "app")

	ops, ok := Diff(before.plan(t), after.plan(t))
	if !ok {
		t.Fatal("the change needs a reload")
	}

	want := []Operation{{Kind: OpCAAdd, Path: newCA}, {Kind: OpBackendDelete, Backend: "app"}, {Kind: OpCADelete, Path: oldCA}}
	if diff := cmp.Diff(want, append(ops[:1:1], ops[len(ops)-2:]...)); diff != "" {
		t.Errorf("the first and the last two operations (-want +got):\n%s", diff)
	}
}

func TestFindCRTLists(t *testing.T) {
	const bind = "    bind :443 ssl crt-list f/l"
	found := func(strict bool) map[string]CRTListUse { return map[string]CRTListUse{"f/l": {StrictSNI: strict}} }
	tests := []struct {
		name, config string
		want         map[string]CRTListUse
	}{
		{"with a default certificate", bind, found(false)},
		{"strict on all listeners", bind + " strict-sni\n" + bind + " alpn h2 strict-sni\n", found(true)},
		{"strict on one listener", bind + "\n" + bind + " strict-sni\n", found(false)},
		{"strict only in a comment", bind + " # strict-sni\n", found(false)},
		{"strict and revoked", bind + " strict-sni no-strict-sni\n", found(false)},
		{"mentioned in comments", "# f/l crt-base\n" + bind + "\n", found(false)},
		{"mentioned after a directive", bind + "\n    mode http # f/l\n", found(false)},
		{"in a server's SNI", "bind :443 ssl crt-list a.txt strict-sni\nbackend b\n    server s 127.0.0.1:1 ssl sni str(a.txt)\n", map[string]CRTListUse{"a.txt": {StrictSNI: true}}},
		{"in a cookie path", bind + " strict-sni\nbackend b\n    cookie crt-store insert attr Path=/f/l\n", found(true)},
		{"in the name of a server", bind + "\n    server f/l 127.0.0.1:1\n", found(false)},
		{"also a server's CA", bind + "\n    server s 127.0.0.1:1 ca-file f/l\n", nil},
		{"listener with another certificate", bind + "\n" + bind + " crt a.pem\n", nil},
		{"listener with two lists", bind + " crt-list f/m\n", nil},
		{"also an ACL file", bind + "\n    acl a path -f f/l\n", nil},
		{"also loaded under another path", bind + "\n    bind :444 ssl crt-list ./f/l crt a.pem\n", nil},
		{"crt-base", "global\n    crt-base ssl\n" + bind, nil},
		{"no argument", "bind :443 crt-list", nil},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if diff := cmp.Diff(tc.want, FindCRTLists([]byte(tc.config)), cmpopts.EquateEmpty()); diff != "" {
				t.Errorf("FindCRTLists() (-want +got):\n%s", diff)
			}
		})
	}
}
