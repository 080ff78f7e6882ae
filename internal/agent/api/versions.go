package api

import (
	"k8s.io/apimachinery/pkg/util/version"

	"github.com/holdfast-project/holdfast/internal/plan"
)

// The oldest HAProxy versions that support runtime operations. Adding and deleting backends needs
// minBackendOpsVersion; all other operations need minOpsVersion.
var (
	minOpsVersion        = version.MustParseGeneric("2.6")
	minBackendOpsVersion = version.MustParseGeneric("3.4")
)

// SupportedOps returns the kinds of runtime operations that an HAProxy version supports. It
// returns none for an unparsable version.
func SupportedOps(running string) []string {
	has, err := version.ParseGeneric(running)
	ops := []string{}
	for _, kind := range plan.OperationKinds() {
		first := minOpsVersion
		if kind == plan.OpBackendAdd || kind == plan.OpBackendDelete {
			first = minBackendOpsVersion
		}
		if err == nil && has.AtLeast(first) {
			ops = append(ops, string(kind))
		}
	}
	return ops
}
