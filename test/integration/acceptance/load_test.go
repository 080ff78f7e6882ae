//go:build integration

package acceptance

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/http"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	corev1 "k8s.io/api/core/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// loadRate is the number of requests per second.
	loadRate = 200
	// maxInFlight limits concurrent requests. A request beyond the limit counts as failed.
	maxInFlight = 6000
	// loadTimeout is generous because a busy machine slows everything down. Latency is only
	// logged; a request fails if it gets no response at all.
	loadTimeout = 30 * time.Second
	// One in tlsEvery requests uses TLS. Handshakes are expensive, and on a machine without spare
	// CPU the results would say nothing about the proxy.
	tlsEvery = 9
)

// endpointLag is how long clients may keep sending requests to a pod that is terminating or no
// longer Ready.
const endpointLag = time.Second

// loadGenerator sends requests for host X to the proxies in round-robin order, some of them over
// TLS. Each request opens a new connection, in order to detect a proxy that has stopped accepting
// connections.
type loadGenerator struct {
	stop func()
	done chan struct{}

	mu sync.Mutex
	// results counts requests by the result that classify returns.
	results map[string]int
	// examples holds the first error message for each kind of failure.
	examples map[string]string
	slowest  time.Duration
}

const resultOK = "200"

// startLoad sends requests to the given pods until the test ends.
func (s *scenario) startLoad(pods []*corev1.Pod) *loadGenerator {
	s.t.Helper()
	addresses := addressesOf(pods)
	return s.startLoadOn(loadRate, func() []string { return addresses })
}

// startLoadOnReady sends requests to the proxies that were Ready and not terminating up to
// endpointLag ago. If no proxy is Ready it keeps the previous list, as load balancers do.
func (s *scenario) startLoadOnReady(rate float64) *loadGenerator {
	s.t.Helper()
	var known []string
	var at time.Time
	return s.startLoadOn(rate, func() []string {
		if time.Since(at) > endpointLag {
			ready := addressesOf(slices.DeleteFunc(s.pods.active(proxyName), func(p *corev1.Pod) bool { return !owncluster.IsReady(p) }))
			if at = time.Now(); len(ready) > 0 {
				known = ready
			}
		}
		return known
	})
}

func addressesOf(pods []*corev1.Pod) []string {
	var addresses []string
	for _, pod := range pods {
		addresses = append(addresses, pod.Status.PodIP)
	}
	return addresses
}

func (s *scenario) startLoadOn(rate float64, addresses func() []string) *loadGenerator {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.t.Context())
	httpClient := *s.web
	httpClient.Timeout = loadTimeout
	l := &loadGenerator{stop: cancel, done: make(chan struct{}), results: map[string]int{}, examples: map[string]string{}}
	go func() {
		defer close(l.done)
		l.run(ctx, &httpClient, rate, addresses)
	}()
	s.t.Cleanup(l.end)
	return l
}

func (l *loadGenerator) end() {
	l.stop()
	<-l.done
}

// run starts requests at a constant rate, regardless of their latency.
func (l *loadGenerator) run(ctx context.Context, httpClient *http.Client, rate float64, addresses func() []string) {
	// Stopping the load must not cancel requests in flight.
	requestCtx := context.WithoutCancel(ctx)
	ticker := time.NewTicker(time.Duration(float64(time.Second) / rate))
	defer ticker.Stop()
	inFlight := make(chan struct{}, maxInFlight)
	var wg sync.WaitGroup
	defer wg.Wait()
	began := time.Now()
	for sent := 0; ; {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
		}
		// A ticker drops ticks on a busy machine, so catch up to keep the rate.
		for due := int(time.Since(began).Seconds() * rate); sent < due; sent++ {
			select {
			case inFlight <- struct{}{}:
			default:
				l.count("not sent", errors.New("too many requests in flight"), 0)
				continue
			}
			known := addresses()
			url := "http://" + net.JoinHostPort(known[sent%len(known)], "8080") + "/"
			if sent%tlsEvery == 0 {
				url = "https://" + net.JoinHostPort(known[sent%len(known)], "8443") + "/"
			}
			wg.Go(func() {
				defer func() { <-inFlight }()
				started := time.Now()
				body, err := get(requestCtx, httpClient, url)
				if err == nil && !strings.HasPrefix(body, "host X, release ") {
					err = fmt.Errorf("%s: body %q", url, body)
				}
				l.count(classify(err), err, time.Since(started))
			})
		}
	}
}

// classify returns the result of a request as a client would describe it.
func classify(err error) string {
	var timeout net.Error
	switch {
	case err == nil:
		return resultOK
	case errors.Is(err, syscall.ECONNREFUSED):
		return "refused"
	case errors.Is(err, syscall.ECONNRESET), errors.Is(err, syscall.EPIPE):
		return "reset"
	case errors.As(err, &timeout) && timeout.Timeout():
		return "timed out"
	}
	return "unexpected response"
}

func (l *loadGenerator) count(kind string, err error, took time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.results[kind]++
	l.slowest = max(l.slowest, took)
	if _, known := l.examples[kind]; !known && err != nil {
		l.examples[kind] = err.Error()
	}
}

// awaitRequests waits until want requests have completed since the last call to takeResults.
func (l *loadGenerator) awaitRequests(s *scenario, want int) {
	s.t.Helper()
	s.await("requests under load", func(context.Context) error {
		l.mu.Lock()
		defer l.mu.Unlock()
		sent := 0
		for _, n := range l.results {
			sent += n
		}
		if sent < want {
			return fmt.Errorf("%d requests, want %d", sent, want)
		}
		return nil
	})
}

// takeResults returns the counters and resets them.
func (l *loadGenerator) takeResults() (results map[string]int, slowest time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	results = l.results
	slowest = l.slowest
	l.results = map[string]int{}
	l.slowest = 0
	return results, slowest
}

// check logs and resets the counters. It fails the test unless every request succeeded.
func (l *loadGenerator) check(t *testing.T, during string) {
	t.Helper()
	results, slowest := l.takeResults()
	t.Logf("load: %s: %d requests succeeded, slowest %.3f s", during, results[resultOK], slowest.Seconds())
	if results[resultOK] == 0 {
		t.Errorf("load: %s: no request succeeded", during)
	}
	for _, kind := range slices.Sorted(maps.Keys(results)) {
		if kind != resultOK {
			t.Errorf("load: %s: %d requests failed (%s), for example: %s", during, results[kind], kind, l.examples[kind])
		}
	}
}
