package streamed

import (
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/endpoints"
	"github.com/holdfast-project/holdfast/internal/proxy/agent/traffic"
	"github.com/holdfast-project/holdfast/test/framework/effort"
)

// serviceModel is a Service in virtual time. Each pod works off a queue, even for clients that have left. Requests arrive
// at random, and each proxy detects outliers on its own. All times are in seconds.
type serviceModel struct {
	seed          uint64
	pods, proxies int
	// capacity is in requests a second for each pod, and load is the share of it that is in use.
	capacity, load float64
	// patience is how long a client waits.
	patience float64
	duration float64
	faults   []podFault
}

// podFault makes a pod pause, or else respond with 500 at once.
type podFault struct {
	pod         int
	from, until float64
	pauses      bool
}

// modelLosses counts failed requests. last is when the last one began.
type modelLosses struct {
	sent, lost int
	last       float64
}

// modelStepsPerSecond is how often a proxy learns of outcomes.
const modelStepsPerSecond = 10

type modelProxy struct {
	avoidance
	skipped map[netip.AddrPort]bool
	turn    int
	// outcomes is a ring of the requests that end in each coming step. It allows for 20 seconds of patience.
	outcomes [20 * modelStepsPerSecond][]traffic.Outcome
}

func modelTime(seconds float64) time.Time { return time.Unix(0, int64(seconds*1e9)) }

// nextPod balances round-robin.
func (p *modelProxy) nextPod(ready []netip.AddrPort) int {
	for {
		p.turn = (p.turn + 1) % len(ready)
		if !p.skipped[ready[p.turn]] {
			return p.turn
		}
	}
}

// finishStep does what the Updater does with outcomes, and once a second with its ticker.
func (p *modelProxy) finishStep(step int, ready []netip.AddrPort) {
	now := modelTime(float64(step+1) / modelStepsPerSecond)
	changed := step%modelStepsPerSecond == 0 && p.expire(now)
	ended := &p.outcomes[step%len(p.outcomes)]
	for _, outcome := range *ended {
		if p.outliers.observe(outcome, now) {
			changed = true
		}
	}
	*ended = (*ended)[:0]
	if changed {
		p.skipped = p.avoided(ready)
	}
}

// serve queues a request at a pod, and returns when it ends for its client.
func (m serviceModel) serve(pod int, began float64, busyUntil []float64) (ended float64, failed bool) {
	start := max(began, busyUntil[pod])
	for _, f := range m.faults {
		switch {
		case f.pod != pod:
		case f.pauses && f.from <= start && start < f.until:
			start = f.until
		case !f.pauses && f.from <= began && began < f.until:
			return began, true
		}
	}
	busyUntil[pod] = start + 1/m.capacity
	givesUp := began + m.patience
	return min(busyUntil[pod], givesUp), busyUntil[pod] > givesUp
}

// run sends the same requests with and without detection.
func (m serviceModel) run(detects bool) (losses modelLosses) {
	var ready []netip.AddrPort
	var names []string
	for pod := range m.pods {
		ready = append(ready, netip.AddrPortFrom(netip.IPv6Loopback(), uint16(pod)))
		names = append(names, endpoints.ServerName(ready[pod]))
	}
	random := rand.New(rand.NewPCG(m.seed, 1))
	proxies := make([]modelProxy, m.proxies)
	busyUntil := make([]float64, m.pods)
	rate := m.load * m.capacity * float64(m.pods)
	step := 0
	for now := 0.0; now < m.duration; now += random.ExpFloat64() / rate {
		for ; step < int(now*modelStepsPerSecond); step++ {
			for i := range proxies {
				proxies[i].finishStep(step, ready)
			}
		}
		proxy := &proxies[random.IntN(m.proxies)]
		pod := proxy.nextPod(ready)
		ended, failed := m.serve(pod, now, busyUntil)
		losses.sent++
		if failed {
			losses.lost++
			losses.last = now
		}
		if detects {
			slot := int(ended*modelStepsPerSecond) % len(proxy.outcomes)
			proxy.outcomes[slot] = append(proxy.outcomes[slot], traffic.Outcome{Server: names[pod], Began: modelTime(now), Failed: failed})
		}
	}
	return losses
}

func generateService(seed uint64) serviceModel {
	random := rand.New(rand.NewPCG(seed, 0))
	between := func(low, high float64) float64 { return low + (high-low)*random.Float64() }
	m := serviceModel{
		seed: seed, pods: 2 + random.IntN(9), proxies: 1 + random.IntN(3),
		capacity: between(20, 50), load: between(0.3, 0.9), patience: between(1, 10), duration: 900,
	}
	from := 0.0
	for range 1 + random.IntN(3) {
		from += between(1, 40)
		f := podFault{pod: random.IntN(m.pods), from: from, until: from + between(1, 60)}
		if random.IntN(2) == 0 {
			f.pauses = true
			f.until = from + between(1, 20)
		}
		m.faults = append(m.faults, f)
	}
	return m
}

func TestOutliers_DoNotProlongOutages(t *testing.T) {
	cases := effort.Choose(1000, 20)
	var late, lostWith, lostWithout int
	var worst float64
	for seed := range uint64(cases) {
		m := generateService(seed)
		control := m.run(false)
		m.duration = control.last + 200 // This is long enough to see an outage that returns after a suspension.
		got := m.run(true)
		lostWith += got.lost
		lostWithout += control.lost
		delay := got.last - control.last
		worst = max(worst, delay)
		if delay > 30 {
			late++
		}
		if delay > 90 {
			t.Errorf("the losses end %.0f s later than without detection: %+v", delay, m)
		}
	}
	t.Logf("%d of %d cases end over 30 s later, the worst %.0f s. %d requests are lost, and %d without detection.", late, cases, worst, lostWith, lostWithout)
	if late > cases/100 {
		t.Errorf("the losses end over 30 s later in %d of %d cases, want at most 1%%", late, cases)
	}
}

func TestOutliers_BusyPodsRecoverFromPause(t *testing.T) {
	for seed := range uint64(20) {
		m := serviceModel{
			seed: seed, pods: 2, proxies: 1 + int(seed%2), capacity: 50, load: 0.8, patience: 3, duration: 300,
			faults: []podFault{{from: 5, until: 11, pauses: true}},
		}
		if last := m.run(true).last - 5; last > 40 {
			t.Errorf("seed %d: a request fails %.0f s after the pause began, want none after 40 s", seed, last)
		}
	}
}

func TestOutliers_OneBadPodCostsLittle(t *testing.T) {
	for _, hangs := range []bool{false, true} {
		m := serviceModel{pods: 3, proxies: 2, capacity: 20, load: 0.3, patience: 3, duration: 60, faults: []podFault{{until: 100, pauses: hangs}}}
		got := m.run(true)
		t.Logf("hangs=%t: %d of %d requests are lost, and %d without detection", hangs, got.lost, got.sent, m.run(false).lost)
		if got.lost*10 >= got.sent {
			t.Errorf("hangs=%t: lost %d of %d requests, want under 10%%", hangs, got.lost, got.sent)
		}
	}
}
