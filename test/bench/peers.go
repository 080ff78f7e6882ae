package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"golang.org/x/sync/errgroup"
)

const (
	// peerTimeout limits the wait for a product to start or to settle.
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
	// changeTimeout limits the wait for a running product to serve a change.
	changeTimeout = time.Minute
	// traefikChurnDivisor shortens Traefik's churn. It is busy throughout, whereas Holdfast's cost depends on periodic work.
	traefikChurnDivisor = 3
)

// measurePeers runs Holdfast and Traefik one after the other against the same
// objects, so that they never compete for the CPU.
func measurePeers(ctx context.Context, c *cluster, s settings, r *report) error {
	backend, err := serveBackend("")
	if err != nil {
		return err
	}
	defer backend.Close()
	if s.kind != "" {
		return (&trial{cluster: c, report: r}).measureKind(ctx)
	}

	apps, err := c.newApplications(ctx, applicationNamespace, firstClass)
	if err != nil {
		return err
	}
	saved := &peerResults{Conditions: fmt.Sprintf("%s. Latencies are medians of %d changes. "+
		"CPU usage was measured for %.0f s without changes, and for %.0f s while endpoints changed (%.0f s for Traefik). "+
		"The agent's memory includes the proxy's in-memory volume.",
		s.environment, s.changes, s.idle.Seconds(), s.window.Seconds(), s.window.Seconds()/traefikChurnDivisor)}
	products := []product{c.holdfast()}
	if s.withTraefik {
		products = append(products, newTraefik("--entrypoints.websecure.http.tls=true", "--providers.kubernetesingress.ingressclass=holdfast"))
	}
	t := &trial{cluster: c, apps: apps, report: r, saved: saved}
	for _, size := range s.applications {
		if err := apps.grow(ctx, size-apps.next, true); err != nil {
			return err
		}
		t.startComparison(size)
		for _, p := range products {
			t.product = p
			t.note(t.run(ctx, t.measure))
		}
	}
	if s.routes > 0 {
		t.product = c.holdfast()
		t.note(t.measureRouteSeries(ctx))
	}
	return t.failures
}

// trial measures one product at one size at a time.
type trial struct {
	product
	cluster *cluster
	apps    *applications
	report  *report
	saved   *peerResults
	// results is the part of saved for the current size.
	results *comparison
	// address is the HTTPS address of the product's proxy.
	address  string
	failures error
}

func (t *trial) startComparison(size int) {
	t.results = newComparison(size)
	t.report.addComparison(t.results)
	t.saved.Comparisons = append(t.saved.Comparisons, t.results)
}

// note reports a failed measurement. The others still run.
func (t *trial) note(err error) {
	if err != nil {
		logf("    FAILED: %v", err)
		t.failures = errors.Join(t.failures, fmt.Errorf("%s with %d applications: %w", t.name, t.results.Size, err))
	}
}

// record saves a result at once, so that an interrupted run keeps it.
func (t *trial) record(q quantity, value float64) {
	logf("    %s: %s", q.Title, formatValue(value))
	t.results.set(q, t.name, value)
	t.note(saveResults(t.cluster.results, peersFile, t.saved))
}

// recordParts records how Holdfast's processes share a quantity.
func (t *trial) recordParts(q quantity, valueOf func(part string) float64) {
	if t.name == holdfast {
		for _, part := range parts {
			t.record(q.of(part), valueOf(part))
		}
	}
}

// run starts the product, measures it and stops it. The peak memory includes that of the start.
func (t *trial) run(ctx context.Context, measure func(context.Context) error) error {
	logf("  %s with %d applications", t.name, t.results.Size)
	sampling, stopSampling := context.WithCancel(ctx)
	defer stopSampling()
	peaks := make(chan memoryPeaks, 1)
	sampled := t.product
	go func() { peaks <- sampled.sampleMemory(sampling) }()
	ip, stop, err := t.start(ctx)
	if err != nil {
		return err
	}
	t.address = net.JoinHostPort(ip, "8443")
	err = measure(ctx)
	stopSampling()
	return errors.Join(err, t.recordPeaks(<-peaks), stop())
}

func (t *trial) recordPeaks(peaks memoryPeaks) error {
	if peaks.total == 0 {
		return fmt.Errorf("found no process of %s", t.name)
	}

	if t.name == holdfast {
		for _, part := range parts {
			if peaks.byPart[part] == 0 {
				return fmt.Errorf("found no process of the %s", part)
			}
		}
		t.record(proxyMemory, peaks.proxyPod)
	}
	t.record(totalMemory, peaks.total)
	t.recordParts(partMemory, func(part string) float64 { return peaks.byPart[part] })
	return nil
}

// cpuUsage is the CPU time that a product used during the elapsed time.
type cpuUsage struct {
	total, elapsed time.Duration
	byPart         map[string]time.Duration
}

