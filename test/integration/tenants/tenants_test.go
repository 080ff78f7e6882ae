package tenants

import (
	"flag"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/test/framework/effort"
	"github.com/holdfast-project/holdfast/test/framework/requires"
)

var (
	sets      = flag.Int("sets", 48, "number of random tenant sets to test")
	firstSeed = flag.Uint64("seed", 1, "seed of the first set")
	duration  = flag.Duration("for", 0, "test random tenant sets for this long; overrides -sets")
)

// batchSize is the number of sets between two checks of the time and of failures.
const batchSize = 16

// shortSets limits the number of sets or histories of each test with -short.
const shortSets = 3

func TestIsolation_HostileTenantsDoNotAffectVictim(t *testing.T) {
	t.Parallel()
	requires.HAProxy(t)
	victims := newVictims(t)
	wanted := effort.Choose(*sets, min(*sets, shortSets))
	tried := 0
	began := time.Now()
	for !t.Failed() && (*duration == 0 && tried < wanted || time.Since(began) < *duration) {
		var next []*tenantSet
		for len(next) < batchSize && (*duration > 0 || tried < wanted) {
			seed := *firstSeed + uint64(tried)
			against := victims[seed%uint64(len(victims))]
			next = append(next, &tenantSet{seed: seed, victim: against, hostileObjects: hostileObjects(seed, against)})
			tried++
		}
		serve(t, next)
		for _, s := range next {
			if s.check(); s.failure == "" {
				continue
			}
			// Retry once. On a busy machine this process can stall for so long that HAProxy closes
			// its connections.
			again := &tenantSet{seed: s.seed, victim: s.victim, hostileObjects: s.hostileObjects}
			serve(t, []*tenantSet{again})
			if again.check(); again.failure != "" {
				t.Errorf("%s", again.minimize(t))
			}
		}
	}
	t.Logf("%d sets from seed %d in %s", tried, *firstSeed, time.Since(began).Round(time.Second))
}
