package inventory

import (
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
)

// ordinaryContent describes the configuration text of an ordinary HAProxyCfg.
type ordinaryContent struct {
	// checksum is spec.checksum, which also covers the files. digest is empty if the text cannot be decoded.
	checksum, digest string
	omitted          bool
}

// OmitContent declares that the configuration text was removed from a copy of an ordinary HAProxyCfg, so that its
// absence is not damage. It has no effect on other objects.
func (o *Object) OmitContent() {
	if output, ok := o.fact.(*OrdinaryCfg); ok {
		output.content.omitted = true
	}
}

func readOrdinaryContent(o *v1alpha1.HAProxyCfg) ordinaryContent {
	content := ordinaryContent{checksum: o.Spec.Checksum}
	if text, err := checkpoint.DecodeContent(o.Spec.Content, o.Spec.Compressed, nil); err == nil {
		content.digest = checkpoint.FileChecksum(text)
	}
	return content
}

// verifyOrdinaryContent compares the configuration of the ordinary output with that of a checkpoint that has the same
// checksum. Computing the checksum itself would read every file again. It returns the zero value if no damage is known.
func (n *Namespace) verifyOrdinaryContent(t *Template, output *OrdinaryCfg) fleetstatus.Verdict {
	if output.content.omitted {
		return fleetstatus.Verdict{}
	}

	name := checkpoint.OrdinaryName(t.Name)
	if output.content.digest == "" {
		return fleetstatus.False(checkpoint.ReasonContentModified, "HAProxyCfg/%s: spec.content cannot be decoded", name)
	}

	for _, pointer := range output.Pointers {
		stored := n.checkpoints[pointer.Name]
		if stored == nil || stored.view == nil || StateOf(stored.view) == checkpoint.Damaged {
			continue
		}

		s := &stored.view.Status
		hasOtherContent := s.Configuration != nil && s.Configuration.SHA256 != output.content.digest
		if s.Checksum == output.content.checksum && hasOtherContent {
			const format = "HAProxyCfg/%s: spec.content does not match spec.checksum %s"
			return fleetstatus.False(checkpoint.ReasonContentModified, format, name, s.Checksum)
		}
	}
	return fleetstatus.Verdict{}
}
