package changes

import (
	"cmp"
	"fmt"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

// CheckpointNames has the names of a fleet's checkpoints, by checksum.
type CheckpointNames map[string]string

// NamesOf returns the names of a fleet's promoted checkpoints. It omits a checksum that several of them have.
func NamesOf(report *source.Report, namespace, template string) CheckpointNames {
	names := CheckpointNames{}
	for _, c := range report.Checkpoints {
		s := &c.View.Status
		if c.View.Namespace != namespace || s.Template.Name != template || s.Position == views.PositionUnpromoted {
			continue
		}
		if _, isShared := names[s.Checksum]; isShared {
			names[s.Checksum] = ""
		} else {
			names[s.Checksum] = c.View.Name
		}
	}
	return names
}

// IntendedChecksum returns the checksum of the checkpoint that matches a fleet's intent, or "".
func IntendedChecksum(report *source.Report, namespace, template string) string {
	for _, c := range report.Checkpoints {
		s := &c.View.Status
		if c.View.Namespace == namespace && s.Template.Name == template && s.State == views.CheckpointRecoverable {
			return s.Checksum
		}
	}
	return ""
}

// Describe returns the name of the checkpoint with a checksum or, if there is none, a text such as "checksum 4e61de13".
func (n CheckpointNames) Describe(checksum string) string {
	if checksum == "" {
		return ""
	}
	return cmp.Or(n[checksum], fmt.Sprintf("checksum %.8s", checksum))
}

// Width returns the length of the longest result of Describe.
func (n CheckpointNames) Width() int {
	width := len("checksum 4e61de13")
	for _, name := range n {
		width = max(width, len(name))
	}
	return width
}
