package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

const (
	// peerTimeout limits the wait for a product to start or to serve a change.
	peerTimeout = 3 * time.Minute
	// churnInterval is the time between two endpoint changes under churn.
	churnInterval = 500 * time.Millisecond
	// churnApplications is the number of applications whose endpoints change under churn.
	churnApplications = 100
	minApplications   = plainRoutes + churnApplications

	// A product has settled once it uses less than quietPercent of a core during quietPeriod. The
	// period exceeds the two seconds for which Traefik holds back a change after the previous one.
	quietPercent = 15
	quietPeriod  = 2500 * time.Millisecond
	// quietSamples is the number of times that the usage is read during quietPeriod.
	quietSamples = 10
	// publicationDelay lets Holdfast store a change or a new pod before steady costs are measured.
	publicationDelay = 15 * time.Second
)

// measurePeers runs Holdfast and Traefik one after the other against the same
// objects, so that they never compete for the CPU.
func measurePeers(ctx context.Context, c *cluster, s settings, r *report) error {
	sizes := s.applications
	if s.baseline >= minApplications && s.baseline < sizes[0] {
		sizes = slices.Concat([]int{s.baseline}, sizes)
	}
	backend, err := serveBackend("")
	if err != nil {
		return err
	}
	defer backend.Close()
	apps, err := c.newApplications(ctx, applicationNamespace, firstClass)
	if err != nil {
		return err
	}
	saved := peerResults{Conditions: fmt.Sprintf("%s. Latencies are medians of %d changes. Churn lasted %.0f s, and idling %.0f s.",
		s.environment, s.changes, s.window.Seconds(), s.idle.Seconds())}
	for _, size := range sizes {
		if err := apps.grow(ctx, size-apps.next, true); err != nil {
			return err
		}
		results := newComparison(size)
		r.addComparison(results)
		saved.Comparisons = append(saved.Comparisons, results)
		churnOnly := !slices.Contains(s.applications, size)
		products := []product{c.holdfast()}
		if s.withTraefik && !churnOnly {
			products = append(products, newTraefik())
		}
		for _, p := range products {
			logf("  %s with %d applications", p.name, size)
			t := &trial{product: p, cluster: c, apps: apps, results: results, smallest: saved.Comparisons[0], churnOnly: churnOnly}
			if err := errors.Join(t.run(ctx), saveResults(s.results, peersFile, saved)); err != nil {
				return fmt.Errorf("%s with %d applications: %w", p.name, size, err)
			}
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
	// smallest has the results for the smallest size.
	smallest  *comparison
	churnOnly bool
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
	logf("    %s: %s", q.Title, formatValue(value))
	t.results.set(q, t.name, value)
}

// recordCPU records a percentage of one core, and how the processes share it.
func (t *trial) recordCPU(q quantity, used cpuUsage) {
	t.record(q, used.percent())
	if t.name != holdfast {
		return
	}
	for _, part := range []struct{ title, process string }{
		{"controller", controllerProcess}, {"agent", agentProcess}, {"HAProxy", "haproxy"}, {"API server", serverProcess},
	} {
		t.record(quantity{Title: q.Title + ": " + part.title}, used.percentOf(part.process))
	}
}

// cpuUsage is the CPU time that a product used during the elapsed time.
type cpuUsage struct {
	total, elapsed time.Duration
	byProcess      map[string]time.Duration
}

// percent returns the usage as a percentage of one core.
func (u cpuUsage) percent() float64 { return 100 * u.total.Seconds() / u.elapsed.Seconds() }

// percentOf is like percent for the processes with one name.
func (u cpuUsage) percentOf(name string) float64 {
	return 100 * u.byProcess[name].Seconds() / u.elapsed.Seconds()
}

// cpuDuring returns the CPU time that the product uses while work runs.
func (p product) cpuDuring(work func() error) (cpuUsage, error) {
	before, err := findProcesses(p.processes...)
	if err != nil {
		return cpuUsage{}, err
	}
	began := time.Now()
	if err := work(); err != nil {
		return cpuUsage{}, err
	}
	after, err := findProcesses(p.processes...)
	used := cpuUsage{total: after.cpu() - before.cpu(), elapsed: time.Since(began), byProcess: map[string]time.Duration{}}
	for _, stat := range after {
		used.byProcess[stat.Comm] += processes{stat}.cpu()
	}
	for _, stat := range before {
		used.byProcess[stat.Comm] -= processes{stat}.cpu()
	}
	return used, err
}

// settle waits until the product has finished the work for earlier changes.
func (t *trial) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var samples []time.Duration
	for {
		found, err := findProcesses(t.processes...)
		if err != nil {
			return err
		}
		if len(samples) >= quietSamples && found.cpu()-samples[len(samples)-quietSamples] < quietPeriod*quietPercent/100 {
			return nil
		}
		samples = append(samples, found.cpu())
		if err := wait(ctx, quietPeriod/quietSamples); err != nil {
			return fmt.Errorf("waiting until %s uses less than %d%% of a core: %w", t.name, quietPercent, err)
		}
	}
}

// measureChanges measures the latency of each kind of change, and the cost of idling and of churn.
func (t *trial) measureChanges(ctx context.Context) error {
	if err := (expectation{application: t.apps.next - 1}).await(ctx, net.JoinHostPort(t.ip, "8443")); err != nil {
		return err
	}
	if !t.churnOnly && t.cluster.changes > 0 {
		if err := t.measureLatencies(ctx); err != nil {
			return err
		}
	}
	if t.name == holdfast {
		if _, err := t.cluster.awaitCheckpoint(ctx, firstFleet); err != nil {
			return err
		}
		if err := t.cluster.awaitPublication(ctx); err != nil {
			return err
		}
	}
	if err := t.settle(ctx); err != nil {
		return err
	}
	if !t.churnOnly && t.cluster.idle > 0 {
		idle, err := t.cpuDuring(func() error { return wait(ctx, t.cluster.idle) })
		if err != nil {
			return err
		}
		t.recordCPU(idleCPU, idle)
	}
	return t.measureChurn(ctx)
}

// awaitPublication waits for publicationDelay, except in a trial run with a shorter window.
func (c *cluster) awaitPublication(ctx context.Context) error {
	return wait(ctx, min(publicationDelay, c.window))
}

// measureChurn measures the cost of endpoint changes.
func (t *trial) measureChurn(ctx context.Context) error {
	var last expectation
	cost, err := t.churn(ctx, t.cluster.window, func(i int) (err error) {
		last.application = churned(i)
		last.endpoint, err = t.apps.moveEndpoint(ctx, last.application)
		return err
	})
	if err != nil {
		return err
	}
	// A product that had stopped applying changes would get a misleadingly low cost.
	if err := last.await(ctx, net.JoinHostPort(t.ip, "8443")); err != nil {
		return err
	}
	t.recordCPU(churnCPU, cost.cpuUsage)
	t.record(etcdWrites, cost.etcdMegabytes)
	perChange := 1e3 * cost.total.Seconds() / float64(cost.steps)
	t.record(changeCPU, perChange)
	if t.name != holdfast {
		return nil
	}
	if t.smallest != t.results {
		t.record(changeCPUGrowth(t.smallest.Size), perChange/t.smallest.values(changeCPU)[holdfast])
	}
	size, err := t.cluster.outputSize(ctx)
	if err != nil {
		return err
	}
	t.record(outputMegabytes, float64(size)/1e6)
	t.record(hashFloor, 1e3*hashDuration(size).Seconds())
	return nil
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
		for range t.cluster.changes {
			if err := errors.Join(t.settle(ctx), t.noteWorker(workers)); err != nil {
				return err
			}
			want, err := kind.change()
			if err != nil {
				return err
			}
			began := time.Now()
			if err := want.await(ctx, net.JoinHostPort(t.ip, "8443")); err != nil {
				return fmt.Errorf("%s: %w", kind.quantity.Title, err)
			}
			took = append(took, 1e3*time.Since(began).Seconds())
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

// churnCost is the cost of a series of changes.
type churnCost struct {
	cpuUsage
	steps int
	// etcdMegabytes is what the whole cluster writes to etcd in a minute.
	etcdMegabytes float64
}

// churn calls step at every churnInterval of the window.
func (p product) churn(ctx context.Context, window time.Duration, step func(i int) error) (churnCost, error) {
	before, err := etcdBytesWritten(ctx)
	if err != nil {
		return churnCost{}, err
	}
	steps := max(1, int(window/churnInterval))
	began := time.Now()
	used, err := p.cpuDuring(func() error {
		for i := range steps {
			if err := step(i); err != nil {
				return err
			}
			if err := wait(ctx, time.Until(began.Add(time.Duration(i+1)*churnInterval))); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return churnCost{}, err
	}
	after, err := etcdBytesWritten(ctx)
	return churnCost{cpuUsage: used, steps: steps, etcdMegabytes: (after - before) / 1e6 / time.Since(began).Minutes()}, err
}
