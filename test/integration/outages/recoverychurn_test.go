//go:build integration

package outages

import (
	"context"
	"flag"
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"k8s.io/apimachinery/pkg/util/wait"
)

var (
	sampleFor           = flag.Duration("sample-for", 5*time.Minute, "duration of each measurement of the Recoverable condition")
	kills               = flag.Int("kills", 20, "number of leader kills after which one proxy is added")
	killsWithoutProxies = flag.Int("kills-without-proxies", 5, "number of leader kills before which all proxies are removed")
	killWithin          = flag.Duration("kill-within", 10*time.Second, "upper limit of the random time for which a leader deploys before it is killed")
)

const (
	// churnedServices is the number of Services that the endpoint changes are spread over.
	churnedServices = 7
	sampleInterval  = 250 * time.Millisecond
	// minRecoverablePercent is the required share of samples while only endpoints change.
	minRecoverablePercent = 99
	newRouteInterval      = time.Minute
)

// churnRates are in endpoint changes per second.
var churnRates = []float64{0.5, 10}

// TestRecovery_WorksUnderChurn measures how often a fleet whose endpoints keep changing is shown as
// recoverable, and checks that it does recover when its leader is killed.
func TestRecovery_WorksUnderChurn(t *testing.T) {
	requireMode(t, "recovery-churn")
	if *kubeContext == "" {
		applyManifests(t, shippedManifests(t))
	}
	s := newSuite(t)
	var sites []*site
	for i := range churnedServices - 1 { // the background site is the last one
		name := fmt.Sprint("busy-", i)
		sites = append(sites, &site{app: s.newApplication(t, suiteNamespace, name), name: name})
	}
	s.churn.add(sites...)
	run := func(name string, play func(*scenario)) {
		s.run(t, name, func(sc *scenario) (repair func()) {
			sc.serve(sites...)
			sc.awaitRecoverable()
			play(sc)
			return func() {}
		})
	}

	if *kills > 0 {
		run("LeaderKills", func(s *scenario) { s.killLeaders(*kills, s.killLeaderAndAddProxy) })
	}
	if *killsWithoutProxies > 0 {
		run("LeaderKillsWithoutProxies", func(s *scenario) { s.killLeaders(*killsWithoutProxies, s.killLeaderAndAllProxies) })
	}
	if *sampleFor == 0 {
		return
	}
	for _, rate := range churnRates {
		run(fmt.Sprintf("RecoverableAt%vPerSecond", rate), func(s *scenario) {
			if percent := s.sampleRecoverable(rate); percent < minRecoverablePercent {
				s.t.Errorf("the fleet was recoverable in %.2f%% of the samples, want at least %d%%", percent, minRecoverablePercent)
			}
		})
	}
	// A new route needs a new checkpoint, so the fleet need not be recoverable all the time while routes change.
	run("RecoverableWithNewRoutes", func(s *scenario) {
		app := s.newApplication(s.t, tenant, "app")
		routes := 0
		stop := inBackground(s.t, func(ctx context.Context) {
			wait.NonSlidingUntilWithContext(ctx, func(ctx context.Context) {
				routes++
				if err := s.apply(context.WithoutCancel(ctx), ingresses, (&site{app: app, name: fmt.Sprint("route-", routes)}).manifest()); err != nil {
					s.t.Errorf("adding a route: %v", err)
				}
			}, newRouteInterval)
		})
		defer stop()
		if s.sampleRecoverable(defaultChurnRate) == 0 {
			s.t.Error("the fleet was never recoverable")
		}
	})
}

// sampleRecoverable returns the percentage of samples in which checkRecoverable succeeds while
// endpoints change at the given rate. A failed request counts against it.
func (s *scenario) sampleRecoverable(rate float64) float64 {
	s.churn.setRate(rate)
	time.Sleep(time.Duration(float64(time.Second) / defaultChurnRate)) // the rate applies after the next change
	samples := 0
	recoverable := 0
	causes := map[string]int{}
	began := time.Now()
	changes := s.churn.count()
	ticker := time.NewTicker(sampleInterval)
	defer ticker.Stop()
	for ; time.Since(began) < *sampleFor; <-ticker.C {
		samples++
		if err := s.checkRecoverable(s.t.Context()); err != nil {
			causes[err.Error()]++
			if samples-recoverable <= maxExamples {
				s.t.Logf("%s: %v", time.Now().Format(time.TimeOnly), err)
			}
			continue
		}
		recoverable++
	}
	percent := 100 * float64(recoverable) / float64(samples)
	achieved := float64(s.churn.count()-changes) / time.Since(began).Seconds()
	if achieved < 0.9*rate {
		s.t.Errorf("endpoints changed %.2f times per second, want %v", achieved, rate)
	}
	s.report("recoverable in %d of %d samples (%.2f%%) over %s, at %.2f endpoint changes per second",
		recoverable, samples, percent, *sampleFor, achieved)
	for cause, count := range causes {
		s.report("%d samples: %s", count, cause)
	}
	return percent
}

// killLeaders calls kill count times, each at a random moment at which no other controller could
// render. The churn rate alternates. kill reports whether the replacement pods serve the intended
// endpoints.
func (s *scenario) killLeaders(count int, kill func() bool) {
	s.dependOnHTTPResource()
	recovered := 0
	slowest := time.Duration(0)
	for i := range count {
		rate := churnRates[i%len(churnRates)]
		delay := rand.N(*killWithin)
		s.t.Logf("kill %d of %d: after %.1f s at %v endpoint changes per second", i+1, count, delay.Seconds(), rate)
		s.churn.setRate(rate)
		// Do not wait for the Recoverable condition. Killing the leader only while it is True would
		// hide the periods in which recovery is unavailable.
		s.awaitLiveEndpoints()
		s.switchHTTPResource("off")
		time.Sleep(delay)

		began := time.Now()
		if kill() {
			recovered = recovered + 1
			slowest = max(slowest, time.Since(began))
		}

		s.switchHTTPResource("on")
		must(s.t, s.scale(s.t.Context(), proxyDeployment, proxyReplicas))
		if !s.awaitNormal("rendering works again") {
			break
		}
	}
	s.report("replacement pods served the intended endpoints after %d of %d kills, at most %.1f s after the kill", recovered, count, slowest.Seconds())
}

func (s *scenario) killLeaderAndAddProxy() bool {
	s.killControllers()
	return s.addProxy()
}

// killLeaderAndAllProxies removes the proxies first, so the leader may record outputs that no pod
// ever acknowledges.
func (s *scenario) killLeaderAndAllProxies() bool {
	s.stopTraffic() // no request can succeed without a proxy
	defer s.startTraffic()
	served := s.servedRevisions()
	must(s.t, s.scale(s.t.Context(), proxyDeployment, 0))
	s.await("no proxy is left", func(ctx context.Context) error {
		s.killPods(proxySelector)
		return s.checkRolledOut(ctx, proxyDeployment)
	})
	s.killControllers()
	return s.recoverProxies(proxyReplicas, served)
}