// percent returns the usage as a percentage of one core.
func (u cpuUsage) percent() float64 { return 100 * u.total.Seconds() / u.elapsed.Seconds() }

// percentOf is like percent for one part of Holdfast.
func (u cpuUsage) percentOf(part string) float64 {
	return 100 * u.byPart[part].Seconds() / u.elapsed.Seconds()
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
	if err != nil {
		return cpuUsage{}, err
	}
	if len(after) == 0 {
		return cpuUsage{}, fmt.Errorf("found no process of %s", p.name)
	}

	used := cpuUsage{total: after.cpu() - before.cpu(), elapsed: time.Since(began), byPart: map[string]time.Duration{}}
	earlier := before.byPart()
	for part, members := range after.byPart() {
		used.byPart[part] = members.cpu() - earlier[part].cpu()
	}
	return used, nil
}

// settle waits until the product has finished the work for earlier changes.
func (p product) settle(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var samples []time.Duration
	for {
		found, err := findProcesses(p.processes...)
		if err != nil {
			return err
		}
		if len(samples) >= quietSamples && found.cpu()-samples[len(samples)-quietSamples] < quietPeriod*quietPercent/100 {
			return nil
		}
		samples = append(samples, found.cpu())
		if err := wait(ctx, quietPeriod/quietSamples); err != nil {
			return fmt.Errorf("waiting until %s uses less than %d%% of a core: %w", p.name, quietPercent, err)
		}
	}
}

// measure takes all measurements of a started product. Changes of the configuration come last, so that their
// background work does not count as idling.
func (t *trial) measure(ctx context.Context) error {
	if err := (expectation{application: t.apps.next - 1}).await(ctx, t.address); err != nil {
		return err
	}
	if t.name == holdfast {
		_, err := t.cluster.awaitCheckpoint(ctx, firstFleet)
		t.note(errors.Join(err, t.cluster.awaitPublication(ctx)))
	}
	t.note(t.measureLatency(ctx, endpointLatency, t.moveEndpoint))
	t.note(t.measureChurn(ctx))
	if t.cluster.idle > 0 {
		idle, err := t.measureIdle(ctx)
		if err == nil && t.name == holdfast {
			err = t.measureIsolatedChanges(ctx, idle)
		}
		t.note(err)
	}
	t.note(t.measureLatency(ctx, hostLatency, t.addHost))
	t.note(t.measureLatency(ctx, renewalLatency, t.renew))
	t.note(t.measureLatency(ctx, applicationLatency, t.addApplication))
	t.note(t.measureLatency(ctx, endpointLatencyDuringRenewal, t.moveEndpointDuringRenewal))
	return nil
}

func (t *trial) measureIdle(ctx context.Context) (cpuUsage, error) {
	if err := t.settle(ctx); err != nil {
		return cpuUsage{}, err
	}
	defer t.profileServer(ctx, "idle")()
	idle, err := t.cpuDuring(func() error { return wait(ctx, t.cluster.idle) })
	if err != nil {
		return idle, err
	}
	t.record(idleCPU, idle.percent())
	t.recordParts(idleCPU, idle.percentOf)
	found, err := findProcesses(t.processes...)
	if err != nil {
		return idle, err
	}
	if t.name == holdfast {
		volume := found.volumeMiB()
		if volume == 0 {
			return idle, errors.New("found no in-memory volume of the proxy")
		}
		logf("    in-memory volume: %.1f MiB", volume)
	}
	t.record(idleMemory, found.memoryMiB())
	t.recordParts(idleMemory, func(part string) float64 { return found.byPart()[part].memoryMiB() })
	t.record(idlePrivateMemory, found.privateMemoryMiB())
	t.recordParts(idlePrivateMemory, func(part string) float64 { return found.byPart()[part].privateMemoryMiB() })
	return idle, nil
}

