package library

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-project/holdfast/internal/proxy/agent/server"
	"github.com/holdfast-project/holdfast/test/framework/echo"
)

// controlledCases check that a protection does not harm healthy users. Only "make overload" runs them, because they
// depend on real rates. Each also runs as a control, without outlier detection and without the memory guard.
var controlledCases = []overloadCase{
	{"BusyPodPauses", busyPodPauses},
	{"PodsFailInTurn", podsFailInTurn},
	{"HealthyUploads", func(p *overloadPod) { p.uploadWithoutLosses(400) }},
	{"HealthyUploadsQueue", func(p *overloadPod) { p.uploadWithoutLosses(20) }},
	{"HealthyUploadsAfterReload", healthyUploadsAfterReload},
	{"TooManyHealthyUploads", tooManyHealthyUploads},
	{"UploadsStallBesideHTTP1Uploads", func(p *overloadPod) { p.stallBesideUploads(96, overHTTP1) }},
	{"UploadsStallBesideHTTP2Uploads", func(p *overloadPod) { p.stallBesideUploads(150, overHTTP2) }},
}

// runControl runs a case without the protections, and describes its losses. Nothing enforces the memory limit.
func runControl(t *testing.T, tc overloadCase) (result string) {
	t.Run("Control", func(t *testing.T) {
		p := startOverloadPod(t, func(c *server.Config) { c.HAProxyMemoryLimit = 0 })
		p.isControl = true
		p.edit = withSetting(`traffic.outlierDetection: false`)
		p.reload()
		tc.cause(p)
		result = fmt.Sprintf("%s, %d MiB", &p.losses, p.peakBytes.Load()>>20)
	})
	return result
}

// losses counts the requests by which a case is compared with its control.
type losses struct{ sent, lost atomic.Int64 }

func (l *losses) count(err error) {
	l.sent.Add(1)
	if err != nil {
		l.lost.Add(1)
	}
}

func (l *losses) String() string {
	if l.sent.Load() == 0 {
		return "-"
	}
	return fmt.Sprint(l.lost.Load(), " of ", l.sent.Load())
}

func (p *overloadPod) expectLossesUpTo(limit int) {
	if !p.isControl && p.losses.lost.Load() > int64(limit) {
		p.t.Errorf("lost %s requests, want at most %d", &p.losses, limit)
	}
}

// queueingPod serves 50 requests a second in order, even those whose clients have left.
type queueingPod struct {
	failing atomic.Bool

	mu        sync.Mutex
	busyUntil time.Time
}

// enqueue adds work, and returns the time until it is done.
func (q *queueingPod) enqueue(work time.Duration) time.Duration {
	q.mu.Lock()
	defer q.mu.Unlock()
	now := time.Now()
	wait := max(q.busyUntil.Sub(now), 0) + work
	q.busyUntil = now.Add(wait)
	return wait
}

func (q *queueingPod) serve(w http.ResponseWriter, r *http.Request) {
	if q.failing.Load() {
		respondWith500(w, r)
		return
	}
	time.Sleep(q.enqueue(20 * time.Millisecond))
}

func (p *overloadPod) startQueueingPods() (a, b *queueingPod) {
	a = &queueingPod{}
	b = &queueingPod{}
	p.setPods("s0", p.startPod(a.serve), p.startPod(b.serve))
	p.awaitTrafficMetrics()
	return a, b
}

// sendSteadily sends requests at a fixed rate, from clients that wait three seconds. It returns how many of them failed,
// and the second in which the last of those began.
func (p *overloadPod) sendSteadily(perSecond, seconds int) (lost, lastLoss int) {
	results := make([]error, perSecond*seconds)
	var clients sync.WaitGroup
	began := time.Now()
	for i := range results {
		time.Sleep(time.Duration(i)*time.Second/time.Duration(perSecond) - time.Since(began))
		clients.Go(func() { results[i] = p.get("s0", "/", 3*time.Second) })
	}
	clients.Wait()
	for i, err := range results {
		p.losses.count(err)
		if err != nil {
			lost++
			lastLoss = i/perSecond + 1
		}
	}
	return lost, lastLoss
}

