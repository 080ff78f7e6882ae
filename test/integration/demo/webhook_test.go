//go:build integration

package demo

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	networkingv1 "k8s.io/api/networking/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// team is a namespace, and the user who has only the role edit in it.
	team        = "it-team"
	nginxPrefix = "nginx.ingress.kubernetes.io/"
)

// gateFlags make "kubectl apply" ask the gate.
var gateFlags = []string{"--dry-run=server", "--field-manager=" + views.GateFieldManager}

// A busy machine can exceed the webhook's timeout, so each step that expects an answer is repeated until it gets one.
func TestWebhook_WarnsATeamAndNeverBlocksIt(t *testing.T) {
	effort.Require(t, effort.PullRequest)
	defer awaitRoutes(t, mustNewest(t).Status.Routes)
	kube(t, "create", "namespace", team)
	defer kube(t, "delete", "--wait=false", "namespace", team)
	defer kube(t, "-n", team, "delete", "ingress", "--all")
	kube(t, "-n", team, "create", "rolebinding", team, "--clusterrole=edit", "--user="+team)
	kube(t, "-n", team, "create", "service", "clusterip", "app", "--tcp=80")

	working := ingress("app", "app.team.example", "/")
	awaitGatePasses(t, working)
	awaitPluginSays(t, "the webhook for Ingresses answers")

	t.Run("kubectl", func(t *testing.T) { checkMistakesAreReported(t, "kubectl", applyAsTeam) })
	t.Run("Helm", func(t *testing.T) {
		if _, err := os.Stat(owncluster.Binary("helm")); err != nil {
			t.Skip("helm is not built; run make helm")
		}
		checkMistakesAreReported(t, "helm", installAsTeam)
	})
	t.Run("a tenant cannot call it", func(t *testing.T) {
		for _, path := range []string{views.WarnPath, views.GatePath} {
			if code, out := runAs(t, team, team, "create --raw "+path+" -f "+os.DevNull); code == 0 || !strings.Contains(out, "(Forbidden)") {
				t.Errorf("%s: exit code %d: %s", path, code, out)
			}
		}
	})
	t.Run("the API server hangs", checkWritesPassWhileFrozen)
	t.Run("the API server is down", checkOnlyGateFailsWhileDown)
	awaitGatePasses(t, working)
}

// mistake is an Ingress, and a part of what the webhook must say about it.
type mistake struct {
	ingress *networkingv1.Ingress
	want    string
}

// mistakesOf returns a working Ingress, an edit of it with a typo, and other faulty Ingresses. Their names contain tool.
func mistakesOf(tool string) (working *networkingv1.Ingress, _ []mistake) {
	named := func(name string) *networkingv1.Ingress {
		return ingress("app."+tool+"-"+name, name+"."+tool+".example", "/")
	}
	annotated := func(name, key, value string) *networkingv1.Ingress {
		i := named(name)
		i.Annotations = map[string]string{nginxPrefix + key: value}
		return i
	}

	taken := named("taken")
	taken.Spec.Rules[0].Host = "shop.example"
	class := named("class")
	class.Spec.IngressClassName = new("holdfats")
	return named("typo"), []mistake{
		{annotated("typo", "proxy-read-timeout", "6o"), "will be held"},
		{annotated("closed", "configuration-snippet", "sub_filter a b;"), "sub_filter"},
		{annotated("auth", "auth-url", "https://login.elsewhere.test/check"), "authURLs"},
		{taken, "belongs to another namespace"},
		{class, "does not exist"},
	}
}

// deployFunc writes Ingresses as the team, and returns all output.
type deployFunc func(t *testing.T, ingresses ...*networkingv1.Ingress) (string, error)

func checkMistakesAreReported(t *testing.T, tool string, deploy deployFunc) {
	working, mistakes := mistakesOf(tool)
	deployWorking := func() {
		if out, err := deploy(t, working); err != nil {
			t.Fatalf("deploying a working Ingress: %v: %s", err, out)
		}
	}
	deployWorking()

	// 1. The gate denies each mistake.
	for _, m := range mistakes {
		eventually(t, "the gate denies "+m.ingress.Name, func(context.Context) error {
			out, err := kubectlApply(t, gateFlags, m.ingress)
			if err == nil || !strings.Contains(out, "denied the request") {
				return fmt.Errorf("the gate did not deny it: %s", out)
			}
			return m.checkReported(out)
		})
	}

	// 2. A real write passes, with a warning for each.
	eventually(t, "each mistake gets a warning", func(context.Context) error {
		var all []*networkingv1.Ingress
		for _, m := range mistakes {
			all = append(all, withNewRevision(m.ingress))
		}

		out, err := deploy(t, all...)
		if err != nil {
			t.Fatalf("a real write failed: %v: %s", err, out)
		}

		t.Log("\n" + out)
		for _, m := range mistakes {
			err = errors.Join(err, m.checkReported(out))
		}
		if err != nil {
			deployWorking() // a hold is predicted only for an edit of the served revision
		}
		return err
	})
}

func (m mistake) checkReported(out string) error {
	for line := range strings.Lines(out) {
		if _, text, found := strings.Cut(line, "Ingress "+team+"/"+m.ingress.Name+": "); found && strings.Contains(text, m.want) {
			return nil
		}
	}
	return fmt.Errorf("want %q for %s in: %s", m.want, m.ingress.Name, out)
}

