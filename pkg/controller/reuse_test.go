package controller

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
	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/fakeapi"
)

// work counts the expensive steps before an apply. Verifications are those of the scenario's first pod.
type work struct{ CheckpointReads, Verifications int }

// expectWork compares the work from the start of do until the next apply. Reading a checkpoint takes readTime.
func (s *scenario) expectWork(want work, readTime time.Duration, do func()) {
	s.t.Helper()
	var reads atomic.Int64
	s.server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
		if c.Verb == "get" && c.Resource == "haproxycfgs" && c.Name != checkpoint.OrdinaryName(tplName) {
			reads.Add(1)
			wakeup.Sleep(ctx, readTime, nil)
		}
		return ctx.Err()
	}})
	s.pod.With(func() {
		s.pod.BlockingReads = 0
		s.pod.Patches = 0
	})
	var got atomic.Pointer[work]
	s.fleet.beforeApply.Store(new(func() {
		s.pod.With(func() { got.CompareAndSwap(nil, &work{int(reads.Load()), s.pod.BlockingReads}) })
	}))
	do()
	pass(30 * time.Second)
	if diff := cmp.Diff(&want, got.Load()); diff != "" {
		s.t.Errorf("work before the apply (-want +got):\n%s", diff)
	}
}

// expectPatch checks that the first pod has got only a difference since its counter was reset.
func (s *scenario) expectPatch() {
	s.pod.With(func() {
		if s.pod.Patches != 1 {
			s.t.Errorf("the pod got %d patches, want 1", s.pod.Patches)
		}
	})
}

func TestReuse_RollbackReadsOnlyPinnedCheckpoint(t *testing.T) {
	runScenario(t, func(t *testing.T, s *scenario) {
		s.setSite("a/a", "one")
		s.restart()
		earlier := s.firstCheckpoint()
		s.setSite("a/a", "two")
		pass(20 * time.Second)
		s.haproxy.checks.Store(0)
		s.expectWork(work{CheckpointReads: 1}, 0, func() { s.setPin(earlier) })
		s.expectPatch()
		if got := s.haproxy.checks.Load(); got != 1 {
			t.Errorf("%d checks could skip accepted certificates, want 1", got)
		}
	})
}

func TestReuse_PinWithoutReloadIsFollowedByDriftCheck(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		s.setSite("a/a", "one")
		s.restart()
		pinned := time.Now()
		s.setPin(s.firstCheckpoint())
		pass(5 * time.Second)
		s.pod.With(func() {
			if s.pod.VerifiedAt.Before(pinned) {
				t.Error("the pod has not been verified since the pin was set")
			}
		})
	})
}

func TestReuse_LeaderAppliesPinBeforeStandbyCan(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(_ *testing.T, s *scenario) {
		s.setSite("a/a", "one")
		s.restart()
		standby := s.start("standby")
		defer standby.end()
		earlier := s.firstCheckpoint()
		s.setSite("a/a", "two")
		pass(20 * time.Second)
		// The standby would read the Lease just after the leader has released it.
		delays := map[string]time.Duration{"standby": 70 * time.Millisecond, s.leader.name: 50 * time.Millisecond}
		s.server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
			if c.Verb == "get" && c.Resource == "leases" {
				wakeup.Sleep(ctx, delays[c.Client], nil)
			}
			return ctx.Err()
		}})
		s.pod.With(func() { s.pod.Patches = 0 })
		s.setPin(earlier)
		pass(10 * time.Second)
		s.expectPatch()
	})
}

func TestReuse_NewLeaderReadsSlowCheckpointOnce(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(_ *testing.T, s *scenario) {
		s.setSite("a/a", "one")
		s.restart()
		s.leader.end()
		s.setSite("a/a", "two")
		s.expectWork(work{CheckpointReads: 1}, 7*time.Second, s.launch)
		s.expectPatch()
	})
}

func TestReuse_RecoveryFromDeltaReadsAndVerifiesOnce(t *testing.T) {
	effort.SkipIfShort(t)
	runRecoveryScenario(t, func(_ *testing.T, s *recoveryScenario) {
		for _, value := range []string{"two", "three"} {
			s.setSite("a/a", value)
			pass(3 * time.Second)
		}
		s.crashLeader()
		pass(30 * time.Second)
		// The new pod also triggers a rehearsal, which reads the checkpoint too.
		s.expectWork(work{CheckpointReads: 2, Verifications: 1}, 2*time.Second, func() { s.addPod() })
		s.pod.With(func() {
			if s.pod.BlockingReads != 1 {
				s.t.Errorf("the serving pod was verified %d times, want 1", s.pod.BlockingReads)
			}
		})
	})
}

func TestStoredInputs_PiecesAreReadConcurrently(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		for i := range 4 {
			s.setSite(fmt.Sprintf("n%d/a", i), "one")
		}
		s.restart()
		var running atomic.Int64
		var overlapped atomic.Bool
		s.server.Hooks(fakeapi.Hooks{Before: func(ctx context.Context, c fakeapi.Call) error {
			if c.Verb == "get" && strings.HasPrefix(c.Name, convert.InputSecretPrefix) {
				overlapped.CompareAndSwap(false, running.Add(1) > 1)
				wakeup.Sleep(ctx, time.Millisecond, nil)
				running.Add(-1)
			}
			return nil
		}})
		s.restart()
		if !overlapped.Load() {
			t.Error("the pieces were read one after another")
		}
	})
}

func TestReuse_UnchangedSpecIsNotExpandedAgain(t *testing.T) {
	effort.SkipIfShort(t)
	runScenario(t, func(t *testing.T, s *scenario) {
		var expansions atomic.Int64
		s.library = &leader.Library{Expand: func(spec *v1alpha1.HAProxyTemplateConfigSpec, namespace string) (*v1alpha1.HAProxyTemplateConfigSpec, error) {
			expansions.Add(1)
			return library.Expand(spec, namespace)
		}}
		s.restart()
		s.setSite("a/a", "one")
		pass(time.Minute)
		if got := expansions.Load(); got != 3 {
			t.Errorf("%d expansions, want one each for the watches, the first report and the renderer", got)
		}
	})
}
