package check

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// Lua runs during "haproxy -c", with the credentials of the controller or of the plugin's user.
func TestCheck_RunsLuaOnlyIfAllowed(t *testing.T) {
	for _, allow := range []bool{false, true} {
		marker := filepath.Join(t.TempDir(), "ran")
		checker := New(requires.HAProxy(t), "")
		checker.AllowUnsafe = allow
		got, err := checker.Check(t.Context(), output(listener+"global\n  lua-load files/x.lua\n", file("files/x.lua", `io.open("`+marker+`", "w")`)), Recovery)
		if _, statErr := os.Stat(marker); err != nil || got.Unsafe == allow || (statErr == nil) != allow {
			t.Errorf("AllowUnsafe %t: Check() = %+v, %v; marker: %v", allow, got, err, statErr)
		}
	}
}

// Without "default-path config", HAProxy resolves a relative path in its working directory.
func TestCheck_RelativePathReachesNoOtherFile(t *testing.T) {
	secret := filepath.Join(t.TempDir(), "token")
	if err := os.WriteFile(secret, []byte("Hunter2\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	configuration := "frontend f\n  bind :8080\n  acl a src -f " + strings.TrimPrefix(secret, "/") + "\n"
	got, err := New(requires.HAProxy(t), "").Check(t.Context(), output(configuration), NewOutput)
	if err != nil || got.Outcome != Refused || strings.Contains(got.Message, "Hunter2") {
		t.Errorf("Check() = %+v, %v; want a refusal that does not quote the file", got, err)
	}
}

func TestFindUnsafe_RejectsCodeAndOutsideFiles(t *testing.T) {
	for _, line := range []string{
		`lua-load files/x.lua`, `lua-load-per-thread x`, `lua-prepend-path x`, `ssl-engine x`, `ssl-provider x`, `ssl-passphrase-cmd x`,
		`filter opentracing config files/ot.cfg`, `setenv A b`, `no lua-load x`,
		`"lua"-'load' x`, `lua\x2dload x`, "\vlua-load\fx", `"${UNSET-lua-load}" x`, `"lua$UNSET-load" x`, `"$HAPROXY_LOCALPEER" x`,
		`"${.SECTION}" x`, `"${UNSET[*]}" lua-load x`, `ssl-engine\x00x y`,
		`acl a src -f /etc/passwd`, `acl a src -f ../x`, `acl a src -f maps/../../x`, `acl a src -f opt@/etc/passwd`, `acl a src -f \x2fetc/passwd`,
		`acl a str(\#) -f /etc/passwd`, `acl a src -f "${UNSET-/etc/passwd}"`,
		`errorfile 503 /etc/passwd`, `http-request return lf-file /etc/passwd`, `bind :1 ssl crt /etc/holdfast/tls`,
		`server s a:1 ca-file /etc/ssl/certs/../../passwd`, `server s a:1 ca-file /etc/ssl/certs2`, `crt-base /etc`, `load crt a key /k`,
		`log-format map(a,%[src,map_ip(/etc/passwd)]`, `log-format jwt_verify(%[src,map_ip(/etc/passwd)]`,
		`default-path origin /etc`, `default-path parent`, `server-state-file /x`, `backing-file /x`,
		`use_backend %[path,map_beg(/etc/passwd)]`, `use_backend "%[path,map('/etc/passwd',x)]"`, `acl a path,map(\'a)/../../x\') x`, `acl a var(x),jwt_verify(txn.alg,/k) 1`,
	} {
		if got, found := FindUnsafe(output("global\n  " + line + "\n")); !found || got.Line != 2 || got.Outcome != Refused {
			t.Errorf("FindUnsafe(%q) = %+v, %t; want a refusal of line 2", line, got, found)
		}
	}
}

func TestFindUnsafe_FollowsIncludedFiles(t *testing.T) {
	for _, tc := range []struct{ line, content string }{
		{"bind :1 ssl crt-list files/x", "/etc/holdfast/tls/tls.key"},
		{"bind :1 ssl crt-list ./files//x", "ssl/a.pem [alpn a#b ca-file /etc/passwd] a.example"},
		{"filter spoe engine e config files/x", "acl a src -f /etc/passwd"},
	} {
		if got, found := FindUnsafe(output(tc.line+"\n", file("files/x", tc.content))); !found || got.File != "files/x" || got.Line != 1 {
			t.Errorf("%s with %q: FindUnsafe() = %+v, %t; want a refusal of the file", tc.line, tc.content, got, found)
		}
	}
}

func TestFindUnsafe_AcceptsOrdinaryLines(t *testing.T) {
	for _, line := range []string{
		`# lua-load /x`, `maxconn 1 # -f /x`, `default-path config`, `acl a path_beg /etc /config /my-file /../x`, `http-request set-path /a`,
		`stats socket /run/x.sock`, `log /dev/log local0`, `acl a src -f files/a..b`, `use_backend %[path,map(maps/a.map,/default)]`,
		`server s a:1 ssl ca-file @system-ca`, `server s a:1 ssl ca-file /etc/ssl/certs/ca-certificates.crt`, `backend lua-load`,
		`bind "${POD_IP}:80"`, `log-format "$HAPROXY_HTTP_LOG_FMT %ID"`, `acl a path_reg ^/a\.b$ '$x' "\$"`, `tcp-check send a\x00b`,
	} {
		if got, found := FindUnsafe(output(line+"\n", file("files/page", "lua-load /x"))); found {
			t.Errorf("FindUnsafe(%q) = %+v", line, got)
		}
	}
}