// withNewRevision returns a copy that differs from the stored Ingress, so that the webhook is called for it.
func withNewRevision(i *networkingv1.Ingress) *networkingv1.Ingress {
	i = i.DeepCopy()
	metav1.SetMetaDataAnnotation(&i.ObjectMeta, "example.com/revision", time.Now().Format(time.RFC3339Nano))
	return i
}

func checkWritesPassWhileFrozen(t *testing.T) {
	pod := kube(t, "-n", system, "get", "pods", "-l", "app.kubernetes.io/name=holdfast-apiserver", "-o", "jsonpath={.items[0].metadata.name}")
	server, err := owncluster.MainProcess(pod, "holdfast-apiserver")
	owncluster.Must(t, err)
	owncluster.Must(t, syscall.Kill(server.PID, syscall.SIGSTOP))
	defer func() { owncluster.Must(t, syscall.Kill(server.PID, syscall.SIGCONT)) }()

	checkWritesPass(t, "frozen")
}

func checkOnlyGateFailsWhileDown(t *testing.T) {
	defer awaitPluginSays(t, "the webhook for Ingresses answers")
	defer kube(t, "-n", system, "scale", "deployment/holdfast-apiserver", "--replicas=1")
	kube(t, "-n", system, "scale", "deployment/holdfast-apiserver", "--replicas=0")
	kube(t, "-n", system, "wait", "--for=delete", "--timeout=2m", "pods", "-l", "app.kubernetes.io/name=holdfast-apiserver")

	checkWritesPass(t, "down")
	out, err := kubectlApply(t, gateFlags, ingress("app.gated", "gated.team.example", "/"))
	if err == nil || !strings.Contains(out, `failed calling webhook "`+views.GateWebhook) {
		t.Errorf("the gate did not fail: %v: %s", err, out)
	}
}

// checkWritesPass sends the requests that resemble those for the gate.
func checkWritesPass(t *testing.T, name string) {
	i := ingress("app."+name, name+".team.example", "/")
	for _, flags := range [][]string{{"--dry-run=server"}, nil, {"--field-manager=" + views.GateFieldManager}} {
		started := time.Now()
		if out, err := kubectlApply(t, flags, withNewRevision(i)); err != nil {
			t.Errorf("kubectl apply %v: %v: %s", flags, err, out)
		}
		t.Logf("kubectl apply %v took %.1f s", flags, time.Since(started).Seconds())
	}
}

func awaitGatePasses(t *testing.T, i *networkingv1.Ingress) {
	t.Helper()
	eventually(t, "the gate passes a working Ingress", func(context.Context) error {
		if out, err := kubectlApply(t, gateFlags, i); err != nil || strings.Contains(out, "Warning") {
			return errors.Join(err, errors.New(out))
		}
		return nil
	})
}

func awaitPluginSays(t *testing.T, want string) {
	t.Helper()
	eventually(t, want, func(ctx context.Context) error {
		out, err := owncluster.Output(withKubeconfig(owncluster.Command(ctx, "kubectl-retained", "check", "-n", fleet)))
		if err == nil && !strings.Contains(out, want) {
			return errors.New(out)
		}
		return err
	})
}

func withKubeconfig(cmd *exec.Cmd) *exec.Cmd {
	cmd.Env = append(os.Environ(), "KUBECONFIG="+filepath.Join(owncluster.StateDir(), "kubeconfig"))
	return cmd
}

func manifestOf(t *testing.T, ingresses []*networkingv1.Ingress) (manifest []byte) {
	for _, i := range ingresses {
		text, err := json.Marshal(i)
		owncluster.Must(t, err)
		manifest = fmt.Appendf(manifest, "---\n%s\n", text)
	}
	return manifest
}

func kubectlApply(t *testing.T, flags []string, ingresses ...*networkingv1.Ingress) (string, error) {
	file := owncluster.TempFile(t, "ingresses.yaml", manifestOf(t, ingresses))
	args := append([]string{"apply", "--as=" + team, "-n", team, "--validate=false", "-f", file}, flags...)
	out, err := withKubeconfig(owncluster.Command(t.Context(), "kubectl", args...)).CombinedOutput()
	return string(out), err
}

func applyAsTeam(t *testing.T, ingresses ...*networkingv1.Ingress) (string, error) {
	return kubectlApply(t, nil, ingresses...)
}

func installAsTeam(t *testing.T, ingresses ...*networkingv1.Ingress) (string, error) {
	chart := t.TempDir()
	owncluster.Must(t, os.CopyFS(chart, fstest.MapFS{
		"Chart.yaml":               {Data: []byte("{apiVersion: v2, name: site, version: 1.0.0}")},
		"templates/ingresses.yaml": {Data: manifestOf(t, ingresses)},
	}))

	args := []string{"upgrade", "--install", "site", chart, "--kube-as-user=" + team, "-n", team, "--disable-openapi-validation"}
	out, err := withKubeconfig(owncluster.Command(t.Context(), "helm", args...)).CombinedOutput()
	return string(out), err
}
