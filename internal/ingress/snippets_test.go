package ingress

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestSnippets_AnythingElseClosesRoute(t *testing.T) {
	for _, snippet := range []string{
		"deny all;", "add_header A b; return 403;", "if ($a) { add_header A b; }", "add_header A;", "add_header A b never;", "more_set_headers;",
		`add_header A "b\r\nC: d";`, "add_header A \"b\nC: d\";", "add_header A \"b\x00\";", `add_header "A: b" c;`, "add_header :status 200;",
		`more_set_headers -s 404 "A: b";`, `more_clear_headers "X-*";`, "add_header Content-Length 0;", "proxy_hide_header transfer_encoding;",
		"proxy_set_header Host y.example;", "proxy_set_header Upgrade h2c;", "proxy_set_header Connection X-Real-IP;", `proxy_set_header CDN-Loop "";`,
		"proxy_set_header X-Forwarded-For 10.0.0.1;", "more_set_input_headers 'X-Holdfast-Handover: 1';", "add_header A $hunter2;", "add_header A x$host;", "add_header A $$host;",
		strings.Repeat("add_header A b;", maxEditedHeaders+1), "add_header A " + strings.Repeat("b", maxEditedHeaderBytes) + ";",
	} {
		in := inputOf(t, "1 a/a x.example/")
		in.Ingresses[0].Annotations = map[string]string{ingressNginx + "configuration-snippet": snippet}
		if r := decide(t, in, Options{}); len(closedRoutes(r)) != 1 || strings.Contains(fmt.Sprint(r.Problems), "hunter2") {
			t.Errorf("%.60q: result = %s with %v, want a closed route and no quotation", snippet, summary(r), r.Problems)
		}
	}
}

func TestSnippets_OtherServerSnippetsCloseHost(t *testing.T) {
	both := []string{"x.example/", "x.example/b/"}
	for snippet, want := range map[string][]string{"add_header A b;": nil, "deny all;": both, "more_clear_input_headers X-User;": both} {
		in := inputOf(t, "1 a/a x.example/; 2 a/b x.example/b")
		in.Ingresses[1].Annotations = annotationsOf("server-snippet=" + snippet)
		if diff := cmp.Diff(want, closedRoutes(decide(t, in, Options{}))); diff != "" {
			t.Errorf("%s: closed routes (-want +got):\n%s", snippet, diff)
		}
	}
}

func FuzzSnippets(f *testing.F) {
	f.Add(`more_set_headers "A: b" 'C: $host'; # c` + "\nproxy_set_header D ${namespace};")
	f.Fuzz(func(t *testing.T, text string) {
		var e headerEdits
		if e.parse(text, false) != nil {
			return
		}
		if row, _ := e.encode(nil); row != "" && (strings.Count(row, "|") != 8 || strings.ContainsAny(row, "; \r\n")) {
			t.Errorf("row = %q, want nine fields without separators", row)
		}
	})
}
