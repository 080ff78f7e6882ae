package brokensites

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/holdfast-project/holdfast/test/framework/effort"
)

var (
	seed   = flag.Uint64("seed", 1, "seed of TestGenerated")
	rounds = flag.Int("rounds", 3, "number of rounds of TestGenerated; each three cover all faults of the fleet")
)

// siteName returns a name that is no part of another one.
func siteName(number int) string { return fmt.Sprintf("team%03d", number) }

func TestFaults_ShowInTheView(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	o := newObserver(newCluster(t))
	planned := map[*subject]*fault{}
	for i := range faults {
		for _, k := range faults[i].kinds {
			if k.hasAuth && !slices.Equal(faults[i].kinds, withAuth) && effort.Current() < effort.Nightly {
				continue // Authentication makes no difference to this fault.
			}
			planned[o.add(siteName(len(o.subjects)), k)] = &faults[i]
		}
	}

	o.add(siteName(len(o.subjects)), plain)
	o.add(siteName(len(o.subjects)), grpc)
	o.startFleet()
	o.awaitHealthy()

	for s, f := range planned {
		s.breakWith(f)
	}
	o.await("the faults show", 2*minute, (*subject).hasExpectedView)
	for _, s := range o.subjects {
		t.Log(s)
	}

	o.awaitHealthy()
}

// fleetFault is a fault of the fleet, which lasts for one round.
type fleetFault struct {
	name  string
	apply func(c *cluster, random *rand.Rand) (repair func())
}

var fleetFaults = []fleetFault{
	{"the fleet is healthy", func(*cluster, *rand.Rand) func() { return func() {} }},
	{"one agent is frozen", func(c *cluster, random *rand.Rand) func() {
		return c.proxies[random.IntN(len(c.proxies))].agent.close()
	}},
	{"etcd hangs", func(c *cluster, _ *rand.Rand) func() { return c.etcd.close() }},
}

// Each round breaks random sites, and perhaps the fleet. The requests alone decide what a view must say, because a faulty
// fleet may not deploy a broken object:
//
//   - Within a minute, a site whose requests all fail is not plainly Served.
//   - A site whose requests all work is not Unavailable. If nobody has touched it, that holds at every step.
func TestGenerated(t *testing.T) {
	effort.SkipIfShort(t)
	t.Parallel()
	t.Logf("repeat this run with -seed %d -rounds %d", *seed, *rounds)
	random := rand.New(rand.NewPCG(*seed, 0))

	const siteCount = 12
	o := newObserver(newCluster(t))
	for i := range siteCount {
		o.add(siteName(i), allKinds[random.IntN(len(allKinds))])
	}

	o.startFleet()
	o.awaitHealthy()

	first := random.IntN(len(fleetFaults))
	for round := range *rounds {
		fleet := fleetFaults[(first+round)%len(fleetFaults)]
		t.Logf("round %d: %s", round, fleet.name)
		repairFleet := fleet.apply(o.cluster, random)
		for _, s := range o.subjects {
			if f := chooseFault(random, s.kind); f != nil {
				s.breakWith(f)
			}
		}

		// A faulty fleet may never deploy a broken object, so the requests of its site may keep working.
		const deploySteps = 30
		deployLimit := o.steps + deploySteps
		o.await("the views agree with the requests", setupLimit, func(s *subject) bool {
			_, allFail := s.results()
			return s.agreesWithRequests() && (s.fault == nil || allFail || o.steps >= deployLimit)
		})
		for _, s := range o.subjects {
			t.Log(s)
		}

		repairFleet()
		o.awaitHealthy()
	}
}

// chooseFault returns a fault in a random area, or nil if the kind of site has none there.
func chooseFault(random *rand.Rand, k kind) *fault {
	chosen := area(random.IntN(int(areaCount)))
	possible := slices.DeleteFunc(slices.Clone(faults), func(f fault) bool { return f.area != chosen || !slices.Contains(f.kinds, k) })
	if len(possible) == 0 {
		return nil
	}
	return &possible[random.IntN(len(possible))]
}
