package plugin

import (
	"fmt"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/cli/source"
	views "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
)

func verifyCluster(s *Tenants) *source.Report {
	s.T.Helper()
	report, err := s.DirectCluster().Verify(s.T.Context())
	s.Must(err)
	return report
}

func expectStates(s *Tenants, when string, want ...string) {
	s.T.Helper()
	all, err := source.ServedRoutesOf(verifyCluster(s))
	s.Must(err)

	var got []string
	for _, v := range all {
		got = append(got, fmt.Sprint(v.Namespace, " ", v.Status.State))
	}
	if diff := cmp.Diff(want, got); diff != "" {
		s.T.Errorf("states %s (-want +got):\n%s", when, diff)
	}
}

func TestViews_ChangeWaitsForFrozenAgent(t *testing.T) {
	InBothModes(t, func(t *testing.T, s *Tenants) {
		frozen := s.AddProxy()
		s.Launch()
		Pass(time.Minute)
		expectStates(s, "at first", "blog Served", "shop Served")

		// An ordinary change does not wait for the leader's next report.
		s.SetTag("shop", "edited")
		Pass(3 * time.Second)
		expectStates(s, "after an edit", "blog Served", "shop Served")
		Pass(time.Minute)

		frozen.With(func() { frozen.Hang = true })
		s.AddApplication("news")
		s.Remove("Ingress", "blog/web")
		s.SetTag("news", "")
		for range 3 {
			Pass(25 * time.Second)
			expectStates(s, "while an agent is frozen", "blog Removing", "news Pending", "shop Served")
		}

		s.Restart()
		Pass(time.Minute)
		expectStates(s, "under a new leader", "blog Removing", "news Pending", "shop Served")

		frozen.With(func() { frozen.Hang = false })
		Pass(3 * time.Minute)
		expectStates(s, "after the agent has resumed", "news Served", "shop Served")
	})
}

// The API server sends an event only if a view differs, so reports, rehearsals and renewals must change none.
func TestViews_IdleFleetChangesNoView(t *testing.T) {
	RunTenants(t, func(t *testing.T, s *Tenants) {
		currentViews := func() (intents []*views.DeploymentIntent, checkpoints []*views.RetainedCheckpoint) {
			report := verifyCluster(s)
			return report.Intents, report.CheckpointsOf(report.Intents[0])
		}

		s.AddProxy()
		s.Launch()
		s.SetTag("shop", "edited")
		Pass(time.Minute)
		wantIntents, wantCheckpoints := currentViews()
		if got := wantIntents[0].Status.Recovery; got != views.IntentRecoverable {
			t.Fatalf("the fleet is %s, want Recoverable", got)
		}

		for i := range 20 {
			Pass(17 * time.Second)
			intents, checkpoints := currentViews()
			if diff := cmp.Diff(wantIntents, intents) + cmp.Diff(wantCheckpoints, checkpoints); diff != "" {
				t.Fatalf("views in round %d (-before +after):\n%s", i, diff)
			}
		}
	})
}
