package inherit

import (
	"slices"
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// validDraft returns a draft that HAProxy accepts.
func validDraft() draft {
	servers := []draftServer{{name: "s1", address: "10.0.0.1:80"}, {name: "s2", address: "10.0.0.2:80", keywords: " check"}}
	return draft{
		blocks: []block{
			{
				core: []string{
					"global", "default-path config", "defaults named", "mode http", "timeout connect 1s", "timeout client 1s", "timeout server 1s",
					"frontend f", "bind 127.0.0.1:8080", "http-request set-var(txn.b) path,map_str(maps/str.map)",
					"http-request set-var(txn.b) path,map_beg(maps/beg.map,fixed)", "http-request set-var(txn.n) path,map_str_int(maps/int.map)",
					"acl two path,map_str(maps/two.map) -m found", "acl two path -M -f maps/two.map",
					"use_backend %[var(txn.b)] if { var(txn.b) -m found }", "default_backend fixed",
				},
				backends: []draftBackend{
					{name: "web", settings: []string{"# Service a/web", "option forwardfor"}, servers: servers},
					{name: "fixed", settings: []string{"option forwardfor"}, servers: servers},
					{name: "own", settings: []string{"use-server s1 if { path /a }"}, servers: servers},
				},
			},
			{core: []string{"defaults", "mode tcp", "timeout connect 1s", "timeout server 1s"}},
		},
		files: map[string][]string{"maps/str.map": {"a web"}, "maps/beg.map": {"/ web"}, "maps/int.map": {"a 1"}, "maps/two.map": {"a b"}},
	}
}

// A tenant chooses the names of cookies, and the hostname that a BackendTLSPolicy verifies.
func TestIsTextMap_IgnoresTenantsText(t *testing.T) {
	const use = "http-request set-var(txn.b) path,map_str(maps/hosts.map)\n"
	for line, want := range map[string]bool{
		"cookie hosts.map insert":                                        true,
		"server s 127.0.0.1:1 ssl sni str(hosts.map)":                    true,
		"default-server ssl sni str(hosts.map)":                          true,
		"server s 127.0.0.1:1 ssl ca-file maps/hosts.map sni str(a)":     false,
		"server s 127.0.0.1:1 ssl sni str(a),map_reg(maps/hosts.map)":    false,
		"http-request set-var(txn.n) str(a),map_str_int(maps/hosts.map)": false,
	} {
		if got := isTextMap(use+"  "+line+"\n", "maps/hosts.map"); got != want {
			t.Errorf("isTextMap() = %t with %q, want %t", got, line, want)
		}
	}
}

func TestValidation(t *testing.T) {
	web := func(d *draft) *draftBackend { return &d.blocks[0].backends[0] }
	add := func(change func(b *draftBackend)) func(d *draft) {
		return func(d *draft) {
			b := web(d)
			added := draftBackend{name: "shop", settings: slices.Clone(b.settings), servers: slices.Clone(b.servers)}
			change(&added)
			d.blocks[0].backends = append(d.blocks[0].backends, added)
		}
	}
	server := func(s draftServer) func(d *draft) {
		return func(d *draft) { web(d).servers = append(web(d).servers, s) }
	}
	tests := []struct {
		name   string
		change func(d *draft)
		want   bool
	}{
		{name: "nothing differs", change: func(*draft) {}, want: true},
		{name: "a server's address, port, weight and state change", want: true, change: func(d *draft) {
			web(d).servers[0] = draftServer{name: "s1", address: "[2001:db8::1]:8080", weight: " weight 0", keywords: " disabled"}
		}},
		{name: "a server is added with known keywords", want: true, change: server(draftServer{name: "s3", address: "10.0.0.3:80", keywords: " check"})},
		{name: "a server is added with a new keyword", change: server(draftServer{name: "s3", address: "10.0.0.3:80", keywords: " backup"})},
		{name: "a server is added with a duplicate name", change: server(draftServer{name: "s2", address: "10.0.0.3:80"})},
		{name: "a server has a host name", change: server(draftServer{name: "s3", address: "web.example:80"})},
		{name: "a server has port 0", change: server(draftServer{name: "s3", address: "10.0.0.3:0"})},
		{name: "a server has the unspecified address", change: server(draftServer{name: "s3", address: "0.0.0.0:80"})},
		{name: "a server's weight exceeds HAProxy's limit", change: server(draftServer{name: "s3", address: "10.0.0.3:80", weight: " weight 257"})},
		{name: "all servers are removed", want: true, change: func(d *draft) { web(d).servers = nil }},
		{name: "a server named by use-server is removed", change: func(d *draft) { d.blocks[0].backends[2].servers = nil }},
		{name: "a server named by use-server changes its address", want: true, change: func(d *draft) { d.blocks[0].backends[2].servers[0].address = "10.0.0.9:80" }},

		{name: "a backend is added with known settings", want: true, change: add(func(*draftBackend) {})},
		{name: "a backend is added with new settings", change: add(func(b *draftBackend) { b.settings = []string{"option httpchk"} })},
		{name: "a backend is added with the name of a frontend", change: add(func(b *draftBackend) { b.name = "f" })},
		{name: "a backend is added after a different defaults section", change: func(d *draft) {
			d.blocks[1].backends = append(d.blocks[1].backends, draftBackend{name: "shop", settings: web(d).settings, servers: web(d).servers})
		}},
		{name: "a backend is removed", want: true, change: func(d *draft) { d.blocks[0].backends = d.blocks[0].backends[1:] }},
		{name: "the default_backend is removed", change: func(d *draft) { d.blocks[0].backends = slices.Delete(d.blocks[0].backends, 1, 2) }},
		{name: "the servers of the default_backend change", want: true, change: func(d *draft) { d.blocks[0].backends[1].servers = nil }},

		{name: "a comment and a blank line are added", want: true, change: func(d *draft) { d.blocks[0].core = append(d.blocks[0].core, "", "  # shop") }},
		{name: "a frontend line is added", change: func(d *draft) { d.blocks[0].core = append(d.blocks[0].core, "http-request deny") }},

		{name: "a map used by map_str changes", want: true, change: func(d *draft) { d.files["maps/str.map"] = []string{"(", "b"} }},
		{name: "a map used by map_beg changes", want: true, change: func(d *draft) { d.files["maps/beg.map"] = nil }},
		{name: "a map with integer values changes", change: func(d *draft) { d.files["maps/int.map"] = []string{"a 2"} }},
		{name: "a map that an ACL also reads changes", change: func(d *draft) { d.files["maps/two.map"] = []string{"a c"} }},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			before := validDraft().output()
			next := validDraft()
			tc.change(&next)
			after := next.output()
			if got := Validation(before.plan, before.text, after.plan, after.text); got != tc.want {
				t.Errorf("inherits validation: %t, want %t for\n%s", got, tc.want, after.text)
			}
		})
	}
}

