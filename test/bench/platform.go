package main

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"net"
	"os/exec"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	retained "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	platformFleets = 4
	// fleetStride separates the numbers of two fleets' applications. It exceeds the capacity of a fleet.
	fleetStride = 3500
	// platformRequestInterval is the time between two requests of one client.
	platformRequestInterval = 25 * time.Millisecond
	// podListInterval is how often the memory sampler looks for new pods.
	podListInterval = 3 * time.Second
	// dnsTTL is how long clients use both fleets during a move.
	dnsTTL        = 5 * time.Second
	kubectlRounds = 5
)

// platformSettings holds the flags of the platform benchmark.
type platformSettings struct{ fleetSize, changes int }

func (s *platformSettings) addFlags() {
	flag.IntVar(&s.fleetSize, "fleet-size", 2500, "number of ordinary applications of each fleet in the platform benchmark")
	flag.IntVar(&s.changes, "platform-changes", 200, "number of changes in the platform benchmark, for all fleets together")
}

// platformRun is the state of the platform benchmark.
type platformRun struct {
	*cluster
	report  *report
	guide   platformGuide
	members []*platformFleet
	// moved is the number of applications that have left their first fleet.
	moved int
}

// measurePlatform fills four fleets behind one API server, and then changes and disturbs them under traffic. It fails
// if an application is not served, a request fails, or a container comes close to its memory limit.
func measurePlatform(ctx context.Context, c *cluster, s settings, results *report) error {
	if least := max(s.platform.changes, applicationsPerTeam); s.platform.fleetSize < least {
		return fmt.Errorf("-fleet-size must be at least %d, because the changes remove applications", least)
	}
	backend, err := serveBackend("")
	if err != nil {
		return err
	}
	defer backend.Close()
	guide, err := readPlatformGuide(".")
	if err != nil {
		return err
	}
	r := &platformRun{cluster: c, report: results, guide: guide}
	if err := r.install(ctx); err != nil {
		return err
	}
	return alongside(ctx, r.monitorMemory, func() error {
		if err := r.grow(ctx); err != nil {
			return err
		}
		return alongside(ctx, r.client("failed-requests", r.pickPermanentApp), func() error { return r.runSteps(ctx) })
	})
}

// alongside runs background until work returns, and returns the errors of both.
func alongside(ctx context.Context, background func(context.Context) error, work func() error) error {
	ctx, stop := context.WithCancel(ctx)
	var group errgroup.Group
	group.Go(func() error { return background(ctx) })
	err := work()
	stop()
	return errors.Join(err, group.Wait())
}

// install installs the chart with one fleet, and adds the others with an upgrade.
func (r *platformRun) install(ctx context.Context) error {
	for _, values := range []string{"{}", r.guide.values} {
		if err := applyValues(ctx, values); err != nil {
			return err
		}
	}
	for i, namespace := range r.guide.fleets {
		first := ordinaryApp(i * fleetStride)
		apps := ordinaryApps{core: r.core, class: firstClass, oldest: first, next: first}
		if i > 0 {
			apps.class += "-" + namespace
		}
		f := &platformFleet{ordinaryRun: &ordinaryRun{cluster: r.cluster, fleet: namespace, apps: apps}, first: first}
		if err := f.scaleProxies(ctx, 1); err != nil {
			return err
		}
		f.proxy = net.JoinHostPort(f.proxyPods[0].Status.PodIP, "8443")
		f.externalIP = fmt.Sprint("203.0.113.", 10+i)
		status := fmt.Appendf(nil, `{"status": {"loadBalancer": {"ingress": [{"ip": %q}]}}}`, f.externalIP)
		if _, err := r.core.CoreV1().Services(namespace).Patch(ctx, "proxy", types.MergePatchType, status, metav1.PatchOptions{}, "status"); err != nil {
			return fmt.Errorf("assigning a load balancer address: %w", err)
		}
		r.members = append(r.members, f)
	}
	return r.waitForNewServer(ctx, firstFleet, time.Now())
}

// grow fills one fleet after another.
func (r *platformRun) grow(ctx context.Context) error {
	for _, f := range r.members {
		logf("  filling %s", f.fleet)
		if err := f.growTo(ctx, r.platform.fleetSize); err != nil {
			return err
		}
	}
	return nil
}

