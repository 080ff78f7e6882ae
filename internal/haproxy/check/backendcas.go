package check

import (
	"context"
	"crypto/sha256"
	"fmt"
	"regexp"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// findRejectedBackendCAs returns Validation.Rejected for the CA files of an output's backends, or nil if HAProxy loads them all.
//
// OpenSSL rejects some certificates that Go accepts. Holding the change would not be enough, because a deletion can put
// such a file to use. For example, it can free the host of a route.
func (c *Checker) findRejectedBackendCAs(ctx context.Context, output *checkpoint.Output) (rejected map[[sha256.Size]byte]string) {
	files := slices.DeleteFunc(slices.Clone(output.Artifacts), func(a checkpoint.Artifact) bool { return !plan.IsBackendCA(a.RuntimePath) })
	// Check a minimal configuration with one backend for each file, and read the paths of the rejected files from the alerts.
	for batch := range slices.Chunk(files, maxFatalErrors) {
		trial := &checkpoint.Output{Configuration: []byte(skipSystemCAs + "    default-path config\n"), Artifacts: batch, Plan: output.Plan}
		contents := map[string][]byte{}
		for i, a := range batch {
			trial.Configuration = fmt.Appendf(trial.Configuration, "backend b%d\n    default-server ssl ca-file %s\n", i, a.RuntimePath)
			contents[a.RuntimePath] = a.Content
		}

		parser := &logParser{}
		if _, err := c.run(ctx, trial, parser); err != nil {
			break
		}

		for _, alert := range parser.everyAlert {
			content := contents[backendCAPath.FindString(alert)]
			if content == nil {
				continue
			}
			if rejected == nil {
				rejected = map[[sha256.Size]byte]string{}
			}

			rejected[sha256.Sum256(content)] = "it cannot be loaded"
		}
	}
	return rejected
}

var backendCAPath = regexp.MustCompile(regexp.QuoteMeta(plan.BackendCAPrefix) + `\w+\.crt`)
