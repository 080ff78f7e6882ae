package render

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

func generalFile(name, text string) func(*v1alpha1.HAProxyTemplateConfigSpec) {
	return func(s *v1alpha1.HAProxyTemplateConfigSpec) { put(&s.Files, name, text) }
}

// longPaths returns two Ingresses, one of which has a path of the given length.
func longPaths(t *testing.T, length int) Snapshot {
	t.Helper()
	ingress := func(name, path string) *unstructured.Unstructured {
		return object(t, "{apiVersion: networking.k8s.io/v1, kind: Ingress, metadata: {name: "+name+", namespace: shop}, path: "+path+"}")
	}
	return Snapshot{"ingresses": {Objects: []*unstructured.Unstructured{ingress("fine", "/short"), ingress("long", "/"+strings.Repeat("x", length-1))}}}
}

const pathLines = "{{ range resources \"ingresses\" }}{{ .path }}\n{{ end }}"

// Regression test for haproxy/haproxy #1530.
func TestRender_OverlongLineNamesObject(t *testing.T) {
	tests := []struct {
		name     string
		file     string
		template *v1alpha1.HAProxyTemplateConfig
	}{
		{"a map", "maps/m.map", templateOf(head, mapFile("m.map", pathLines))},
		{"an ACL pattern file", "files/a.acl", templateOf(head+"frontend f\n  http-request deny if { path -i -f {{ filePath \"a.acl\" }} }\n", generalFile("a.acl", pathLines))},
		{"a crt-list", "files/c.list", templateOf(head+"frontend f\n  bind :1 ssl crt-list \"{{ filePath \"c.list\" }}\"\n", generalFile("c.list", pathLines))},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			if _, err := renderOnce(t, tc.template, longPaths(t, 16382)); err != nil {
				t.Errorf("a line of the maximum length was rejected: %v", err)
			}
			_, err := renderOnce(t, tc.template, longPaths(t, 16383))
			var got *Error
			if !errors.As(err, &got) {
				t.Fatalf("Render() error = %v, want an *Error", err)
			}
			want := &Error{Reason: ReasonTooLarge, Template: tc.file, Output: true, Line: 2, Objects: []ObjectRef{{Kind: "Ingress", Namespace: "shop", Name: "long"}}}
			if diff := cmp.Diff(want, got, cmpopts.IgnoreFields(Error{}, "Err", "Value"), cmpopts.IgnoreUnexported(Error{})); diff != "" {
				t.Errorf("Render() error (-want +got):\n%s", diff)
			}
			if want := "the line has 16383 bytes, which exceeds HAProxy's limit of 16382"; got.Err.Error() != want {
				t.Errorf("Render() error = %v, want %s", got.Err, want)
			}
		})
	}
	if _, err := renderOnce(t, templateOf(head, generalFile("503.http", pathLines)), longPaths(t, 20000)); err != nil {
		t.Errorf("a long line in a file that is not a list was rejected: %v", err)
	}
}

// HAProxy parses the remainder of an overlong line as a new entry. In an IP map, that entry is
// invalid, so the check fails.
func TestMaxLineBytes_MatchesHAProxy(t *testing.T) {
	binary := requires.HAProxy(t)
	for length, accepted := range map[int]bool{maxLineBytes: true, maxLineBytes + 2: false} {
		dir := t.TempDir()
		row := "192.0.2.1 " + strings.Repeat("x", length-len("192.0.2.1 "))
		configuration := "defaults\n mode http\n timeout client 1s\n timeout server 1s\n timeout connect 1s\nfrontend f\n bind 127.0.0.1:1\n" +
			" http-request set-var(txn.a) src,map_ip(" + filepath.Join(dir, "m.map") + ")\n"
		for name, text := range map[string]string{"m.map": row + "\n", "haproxy.cfg": configuration} {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				t.Fatal(err)
			}
		}
		output, err := exec.CommandContext(t.Context(), binary, "-c", "-f", filepath.Join(dir, "haproxy.cfg")).CombinedOutput()
		if (err == nil) != accepted {
			t.Errorf("line of %d bytes: error = %v, want accepted = %v\n%.300s", length, err, accepted, output)
		}
	}
}

func TestRender_OverlongFileNameNamesObject(t *testing.T) {
	certificate, key := rendertest.KeyPair(t, "a.example.org")
	snapshot := Snapshot{"secrets": {Objects: []*unstructured.Unstructured{rendertest.TLSSecret("shop", strings.Repeat("n", 250), certificate, key)}}}
	_, err := renderOnce(t, templateOf(head+`{{ range resources "secrets" }}{{ $_ := certificate (printf "%s_%s.pem" .metadata.namespace .metadata.name) (b64dec (index .data "tls.crt")) }}{{ end }}`), snapshot)
	var got *Error
	if !errors.As(err, &got) || got.Reason != ReasonRenderFailed || !strings.HasSuffix(got.Err.Error(), "file name has 263 bytes, the limit is 255") {
		t.Fatalf("Render() error = %v", err)
	}
	if diff := cmp.Diff([]ObjectRef{{Kind: "Secret", Namespace: "shop", Name: strings.Repeat("n", 250)}}, got.Objects); diff != "" {
		t.Errorf("objects (-want +got):\n%s", diff)
	}
}

