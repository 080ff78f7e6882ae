//go:build integration

package outages

import (
	"flag"
	"os"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

var (
	kubeContext = flag.String("context", "", "kubeconfig context of a cluster that runs the demo, or that -chart is installed in; by default, the tests start their own cluster")
	chart       = flag.String("chart", "", "packaged chart to install in the cluster of -context; see make e2e")
	nextChart   = flag.String("next-chart", "", "packaged chart of a later release, to which the tests upgrade -chart")
	oldChart    = flag.String("old-chart", "", "packaged chart of the previous release, which the tests upgrade to -chart; see make e2e-upgrade")
	helm3       = flag.String("helm3", "", "path of a Helm 3 binary")
	nodeScript  = flag.String("nodes", "", "script that created the nodes of -context, such as hack/e2e/nodes.sh; without it, no node is drained or stopped")
	credentials = flag.String("pull-credentials", "", "Docker config.json with which the nodes pull the images of -chart")
	waitLimit   = flag.Duration("wait", 45*time.Second, "timeout for each change to take effect")
	hasBuilds   = flag.Bool("library-builds", false, "hack/test/library-builds.sh has run; see make test-library-upgrade")
	upgradeFrom = flag.String("upgrade-from", "", "checkout of the previous release; see make test-upgrade")
)

func TestMain(m *testing.M) {
	if flag.Parse(); *kubeContext != "" {
		os.Exit(m.Run())
	}
	os.Exit(owncluster.Cluster{Target: "outages", Namespaces: []string{fleetNamespace}}.Main(m.Run))
}
