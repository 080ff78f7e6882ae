package controller_test

import (
	"context"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/internal/stored/convert"
	"github.com/holdfast-project/holdfast/internal/util/wakeup"
	library "github.com/holdfast-project/holdfast/library/ingress"
	"github.com/holdfast-project/holdfast/pkg/apis/haptic/v1alpha1"
	"github.com/holdfast-project/holdfast/pkg/controller/leader"
	. "github.com/holdfast-project/holdfast/test/framework/controllertest"
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// work counts the expensive steps before an apply. Verifications are those of the scenario's first pod.
type work struct{ CheckpointReads, Verifications int }

// expectWork compares the work from the start of do until the next apply. Reading a checkpoint takes readTime.
func expectWork(s *Scenario, want work, readTime time.Duration, do func()) {
	s.T.Helper()
	var reads atomic.Int64
	s.Server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
		if c.Verb == "get" && c.Resource == "haproxycfgs" && c.Name != checkpoint.OrdinaryName(TemplateName) {
			reads.Add(1)
			wakeup.Sleep(ctx, readTime, nil)
		}
		return ctx.Err()
	}})
	s.Pod.With(func() {
		s.Pod.BlockingReads = 0
		s.Pod.Patches = 0
	})
	var got atomic.Pointer[work]
	s.Fleet.BeforeApply.Store(new(func() {
		s.Pod.With(func() { got.CompareAndSwap(nil, &work{int(reads.Load()), s.Pod.BlockingReads}) })
	}))
	do()
	Pass(30 * time.Second)
	if diff := cmp.Diff(&want, got.Load()); diff != "" {
		s.T.Errorf("work before the apply (-want +got):\n%s", diff)
	}
}

// expectPatch checks that the first pod has got only a difference since its counter was reset.
func expectPatch(s *Scenario) {
	s.Pod.With(func() {
		if s.Pod.Patches != 1 {
			s.T.Errorf("the pod got %d patches, want 1", s.Pod.Patches)
		}
	})
}

func TestReuse_RollbackReadsOnlyPinnedCheckpoint(t *testing.T) {
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SetSite("a/a", "one")
		s.Restart()
		earlier := s.FirstCheckpoint()
		s.SetSite("a/a", "two")
		Pass(20 * time.Second)
		s.Haproxy.Checks.Store(0)
		expectWork(s, work{CheckpointReads: 1}, 0, func() { s.SetPin(earlier) })
		expectPatch(s)
		if got := s.Haproxy.Checks.Load(); got != 1 {
			t.Errorf("%d checks could skip accepted certificates, want 1", got)
		}
	})
}

func TestReuse_PinWithoutReloadIsFollowedByDriftCheck(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		s.SetSite("a/a", "one")
		s.Restart()
		pinned := time.Now()
		s.SetPin(s.FirstCheckpoint())
		Pass(5 * time.Second)
		s.Pod.With(func() {
			if s.Pod.VerifiedAt.Before(pinned) {
				t.Error("the pod has not been verified since the pin was set")
			}
		})
	})
}

func TestReuse_LeaderAppliesPinBeforeStandbyCan(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		s.SetSite("a/a", "one")
		s.Restart()
		standby := s.Start("standby")
		defer standby.End()
		earlier := s.FirstCheckpoint()
		s.SetSite("a/a", "two")
		Pass(20 * time.Second)
		// The standby would read the Lease just after the leader has released it.
		delays := map[string]time.Duration{"standby": 70 * time.Millisecond, s.Leader.Name: 50 * time.Millisecond}
		s.Server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
			if c.Verb == "get" && c.Resource == "leases" {
				wakeup.Sleep(ctx, delays[c.Client], nil)
			}
			return ctx.Err()
		}})
		s.Pod.With(func() { s.Pod.Patches = 0 })
		s.SetPin(earlier)
		Pass(10 * time.Second)
		expectPatch(s)
	})
}

func TestReuse_NewLeaderReadsSlowCheckpointOnce(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(_ *testing.T, s *Scenario) {
		s.SetSite("a/a", "one")
		s.Restart()
		s.Leader.End()
		s.SetSite("a/a", "two")
		expectWork(s, work{CheckpointReads: 1}, 7*time.Second, s.Launch)
		expectPatch(s)
	})
}

func TestReuse_RecoveryFromDeltaReadsAndVerifiesOnce(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
		for _, value := range []string{"two", "three"} {
			s.SetSite("a/a", value)
			Pass(3 * time.Second)
		}
		s.CrashLeader()
		Pass(30 * time.Second)
		// The new pod also triggers a rehearsal, which reads the checkpoint too.
		expectWork(s.Scenario, work{CheckpointReads: 2, Verifications: 1}, 2*time.Second, func() { s.AddPod() })
		s.Pod.With(func() {
			if s.Pod.BlockingReads != 1 {
				s.T.Errorf("the serving pod was verified %d times, want 1", s.Pod.BlockingReads)
			}
		})
	})
}

func TestStoredInputs_PiecesAreReadConcurrently(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		for i := range 4 {
			s.SetSite(fmt.Sprintf("n%d/a", i), "one")
		}
		s.Restart()
		var running atomic.Int64
		var overlapped atomic.Bool
		s.Server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
			if c.Verb == "get" && strings.HasPrefix(c.Name, convert.InputSecretPrefix) {
				overlapped.CompareAndSwap(false, running.Add(1) > 1)
				wakeup.Sleep(ctx, time.Millisecond, nil)
				running.Add(-1)
			}
			return nil
		}})
		s.Restart()
		if !overlapped.Load() {
			t.Error("the pieces were read one after another")
		}
	})
}

func TestReuse_UnchangedSpecIsNotExpandedAgain(t *testing.T) {
	effort.SkipIfShort(t)
	RunScenario(t, func(t *testing.T, s *Scenario) {
		var expansions atomic.Int64
		s.Library = &leader.Library{Expand: func(spec *v1alpha1.HAProxyTemplateConfigSpec, namespace string) (*v1alpha1.HAProxyTemplateConfigSpec, error) {
			expansions.Add(1)
			return library.Expand(spec, namespace)
		}}
		s.Restart()
		s.SetSite("a/a", "one")
		Pass(time.Minute)
		if got := expansions.Load(); got != 3 {
			t.Errorf("%d expansions, want one each for the watches, the first report and the renderer", got)
		}
	})
}
