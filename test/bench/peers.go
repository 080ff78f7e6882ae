package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"time"

	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	// peerTimeout limits the wait for a product to start or to serve a change.
	peerTimeout = 5 * time.Minute
	// peerRounds is the number of changes of each kind. The median is reported.
	peerRounds = 5
	// churnInterval is the time between two endpoint changes under churn.
	churnInterval = 500 * time.Millisecond
	// churnApplications is the number of applications whose endpoints change under churn.
	churnApplications = 100
	minApplications   = plainRoutes + churnApplications
	// largeFleet is the number of proxies for the second measurement of etcd writes.
	largeFleet = 10

	// A product has settled once it uses less than quietPercent of a core during quietPeriod. The
	// period exceeds the two seconds for which Traefik holds back a change after the previous one.
	quietPercent = 15
	quietPeriod  = 2500 * time.Millisecond
	// publicationDelay lets Holdfast store a change or a new pod before steady costs are measured.
	publicationDelay = 15 * time.Second
)

// measurePeers runs Holdfast and Traefik one after the other against the same
// objects, so that they never compete for the CPU.
func measurePeers(ctx context.Context, c *cluster, s settings, r *report) error {
	if _, err := exec.LookPath("traefik"); err != nil {
		return errors.New("traefik is not on PATH; install it, for example from conda-forge")
	}
	backend, err := serveBackend("")
	if err != nil {
		return err
	}
	defer backend.Close()
	namespace := &corev1.Namespace{ObjectMeta: metav1.ObjectMeta{Name: applicationNamespace}}
	if _, err := c.core.CoreV1().Namespaces().Create(ctx, namespace, metav1.CreateOptions{}); err != nil {
		return fmt.Errorf("creating namespace %s: %w", namespace.Name, err)
	}

	apps := &applications{core: c.core}
	compare := func(size int, products ...product) error {
		results := newComparison(size)
		defer r.addComparison(results)
		for _, p := range products {
			logf("  %s with %d applications", p.name, size)
			t := &trial{product: p, cluster: c, apps: apps, results: results}
			if err := t.run(ctx); err != nil {
				return fmt.Errorf("%s with %d applications: %w", p.name, size, err)
			}
		}
		return nil
	}
	if err := apps.grow(ctx, plainRoutes, false); err != nil {
		return err
	}
	for _, size := range s.applications {
		if err := apps.grow(ctx, size-apps.next, true); err != nil {
			return err
		}
		if err := compare(size, c.holdfast(), newTraefik()); err != nil {
			return err
		}
	}
	return nil
}

// trial measures one product at one size.
type trial struct {
	product
	cluster *cluster
	apps    *applications
	results *comparison
	// ip is the address of the product's proxy.
	ip string
}

// run starts the product, measures it and stops it. It also records the peak memory,
// including that of the start.
func (t *trial) run(ctx context.Context) (err error) {
	sampling, stopSampling := context.WithCancel(ctx)
	peak := make(chan float64)
	go func() { peak <- peakResidentMiB(sampling, t.controller) }()
	defer func() {
		stopSampling()
		t.record(peakMemory, <-peak)
	}()
	var stop func() error
	t.ip, stop, err = t.start(ctx)
	if err != nil {
		return err
	}
	return errors.Join(t.measureChanges(ctx), stop())
}

func (t *trial) record(q quantity, value float64) {
	logf("    %s: %s", q.title, formatValue(value))
	t.results.set(q, t.name, value)
}

// recordCPU records a percentage of one core, and logs how the processes share it.
func (t *trial) recordCPU(q quantity, used cpuUsage) {
	t.record(q, used.percent())
	logf("      CPU time by process: %v", used.byProcess)
}

// cpuUsage is the CPU time that a product used during the elapsed time.
type cpuUsage struct {
	total, elapsed time.Duration
	byProcess      map[string]time.Duration
}

// percent returns the usage as a percentage of one core.
func (u cpuUsage) percent() float64 { return 100 * u.total.Seconds() / u.elapsed.Seconds() }

// cpuDuring returns the CPU time that the product uses while work runs.
func (t *trial) cpuDuring(work func() error) (cpuUsage, error) {
	before, err := findProcesses(t.processes...)
	if err != nil {
		return cpuUsage{}, err
	}
	began := time.Now()
	if err := work(); err != nil {
		return cpuUsage{}, err
	}
	after, err := findProcesses(t.processes...)
	used := cpuUsage{total: after.cpu() - before.cpu(), elapsed: time.Since(began), byProcess: map[string]time.Duration{}}
	for _, p := range after {
		used.byProcess[p.Comm] += processes{p}.cpu()
	}
	for _, p := range before {
		used.byProcess[p.Comm] -= processes{p}.cpu()
	}
	return used, err
}

// settle waits until the product has finished the work for earlier changes.
func (t *trial) settle(ctx context.Context) error {
	return owncluster.Poll(ctx, t.name+" to settle", peerTimeout, func(ctx context.Context) error {
		used, err := t.cpuDuring(func() error { return wait(ctx, quietPeriod) })
		if err == nil && used.percent() >= quietPercent {
			err = fmt.Errorf("it uses %.0f%% of a core", used.percent())
		}
		return err
	})
}

