//go:build integration

package gateway

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	root      = "../../../"
	outputDir = root + "_output/gateway-conformance/"
	class     = "holdfast"
	waitLimit = 5 * time.Minute
)

var (
	source = flag.String("gateway-api-source", "", "directory of the Gateway API's Go module, which has its examples")
	reuse  = flag.Bool("reuse", false, "use and keep the running cluster that HOLDFAST_DEVCLUSTER names")

	kube = owncluster.Kubectl
	must = owncluster.Must
)

// enterCluster gives the test a cluster of its own. The test must return if the result is false.
func enterCluster(t *testing.T) bool {
	t.Helper()
	return owncluster.Cluster{Target: "gateway-conformance", Reuse: *reuse}.Enter(t)
}

func installCRDs(t *testing.T) {
	t.Helper()
	kube(t, "apply", "--server-side", "-f", owncluster.Binary("definitions/gateway-api"))
	await(t, "condition=Established", "crd", "--all")
}

// await runs kubectl wait.
func await(t *testing.T, state string, args ...string) {
	t.Helper()
	kube(t, append([]string{"wait", "--for=" + state, "--timeout=" + waitLimit.String()}, args...)...)
}

// helm installs or upgrades the release of one small fleet. Each value is an argument of --set.
func helm(t *testing.T, fleet string, values ...string) error {
	args := []string{
		"upgrade", "--install", fleet, root + "charts/holdfast", "--namespace=holdfast-system", "--create-namespace",
		"--values=testdata/values.yaml", "--set=namespaces={" + fleet + "}",
		"--take-ownership", "--force-conflicts", // the cluster already has a PriorityClass
	}
	for _, value := range values {
		args = append(args, "--set="+value)
	}
	_, err := owncluster.Output(owncluster.Command(t.Context(), "helm", args...))
	return err
}

// saveLog writes the log of a fleet's controller to outputDir when the test ends.
func saveLog(t *testing.T, fleet string) {
	t.Helper()
	must(t, os.MkdirAll(outputDir, 0o755))
	t.Cleanup(func() {
		log := kube(t, "logs", "-n", fleet, "-l", "app.kubernetes.io/name=holdfast-controller", "--tail=-1")
		must(t, os.WriteFile(outputDir+t.Name()+"-"+fleet+".log", []byte(log), 0o600))
	})
}
