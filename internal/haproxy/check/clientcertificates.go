package check

import (
	"context"
	"crypto/sha256"
	"fmt"
	"slices"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// findRejectedClientCertificates is like findRejectedBackendCAs, for the certificates that servers present. HAProxy stops
// at the first one that it rejects, so each run continues after that one.
func (c *Checker) findRejectedClientCertificates(ctx context.Context, output *checkpoint.Output) (rejected map[[sha256.Size]byte]string) {
	files := slices.DeleteFunc(slices.Clone(output.Artifacts), func(a checkpoint.Artifact) bool { return !plan.IsClientCertificate(a.RuntimePath) })
	for len(files) > 0 {
		batch := files[:min(len(files), maxFatalErrors)]
		trial := &checkpoint.Output{Configuration: []byte(skipSystemCAs + "    default-path config\n"), Artifacts: batch, Plan: output.Plan}
		entries := make([]crtListEntry, len(batch))
		for i, a := range batch {
			trial.Configuration = fmt.Appendf(trial.Configuration, "backend b%d\n%sssl verify none crt %s\n", i, placeholder, a.RuntimePath)
			entries[i].certificate = a.RuntimePath
		}

		parser := &logParser{}
		if _, err := c.run(ctx, trial, parser); err != nil {
			break
		}

		reasons := reasonsByPath{}
		if last := noteRejections(parser.everyAlert, entries, reasons); last >= 0 {
			batch = batch[:last+1]
		}

		for _, a := range batch {
			if reasons[a.RuntimePath] == "" {
				continue
			}
			if rejected == nil {
				rejected = map[[sha256.Size]byte]string{}
			}

			rejected[sha256.Sum256(a.Content)] = reasons[a.RuntimePath]
		}

		files = files[len(batch):]
	}
	return rejected
}
