package cli

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/checkpoint"
)

func TestFind_AcceptsBothNamesAndIgnoresForgedOnes(t *testing.T) {
	e := newFixture(t)
	report := mustVerify(t, e.yaml(t))
	stored := e.newest.Name
	name := checkpoint.ViewName(e.newest.Name)
	forged := report.Checkpoints[0].View.DeepCopy()
	forged.Name = checkpoint.ViewName(name)
	forged.Status.StoredName = name
	forged.Status.Checksum = stored
	report.Checkpoints = append(report.Checkpoints, Checkpoint{View: forged})
	for _, ref := range []string{name, stored, namespace + "/" + name, namespace + "/" + stored, e.newest.Spec.Checksum[:8]} {
		if c, err := report.find(ref); err != nil || c.View.Status.StoredName != stored {
			t.Errorf("find(%s) = %+v, %v; want checkpoint %s", ref, c, err, name)
		}
	}
}
