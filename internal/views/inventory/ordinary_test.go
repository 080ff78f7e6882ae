package inventory

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestOrdinaryContent_IsComparedWithItsCheckpoint(t *testing.T) {
	in := validInput()
	view := in.view()
	view.Status.Configuration = &views.ConfigurationSummary{SHA256: checkpoint.FileChecksum([]byte("global"))}
	n := New("edge", nil)
	n.checkpoints["c1"] = &checkpointEntry{view: view}
	for name, tc := range map[string]struct {
		spec v1alpha1.HAProxyCfgSpec
		want checkpoint.Reason
	}{
		"intact":            {v1alpha1.HAProxyCfgSpec{Checksum: checksum, Content: "global"}, ""},
		"modified":          {v1alpha1.HAProxyCfgSpec{Checksum: checksum, Content: "other"}, checkpoint.ReasonContentModified},
		"not decodable":     {v1alpha1.HAProxyCfgSpec{Checksum: checksum, Content: "!", Compressed: true}, checkpoint.ReasonContentModified},
		"no checkpoint yet": {v1alpha1.HAProxyCfgSpec{Checksum: "newer", Content: "other"}, ""},
	} {
		in.Output.content = readOrdinaryContent(&v1alpha1.HAProxyCfg{Spec: tc.spec})
		if got := n.verifyOrdinaryContent(in.Template, in.Output); got.Reason != tc.want {
			t.Errorf("%s: reason = %q, want %q", name, got.Reason, tc.want)
		}
	}
}

func TestObserve_HasTheOrdinaryChecksum(t *testing.T) {
	in := validInput()
	in.Output.content.checksum = "edited"
	n := New("edge", nil)
	n.outputs["cfg"] = in.Output
	o := &Observation{Status: &views.DeploymentIntentStatus{}, Intact: map[string]bool{}}
	n.observeOrdinary(o, "cfg", in.Output)
	if o.Ordinary == nil || o.Ordinary.Checksum != "edited" {
		t.Errorf("got %+v", o.Ordinary)
	}
}
