//go:build integration

package outages

import (
	"flag"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

var (
	mode        = flag.String("mode", "outages", "the tests to run; the package comment lists the modes")
	kubeContext = flag.String("context", "", "kubeconfig context of a cluster that runs the demo, or that -chart is installed in; by default, the tests start their own cluster")
	chart       = flag.String("chart", "", "packaged chart to install in the cluster of -context; see make e2e")
	nextChart   = flag.String("next-chart", "", "packaged chart of a later release, to which the tests upgrade -chart")
	oldChart    = flag.String("old-chart", "", "packaged chart of the previous release, which the tests upgrade to -chart; see make e2e-upgrade")
	helm3       = flag.String("helm3", "", "path of a Helm 3 binary")
	nodeScript  = flag.String("nodes", "", "script that created the nodes of -context, such as hack/e2e/nodes.sh; without it, no node is drained or stopped")
	credentials = flag.String("pull-credentials", "", "Docker config.json with which the nodes pull the images of -chart")
	waitLimit   = flag.Duration("wait", 45*time.Second, "timeout for each change to take effect")
	upgradeFrom = flag.String("upgrade-from", "", "checkout of the previous release; see make test-upgrade")
)

// hasRunScenario is true once a scenario has started. A run that selects none fails.
var hasRunScenario bool

// requireMode skips the test unless -mode selects it. Each mode gets a new cluster, because its tests install Holdfast.
func requireMode(t *testing.T, name string) {
	t.Helper()
	if *mode != name {
		t.Skip("runs with -mode=" + name)
	}
}

// requireOwnCluster skips the test in an existing cluster, whose pods cannot reach this process or run other builds.
func requireOwnCluster(t *testing.T) {
	t.Helper()
	if *kubeContext != "" {
		t.Skip("does not run with CONTEXT")
	}
}

func TestMain(m *testing.M) {
	run := func() int {
		code := m.Run()
		if code == 0 && !hasRunScenario {
			fmt.Fprintf(os.Stderr, "no scenario has run with -mode=%s; check RUN, LEVEL, and the modes in test/integration/outages/doc.go\n", *mode)
			return 1
		}
		return code
	}

	flag.Parse()
	if *kubeContext != "" {
		os.Exit(run())
	}
	os.Exit(owncluster.Cluster{Target: "outages", Namespaces: []string{fleetNamespace}}.Main(run))
}
