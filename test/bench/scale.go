package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"

	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// scaledFleet is one fleet of the scale benchmark.
type scaledFleet struct {
	fleetPods
	namespace string
	apps      *applications
	// last shows that the fleet's latest change is served.
	last expectation
}

// scaleRun is the state of the scale benchmark.
type scaleRun struct {
	*cluster
	// all has the fleets whose applications exist, whether or not they run.
	all   []*scaledFleet
	saved scaleResults
}

// measureScale measures how the costs grow with proxies, unserved objects and fleets. All processes are real.
func measureScale(ctx context.Context, c *cluster, s settings, _ *report) error {
	if s.baseline < minApplications || s.fleets < 2 {
		return fmt.Errorf("-baseline must be at least %d, and -fleets at least 2", minApplications)
	}
	backend, err := serveBackend("")
	if err != nil {
		return err
	}
	defer backend.Close()
	r := &scaleRun{cluster: c}
	r.saved.Conditions = fmt.Sprintf("%s. Each fleet has %d applications. Each row was measured for %.0f s.", s.environment, s.baseline, s.window.Seconds())
	defer r.saved.print(os.Stdout)
	for _, step := range []func(context.Context) error{r.measureProxies, r.measureUnserved, r.measureFleets} {
		if err := step(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (r *scaleRun) measureProxies(ctx context.Context) error {
	if err := r.addApplications(ctx, firstFleet, firstClass); err != nil {
		return err
	}
	for at, proxies := range r.proxies {
		if err := r.start(ctx, r.all, proxies); err != nil {
			return err
		}
		if at == 0 {
			if err := r.measure(ctx, "None", nil, nil); err != nil {
				return err
			}
		}
		if err := r.measure(ctx, "Endpoints", r.all, (*scaledFleet).moveEndpoint); err != nil {
			return err
		}
	}
	// The next step needs a new controller, whose memory the proxies have not affected.
	_, err := r.scaleFleet(ctx, firstFleet, 0)
	return err
}

func (r *scaleRun) measureUnserved(ctx context.Context) error {
	var names []string
	for n := 2; n <= r.fleets; n++ {
		name := fmt.Sprintf("%s-%d", firstFleet, n)
		names = append(names, name)
		if err := r.copyFleet(ctx, name); err != nil {
			return err
		}
	}
	if err := r.serveFleets(ctx, names); err != nil {
		return fmt.Errorf("adding namespaces to the API server: %w", err)
	}
	for _, name := range names {
		if err := r.addApplications(ctx, name, name); err != nil {
			return err
		}
	}
	if err := r.start(ctx, r.all[:1], 1); err != nil {
		return err
	}
	return r.measure(ctx, "Unserved objects", r.all[1:], (*scaledFleet).changeAnyKind)
}

func (r *scaleRun) measureFleets(ctx context.Context) error {
	if err := r.start(ctx, r.all, 1); err != nil {
		return err
	}
	return r.measure(ctx, "Endpoints", r.all, (*scaledFleet).moveEndpoint)
}

func (r *scaleRun) addApplications(ctx context.Context, fleet, class string) error {
	apps, err := r.newApplications(ctx, fleet+"-apps", class)
	if err != nil {
		return err
	}
	r.all = append(r.all, &scaledFleet{namespace: fleet, apps: apps, last: expectation{application: r.baseline - 1}})
	return apps.grow(ctx, r.baseline-apps.next, true)
}

// start scales fleets, and waits until the API server shows a checkpoint for each of them.
func (r *scaleRun) start(ctx context.Context, fleets []*scaledFleet, proxies int) error {
	logf("  starting fleets: %d, proxies in each: %d", len(fleets), proxies)
	starting, startCtx := errgroup.WithContext(ctx)
	for _, f := range fleets {
		starting.Go(func() (err error) {
			f.fleetPods, err = r.scaleFleet(startCtx, f.namespace, proxies)
			if err != nil {
				return err
			}
			_, err = r.awaitCheckpoint(startCtx, f.namespace)
			return err
		})
	}
	if err := starting.Wait(); err != nil {
		return err
	}
	if err := r.awaitPublication(ctx); err != nil {
		return err
	}
	_, err := r.awaitPods(ctx, systemNamespace, deployment, 1)
	return err
}

// measure records one row, while it changes an object of each of the changing fleets at every churnInterval.
func (r *scaleRun) measure(ctx context.Context, title string, changing []*scaledFleet, change func(*scaledFleet, context.Context, int) error) error {
	first := r.all[0]
	rendersBefore, err := first.renders(ctx)
	if err != nil {
		return err
	}
	cost, err := r.holdfast().churn(ctx, r.window, func(i int) error {
		// Spread the changes over the interval, or the controllers would handle them as one batch.
		began := time.Now()
		for at, f := range changing {
			due := began.Add(churnInterval * time.Duration(at) / time.Duration(len(changing)))
			if err := errors.Join(wait(ctx, time.Until(due)), change(f, ctx, i)); err != nil {
				return err
			}
		}
		return nil
	})
	if err != nil {
		return err
	}
	renders, rendersErr := first.renders(ctx)
	controllers, controllersErr := findProcesses(controllerProcess)
	servers, serversErr := findProcesses(serverProcess)
	if err := errors.Join(rendersErr, controllersErr, serversErr); err != nil {
		return err
	}
	if len(controllers) == 0 || len(servers) == 0 {
		return errors.New("found no process of a controller, or none of the API server")
	}

	running := 0
	for _, f := range r.all {
		running += len(f.controllers)
		for i := range f.proxies {
			if err := f.last.await(ctx, net.JoinHostPort(f.proxies[i].Status.PodIP, "8443")); err != nil {
				return err
			}
		}
	}
	row := scaleRow{
		Changes: title, Fleets: running, Proxies: len(first.proxies), Applications: len(r.all) * r.baseline,
		ChangesPerSecond: float64(cost.steps*len(changing)) / cost.elapsed.Seconds(), Renders: renders - rendersBefore,
		LeaderCPU: (cost.percentOf(partController) + cost.percentOf(partRecovery)) / float64(running), LeaderMiB: controllers.residentMiB() / float64(running),
		ServerCPU: cost.percentOf(partServer), ServerMiB: servers.residentMiB(), EtcdMegabytes: cost.etcdMegabytes,
	}
	for at, cell := range row.cells() {
		logf("    %s: %s", scaleColumns[at], cell)
	}
	r.saved.Rows = append(r.saved.Rows, row)
	return saveResults(r.results, scaleFile, r.saved)
}

func (f *scaledFleet) moveEndpoint(ctx context.Context, i int) (err error) {
	f.last.application = churned(i)
	f.last.endpoint, err = f.apps.moveEndpoint(ctx, f.last.application)
	return err
}

// changeAnyKind changes an EndpointSlice, a Secret, a Service and an Ingress in turn.
func (f *scaledFleet) changeAnyKind(ctx context.Context, i int) (err error) {
	a := f.apps
	n := churned(i)
	patch := fmt.Appendf(nil, `{"metadata":{"annotations":{"bench/change":"%d"}}}`, i)
	switch i % 4 {
	case 0:
		err = f.moveEndpoint(ctx, i)
	case 1:
		_, err = a.renew(ctx, n)
	case 2:
		_, err = a.core.CoreV1().Services(a.namespace).Patch(ctx, applicationName(n), types.MergePatchType, patch, metav1.PatchOptions{})
	default:
		_, err = a.core.NetworkingV1().Ingresses(a.namespace).Patch(ctx, applicationHost(n), types.MergePatchType, patch, metav1.PatchOptions{})
	}
	return err
}

// renders returns the number of renders since the fleet's controller started.
func (f *scaledFleet) renders(ctx context.Context) (float64, error) {
	transport := &http.Transport{DisableKeepAlives: true}
	metrics, err := owncluster.GetOK(ctx, transport.RoundTrip, "http://"+net.JoinHostPort(f.controllers[0].Status.PodIP, "8081")+"/metrics", "")
	if err != nil {
		return 0, fmt.Errorf("reading the controller's metrics: %w", err)
	}
	return owncluster.SumMetric(metrics, "holdfast_controller_renders_total")
}