func TestValidation_RequiresEqualNonMapFiles(t *testing.T) {
	for _, kind := range []string{plan.FileCert, plan.FileCA, plan.FileCRTList, plan.FileGeneral} {
		before := validDraft().output()
		after := validDraft().output()
		before.plan.Files = append(before.plan.Files, plan.File{Path: "a", Kind: kind, Digest: "1", Size: 1})
		if Validation(before.plan, before.text, after.plan, after.text) || Validation(after.plan, after.text, before.plan, before.text) {
			t.Errorf("validation is inherited although a %s file was added or removed", kind)
		}
		after.plan.Files = append(after.plan.Files, plan.File{Path: "a", Kind: kind, Digest: "1", Size: 1})
		if !Validation(before.plan, before.text, after.plan, after.text) {
			t.Errorf("validation is not inherited although the %s file is unchanged", kind)
		}
		after.plan.Files[len(after.plan.Files)-1].Digest = "2"
		if Validation(before.plan, before.text, after.plan, after.text) {
			t.Errorf("validation is inherited although a %s file changed", kind)
		}
	}
}

func TestValidation_RequiresPlanToMatchText(t *testing.T) {
	before := validDraft().output()
	other := *before.plan
	other.SchemaVersion++
	cut := validDraft()
	cut.blocks[1].core = append(cut.blocks[1].core, "")
	unended := cut.output() // HAProxy treats a missing final newline as a truncated file
	unended.text = unended.text[:len(unended.text)-2]
	unended.plan.Sections[len(unended.plan.Sections)-1].Length -= 2
	zero := validDraft()
	zero.blocks[0].core = append(zero.blocks[0].core, "# \x00")
	for name, next := range map[string]draftOutput{
		"no final newline":               unended,
		"a NUL byte in a comment":        zero.output(),
		"no plan":                        {text: before.text},
		"a different schema version":     {plan: &other, text: before.text},
		"text after the last section":    {plan: before.plan, text: append(slices.Clone(before.text), "nonsense\n"...)},
		"text shorter than the sections": {plan: before.plan, text: before.text[:len(before.text)-1]},
	} {
		if Validation(before.plan, before.text, next.plan, next.text) || Validation(next.plan, next.text, before.plan, before.text) {
			t.Errorf("validation is inherited despite %s", name)
		}
	}
}
