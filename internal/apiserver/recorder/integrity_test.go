package recorder

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/fleetstatus"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
)

func TestDrift_ForgedReportsCannotFlushTheChain(t *testing.T) {
	var g integrity
	now := time.Date(2026, 5, 4, 0, 0, 0, 0, time.UTC)
	got := map[views.ChangeType]int{}
	for i := range 5000 {
		for _, c := range g.observeDrift(now, []fleetstatus.Drift{{PodUID: fmt.Sprint(i), Found: now}}) {
			got[c.Type]++
		}
	}
	if diff := cmp.Diff(map[views.ChangeType]int{views.ChangeTampered: maxFindings, views.ChangeGap: 1}, got); diff != "" {
		t.Errorf("records (-want +got):\n%s", diff)
	}
	if later := g.observeDrift(now.Add(findingsPeriod), []fleetstatus.Drift{{PodUID: "new", Found: now}}); len(later) != 1 || later[0].Type != views.ChangeTampered {
		t.Errorf("records a day later = %+v, want one of the type Tampered", later)
	}
}
