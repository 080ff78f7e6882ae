package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"path/filepath"
	"regexp"
	"strings"

	"github.com/holdfast-project/holdfast/internal/routes/model"
	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

var (
	weightLatency  = quantity{Title: "Change of weights, ms", Peer: traefik}
	routeCPU       = quantity{Title: "CPU for a new route, ms", Peer: traefik}
	weightCPU      = quantity{Title: "CPU for a change of weights, ms", Peer: traefik}
	rollbackTime   = quantity{Title: "Rollback, s"}
	newProxyTime   = quantity{Title: "New proxy after all controllers crash, s"}
	startWrites    = quantity{Title: "Status writes at the start"}
	routeWrites    = quantity{Title: "Status writes for one new route"}
	idleWrites     = quantity{Title: "Status writes when idle"}
	failoverWrites = quantity{Title: "Status writes after a failover"}

	// statusRequests matches kube-apiserver's counters, including those of failed requests.
	statusRequests = regexp.MustCompile(`apiserver_request_total\{.*group="(gateway\.)?networking\.k8s\.io".*subresource="status",verb="(PATCH|PUT)".*\n`)
)

// kindTrial measures Ingresses or HTTPRoutes with one wildcard certificate. Each kind needs a new cluster, because the
// checkpoints of the other kind would add to its memory.
type kindTrial struct {
	*trial
	fleet       *ordinaryRun
	usesGateway bool
	// weighted is the application that gets the requests of the first route: 0 or 1.
	weighted int
	// statusWrites is the total at the last call of newStatusWrites.
	statusWrites float64
}

func (t *trial) measureKind(ctx context.Context) error {
	c := t.cluster
	if c.kind != model.KindIngress && c.kind != model.KindHTTPRoute {
		return fmt.Errorf("unknown kind %q", c.kind)
	}
	c.results = filepath.Join(c.results, c.kind)
	t.saved = &peerResults{Conditions: c.environment}
	t.apps = &applications{next: c.applications[0]}
	t.startComparison(t.apps.next)

	k := &kindTrial{trial: t, fleet: &ordinaryRun{cluster: c, fleet: firstFleet}, usesGateway: c.kind == model.KindHTTPRoute}
	if err := k.createObjects(ctx); err != nil {
		return err
	}

	t.product = c.holdfast()
	t.note(t.run(ctx, k.measureRoutes))
	if k.usesGateway && c.withTraefik {
		t.product = newTraefik("--providers.kubernetesgateway")
		t.note(k.moveToTraefik(ctx))
		t.note(t.run(ctx, k.measureRoutes))
	}
	return t.failures
}

func (k *kindTrial) measureRoutes(ctx context.Context) error {
	for n := range k.apps.next {
		if err := k.await(ctx, expectation{host: wildcardHost(n)}); err != nil {
			return err
		}
	}
	k.record(startWrites, k.newStatusWrites(ctx))

	k.measureChange(ctx, hostLatency, routeCPU, k.addRoute)
	k.record(routeWrites, k.newStatusWrites(ctx)/float64(max(1, k.cluster.changes)))
	if k.usesGateway {
		k.measureChange(ctx, weightLatency, weightCPU, k.swapWeights)
	}
	if k.name != holdfast {
		return nil
	}

	if err := errors.Join(k.measureRollback(ctx), k.measureCrash(ctx)); err != nil || !k.usesGateway {
		return err
	}
	return k.measureFailover(ctx)
}

// measureChange also records the mean CPU time of a change, including the idling between the changes.
func (k *kindTrial) measureChange(ctx context.Context, latency, cpu quantity, apply change) {
	used, err := k.cpuDuring(func() error { return errors.Join(k.measureLatency(ctx, latency, apply), k.settle(ctx)) })
	if err != nil {
		k.note(err)
		return
	}

	count := float64(max(1, k.cluster.changes))
	k.record(cpu, 1e3*used.total.Seconds()/count)
	k.recordParts(cpu, func(part string) float64 { return 1e3 * used.byPart[part].Seconds() / count })
}