// Both pods are 80% busy, so neither can take the other's requests.
func busyPodPauses(p *overloadPod) {
	a, _ := p.startQueueingPods()
	a.enqueue(6 * time.Second)
	_, lastLoss := p.sendSteadily(80, 60)
	p.note = fmt.Sprintf("none fails after %d s", lastLoss)
	if lastLoss > 40 {
		p.t.Errorf("requests fail for %d s, want at most 40 s", lastLoss)
	}
}

// The first pod is still avoided when it recovers and the second one fails.
func podsFailInTurn(p *overloadPod) {
	const perSecond, seconds = 30, 5
	a, b := p.startQueueingPods()
	a.failing.Store(true)
	p.sendSteadily(perSecond, 35)
	a.failing.Store(false)
	b.failing.Store(true)
	defer b.failing.Store(false)
	if lost, _ := p.sendSteadily(perSecond, seconds); lost > perSecond*seconds*3/4 {
		p.t.Errorf("%d of %d requests failed although one of two pods works, want about half", lost, perSecond*seconds)
	}
}

const healthyUploadBytes = 5 << 20

// startUploadPod starts an application whose workers each read 100 KiB a second until slow ends, and then at full speed.
// Further uploads wait in a queue.
func (p *overloadPod) startUploadPod(slow context.Context, workers int) netip.AddrPort {
	busy := make(chan struct{}, workers)
	healthy := echo.Handler("ok")
	return p.startPod(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/upload" {
			healthy.ServeHTTP(w, r)
			return
		}
		busy <- struct{}{}
		defer func() { <-busy }()
		const chunk = 20 << 10
		for range healthyUploadBytes / chunk {
			if _, err := io.CopyN(io.Discard, r.Body, chunk); err != nil {
				w.WriteHeader(http.StatusBadRequest)
				return
			}
			if slow.Err() == nil {
				time.Sleep(200 * time.Millisecond)
			}
		}
	})
}

// startUploads starts 46 uploads a second to the site s9, each on its own connection, and lets them run for ten more
// seconds. The returned function waits until they have ended.
func (p *overloadPod) startUploads(uploads, workers int, version httpVersion) (finish func()) {
	slow, hurry := context.WithCancel(p.load)
	p.setPods("s9", p.startUploadPod(slow, workers))
	var visitors sync.WaitGroup
	for range uploads {
		visitors.Go(func() {
			conn, err := p.connect(p.load, version)
			if err == nil {
				err = expectOK(conn, siteRequest(p.load, "s9", "/upload", io.LimitReader(zeros{}, healthyUploadBytes)))
			}
			p.losses.count(err)
		})
		time.Sleep(7 * time.Second / 320)
	}
	time.Sleep(10 * time.Second)
	return func() {
		hurry()
		visitors.Wait()
	}
}

func (p *overloadPod) uploadWithoutLosses(workers int) {
	finish := p.startUploads(320, workers, overHTTP2)
	finish()
	p.expectLossesUpTo(0)
}

// A stream keeps the old worker running. The memory of its finished uploads must not count against the new ones.
func healthyUploadsAfterReload(p *overloadPod) {
	check := p.openSessions(1, echo.Stream, "bystander")
	finish := p.startUploads(240, 240, overHTTP2)
	finish()
	check()

	p.reload()
	finish = p.startUploads(240, 240, overHTTP2)
	finish()
	check()
	p.expectLossesUpTo(0)
}

// These uploads do not fit, so only the memory limit is checked.
func tooManyHealthyUploads(p *overloadPod) {
	finish := p.startUploads(640, 640, overHTTP2)
	finish()
}

// Each of eight hanging Services has fewer uploads than the healthy one. They are in separate namespaces, so their sum
// does not give them away.
func (p *overloadPod) stallBesideUploads(uploads int, version httpVersion) {
	finish := p.startUploads(uploads, uploads, version)
	check := p.openSessions(20, echo.WebSocket, "s9")
	// With all clients at once, handshakes would time out on a small machine.
	for sites := range slices.Chunk(tenSites[:8], 3) {
		p.startStalledUploads(72, sites...)
	}
	p.awaitSteadyMemory()
	check()
	finish()
	p.expectLossesUpTo(0)
}