// runSteps continues after a step fails, because filling the fleets again takes long.
func (r *platformRun) runSteps(ctx context.Context) (failures error) {
	for _, step := range []struct {
		name string
		run  func(context.Context) error
	}{
		{"changes", r.makeChanges},
		{"lists", r.measureKubectl},
		{"API server restart", r.restartServer},
		{"controller crash", r.members[0].crashController},
		{"rollback", r.members[1].rollBackOnce},
		{"move", func(ctx context.Context) error { return r.moveApplication(ctx, r.members[2], r.members[3]) }},
		{"final check", r.checkFinalState},
	} {
		logf("  %s", step.name)
		if err := step.run(ctx); err != nil {
			logf("    FAILED: %v", err)
			failures = errors.Join(failures, fmt.Errorf("%s: %w", step.name, err))
		}
	}
	return failures
}

func (r *platformRun) record(t target) {
	t.name = "platform-" + t.name
	logf("    %s", t)
	r.report.add(t)
}

// require records a result, and returns an error if it misses its bound.
func (r *platformRun) require(t target) error {
	r.record(t)
	if !t.met() {
		return errors.New(t.String())
	}
	return nil
}

// makeChanges changes all fleets at once, in rounds. Each round also moves an endpoint of each fleet.
func (r *platformRun) makeChanges(ctx context.Context) error {
	rounds := r.platform.changes / platformFleets
	p := progress{what: "  changes", total: rounds * platformFleets}
	for round := range rounds {
		var group errgroup.Group
		for _, f := range r.members {
			group.Go(func() error { return errors.Join(f.changeApplication(ctx), f.changeEndpoint(ctx)) })
		}
		if err := group.Wait(); err != nil {
			return err
		}
		p.update((round + 1) * platformFleets)
	}
	return nil
}

// awaitViews waits until the API says that all fleets are recoverable and all Ingresses are served.
func (r *platformRun) awaitViews(ctx context.Context) error {
	for _, f := range r.members {
		if _, err := r.awaitCheckpoint(ctx, f.fleet); err != nil {
			return err
		}
	}
	return owncluster.Poll(ctx, "waiting for the ServedRoutes", peerTimeout, func(ctx context.Context) error {
		list, err := r.stored.RetainedV1alpha1().ServedRoutes("").List(ctx, metav1.ListOptions{})
		if err != nil {
			return err
		}
		for i := range list.Items {
			if view := &list.Items[i]; view.Status.State != retained.RouteServed {
				return fmt.Errorf("%s is %s: %s", view.Name, view.Status.State, view.Status.Explanation())
			}
		}
		if len(list.Items) != r.applicationCount() {
			return fmt.Errorf("found %d, want %d", len(list.Items), r.applicationCount())
		}
		return nil
	})
}

// applicationCount includes the applications that have moved to another fleet.
func (r *platformRun) applicationCount() int {
	count := r.moved
	for _, f := range r.members {
		count += f.apps.count()
	}
	return count
}

// measureKubectl records the median duration of the whole command. The list of Ingresses is for comparison.
func (r *platformRun) measureKubectl(ctx context.Context) error {
	if err := r.awaitViews(ctx); err != nil {
		return err
	}
	if _, err := awaitQuietEtcd(ctx); err != nil {
		return err
	}
	seconds := map[string][]float64{}
	for _, resource := range slices.Repeat([]string{"retainedcheckpoints", "servedroutes", "ingresses"}, kubectlRounds) {
		began := time.Now()
		output, err := exec.CommandContext(ctx, "kubectl", "get", resource, "--all-namespaces", "--no-headers").Output()
		if err != nil {
			return fmt.Errorf("listing %s: %w", resource, err)
		}
		took := time.Since(began).Seconds()
		seconds[resource] = append(seconds[resource], took)
		logf("    %d %s in %.2f s", bytes.Count(output, []byte("\n")), resource, took)
	}
	r.record(target{name: "list-checkpoints", value: median(seconds["retainedcheckpoints"]), bound: 1, unit: "s", relation: ceiling})
	r.record(target{name: "list-served-routes", value: median(seconds["servedroutes"]), bound: 5, unit: "s", relation: ceiling})
	return nil
}

