//go:build integration

package conformance

import (
	"os"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

func TestMain(m *testing.M) {
	os.Exit(owncluster.Cluster{Target: "test-integration SUITE=conformance", Namespaces: []string{namespace}}.Main(m.Run))
}