// measureIsolatedChanges spreads three changes over a period as long as the idle one, and records the additional CPU
// time. By default they are 20 seconds apart, so each has its own checkpoint and rehearsal.
func (t *trial) measureIsolatedChanges(ctx context.Context, idle cpuUsage) error {
	changes := []change{t.addHost, t.renew, t.addApplication}
	defer t.profileServer(ctx, "changes")()
	used, err := t.cpuDuring(func() error {
		for _, apply := range changes {
			next := time.Now().Add(t.cluster.idle / time.Duration(len(changes)))
			want, err := apply(ctx)
			if err != nil {
				return err
			}
			// Check only at the end, because polling costs HAProxy's time.
			if err := errors.Join(wait(ctx, time.Until(next)), t.await(ctx, want)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	perChange := func(percent float64) float64 {
		return percent / 100 * float64(used.elapsed.Milliseconds()) / float64(len(changes))
	}
	t.record(isolatedCPU, perChange(used.percent()-idle.percent()))
	t.recordParts(isolatedCPU, func(part string) float64 { return max(0, perChange(used.percentOf(part)-idle.percentOf(part))) })
	return nil
}

// profileServer saves a CPU profile of the API server for one idle period, and then a heap profile, if -profiles is set.
// The result waits for both. The other processes serve no profiles.
func (t *trial) profileServer(ctx context.Context, name string) (await func()) {
	c := t.cluster
	var profiling errgroup.Group
	if c.profiles != "" && t.name == holdfast {
		profiling.Go(func() (err error) {
			if err := c.trustIssuer(ctx); err != nil {
				return err
			}
			c.server, err = c.findServer(ctx, "")
			if err != nil {
				return err
			}
			// The server ends every request after a minute.
			seconds := min(c.idle.Seconds(), 55)
			return errors.Join(c.profile(ctx, fmt.Sprintf("profile?seconds=%.0f", seconds), name+"-cpu"), c.profile(ctx, "heap", name+"-heap"))
		})
	}
	return func() { t.note(profiling.Wait()) }
}

func (t *trial) await(ctx context.Context, want expectation) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	return want.await(ctx, t.address)
}

// awaitPublication waits for publicationDelay, except in a trial run with a shorter window.
func (c *cluster) awaitPublication(ctx context.Context) error {
	return wait(ctx, min(publicationDelay, c.window))
}

// measureChurn measures the cost of endpoint changes.
func (t *trial) measureChurn(ctx context.Context) error {
	if err := t.settle(ctx); err != nil {
		return err
	}
	window := t.cluster.window
	if t.name == traefik {
		window /= traefikChurnDivisor
	}
	var last expectation
	cost, err := t.churn(ctx, window, func(i int) (err error) {
		last.application = churned(i)
		last.endpoint, err = t.apps.moveEndpoint(ctx, last.application)
		return err
	})
	if err != nil {
		return err
	}
	// A product that had stopped applying changes would get a misleadingly low cost.
	if err := t.await(ctx, last); err != nil {
		return err
	}
	t.record(churnCPU, cost.percent())
	t.recordParts(churnCPU, cost.percentOf)
	t.record(etcdWrites, cost.etcdMegabytes)
	return nil
}

// change writes to the cluster, and returns the response that shows the effect.
type change func(context.Context) (expectation, error)

// These can be any two applications that use TLS.
const changedApplication, otherApplication = plainRoutes, plainRoutes + 1

func (t *trial) moveEndpoint(ctx context.Context) (expectation, error) {
	endpoint, err := t.apps.moveEndpoint(ctx, changedApplication)
	return expectation{application: changedApplication, endpoint: endpoint}, err
}

func (t *trial) moveEndpointDuringRenewal(ctx context.Context) (expectation, error) {
	if _, err := t.apps.renew(ctx, otherApplication); err != nil {
		return expectation{}, err
	}
	// Give the product time to start on the renewal.
	if err := wait(ctx, 50*time.Millisecond); err != nil {
		return expectation{}, err
	}
	return t.moveEndpoint(ctx)
}

func (t *trial) addHost(ctx context.Context) (expectation, error) {
	n := t.apps.reserve()
	return expectation{application: n}, t.apps.createHost(ctx, n, changedApplication, true)
}

func (t *trial) renew(ctx context.Context) (expectation, error) {
	roots, err := t.apps.renew(ctx, changedApplication)
	return expectation{application: changedApplication, roots: roots}, err
}

func (t *trial) addApplication(ctx context.Context) (expectation, error) {
	err := t.apps.grow(ctx, 1, true)
	return expectation{application: t.apps.next - 1}, err
}

// measureLatency measures the time from the last write of a change until a request shows it.
func (t *trial) measureLatency(ctx context.Context, q quantity, apply change) error {
	if t.cluster.changes == 0 {
		return nil
	}
	var took []float64
	workers := map[int]bool{}
	for range t.cluster.changes {
		if err := errors.Join(t.settle(ctx), t.noteWorker(workers)); err != nil {
			return err
		}
		want, err := apply(ctx)
		if err != nil {
			return err
		}
		began := time.Now()
		if err := t.await(ctx, want); err != nil {
			return fmt.Errorf("%s: %w", q.Title, err)
		}
		took = append(took, 1e3*time.Since(began).Seconds())
	}
	logf("    samples: %.1f", took)
	t.record(q, median(took))
	if q == hostLatency && t.name == holdfast {
		if err := errors.Join(t.settle(ctx), t.noteWorker(workers)); err != nil {
			return err
		}
		if workers[0] {
			return errors.New("found no HAProxy worker")
		}
		reloads := float64(len(workers) - 1)
		t.record(hostReloads, reloads)
		t.report.add(target{name: fmt.Sprint("host-reloads-", t.results.Size), value: reloads, relation: equal})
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
