package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"sync"
	"time"

	corev1 "k8s.io/api/core/v1"
	"k8s.io/client-go/tools/cache"

	"github.com/holdfast-project/holdfast/internal/util/typedinformer"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	soakChangeInterval  = 8 * time.Second
	soakRequestInterval = 100 * time.Millisecond
	// soakRequestBatch is the number of requests after which the client updates its list of proxies. Like a load
	// balancer, it therefore notices late that a pod is terminating.
	soakRequestBatch = 20

	// The timeouts are generous because the machine may be busy. The soak checks that nothing is lost, not how fast the fleet is.
	soakRequestTimeout = 30 * time.Second
	soakStepTimeout    = 5 * time.Minute
	soakStartTimeout   = 15 * time.Minute
)

// soakRun is the state of the soak.
type soakRun struct {
	*ordinaryRun
	journal *journal
	pods    cache.Store
	// permanent is the number of applications that are never removed. They get the requests and the endpoint changes.
	permanent ordinaryApp
	// sparedProxy is the name of the pod that is never disturbed, so that it lives long enough to show a leak.
	sparedProxy string
	// killed has the names of the containers that were killed on purpose.
	killed sync.Map
}

// measureSoak changes and disturbs a fleet of ordinary applications under load, and checks that its use of resources
// levels off. A failed step is recorded, and fails the run at the end.
func measureSoak(ctx context.Context, c *cluster, s settings, _ *report) error {
	backend, err := serveBackend("")
	if err != nil {
		return err
	}
	defer backend.Close()

	// 1. Start the fleet.
	informer := typedinformer.New(c.core.CoreV1().Pods(firstFleet), &corev1.Pod{}, "")
	ctx, stop := context.WithCancel(ctx)
	var background sync.WaitGroup
	defer background.Wait()
	defer stop()
	background.Go(func() { informer.RunWithContext(ctx) })
	r := &soakRun{ordinaryRun: &ordinaryRun{cluster: c, fleet: firstFleet, apps: ordinaryApps{core: c.core, class: firstClass}}, pods: informer.GetStore()}
	if err := r.start(ctx); err != nil {
		return err
	}
	sampler, err := newSoakSampler(ctx, r)
	if err != nil {
		return err
	}

	// 2. Change and disturb it, while sending requests and taking samples.
	r.journal, err = createJournal(s.results)
	if err != nil {
		return err
	}
	r.journal.write(journalEntry{Conditions: fmt.Sprintf("%d applications, %s", s.ordinary.medium, s.environment)})
	logf("  soaking for %s; the samples are in %s", s.soak, filepath.Join(s.results, journalFile))
	background.Go(func() { r.sendRequests(ctx) })
	background.Go(func() { sampler.run(ctx) })
	background.Go(func() { r.journal.writeStep(context.WithoutCancel(ctx), epochStep, r.monitorEpochs(ctx)) })
	r.changeAndDisturb(ctx)
	r.journal.writeStep(ctx, finalStep, r.checkFinalState(ctx))
	stop()
	background.Wait()
	if err := r.journal.close(); err != nil {
		return err
	}

	// 3. Judge the run.
	results, err := loadSoakResults(s.results)
	if err != nil {
		return err
	}
	results.print(os.Stdout)
	return errors.Join(os.WriteFile(filepath.Join(s.results, filepath.Base(soakChartFile)), drawSoakChart(results), 0o600), results.check())
}

func (r *soakRun) start(ctx context.Context) error {
	if r.ordinary.medium < applicationsPerTeam {
		return fmt.Errorf("-medium must be at least %d", applicationsPerTeam)
	}
	if err := r.awaitProxies(ctx, soakStartTimeout); err != nil {
		return err
	}
	r.sparedProxy = r.proxyPods[0].Name
	if err := r.apps.growTo(ctx, r.ordinary.medium); err != nil {
		return err
	}
	logf("  %d applications exist", r.apps.count())
	r.permanent = r.apps.next / 2
	r.apps.oldest = r.permanent // removals begin here
	return owncluster.Poll(ctx, "starting the fleet", soakStartTimeout, r.awaitAllServed)
}

// changeAndDisturb runs until the time is over and all disturbances are done.
func (r *soakRun) changeAndDisturb(ctx context.Context) {
	pending := scheduleDisturbances(r.soak)
	for len(pending) > 0 || r.journal.elapsed() < r.soak {
		if len(pending) > 0 && r.journal.elapsed() >= pending[0].at {
			logf("  %s", pending[0].name)
			r.journal.writeStep(ctx, pending[0].name, r.disturb(ctx, pending[0]))
			pending = pending[1:]
		}
		next := time.Now().Add(soakChangeInterval)
		r.journal.writeStep(ctx, applicationStep, r.changeApplication(ctx))
		r.journal.writeStep(ctx, endpointStep, r.changeEndpoint(ctx))
		if wait(ctx, time.Until(next)) != nil {
			return
		}
	}
}