// newStatusWrites waits until the status writes have ended, and returns their number since its last call.
func (k *kindTrial) newStatusWrites(ctx context.Context) float64 {
	before := k.statusWrites
	for {
		earlier := k.readStatusWrites(ctx)
		k.note(k.settle(ctx))
		k.statusWrites = k.readStatusWrites(ctx)
		if k.statusWrites == earlier {
			return k.statusWrites - before
		}
	}
}

func (k *kindTrial) readStatusWrites(ctx context.Context) float64 {
	metrics, err := k.cluster.core.CoreV1().RESTClient().Get().AbsPath("/metrics").DoRaw(ctx)
	k.note(err)
	series := statusRequests.FindAllString(string(metrics), -1)
	if len(series) == 0 {
		return 0
	}

	total, err := owncluster.SumMetric(strings.Join(series, ""), "apiserver_request_total")
	k.note(err)
	return total
}

// measureRollback undoes the deletion of a route.
func (k *kindTrial) measureRollback(ctx context.Context) error {
	if err := k.fleet.scaleProxies(ctx, 1); err != nil {
		return err
	}

	var took []float64
	for i := range max(1, k.cluster.ordinary.repeats) {
		k.note(k.settle(ctx))
		good, err := k.cluster.awaitCheckpoint(ctx, firstFleet)
		if err != nil {
			return err
		}

		n := otherApplication + i
		want := expectation{host: wildcardHost(n)}
		if err := k.cluster.core.CoreV1().RESTClient().Delete().AbsPath(k.routePath(n)).Do(ctx).Error(); err != nil {
			return fmt.Errorf("deleting a route: %w", err)
		}
		if err := errors.Join(want.awaitFailure(ctx, k.address), k.settle(ctx)); err != nil {
			return err
		}

		seconds, err := k.fleet.timeRollback(ctx, checkpoint.ViewName(good), want)
		if err := errors.Join(err, k.applyRoute(ctx, n, n), k.fleet.runPlugin(ctx, "resume")); err != nil {
			return err
		}
		took = append(took, seconds)
	}
	k.record(rollbackTime, median(took))
	return nil
}

// measureCrash leaves the fleet with two proxies and no controller.
func (k *kindTrial) measureCrash(ctx context.Context) error {
	if err := k.serveNewRoute(ctx); err != nil {
		return err
	}
	k.newStatusWrites(ctx)

	took, err := k.fleet.addProxyDuringCrashes(ctx, expectation{host: wildcardHost(k.apps.next - 1)})
	if err != nil {
		return err
	}
	k.record(newProxyTime, took.Seconds())
	return nil
}

// measureFailover counts the status writes from the crash until a new controller has settled, and then while it idles.
func (k *kindTrial) measureFailover(ctx context.Context) error {
	if err := k.fleet.scaleProxies(ctx, 1); err != nil {
		return err
	}
	k.address = net.JoinHostPort(k.fleet.proxyPods[0].Status.PodIP, "8443")
	if _, err := k.fleet.scale(ctx, controllerApp, controllerApp, 1); err != nil {
		return err
	}
	if _, err := k.fleet.awaitLeaderOtherThan(ctx, ""); err != nil {
		return err
	}
	k.record(failoverWrites, k.newStatusWrites(ctx))

	k.note(wait(ctx, k.cluster.idle))
	k.record(idleWrites, k.newStatusWrites(ctx))

	// A leader that never writes would get the same results.
	if err := k.serveNewRoute(ctx); err != nil {
		return err
	}
	if k.newStatusWrites(ctx) == 0 {
		return errors.New("the new leader wrote no status for a new route")
	}
	return nil
}

func (k *kindTrial) serveNewRoute(ctx context.Context) error {
	want, err := k.addRoute(ctx)
	if err != nil {
		return err
	}
	return k.await(ctx, want)
}
