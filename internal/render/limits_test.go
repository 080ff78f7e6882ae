package render

import (
	"errors"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

func TestRender_LongKeyOfTreeNamesObject(t *testing.T) {
	const file, inline = `{{ filePath "a" }}`, `{{ range resources "ingresses" }}{{ .path }} {{ end }}`
	for _, tc := range []struct {
		rule      string
		isRefused bool
	}{
		{"use_backend %[path,map_beg(" + file + ")]", true},
		{"use_backend %[path,lower,map(" + file + ",none)]", true},
		{`http-request set-var(txn.a) "path,map_str_int('` + file + `')"`, true},
		{"acl a path_beg -f " + file, true},
		{"acl a path -u 1 -m beg -f " + file + " -i", true},
		{"http-request deny if { path_reg x } { base -f " + file + " }", true},
		{"http-request deny if !{ path -m beg -f " + file + " }", true},
		{"http-request deny unless !!{ path_beg " + inline + "}", true},
		{"acl a path_beg -f opt@./files//a", true},
		{"use_backend %[path,map_beg(files/./a)]", true},
		{"acl a path_beg " + inline, true},
		{"http-request deny if { path -m beg -- " + inline + "}", true},
		{"use_backend %[path,map_reg(" + file + ")]", false},
		{"use_backend %[path,map_sub(" + file + "),map_beg(other)]", false},
		{"acl a path_beg -i -f " + file, false},
		{"acl a hdr_sub(a) -f " + file, false},
		{"acl a path -m reg " + inline, false},
		{"# acl a path -f " + file, false},
		{"http-request return file " + file + " if { path /a }", false},
	} {
		t.Run(tc.rule, func(t *testing.T) {
			template := templateOf(head+"frontend f\n  "+tc.rule+"\n", generalFile("a", pathLines))
			if _, err := renderOnce(t, template, longPaths(t, 2047)); err != nil {
				t.Errorf("a key of the maximum length was rejected: %v", err)
			}

			_, err := renderOnce(t, template, longPaths(t, 2048))
			if !tc.isRefused {
				if err != nil {
					t.Errorf("Render() error = %v, but the text is in no tree", err)
				}
				return
			}

			got, _ := errors.AsType[*Error](err)
			if got == nil || got.Reason != ReasonTooLarge {
				t.Fatalf("Render() error = %v, want the reason %s", err, ReasonTooLarge)
			}
			if diff := cmp.Diff([]ObjectRef{{Kind: "Ingress", Namespace: "shop", Name: "long"}}, got.Objects); diff != "" {
				t.Errorf("objects (-want +got):\n%s", diff)
			}
		})
	}
}

func TestRender_LongKeyIsFoundThroughOtherFiles(t *testing.T) {
	const spoe, keys = `filter spoe config {{ filePath "z" }}`, `{{ filePath "a" }}`
	for _, tc := range []struct {
		name, rule, other string
		isRefused         bool
	}{
		{"an ACL of an SPOE file", spoe, "event on-frontend-http-request if !{ path_beg -f " + keys + " }", true},
		{"an inline key of an SPOE file", spoe, `acl a path_beg {{ range resources "ingresses" }}{{ .path }} {{ end }}`, true},
		{"a log format", `http-request return lf-file {{ filePath "z" }}`, `<a href="#top">#1 %[path,map_beg(` + keys + ")]", true},
		{"a certificate file", `acl a path_beg -f {{ certPath "tokens" }}`, "", true},
		{"a page", `http-request return file {{ filePath "z" }}`, "%[path,map_beg(" + keys + ")]", false},
	} {
		t.Run(tc.name, func(t *testing.T) {
			template := templateOf(head+"frontend f\n  "+tc.rule+"\n", generalFile("a", pathLines), generalFile("z", tc.other),
				func(s *v1alpha1.HAProxyTemplateConfigSpec) { put(&s.SSLCertificates, "tokens", pathLines) })
			if _, err := renderOnce(t, template, longPaths(t, 100)); err != nil {
				t.Fatalf("a short key was rejected: %v", err)
			}

			_, err := renderOnce(t, template, longPaths(t, 8192))
			got, _ := errors.AsType[*Error](err)
			if isRefused := got != nil && got.Reason == ReasonTooLarge; isRefused != tc.isRefused || err != nil && !isRefused {
				t.Fatalf("Render() error = %v, want %s: %t", err, ReasonTooLarge, tc.isRefused)
			}
			if got != nil && strings.Contains(got.Template, "tokens") && got.Value != "" {
				t.Error("the error quotes a certificate file")
			}
		})
	}
}

func TestRender_LongValueIsNoKey(t *testing.T) {
	template := templateOf(head+"frontend f\n  use_backend %[path,map_beg({{ mapPath \"m.map\" }})]\n",
		mapFile("m.map", "{{ range resources \"ingresses\" }}{{ .metadata.name }}\t{{ .path }}\n#{{ .path }}\n{{ end }}"))
	if _, err := renderOnce(t, template, longPaths(t, 9000)); err != nil {
		t.Error(err)
	}
}

func TestRender_UnchangedMapIsCheckedForItsNewUse(t *testing.T) {
	template := templateOf(head+"frontend f\n  use_backend %[path,map_{{ if resources \"ingresses\" }}beg{{ else }}reg{{ end }}({{ mapPath \"m.map\" }})]\n",
		mapFile("m.map", strings.Repeat("/short a\n", 300)+strings.Repeat("x", 2048)+" a\n"))
	r, err := Compile(template)
	if err != nil {
		t.Fatal(err)
	}

	if _, err := r.Render(t.Context(), Snapshot{"ingresses": {}}, Options{}); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Render(t.Context(), longPaths(t, 10), Options{}); err == nil {
		t.Error("a long key was accepted when its map became a tree")
	}
}
