package main

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"
	corev1 "k8s.io/api/core/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	retained "github.com/holdfast-project/holdfast/pkg/apis/retained/v1alpha1"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

const (
	templateName   = "edge"
	shippedProxies = 2
	// recoverableChangeInterval is the time between two changes in the row recoverable, and minRecoverablePercent is its target.
	recoverableChangeInterval = 3 * time.Second
	minRecoverablePercent     = 99
	// viewInterval is the time between two reads of the Recoverable condition.
	viewInterval = 100 * time.Millisecond

	// etcd is quiet once none of the last etcdQuietSamples has more than etcdQuietBytes. Together, they last longer than
	// configPublishInterval, after which the ordinary output is written.
	etcdSampleInterval = 2 * time.Second
	etcdQuietSamples   = 6
	etcdQuietBytes     = 50e3
)

// ordinarySettings holds the flags of the ordinary benchmark.
type ordinarySettings struct {
	rows                   []string
	plugin                 string
	medium, large          int
	memoryChanges, repeats int
	memoryInterval         time.Duration
	traffic                bool
}

func (s *ordinarySettings) addFlags() {
	var all []string
	for _, row := range ordinaryRows() {
		all = append(all, row.name)
	}
	s.rows = all
	flag.Func("rows", "comma-separated rows of the ordinary benchmark (default "+strings.Join(s.rows, ",")+")", func(list string) error {
		s.rows = strings.Split(list, ",")
		for _, name := range s.rows {
			if !slices.Contains(all, name) {
				return fmt.Errorf("unknown row %q", name)
			}
		}
		return nil
	})
	flag.StringVar(&s.plugin, "plugin", "bin/kubectl-retained", "path of the kubectl plugin, for the row rollback")
	flag.IntVar(&s.medium, "medium", 1000, "number of ordinary applications in the soak")
	flag.IntVar(&s.large, "large", 3000, "number of applications in the ordinary benchmark")
	flag.BoolVar(&s.traffic, "traffic", false, "send requests during all rows of the ordinary benchmark, and count those that fail")
	flag.IntVar(&s.repeats, "repeats", 5, "number of measurements in the rows rollback, failover and recovery, and of the commands that have a target")
	flag.IntVar(&s.memoryChanges, "memory-changes", 300, "number of changes in the row memory")
	flag.DurationVar(&s.memoryInterval, "memory-interval", time.Second, "time between two changes in the row memory")
}

// ordinaryRow is a measurement of the ordinary benchmark.
type ordinaryRow struct {
	name    string
	measure func(*ordinaryRun, context.Context) error
}

// ordinaryRows returns the rows in execution order.
func ordinaryRows() []ordinaryRow {
	return []ordinaryRow{
		{"etcd", (*ordinaryRun).measureEtcd},
		{"recoverable", (*ordinaryRun).measureRecoverable},
		{"latency", (*ordinaryRun).measureLatency},
		{"memory", (*ordinaryRun).measureMemory},
		{"rollback", (*ordinaryRun).measureRollback},
		{"failover", (*ordinaryRun).measureFailover},
		{"recovery", (*ordinaryRun).measureRecovery},
	}
}

// ordinaryRun is the state of the ordinary benchmark.
type ordinaryRun struct {
	*cluster
	// fleet is the fleet's namespace.
	fleet     string
	report    *report
	apps      ordinaryApps
	proxyPods []corev1.Pod
	// size is the number of applications to which the fleet has last grown.
	size int
}

// measureOrdinary measures one fleet of ordinary applications with the shipped settings. It continues after a
// row fails.
func measureOrdinary(ctx context.Context, c *cluster, s settings, results *report) error {
	backend, err := serveBackend("")
	if err != nil {
		return err
	}
	defer backend.Close()
	r := &ordinaryRun{cluster: c, fleet: firstFleet, report: results, apps: ordinaryApps{core: c.core, class: firstClass}}
	if err := r.scaleProxies(ctx, shippedProxies); err != nil {
		return err
	}
	if err := r.growTo(ctx, s.ordinary.large); err != nil {
		return err
	}

	r.logConditions(ctx)
	if !s.ordinary.traffic {
		return r.measureRows(ctx)
	}
	return alongside(ctx, r.trafficClient(), func() error { return r.measureRows(ctx) })
}