func (r *platformRun) restartServer(ctx context.Context) error {
	began := time.Now()
	if err := r.kill(ctx, firstFleet); err != nil {
		return err
	}
	if err := r.awaitViews(ctx); err != nil {
		return err
	}
	logf("    all views are correct %.1f s after the deletion of the pod", time.Since(began).Seconds())
	return nil
}

// checkFinalState requests every application from every proxy of its fleet, and checks that the API agrees.
func (r *platformRun) checkFinalState(ctx context.Context) error {
	for _, f := range r.members {
		if err := f.requestAll(ctx); err != nil {
			return err
		}
	}
	logf("    all %d applications are served", r.applicationCount())
	_, restarts, err := r.listContainers(ctx)
	if err != nil {
		return err
	}
	return errors.Join(r.awaitViews(ctx), r.require(target{name: "restarts", value: float64(restarts), relation: equal}))
}

func (r *platformRun) pickPermanentApp() (ordinaryApp, *platformFleet) {
	f := r.members[rand.N(len(r.members))]
	return f.permanentApp(), f
}

// client returns a function that sends requests until its context is done, each on a new connection and without a retry.
// It returns an error if any of them failed, or if it sent none.
func (r *platformRun) client(name string, pick func() (ordinaryApp, *platformFleet)) func(context.Context) error {
	return func(ctx context.Context) error {
		var sent, failed int
		for wait(ctx, platformRequestInterval) == nil {
			app, f := pick()
			want := expectation{host: app.host()}
			sent++
			if err := want.checkOnce(context.WithoutCancel(ctx), f.proxy); err != nil {
				failed++
				logf("    requesting %s from %s: %v", want.host, f.fleet, err)
			}
		}
		if sent == 0 {
			return fmt.Errorf("%s: no request was sent", name)
		}
		return r.require(target{name: fmt.Sprintf("%s-of-%d", name, sent), value: float64(failed), relation: equal})
	}
}

// monitorMemory samples all containers until ctx is done, and records the highest peak of each part of Holdfast.
func (r *platformRun) monitorMemory(ctx context.Context) error {
	highest := map[string]*containerMemory{}
	for ctx.Err() == nil {
		containers, _, err := r.listContainers(context.WithoutCancel(ctx))
		if err != nil {
			return err
		}
		sampling, cancel := context.WithTimeout(ctx, podListInterval)
		err = samplePeaks(sampling, containers)
		cancel()
		if err != nil {
			return err
		}
		for _, c := range containers {
			if earlier := highest[c.part()]; earlier == nil || c.peak > earlier.peak {
				highest[c.part()] = c
			}
		}
	}
	var failures error
	for _, part := range parts {
		c := highest[part]
		if c == nil || c.peak == 0 {
			return fmt.Errorf("found no process of the %s", part)
		}
		peak := target{name: "peak-" + c.pod.Namespace + "/" + c.name(), value: c.peak, bound: c.limitMiB() * 2 / 3, unit: "MiB", relation: ceiling}
		failures = errors.Join(failures, r.require(peak))
	}
	return failures
}

// moveApplication follows the task page while a client requests the application from the fleet that DNS would name.
func (r *platformRun) moveApplication(ctx context.Context, from, to *platformFleet) error {
	app := from.apps.oldest
	from.apps.oldest++
	r.moved++
	viaOld := r.client("move-failed-on-old-fleet", func() (ordinaryApp, *platformFleet) { return app, from })
	viaNew := r.client("move-failed-on-new-fleet", func() (ordinaryApp, *platformFleet) { return app, to })

	// 1. Both fleets serve it. The new one must do so as soon as the commands return.
	err := alongside(ctx, viaOld, func() error {
		if err := runMoveStep(ctx, r.guide.startMove, app, to.apps.class); err != nil {
			return err
		}
		return alongside(ctx, viaNew, func() error { return wait(ctx, dnsTTL) })
	})
	if err != nil {
		return err
	}

	// 2. Only the new fleet serves it.
	return alongside(ctx, viaNew, func() error {
		if err := runMoveStep(ctx, r.guide.finishMove, app, to.apps.class); err != nil {
			return err
		}
		return errors.Join(r.awaitViews(ctx), to.awaitAddress(ctx, app), expectation{host: app.host()}.checkFailure(ctx, from.proxy))
	})
}