func (r *soakRun) changeApplication(ctx context.Context) error {
	oldest := r.apps.oldest
	if err := r.apps.change(ctx); err != nil {
		return err
	}
	if removed := r.apps.oldest != oldest; removed {
		return r.awaitOnReadyProxies(ctx, expectation{host: oldest.host()}, expectation.checkFailure)
	}
	return r.awaitOnReadyProxies(ctx, r.apps.last, expectation.checkOnce)
}

func (r *soakRun) changeEndpoint(ctx context.Context) error {
	want, err := r.apps.moveEndpoint(ctx, rand.N(r.permanent))
	if err != nil {
		return err
	}
	return r.awaitOnReadyProxies(ctx, want, expectation.checkOnce)
}

// checkFinalState checks that the fleet has recovered from all disturbances.
func (r *soakRun) checkFinalState(ctx context.Context) error {
	if err := errors.Join(r.awaitProxies(ctx, soakStepTimeout), r.awaitAllServed(ctx)); err != nil {
		return err
	}
	if _, err := r.awaitLastCheckpoint(ctx); err != nil {
		return err
	}
	if output, err := exec.CommandContext(ctx, r.ordinary.plugin, "verify", "--namespace", firstFleet).CombinedOutput(); err != nil {
		return fmt.Errorf("verifying the checkpoints: %w: %s", err, output)
	}
	return nil
}

func (r *soakRun) awaitAllServed(ctx context.Context) error {
	for n := range r.apps.next {
		if removed := n >= r.permanent && n < r.apps.oldest; removed {
			continue
		}
		if err := r.awaitOnReadyProxies(ctx, expectation{host: n.host()}, expectation.checkOnce); err != nil {
			return err
		}
	}
	return nil
}

var errNoReadyProxy = errors.New("no proxy is Ready")

// awaitOnReadyProxies waits until the check has passed once on each Ready proxy.
func (r *soakRun) awaitOnReadyProxies(ctx context.Context, want expectation, check func(expectation, context.Context, string) error) error {
	passed := map[string]bool{}
	return owncluster.Poll(ctx, "waiting for "+want.host, soakStepTimeout, func(ctx context.Context) error {
		proxies := r.readyProxies()
		if len(proxies) == 0 {
			return errNoReadyProxy
		}
		for _, pod := range proxies {
			if passed[pod.Name] {
				continue
			}
			if err := check(want, ctx, net.JoinHostPort(pod.Status.PodIP, "8443")); err != nil {
				return fmt.Errorf("pod %s: %w", pod.Name, err)
			}
			passed[pod.Name] = true
		}
		return nil
	})
}

// readyProxies returns the proxies that are Ready and not terminating.
func (r *soakRun) readyProxies() (ready []corev1.Pod) {
	for _, object := range r.pods.List() {
		pod := object.(*corev1.Pod)
		if pod.Labels["app.kubernetes.io/name"] == "holdfast-proxy" && owncluster.IsReady(pod) {
			ready = append(ready, *pod)
		}
	}
	return ready
}

// awaitProxies waits until all proxies are Ready, and updates proxyPods.
func (r *soakRun) awaitProxies(ctx context.Context, timeout time.Duration) error {
	return owncluster.Poll(ctx, "waiting for the proxies", timeout, func(context.Context) error {
		r.proxyPods = r.readyProxies()
		if len(r.proxyPods) != shippedProxies {
			return fmt.Errorf("%d are Ready, want %d", len(r.proxyPods), shippedProxies)
		}
		return nil
	})
}

// sendRequests sends requests until ctx is done.
func (r *soakRun) sendRequests(ctx context.Context) {
	var proxies []corev1.Pod
	for sent := 0; wait(ctx, soakRequestInterval) == nil; sent++ {
		if sent%soakRequestBatch == 0 {
			proxies = r.readyProxies()
		}
		r.journal.writeStep(ctx, requestStep, r.sendRequest(ctx, proxies))
	}
}

// sendRequest requests a random application from a random proxy, on a new connection and without a retry.
func (r *soakRun) sendRequest(ctx context.Context, proxies []corev1.Pod) error {
	if len(proxies) == 0 {
		return errNoReadyProxy
	}
	pod := &proxies[rand.N(len(proxies))]
	want := expectation{host: rand.N(r.permanent).host()}
	if err := want.checkWithin(ctx, net.JoinHostPort(pod.Status.PodIP, "8443"), soakRequestTimeout); err != nil {
		return fmt.Errorf("requesting %s from pod %s: %w", want.host, pod.Name, err)
	}
	return nil
}