func (r *ordinaryRun) measureRows(ctx context.Context) (failures error) {
	for _, row := range ordinaryRows() {
		if !slices.Contains(r.ordinary.rows, row.name) || ctx.Err() != nil {
			continue
		}
		logf("  row %s", row.name)
		if err := row.measure(r, ctx); err != nil {
			logf("    FAILED: %v", err)
			r.logConditions(ctx)
			failures = errors.Join(failures, fmt.Errorf("row %s: %w", row.name, err))
		}
	}
	return failures
}

// record prints a result at once, and adds it to the final report.
func (r *ordinaryRun) record(t target) {
	t.name = fmt.Sprintf("ordinary-%d-%s", r.size, t.name)
	logf("    %s", t)
	r.report.add(t)
}

// logConditions prints the template's conditions, which include the usage of its capacity.
func (r *ordinaryRun) logConditions(ctx context.Context) {
	template, err := r.stored.HapticV1alpha1().HAProxyTemplateConfigs(r.fleet).Get(ctx, templateName, metav1.GetOptions{})
	if err != nil {
		logf("    reading the template: %v", err)
		return
	}
	for _, c := range template.Status.Conditions {
		logf("    %s=%s %s: %.300s", c.Type, c.Status, c.Reason, c.Message)
	}
}

func (r *ordinaryRun) scaleProxies(ctx context.Context, count int) (err error) {
	r.proxyPods, err = r.scale(ctx, "proxy", "holdfast-proxy", count)
	return err
}

// scale sets the replicas of a Deployment, and waits until exactly that many pods of the app are Ready.
func (r *ordinaryRun) scale(ctx context.Context, name, app string, count int) ([]corev1.Pod, error) {
	if err := owncluster.Scale(ctx, r.core.AppsV1(), r.fleet, name, count); err != nil {
		return nil, err
	}
	return r.awaitPods(ctx, r.fleet, app, count)
}

// growTo adds applications, and waits until every proxy serves all of them and there is a checkpoint.
func (r *ordinaryRun) growTo(ctx context.Context, size int) error {
	r.size = size
	if err := r.apps.growTo(ctx, size); err != nil {
		return err
	}
	logf("    %d applications exist", r.apps.count())

	for n := r.apps.oldest; n < r.apps.next; n++ {
		if err := r.onEveryProxy(ctx, expectation{host: n.host()}, expectation.await); err != nil {
			r.logConditions(ctx)
			return fmt.Errorf("%s does not serve all %d applications: %w", r.fleet, size, err)
		}
	}

	_, err := r.awaitCheckpoint(ctx, r.fleet)
	return err
}

func (r *ordinaryRun) onEveryProxy(ctx context.Context, want expectation, check func(expectation, context.Context, string) error) error {
	for i := range r.proxyPods {
		if err := check(want, ctx, net.JoinHostPort(r.proxyPods[i].Status.PodIP, "8443")); err != nil {
			return err
		}
	}
	return nil
}

// awaitLastChange waits until every proxy serves the latest change. A fleet that ignored changes would otherwise get good results.
func (r *ordinaryRun) awaitLastChange(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, changeTimeout)
	defer cancel()
	return r.onEveryProxy(ctx, r.apps.last, expectation.await)
}

// changeEvery makes one change at the start of each of count intervals, whether or not the earlier ones are served.
func (r *ordinaryRun) changeEvery(ctx context.Context, interval time.Duration, count int) error {
	for range count {
		next := time.Now().Add(interval)
		if err := errors.Join(r.apps.change(ctx), wait(ctx, time.Until(next))); err != nil {
			return err
		}
	}
	return r.awaitLastChange(ctx)
}

// measureRecoverable records the share of the window in which the DeploymentIntent is Recoverable.
func (r *ordinaryRun) measureRecoverable(ctx context.Context) error {
	const interval = recoverableChangeInterval
	if err := r.holdfast().settle(ctx); err != nil {
		return err
	}
	var changing errgroup.Group
	changing.Go(func() error { return r.changeEvery(ctx, interval, max(1, int(r.window/interval))) })
	spent := map[string]time.Duration{}
	var total time.Duration
	var failure error
	for total < r.window && ctx.Err() == nil {
		began := time.Now()
		time.Sleep(viewInterval)
		state, err := r.recoverableState(ctx)
		failure = cmp.Or(failure, err)
		took := time.Since(began).Round(time.Millisecond)
		spent[state] += took
		total += took
	}
	logf("    time in each state: %v", spent)
	if err := errors.Join(failure, changing.Wait()); err != nil {
		return err
	}
	percent := 100 * spent[retained.ConditionRecoverable].Seconds() / total.Seconds()
	r.record(target{name: "recoverable-every-" + interval.String(), value: percent, bound: minRecoverablePercent, unit: "%", relation: floor})
	return nil
}

