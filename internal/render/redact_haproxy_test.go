package render

import (
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/internal/haproxy/check"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

func TestRedactor_KeepsOnlyTemplateTextInHAProxyErrors(t *testing.T) {
	const (
		start = "global\n  default-path config\ndefaults\n  mode http\nfrontend f\n  bind :8080\n  "
		part  = `{{ http "d" | splitList ":" | last }}`
	)
	for line, want := range map[string]string{
		"timeout sever 5s": "'sever'",
		"http-request set-header Authorization Bearer " + part: "'[redacted]'",
		"http-request set-header A \"" + part:                  "[haproxy.cfg:7]",
		"acl a src " + part:                                    "'[redacted]'",
		"bind " + part:                                         "[haproxy.cfg:7]",
		"errorfile 503 /" + part:                               "only with --allow-unsafe-directives",
	} {
		r := mustCompile(t, templateOf(start+line+"\n", withHTTPResource("d")))
		output := mustRender(t, r, Snapshot{}.withDocuments(map[string]string{"d": "alice:Hunter2_pass"}), Options{})
		verdict, err := check.New(requires.HAProxy(t), "").Check(t.Context(), output.Output, check.NewOutput)
		got := r.Redactor(output.Output)(verdict.Message)
		t.Log(got)
		if err != nil || !strings.Contains(got, want) || strings.Contains(got, "Hunter2") {
			t.Errorf("%s: message %q, error %v; want %q and no secret", line, got, err, want)
		}
	}
}
