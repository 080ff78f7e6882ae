package render

import (
	"encoding/pem"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/rendertest"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

// wantSuspects checks that HAProxy rejects the output because of file, and that Suspects returns
// want.
func wantSuspects(t *testing.T, r *Renderer, s Snapshot, out *checkpoint.Output, file string, line int, want ObjectRef) {
	t.Helper()
	dir := rendertest.WriteOutput(t, out)
	cmd := exec.CommandContext(t.Context(), requires.HAProxy(t), "-c", "-f", out.ConfigurationPath)
	cmd.Dir = dir
	cmd.Env = []string{"POD_IP=127.0.0.1"}
	output, err := cmd.CombinedOutput()
	if err == nil || !strings.Contains(string(output), file) {
		t.Fatalf("haproxy did not reject %s: %s", file, output)
	}
	if diff := cmp.Diff([]ObjectRef{want}, r.Suspects(s, out, file, line, Options{})); diff != "" {
		t.Errorf("Suspects() (-want +got):\n%s\n%s", diff, output)
	}
}

// Go accepts a chain with a truncated certificate, but HAProxy rejects it. See openshift/origin
// #16359, haproxy/haproxy #2152 and kubernetes/ingress-nginx #4811.
func TestSuspects_TracesCertificateToSecret(t *testing.T) {
	requires.HAProxy(t)
	certificate, key := rendertest.KeyPair(t, "a.example.org")
	other, otherKey := rendertest.KeyPair(t, "b.example.org")
	// Go parses only the first certificate, but HAProxy also parses the chain.
	issuer, _ := pem.Decode(certificate)
	issuer.Bytes = issuer.Bytes[:len(issuer.Bytes)/2]
	cut := slices.Concat(other, pem.EncodeToMemory(issuer))
	snapshot := Snapshot{"secrets": {Objects: []*unstructured.Unstructured{
		rendertest.TLSSecret("a", "good", certificate, key), rendertest.TLSSecret("b", "cut", append(cut, '\n'), otherKey),
	}}}
	r := mustCompile(t, templateOf(head+`defaults
  mode http
  timeout client 1s
  timeout server 1s
  timeout connect 1s
{{- range resources "secrets" }}{{ $_ := certificate (printf "%s.pem" .metadata.name) (printf "%s%s" (index .data "tls.crt" | b64dec) (index .data "tls.key" | b64dec)) }}{{ end }}
frontend f
  bind 127.0.0.1:1 ssl crt ssl/
`))
	out := mustRender(t, r, snapshot, Options{})
	wantSuspects(t, r, snapshot, out.Output, "ssl/cut.pem", 0, ObjectRef{Kind: "Secret", Namespace: "b", Name: "cut"})
}

func TestSuspects_TracesLineToDocument(t *testing.T) {
	requires.HAProxy(t)
	const frontend = head + "defaults\n  mode http\n  timeout client 1s\n  timeout server 1s\n  timeout connect 1s\nfrontend f\n  bind 127.0.0.1:1\n"
	tests := []struct {
		name, document string
		template       *v1alpha1.HAProxyTemplateConfig
		file           string
		line           int
	}{
		{
			"in a line of the configuration", "# ipv4 hash:net\n192.0.2.1\n",
			templateOf(frontend + `{{ range splitList "\n" (http "blocklist") }}{{ if . }}  http-request deny if { src {{ . }} }{{ "\n" }}{{ end }}{{ end }}`),
			"haproxy.cfg", 10,
		},
		{
			"in a line of a pattern file", "192.0.2.1\n<p>Sorry</p>\n",
			templateOf(frontend+"  http-request deny if { src -f {{ filePath \"denied\" }} }\n", generalFile("denied", `{{ http "blocklist" }}`)),
			"files/denied", 2,
		},
	}
	for _, tc := range tests {
		t.Run(tc.name, func(t *testing.T) {
			withHTTPResource("blocklist")(&tc.template.Spec)
			r := mustCompile(t, tc.template)
			snapshot := Snapshot{}.withDocuments(map[string]string{"blocklist": tc.document, "other": "198.51.100.7\n"})
			out := mustRender(t, r, snapshot, Options{})
			wantSuspects(t, r, snapshot, out.Output, tc.file, tc.line, ObjectRef{Kind: KindDocument, Name: "blocklist"})
		})
	}
}

func TestRender_MissingObjectBlamesNoBystander(t *testing.T) {
	r := mustCompile(t, templateOf(head+`{{ range resources "secrets" }}{{ $_ := required "no settings" (resource "secrets" .metadata.namespace "settings") }}{{ end }}`))
	certificate, key := rendertest.KeyPair(t, "a.example.org")
	_, err := r.Render(t.Context(), Snapshot{"secrets": {Objects: []*unstructured.Unstructured{
		rendertest.TLSSecret("a", "settings", certificate, key), rendertest.TLSSecret("b", "site", certificate, key),
	}}}, Options{})
	if want := "no settings (see Secret b/site)"; err == nil || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("Render() error = %v, want the suffix %q", err, want)
	}
}

// A Secret and a message that both repeat one letter must not take quadratic time.
func TestSubstringIndex_RepetitiveTextIsNotQuadratic(t *testing.T) {
	repeated := strings.Repeat("a", maxSuspectBytes)
	p := newSubstringIndex(repeated)
	found := make([]bool, maxSuspectBytes)
	// markMatches checks only the first offset to see whether a substring is already marked.
	p.markMatches(repeated, found)
	clear(found[1:])
	if p.markMatches(strings.Repeat("a", 1<<20), found); slices.Contains(found[1:], true) {
		t.Error("markMatches() marked the offsets of an already matched substring again")
	}
}
