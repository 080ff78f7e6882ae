package pin

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/cli/compare"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/clitest"
)

// The aggregated API has served the checksums of only one of the checkpoints.
func TestKeys_WarnOnlyOfKnownDifferences(t *testing.T) {
	file := func(path, digest string) plan.File { return plan.File{Path: path, Kind: plan.FileCert, Digest: digest} }
	from := &plan.Plan{Files: []plan.File{file("same", "packs:1"), file("unknown", "packs:2")}}
	to := &plan.Plan{Files: []plan.File{file("same", "packs:1"), file("unknown", "packs:3"), file("removed", "packs:3")}}
	before := &compare.Side{Versions: map[string]string{"same": "sha256:a", "unknown": "sha256:b"}}
	after := &compare.Side{Versions: map[string]string{"same": "packs:1", "unknown": "packs:3", "removed": "packs:3"}}
	alignVersions(before, after, from, to)
	e := &effects{Comparison: compare.Outputs(before, after)}
	e.warnOfKeys(before, after, to)
	clitest.WantText(t, e.Text(0), "revoked (1):\n  * removed\n", "not checked:\n  * unknown: may have changed")
}
