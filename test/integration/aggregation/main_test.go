//go:build integration

package aggregation

import (
	"os"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

func TestMain(m *testing.M) {
	os.Exit(owncluster.Cluster{Target: "test-integration SUITE=aggregation", Namespaces: []string{system, edge}}.Main(m.Run))
}
