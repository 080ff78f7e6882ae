package main

import (
	"fmt"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

func TestReport_NamesContextAndVersion(t *testing.T) {
	server := httptest.NewServer(clitest.New(t).WithAPI(t))
	defer server.Close()
	kubeconfig := t.TempDir() + "/config"
	write(t, kubeconfig, fmt.Sprintf(`{"current-context": "production", "clusters": [{"name": "c", "cluster": {"server": %q}}],
		"contexts": [{"name": "production", "context": {"cluster": "c"}}, {"name": "<staging>", "context": {"cluster": "c"}}]}`, server.URL))
	release, _, _ := strings.Cut(pluginVersion(), "+")
	for flags, want := range map[string]string{
		"":                       "context <code>production</code>",
		"--context <staging>":    "context <code>&lt;staging&gt;</code>",
		"--server " + server.URL: "a live cluster.",
	} {
		_, out, errOut := runPlugin(t, "", strings.Fields("kubectl-retained report -o - -n edge --kubeconfig "+kubeconfig+" "+flags)...)
		if !strings.Contains(out, want) || !strings.Contains(out, "Holdfast "+release) {
			t.Errorf("with the flags %q, the report lacks %q or the version: %s", flags, want, errOut)
		}
	}
}