// measureChanges measures the latency of each kind of change, and the cost of idling and of churn.
func (t *trial) measureChanges(ctx context.Context) error {
	if err := (expectation{application: t.apps.next - 1}).await(ctx, net.JoinHostPort(t.ip, "8443")); err != nil {
		return err
	}
	if err := t.measureLatencies(ctx); err != nil {
		return err
	}
	if err := errors.Join(wait(ctx, publicationDelay), t.settle(ctx)); err != nil {
		return err
	}
	idle, err := t.cpuDuring(func() error { return wait(ctx, t.cluster.window) })
	if err != nil {
		return err
	}
	t.recordCPU(idleCPU, idle)
	used, megabytes, err := t.churn(ctx)
	if err != nil {
		return err
	}
	t.recordCPU(churnCPU, used)
	t.record(etcdWrites, megabytes)
	if t.name != holdfast {
		return nil
	}
	if _, err := t.cluster.scaleProxies(ctx, largeFleet); err != nil {
		return err
	}
	if err := wait(ctx, publicationDelay); err != nil {
		return err
	}
	if _, megabytes, err = t.churn(ctx); err == nil {
		t.record(etcdWritesLargeFleet, megabytes)
	}
	return err
}

// measureLatencies measures the time from the last write of a change until a request shows it.
func (t *trial) measureLatencies(ctx context.Context) error {
	// These can be any two applications that use TLS.
	const changed, other = plainRoutes, plainRoutes + 1
	moveEndpoint := func() (expectation, error) {
		endpoint, err := t.apps.moveEndpoint(ctx, changed)
		return expectation{application: changed, endpoint: endpoint}, err
	}
	for _, kind := range []struct {
		quantity quantity
		change   func() (expectation, error)
	}{
		{endpointLatency, moveEndpoint},
		{endpointLatencyDuringRenewal, func() (expectation, error) {
			if _, err := t.apps.renew(ctx, other); err != nil {
				return expectation{}, err
			}
			// Give the product time to start on the renewal.
			if err := wait(ctx, 50*time.Millisecond); err != nil {
				return expectation{}, err
			}
			return moveEndpoint()
		}},
		{hostLatency, func() (expectation, error) {
			n := t.apps.reserve()
			return expectation{application: n}, t.apps.createHost(ctx, n, changed, true)
		}},
		{renewalLatency, func() (expectation, error) {
			roots, err := t.apps.renew(ctx, changed)
			return expectation{application: changed, roots: roots}, err
		}},
		{applicationLatency, func() (expectation, error) {
			err := t.apps.grow(ctx, 1, true)
			return expectation{application: t.apps.next - 1}, err
		}},
	} {
		var took []float64
		workers := map[int]bool{}
		for range peerRounds {
			if err := errors.Join(t.settle(ctx), t.noteWorker(workers)); err != nil {
				return err
			}
			want, err := kind.change()
			if err != nil {
				return err
			}
			began := time.Now()
			if err := want.await(ctx, net.JoinHostPort(t.ip, "8443")); err != nil {
				return fmt.Errorf("%s: %w", kind.quantity.title, err)
			}
			took = append(took, float64(time.Since(began).Milliseconds()))
		}
		t.record(kind.quantity, median(took))
		if kind.quantity == hostLatency && t.name == holdfast {
			if err := errors.Join(t.settle(ctx), t.noteWorker(workers)); err != nil {
				return err
			}
			t.record(hostReloads, float64(len(workers)-1))
		}
	}
	return nil
}

// noteWorker adds the PID of the current HAProxy worker to the set. Each reload starts a new worker.
func (t *trial) noteWorker(workers map[int]bool) error {
	found, err := findProcesses(t.processes...)
	workers[found.newestWorker()] = true
	return err
}

// churn changes an endpoint of a different application at every churnInterval. It returns the
// product's CPU usage, and the megabytes a minute that the whole cluster writes to etcd.
func (t *trial) churn(ctx context.Context) (used cpuUsage, megabytes float64, err error) {
	before, err := etcdBytesWritten(ctx)
	if err != nil {
		return cpuUsage{}, 0, err
	}
	began := time.Now()
	var last expectation
	used, err = t.cpuDuring(func() (err error) {
		for i := range int(t.cluster.window / churnInterval) {
			last.application = plainRoutes + i%churnApplications
			last.endpoint, err = t.apps.moveEndpoint(ctx, last.application)
			if err != nil {
				return err
			}
			if err := wait(ctx, time.Until(began.Add(time.Duration(i+1)*churnInterval))); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return cpuUsage{}, 0, err
	}
	after, err := etcdBytesWritten(ctx)
	if err != nil {
		return cpuUsage{}, 0, err
	}
	megabytes = (after - before) / 1e6 / time.Since(began).Minutes()
	// Check that the last change is served. A product that had stopped applying changes would
	// otherwise get a misleadingly low cost.
	return used, megabytes, last.await(ctx, net.JoinHostPort(t.ip, "8443"))
}
