package leader

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/inspect/contents"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
	"github.com/holdfast-project/holdfast/pkg/controller/build"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
)

func TestCompareAhead_ServesOnlyOneRecordOfItsOutput(t *testing.T) {
	outputWith := func(backends map[string]plan.Backend) *build.BuiltOutput {
		output := &checkpoint.Output{Plan: &plan.Plan{SchemaVersion: plan.SchemaVersion, Backends: backends}}
		return &build.BuiltOutput{Prepared: &fleet.Prepared{Output: output}, Table: contents.Of(output, nil)}
	}
	rejected := outputWith(map[string]plan.Backend{"a": {}, "b": {}})
	valid := outputWith(map[string]plan.Backend{"a": {}})
	var last lastRecorded

	last.compareAhead(rejected, nil)
	if got := last.compareWith(valid, nil).change.Backends.Added; got != 1 {
		t.Errorf("after another output was compared ahead, %d backends are added, want 1", got)
	}

	// The write of the intent can fail after the causes were added.
	last.compareAhead(valid, nil)
	last.compareWith(valid, nil).change.Causes = []fencing.ChangeCause{{Name: "web"}}
	if got := last.compareWith(valid, nil).change.Causes; len(got) > 0 {
		t.Errorf("the second comparison has the causes %v, want none", got)
	}
}
