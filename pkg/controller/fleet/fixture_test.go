package fleet

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

var web = checkpoint.TemplateRef{Namespace: "ns", Name: "web", UID: fleettest.TemplateUID}

// rendered returns a prepared output whose configuration is text.
func rendered(t *testing.T, sequence uint64, text string) *Prepared {
	t.Helper()
	mapContent := []byte("a b\n")
	output := &checkpoint.Output{
		ConfigurationPath: "haproxy.cfg", Configuration: []byte(text),
		Artifacts: []checkpoint.Artifact{{
			Descriptor: checkpoint.Descriptor{Family: checkpoint.Map, Name: "maps/a.map", Path: "maps/a.map", RuntimePath: "maps/a.map"},
			Content:    mapContent,
		}},
		Plan: &plan.Plan{SchemaVersion: plan.SchemaVersion, Files: []plan.File{
			{Path: "haproxy.cfg", Kind: plan.FileConfig, Digest: plan.DigestString(text), Size: int64(len(text))},
			{Path: "maps/a.map", Kind: plan.FileMap, Digest: plan.Digest(mapContent), Size: int64(len(mapContent))},
		}},
	}
	id, err := output.Plan.ComputeID()
	if err != nil {
		t.Fatal(err)
	}
	output.Plan.ID = id
	return prepared(t, output, sequence)
}

func prepared(t testing.TB, output *checkpoint.Output, sequence uint64) *Prepared {
	t.Helper()
	o, err := Prepare(output, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	return o.WithSequence(sequence)
}
