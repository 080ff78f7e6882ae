package publish

import (
	"testing"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/fleetmode"
)

func TestParent_IsKeptWithoutHistory(t *testing.T) {
	t.Parallel()
	for _, inherited := range []bool{false, true} {
		api := newAPI(t)
		fence := &fakeFence{}
		p := newPublisher(api, fence)
		must(t, p.checkpointNow(t, sampleOutput(t, "a")))
		parent := p.HoldParent()
		if inherited {
			fence.intent.Origin = fencing.Origin{Parent: parent.ID, Delta: "delta"}
			p = newPublisher(api, fence)
		}
		for _, version := range []string{"b", "c", "d"} {
			must(t, p.checkpointNow(t, sampleOutput(t, version)))
		}
		wantPointers(t, api, "d", "c", "a")

		fence.intent.Origin = fencing.Origin{}
		p.ReleaseParents(checkpoint.OutputID{})
		must(t, p.checkpointNow(t, sampleOutput(t, "d")))
		wantPointers(t, api, "d", "c")
	}
}

// The intent keeps its delta after a switch to strict mode, until the next intent is recorded. A switch back needs the parent.
func TestParent_IsKeptAfterSwitchToStrictMode(t *testing.T) {
	t.Parallel()
	api := newAPI(t)
	fence := &fakeFence{}
	p := newPublisher(api, fence)
	must(t, p.checkpointNow(t, sampleOutput(t, "a")))
	fence.intent.Origin = fencing.Origin{Parent: p.HoldParent().ID, Delta: "delta"}

	p.clients.Mode = func() fleetmode.Mode { return fleetmode.Strict }
	for _, version := range []string{"b", "c", "d"} {
		must(t, p.checkpointNow(t, sampleOutput(t, version)))
	}
	wantPointers(t, api, "d", "c", "a")

	fence.intent.Origin = fencing.Origin{}
	p.ReleaseParents(checkpoint.OutputID{})
	must(t, p.checkpointNow(t, sampleOutput(t, "d")))
	wantPointers(t, api, "d", "c")
}
