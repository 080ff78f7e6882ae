package recovery

import (
	"maps"
	"os"
	"slices"
	"testing"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/fencing"
	"github.com/holdfast-project/holdfast/internal/stored/selection"
	"github.com/holdfast-project/holdfast/pkg/controller/fleet"
	"github.com/holdfast-project/holdfast/test/framework/fleettest"
)

var web = fleettest.Template

func intentFor(o *checkpoint.Output) fencing.Intent {
	return fencing.Intent{UID: web.UID, PlanID: o.Plan.ID, Checksum: o.Checksum()}
}

// modifiedState returns a copy of s with change applied.
func modifiedState(s *api.State, change func(*api.State)) *api.State {
	copied := *s
	copied.Files = maps.Clone(s.Files)
	change(&copied)
	return &copied
}

func reasons(refusals []*selection.Refusal) []selection.Cause {
	out := []selection.Cause{}
	for _, f := range refusals {
		out = append(out, f.Cause)
	}
	return out
}

func names(pods []observation) []string {
	out := []string{}
	for _, p := range pods {
		out = append(out, p.pod.Name)
	}
	slices.Sort(out)
	return out
}

// TestMain initializes the shared compressor outside of any synctest bubble. Otherwise its
// channels would belong to the bubble of the first test that uses it.
func TestMain(m *testing.M) {
	text, _ := checkpoint.EncodeContent(make([]byte, 1<<10), 1)
	if _, err := checkpoint.DecodeContent(text, true, nil); err != nil {
		panic(err)
	}
	os.Exit(m.Run())
}

func prepared(t testing.TB, output *checkpoint.Output, sequence uint64) *fleet.Prepared {
	t.Helper()
	o, err := fleet.Prepare(output, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	return o.WithSequence(sequence)
}
