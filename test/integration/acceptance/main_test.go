//go:build integration

package acceptance

import (
	"flag"
	"fmt"
	"os"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// parallelism is the number of tests that may run at once. The default is the number of CPUs,
// which would serialize TestAllAcceptanceParallel on a small machine.
const parallelism = "16"

func TestMain(m *testing.M) {
	cluster := owncluster.Cluster{Target: "test-integration SUITE=acceptance", Reuse: true}
	os.Exit(cluster.Main(func() int {
		if err := flag.Set("test.parallel", parallelism); err != nil {
			fmt.Fprintln(os.Stderr, "acceptance:", err)
			return 1
		}
		if effort.Current() < effort.Nightly {
			effort.RunOnly(TestAllAcceptanceParallel)
		}

		code := m.Run()
		timings.print(os.Stdout)
		return code
	}))
}