// recoverableState returns "Recoverable", or why the view does not say so.
func (r *ordinaryRun) recoverableState(ctx context.Context) (string, error) {
	intent, err := r.stored.RetainedV1alpha1().DeploymentIntents(r.fleet).Get(ctx, templateName, metav1.GetOptions{})
	if err != nil {
		return "RequestFailed", fmt.Errorf("reading the DeploymentIntent: %w", err)
	}
	c := owncluster.Condition(intent.Status.Conditions, retained.ConditionRecoverable)
	if c.Status != metav1.ConditionTrue {
		return string(c.Status) + "/" + c.Reason, nil
	}
	return retained.ConditionRecoverable, nil
}

// measureLatency compares the times from the last write of a new application, and of a renewal, until every proxy serves it.
func (r *ordinaryRun) measureLatency(ctx context.Context) error {
	var renewals, additions []float64
	for range max(1, r.changes) {
		renewal, err := r.timeChange(ctx, r.apps.renew)
		if err != nil {
			return err
		}
		addition, err := r.timeChange(ctx, r.apps.add)
		if err != nil {
			return err
		}
		renewals = append(renewals, renewal)
		additions = append(additions, addition)
	}
	logf("    renewals: %.0f ms, new applications: %.0f ms", renewals, additions)
	r.record(target{name: "new-application-to-renewal", value: median(additions) / median(renewals), bound: 1.2, unit: "x", relation: ceiling})
	return nil
}

func (r *ordinaryRun) timeChange(ctx context.Context, apply func(context.Context) error) (milliseconds float64, err error) {
	if err := errors.Join(r.holdfast().settle(ctx), apply(ctx)); err != nil {
		return 0, err
	}
	began := time.Now()
	err = r.awaitLastChange(ctx)
	return 1e3 * time.Since(began).Seconds(), err
}

// measureEtcd records the median of what the whole cluster writes for a renewal, less its steady writes, such as those of
// Leases. A single renewal may not be typical, because the change log sometimes stores a complete configuration.
func (r *ordinaryRun) measureEtcd(ctx context.Context) error {
	before, err := awaitQuietEtcd(ctx)
	if err != nil {
		return err
	}
	var megabytes []float64
	for range max(1, r.changes) {
		began := time.Now()
		if err := errors.Join(r.apps.renew(ctx), r.awaitLastChange(ctx)); err != nil {
			return err
		}
		if _, err := r.awaitCheckpoint(ctx, r.fleet); err != nil {
			return err
		}
		after, err := awaitQuietEtcd(ctx)
		if err != nil {
			return err
		}
		written := after.total - before.total
		steady := min(before.perSecond, after.perSecond) * time.Since(began).Seconds()
		logf("    %.0f KB in %.0f s, including %.0f KB of steady writes", written/1e3, time.Since(began).Seconds(), steady/1e3)
		megabytes = append(megabytes, (written-steady)/1e6)
		before = after
	}
	r.record(target{name: "etcd-per-renewal", value: median(megabytes), bound: 1, unit: "MB", relation: ceiling})
	return nil
}

// quietEtcd has the bytes that were written to etcd so far, and their median rate while it was quiet.
type quietEtcd struct{ total, perSecond float64 }

// awaitQuietEtcd waits until the writes for earlier changes have ended.
func awaitQuietEtcd(ctx context.Context) (quietEtcd, error) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	var previous float64
	var quiet []float64
	for {
		total, err := etcdBytesWritten(ctx)
		if err != nil {
			return quietEtcd{}, err
		}
		quiet = append(quiet, total-previous)
		if total-previous > etcdQuietBytes {
			quiet = nil
		}
		if len(quiet) == etcdQuietSamples {
			return quietEtcd{total: total, perSecond: median(quiet) / etcdSampleInterval.Seconds()}, nil
		}
		previous = total
		if err := wait(ctx, etcdSampleInterval); err != nil {
			return quietEtcd{}, fmt.Errorf("waiting for the writes to etcd to end: %w", err)
		}
	}
}
