//go:build integration

package neighbors

import (
	"context"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	corev1client "k8s.io/client-go/kubernetes/typed/core/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	root = "../../../"

	// The namespaces of the API server, the fleet and the applications.
	system = "holdfast-system"
	edge   = "edge"
	web    = "web"
	// team has routes that attach to the Gateways in web.
	team = "team"

	template = "haproxytemplateconfig/edge"
	// typo is a patch of the template that HAProxy rejects, and noTypo reverts it.
	typo   = `{"spec": {"ingress": {"requestRules": "timeout sever 60s"}}}`
	noTypo = `{"spec": {"ingress": {"requestRules": null}}}`
)

var (
	certManagerSource = flag.String("cert-manager-source", "", "directory of cert-manager's Go module, which has its CRDs")
	flaggerSource     = flag.String("flagger-source", "", "directory of Flagger's Go module, which has its CRDs")
	waitLimit         = flag.Duration("wait", 5*time.Minute, "timeout for each change to take effect")
	reuse             = flag.Bool("reuse", false, "use and keep the running cluster that HOLDFAST_DEVCLUSTER names")
)

type object = map[string]any

// cluster reads the objects that the tests poll.
type cluster struct{ corev1client.CoreV1Interface }

func TestMain(m *testing.M) {
	flag.Parse()
	os.Exit(owncluster.Cluster{Target: "test-neighbors", Reuse: *reuse}.Main(m.Run))
}

func TestNeighbors(t *testing.T) {
	c := cluster{corev1client.NewForConfigOrDie(owncluster.Config(t))}
	kube(t, "apply", "--server-side", "-f", strings.Join(owncluster.ThirdPartyCRDs(t), ","))
	kube(t, "apply", "--server-side", "-f", filepath.Join(*certManagerSource, "deploy/crds"))
	kube(t, "apply", "--server-side", "-f", filepath.Join(*flaggerSource, "artifacts/flagger/crd.yaml"))
	kube(t, "apply", "--server-side", "-f", owncluster.Binary("definitions/gateway-api"))
	await(t, "", "condition=Established", "crd", "--all")
	start(t, owncluster.Binary("certmanager"), "controllers", nameserver)
	kube(t, "apply", "-k", root+"manifests/overlays/demo/web")
	kube(t, "apply", "-k", root+"manifests/overlays/demo/blocklist")
	kube(t, "apply", "-f", "testdata/fixtures.yaml")
	owncluster.Run(t, "helm", "upgrade", "--install", "holdfast", root+"charts/holdfast", "--namespace", system, "--create-namespace",
		"--values=testdata/values.yaml", "--take-ownership", "--force-conflicts", "--wait") // the cluster already has the CRDs and a PriorityClass
	await(t, "", "condition=Available", apiService)
	await(t, edge, "condition=Ready", "deploymentintent/edge")

	t.Run("InternalCertificates", c.testInternalCertificates)
	t.Run("ACME", c.testACME)
	t.Run("Flagger", c.testFlagger)
	t.Run("Prometheus", c.testPrometheus)
}

var (
	kube = owncluster.Kubectl
	must = owncluster.Must
)

// await runs kubectl wait.
func await(t *testing.T, namespace, state string, objects ...string) {
	t.Helper()
	kube(t, append([]string{"wait", "--namespace=" + namespace, "--for=" + state, "--timeout=" + waitLimit.String()}, objects...)...)
}

// apply applies files, and deletes their objects when the test ends. If namespace is empty, the objects name their own.
func apply(t *testing.T, namespace string, files ...string) {
	t.Helper()
	list := strings.Join(files, ",")
	kube(t, "apply", "--namespace="+namespace, "-f", list)
	t.Cleanup(func() { kube(t, "delete", "--namespace="+namespace, "--ignore-not-found", "-f", list) })
}

// patchTemplate applies a merge patch, and another when the test ends.
func patchTemplate(t *testing.T, patch, undo string) {
	t.Helper()
	kube(t, "-n", edge, "patch", template, "--type=merge", "-p", patch)
	t.Cleanup(func() { kube(t, "-n", edge, "patch", template, "--type=merge", "-p", undo) })
}

// start runs a server until the test ends. Its output goes to _output/neighbors.
func start(t *testing.T, command string, args ...string) {
	t.Helper()
	const logs = "_output/neighbors/"
	name := logs + filepath.Base(command) + ".log"
	must(t, os.MkdirAll(root+logs, 0o755))
	log, err := os.Create(root + name)
	must(t, err)
	defer log.Close()
	cmd := exec.Command(command, args...)
	cmd.Stdout = log
	cmd.Stderr = log
	must(t, cmd.Start())
	t.Cleanup(func() {
		_ = cmd.Process.Signal(syscall.SIGKILL) // it may have exited
		if err := cmd.Wait(); t.Failed() {
			t.Logf("see %s (%v)", name, err)
		}
	})
}

func jsonFile(t *testing.T, value any) string {
	t.Helper()
	content, err := json.Marshal(value)
	must(t, err)
	return owncluster.TempFile(t, "file", content)
}

func (c cluster) secret(t *testing.T, namespace, name string) map[string][]byte {
	t.Helper()
	secret, err := c.Secrets(namespace).Get(t.Context(), name, metav1.GetOptions{})
	must(t, err)
	return secret.Data
}

// read decodes a custom resource.
func (c cluster) read(ctx context.Context, into any, path ...string) error {
	body, err := c.RESTClient().Get().AbsPath(path...).DoRaw(ctx)
	if err != nil {
		return err
	}
	return json.Unmarshal(body, into)
}

// podIPs returns the addresses of a component's running pods. There must be at least one.
func (c cluster) podIPs(t *testing.T, component string) []string {
	t.Helper()
	pods, err := owncluster.ListPods(t.Context(), c, "", "app.kubernetes.io/name="+component)
	must(t, err)
	var ips []string
	for _, pod := range pods {
		if pod.DeletionTimestamp == nil && pod.Status.Phase == corev1.PodRunning {
			ips = append(ips, pod.Status.PodIP)
		}
	}
	if len(ips) == 0 {
		t.Fatalf("no pod of %s is running", component)
	}
	return ips
}
