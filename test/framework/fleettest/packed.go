package fleettest

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/plan"
)

// AsVersion1 returns a copy of a packed output in version 1 of the stored form, whose plan repeats the map entries.
func AsVersion1(t testing.TB, o *checkpoint.Output) *checkpoint.Output {
	t.Helper()
	stored := *o.Packed
	stored.Plan = new(*stored.Plan)
	stored.Plan.SchemaVersion = plan.SchemaVersion
	stored.Plan.Routes = nil
	stored.Plan.Maps = o.Plan.Maps
	var err error
	stored.PlanJSON, err = stored.Plan.AssignID()
	if err != nil {
		t.Fatal(err)
	}

	result := *o
	result.Packed = &stored
	return &result
}
