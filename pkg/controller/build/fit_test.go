package build

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/plan"
)

func TestCapacity_SizeCoversPlanAndFileLimits(t *testing.T) {
	b := Builder{Limit: 1000}
	if got := b.outputBytes(1, &checkpoint.Output{PlanJSON: make([]byte, api.MaxPlanBytes+1)}); got != 1001 {
		t.Errorf("outputBytes() = %d for a plan just above its limit, want 1001", got)
	}
	if got := b.usedBytes(1, &plan.Plan{Files: make([]plan.File, api.MaxFiles/2)}); got != 500 {
		t.Errorf("usedBytes() = %d for half of the files, want 500", got)
	}
}