func TestAddresses_ParsesBlocklists(t *testing.T) {
	r := mustCompile(t, templateOf(head+"{{ range addresses \"blocklist\" }}# {{ . }}\n{{ end }}", withHTTPResource("blocklist")))
	tests := []struct{ name, text, want, err string }{
		{"comments, blank lines and CRLF", "#\n# ipv4 hash:net\n#\n\n192.0.2.0/24 ; SBL1\r\n2001:db8::1\n", "# 192.0.2.0/24\n# 2001:db8::1\n", ""},
		{"byte order mark", "\ufeff192.0.2.1\r\n", "# 192.0.2.1\n", ""},
		{"empty document", "", "", ""},
		{
			"an IPv6 network that matches every IPv4 client", "2001:db8::/32\n::/8\n", "",
			`haproxyConfig: line 3: at <addresses "blocklist">: error calling addresses: httpResource "blocklist": line 2: the network matches all addresses or all IPv4 addresses; use a narrower one (see httpResource blocklist)`,
		},
		{
			"a /0 typo that would match every client", "192.0.2.1\n192.0.2.0/0\n", "",
			`haproxyConfig: line 3: at <addresses "blocklist">: error calling addresses: httpResource "blocklist": line 2: the network matches all addresses or all IPv4 addresses; use a narrower one (see httpResource blocklist)`,
		},
		{
			"an HTML error page", "192.0.2.1\n<html>Sorry</html>\n", "",
			`haproxyConfig: line 3: at <addresses "blocklist">: error calling addresses: httpResource "blocklist": line 2: expected an IP address or a CIDR such as 192.0.2.0/24 (see httpResource blocklist)`,
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			out, err := r.Render(t.Context(), Snapshot{}.withDocuments(map[string]string{"blocklist": tc.text}), Options{})
			got := ""
			problem := ""
			if err != nil {
				problem = err.Error()
			} else {
				got = strings.TrimPrefix(string(out.Configuration), head)
			}
			if diff := cmp.Diff([]string{tc.want, tc.err}, []string{got, problem}); diff != "" {
				t.Errorf("Render() (-want +got):\n%s", diff)
			}
		})
	}
}

func TestRender_RedactsDocumentsInErrors(t *testing.T) {
	r := mustCompile(t, templateOf(head+`{{ fail (printf "cannot use %s" (http "d")) }}`, withHTTPResource("d")))
	_, err := r.Render(t.Context(), Snapshot{}.withDocuments(map[string]string{"d": "AccessKeyId: ASIA5EXAMPLE"}), Options{})
	want := `haproxyConfig: line 3: at <fail (printf "cannot use %s" (http "d"))>: error calling fail: cannot use [redacted]: [redacted] (see httpResource d)`
	if diff := cmp.Diff(want, fmt.Sprint(err)); diff != "" {
		t.Errorf("Render() error (-want +got):\n%s", diff)
	}
}

func TestIsPlainText_AcceptsOnlyValidText(t *testing.T) {
	const length = 18
	for c := range 256 {
		for _, filler := range []string{" ", "~"} {
			for at := range length {
				text := strings.Repeat(filler, at) + string([]byte{byte(c)}) + strings.Repeat(filler, length-at-1)
				want := c != '\r' && validateLines("", []byte(text), validateText) == nil
				if got := isPlainText([]byte(text)); got != want {
					t.Fatalf("isPlainText(%q) = %t, want %t", text, got, want)
				}
			}
		}
	}
}

// A renderer skips checks and parsing for text that its previous output had. That must not change any result.
func TestRender_EditedTextHasTheResultOfANewRenderer(t *testing.T) {
	const value = `{{ range resources "ingresses" }}{{ .%s }}{{ end }}`
	template := templateOf(head+"frontend f\n"+fmt.Sprintf(value, "rules"), mapFile("m.map", fmt.Sprintf(value, "rows")))
	used, err := Compile(template)
	if err != nil {
		t.Fatal(err)
	}

	unused := *used
	describe := func(r *Renderer, s Snapshot) string {
		out, err := r.Render(t.Context(), s, Options{})
		if err != nil {
			return err.Error()
		}
		return string(out.PlanJSON)
	}

	// Some pieces make the preceding text invalid, such as "S" after the name of an allowed variable.
	pieces := []string{"\n", "\n", ` log "$POD_IP`, ` log "$POD_IP`, "S", " setenv", " a b", " /var/lib/holdfas", "t", "\u00e9", noValue, "\x01"}
	random := rand.New(rand.NewPCG(1, 2))
	valid := map[string]string{"rules": "", "rows": ""}
	for step := range 1000 {
		texts := maps.Clone(valid)
		field := []string{"rules", "rows"}[random.IntN(2)]
		kept := max(0, len(texts[field])-random.IntN(2)*random.IntN(20))
		texts[field] = texts[field][:kept] + pieces[random.IntN(len(pieces))] + pieces[random.IntN(len(pieces))]
		ingress := &unstructured.Unstructured{Object: map[string]any{"rules": texts["rules"], "rows": texts["rows"]}}
		s := Snapshot{"ingresses": {Objects: []*unstructured.Unstructured{ingress}}}

		want := describe(new(unused), s)
		if diff := cmp.Diff(want, describe(used, s)); diff != "" {
			t.Fatalf("step %d, %q (-new renderer +used renderer):\n%s", step, texts, diff)
		}
		if strings.HasPrefix(want, "{") {
			valid = texts
		}
	}
}
