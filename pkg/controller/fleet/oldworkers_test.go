package fleet

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/api"
)

func TestOldWorkers_AreNoticedDuringSteadyReloads(t *testing.T) {
	env := newEnvWithPods(t, "a")
	a := env.agent("a")
	set := func(count int) { a.With(func() { a.State.OldWorkers = &api.OldWorkers{Count: count, Limit: 4} }) }
	set(0)
	inTerm(t, env, func(t *testing.T, f *Fleet) {
		for i, count := range []int{0, 1, 2, 3, 4, 4, 0} {
			set(count)
			if i == 4 {
				a.With(func() { a.State.LastEviction = &api.Eviction{At: time.Now(), Sessions: 7} })
			}
			f.Deploy(outputWithMap(t, uint64(i+1), fmt.Sprint("site", i), "a b\n"))
			synctest.Wait()
		}
		if got := env.recordedEvents(); len(got) != 1 || !strings.HasPrefix(got[0], eventOldWorkerClosed) || !strings.Contains(got[0], "7 open") {
			t.Errorf("events = %q, want one about 7 sessions", got)
		}
	})
}
