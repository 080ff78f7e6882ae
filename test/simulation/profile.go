package simulation

import (
	"hash/fnv"
	"math/rand/v2"
	"time"
)

// profile holds the probabilities and settings of one schedule. Each seed gets a different
// profile, because uniform probabilities would rarely produce the runs in which one kind of fault
// is frequent.
type profile struct {
	// faults multiplies the weight of each kind of fault.
	faults map[string]int
	// Probabilities in percent. fault and wait apply per decision. drop, cut, hold and expire
	// select the corresponding fate for a released item.
	fault, wait, drop, cut, hold, expire int
	// outageFirst starts the random decisions during an outage, just after the first new
	// controller has made its claim. Faults would otherwise rarely hit a recovery.
	outageFirst bool
	// loseFiles enables extra deletions of files whose checkpoint is about to be promoted.
	loseFiles bool
	// stuck is the odds, as one in n, that a network item is held back for stuckSteps decisions. 0
	// disables this.
	stuck, stuckSteps int
	versions          int
	publishInterval   time.Duration
	// earlierCheckpoints is small, so that the few versions still cause garbage collection.
	earlierCheckpoints int32
	// checkDuration is how long HAProxy takes to check an output.
	checkDuration time.Duration
	// tenants makes the template watch one ConfigMap per tenant, and an EndpointSlice.
	tenants bool
	// certificates adds an Ingress and its TLS Secret to the tenants.
	certificates bool
	// gateways adds a Gateway, an HTTPRoute and a ReferenceGrant. It excludes tenants.
	gateways bool
	// streamed adds a backend that names a Service, outside strict mode.
	streamed bool
	// controllerPods gives the controllers pods, whose status reports their exits.
	controllerPods bool
	// churn changes the endpoint steadily during the safety phase.
	churn bool
	// warmStart lets the fleet converge before the first random decision.
	warmStart bool
	// errorPositions makes HAProxy's errors name a line.
	errorPositions bool
	// strict is the initial value of spec.recovery.strict.
	strict bool
	// reloadInterval is the minimum time between two reloads of a pod. 0 means no limit.
	reloadInterval time.Duration
}

func newProfile(rng *rand.Rand) profile {
	among := func(values ...int) int { return values[rng.IntN(len(values))] }
	p := profile{
		faults: map[string]int{},
		fault:  among(3, 6, 10), wait: among(4, 8, 16),
		drop: among(0, 2, 6), cut: among(0, 3, 8), hold: among(0, 5, 12), expire: among(0, 2, 10, 25),
		stuck: among(0, 8, 16), stuckSteps: among(10, 25, 50),
		versions:        among(2, 3, 6),
		publishInterval: time.Duration(among(0, 2, 5)) * time.Second,
		reloadInterval:  time.Duration(among(0, 0, 3)) * time.Second,
		tenants:         rng.IntN(4) == 0,
	}
	if p.publishInterval > 0 {
		p.earlierCheckpoints = int32(p.versions / 3)
	}
	p.certificates = p.tenants && rng.IntN(4) == 0
	for _, f := range faults() {
		if p.tenants || !f.needsTenants {
			p.faults[f.name] = among(0, 1, 1, 4)
		}
	}
	for _, needed := range []string{changeInputs, "start", "resume", "reconnect"} {
		p.faults[needed] = max(1, p.faults[needed])
	}
	if p.certificates {
		p.faults[renewCertificate] = max(1, p.faults[renewCertificate])
	} else {
		p.faults[renewCertificate] = 0
	}
	p.checkDuration = time.Duration(among(0, 0, 1, 4)) * time.Second
	p.outageFirst = rng.IntN(6) == 0
	p.loseFiles = rng.IntN(4) == 0
	p.strict = rng.IntN(3) == 0
	if p.tenants {
		p.churn = rng.IntN(3) == 0
		p.warmStart = rng.IntN(4) > 0
		p.errorPositions = rng.IntN(2) == 0
	}
	return p
}

// holdsBack reports whether an item is stuck and must keep waiting. It hashes the item's key
// instead of drawing a random number, so that a replay decides the same way.
func (p profile) holdsBack(i *item, step int) bool {
	if p.stuck == 0 || i.class == classEvent || step-i.since >= p.stuckSteps {
		return false
	}
	h := fnv.New32a()
	_, _ = h.Write([]byte(i.key))
	return h.Sum32()%uint32(p.stuck) == 0
}
