package build

import (
	"testing"

	"k8s.io/apimachinery/pkg/apis/meta/v1/unstructured"

	"github.com/holdfast-project/holdfast/internal/agent/api"
	"github.com/holdfast-project/holdfast/internal/checkpoint"
	"github.com/holdfast-project/holdfast/internal/plan"
	"github.com/holdfast-project/holdfast/internal/render"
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

func TestCapacity_IngressEditsDoNotDisplaceServers(t *testing.T) {
	for kind, want := range map[string]bool{"EndpointSlice": true, "Secret": true, "Ingress": false} {
		o := &unstructured.Unstructured{Object: map[string]any{"kind": kind}}
		attempt := Attempt{Intended: &Output{}, Changes: []render.Change{{Old: o, New: o}}}
		if got := attempt.mayOmitServers(); got != want {
			t.Errorf("mayOmitServers() = %t for an edited %s, want %t", got, kind, want)
		}
	}
}
