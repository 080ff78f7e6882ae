package main

import (
	"strings"
	"testing"
)

func TestPreview_JudgesListedPassthrough(t *testing.T) {
	const annotation = "ssl-passthrough: 'true'"
	passthrough := nginxIngress("a/a", "x.example/", annotation)
	flag := nginxController("--enable-ssl-passthrough")
	file := t.TempDir() + "/values.yaml"
	write(t, file, "spec: {ingress: {tenants: {passthroughNamespaces: [a]}}}")

	cases := []previewCase{
		{name: "flag", objects: passthrough + nginxIngress("a/b", "x.example/b") + flag, want: "0 a=works b=works"},
		{name: "no flag", objects: passthrough + nginxController("--v=2"), want: "1 a=differs Passthrough", text: "runs without"},
		{name: "wildcard", objects: nginxIngress("a/a", "*.example/", annotation) + flag, want: "0 a=works"},
		{
			name: "allow list", objects: nginxIngress("a/a", "x.example/", annotation, "allowlist-source-range: 10.0.0.0/8") + flag,
			want: "1 a=differs Passthrough", text: "also apply to its TLS connections",
		},
		{
			name: "protected path", objects: passthrough + nginxIngress("a/b", "x.example/b", "limit-rps: '1'") + flag,
			want: "1 a=differs AnnotationNotApplied b=works", text: "[a/a:ssl-passthrough]",
		},
	}
	for at := range cases {
		cases[at].flags = "--values " + file
	}

	runPreviewCases(t, cases)
}

func TestPreview_ListsPassthroughNamespacesOnlyWithFlag(t *testing.T) {
	objects := nginxIngress("a/a", "x.example/", "ssl-passthrough: 'true'") + nginxIngress("b/b", "y.example/")
	for controller, want := range map[string]bool{nginxController("--enable-ssl-passthrough"): true, nginxController("--v=2"): false, "": false} {
		_, values := previewValues(t, objects+controller, "tenants: {passthroughNamespaces: [z]}")
		if got := strings.Contains(strings.Join(strings.Fields(values), " "), "passthroughNamespaces: - a - z"); got != want {
			t.Errorf("the values add the namespace: %t, want %t:\n%s", got, want, values)
		}
	}
}
