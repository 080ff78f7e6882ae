package runtimeapi

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

func TestExcessDraining_SparesSmallerOwners(t *testing.T) {
	objects := map[string]DrainingObject{}
	for i, name := range []string{"quiet_a/s", "quiet_a", "busy_a/s", "busy_b/s", "busy_c/s", "busy_d/s"} {
		objects[name] = DrainingObject{Since: time.Unix(int64(i), 0), busy: true}
	}
	objects["busy_e/untried"] = DrainingObject{}
	if diff := cmp.Diff([]string{"busy_b/s", "busy_a/s"}, excessDraining(objects, 3)); diff != "" {
		t.Errorf("servers to close (-want +got):\n%s", diff)
	}
}

// Limiting the work to the changed backends must not miss one.
func FuzzChangedBackends(f *testing.F) {
	lines := []string{"server s 10.0.0.1:1", "server t 10.0.0.2:1", "default-server ssl", "defaults d", "server-template x 1 a:1", "#"}
	config := func(choices []byte) string {
		text := "global\n"
		for i, c := range choices {
			text += fmt.Sprintf("backend b%d\n  %s\n  %s\n", i, lines[int(c)%len(lines)], lines[int(c/8)%len(lines)])
		}
		return text
	}
	f.Add([]byte{0, 1, 2, 3}, []byte{0, 9, 2, 3})
	f.Add([]byte{0, 3, 2}, []byte{1, 3, 16, 4})
	f.Fuzz(func(t *testing.T, from, to []byte) {
		changed := DifferingBackends(config(from), config(to))
		describe := func(c *backendConfig, name string) string {
			return fmt.Sprint(c.servers[name], c.hasTemplate[name], c.defaults[name], c.lateDefaults[name])
		}
		before := parseServers(config(from))
		after := parseServers(config(to))
		for name := range after.servers {
			if !changed.Has(name) && describe(before, name) != describe(after, name) {
				t.Errorf("backend %s is %s, want %s", name, describe(before, name), describe(after, name))
			}
		}
	})
}

func TestInheritedKeywords(t *testing.T) {
	const server = " server s 10.0.0.1:1\n"
	for _, tc := range []struct {
		name, config, want string
		reload             bool
	}{
		{name: "no defaults", config: "backend b\n" + server},
		{name: "defaults of another backend", config: "backend a\n default-server check\n" + server + "backend b\n" + server},
		{name: "two lines", config: "backend a\n" + server + "backend b\n default-server ssl\n\tdefault-server  verify none\n" + server, want: " ssl verify none"},
		{name: "line after a server", config: "backend b\n" + server + " default-server ssl verify none\n", reload: true},
		{name: "defaults section", config: "defaults\n default-server ssl verify none\nbackend b\n" + server, reload: true},
		{name: "defaults section and own line", config: "defaults\n default-server ssl verify none\nbackend b\n default-server proto h2\n", reload: true},
		{name: "other keyword on an earlier line", config: "backend b\n default-server crt c.pem\n default-server ssl verify none\n", reload: true},
		{name: "comment", config: "backend b\n default-server proto h2 # ssl\n", want: " proto h2"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			got, ok := parseServers(tc.config).inheritedKeywords("b")
			if ok == tc.reload || ok && got != tc.want {
				t.Errorf("inheritedKeywords() = %q, %t, want %q, %t", got, ok, tc.want, !tc.reload)
			}
		})
	}
}
