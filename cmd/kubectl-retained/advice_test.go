package main

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	rbacv1 "k8s.io/api/rbac/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/cli-runtime/pkg/genericiooptions"

	"github.com/holdfast-project/holdfast/internal/changelog/record"
	"github.com/holdfast-project/holdfast/internal/routes/rows"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// shellWords returns the arguments that a shell would pass for a line.
func shellWords(t *testing.T, line string) []string {
	t.Helper()
	out, err := exec.CommandContext(t.Context(), "sh", "-c", `printf '%s\n' `+line).Output()
	if err != nil {
		t.Fatalf("splitting %s: %v", line, err)
	}
	return strings.Split(strings.TrimSuffix(string(out), "\n"), "\n")
}

func TestAdvice_KeepsConnectionFlags(t *testing.T) {
	f := newSiteFleet(t)
	f.record(61, "edit", hosts("ledger.test"), "Ingress shop/ledger ann")
	kubeconfig := filepath.Join(t.TempDir(), "ann's $config")
	write(t, kubeconfig, fmt.Sprintf(`{current-context: staging, clusters: [{name: c, cluster: {server: %q}}],
  contexts: [{name: staging, context: {cluster: none}}, {name: production, context: {cluster: c}}]}`, f.url))
	flags := []string{"--kubeconfig", kubeconfig, "--context", "production", "--as", "ann"}

	for _, command := range []string{
		"pause" + unattended, "status", "rollback", "rollback " + f.Predecessor.Name + " --reopen" + unattended, "routes ledger.test", "history --site ledger.test",
	} {
		args := slices.Concat(strings.Fields("kubectl-retained "+command+" -n edge --token hunter2"), flags)
		_, out, errOut := runPlugin(t, "", args...)
		if !strings.Contains(out, "kubectl ") || strings.Contains(out+errOut, "hunter2") {
			t.Errorf("%s: want a command without the token:\n%s%s", command, out, errOut)
		}

		for line := range strings.Lines(out + errOut) {
			if _, suggested, found := strings.Cut(line, "kubectl "); found {
				if words := shellWords(t, suggested); !slices.Equal(words[max(0, len(words)-len(flags)):], flags) {
					t.Errorf("%s: the command lacks the connection flags: %s", command, line)
				}
			}
		}
	}

	f.rules = nil
	f.mayBeDenied = true
	f.expect("check --as ann", "--clusterrole=retained-viewer --user=NAME --server "+f.url, "!--as")
}

func TestRollback_PrintsCommandThatReopens(t *testing.T) {
	mapsWith := func(route, sources string) []checkpoint.Artifact {
		return []checkpoint.Artifact{
			clitest.Artifact(checkpoint.Map, "maps/prefix.map", route), clitest.Artifact(checkpoint.Map, "maps/exact.map", ""),
			clitest.Artifact(checkpoint.Map, rows.SettingsMap, ""), clitest.Artifact(checkpoint.Map, rows.SourcesMap, sources),
			clitest.Artifact(checkpoint.Map, "maps/hosts.map", "c.example not-found\n"),
		}
	}
	c := newOnCall(t)
	c.Fixture = clitest.WithFiles(t, mapsWith("c.example/ app|c|admin|web\n", ""),
		mapsWith("c.example/ app|c|admin|web|c/admin|,allowlist,\n", "c/admin|allow|4:00001010 pass\n"))
	rollback := "rollback " + c.Predecessor.Name + unattended
	c.expect(rollback+" --dry-run", "--yes also requires --reopen", "!error")

	code, _, errOut := runPlugin(t, "", strings.Fields("kubectl-retained "+rollback+" -n edge --server "+c.url)...)
	if code != exitError || !strings.Contains(errOut, "Ingress c/admin") || len(c.Template.Annotations) > 0 {
		t.Fatalf("got the exit code %d and the annotations %v, want a refusal: %s", code, c.Template.Annotations, errOut)
	}

	_, suggested, _ := strings.Cut(errOut, "kubectl retained ")
	suggested, _, _ = strings.Cut(suggested, "\n")
	if code, out, errOut := runPlugin(t, "", shellWords(t, "kubectl-retained "+suggested)...); code != 0 || len(c.Template.Annotations) == 0 {
		t.Errorf("%s: got the exit code %d, want a rollback:\n%s%s", suggested, code, out, errOut)
	}
}

func TestStatus_InterruptedWatchWithoutResultIsUnknown(t *testing.T) {
	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	silent := httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		interrupt()
		<-r.Context().Done()
	}))
	defer silent.Close()

	args := strings.Fields("kubectl-retained status --watch -n edge --server " + silent.URL)
	if code := run(ctx, args, genericiooptions.NewTestIOStreamsDiscard()); code != 2 {
		t.Errorf("got the exit code %d, want 2", code)
	}
}

func TestHistory_OfSiteLooksBeyondRecords(t *testing.T) {
	const (
		service = "kubectl describe service -n shop ledger"
		logs    = "kubectl logs -n edge -l app.kubernetes.io/name=holdfast-proxy -c haproxy"
	)
	f := newSiteFleet(t)
	f.expect("history --site ledger.test", "unknown when the site last changed", service, logs)

	f.record(60, "the template's edit", hosts(), "HAProxyTemplateConfig edge/web x")
	f.expect("history --site ledger.test", "unknown when", "whole fleet changed at 2025-03-01T13:00:00Z", service, logs, "!retained diff")
	f.expect("history --site never.test", "No Ingress or route has the name or host never.test", "unknown when", "!template's edit", "!kubectl")

	f.record(61, "edit", hosts("ledger.test"), "Ingress shop/ledger ann")
	f.expect("history --site ledger.test", "last changed at 2025-03-01T13:01:00Z", "retained diff", service, logs, "!whole fleet", "!during a pin")

	f.log.append(62, views.Change{Type: views.ChangeHealth, Condition: &views.ChangedCondition{Type: record.ConditionPinned, Status: metav1.ConditionTrue}})
	f.expect("history --site ledger.test", "still apply during a pin, but are not recorded", service)
	f.expect("pause --dry-run", "Edits of Services still apply")
}

func TestAdvice_OmitsForbiddenCommands(t *testing.T) {
	f := newSiteFleet(t)
	f.record(61, "edit", hosts("ledger.test"), "Ingress shop/ledger ann")
	f.rules = []rbacv1.PolicyRule{{APIGroups: []string{views.GroupName}, Resources: []string{"retainedcheckpoints", "deploymentintents"}, Verbs: []string{"list"}}}
	f.mayBeDenied = true

	f.expect("routes ledger.test", "An administrator can see what changed", "!kubectl")
	f.expect("history --site ledger.test", "An administrator can see the effect", "An administrator can see in the access log", "!kubectl")
}
