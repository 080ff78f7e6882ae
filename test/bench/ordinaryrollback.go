package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os/exec"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"

	"github.com/holdfast-project/holdfast/internal/stored/checkpoint"
	"github.com/holdfast-project/holdfast/test/framework/owncluster"
)

// measureRollback records the time from the start of the rollback command to the first good response.
func (r *ordinaryRun) measureRollback(ctx context.Context) error {
	var all []float64
	for range max(1, r.ordinary.repeats) {
		// Each repetition rolls back to another checkpoint.
		if err := errors.Join(r.apps.renew(ctx), r.awaitLastChange(ctx)); err != nil {
			return err
		}
		seconds, err := r.rollBackAndResume(ctx)
		if err != nil {
			return err
		}
		all = append(all, seconds)
	}
	r.recordDurations("rollback", all, 6*time.Second)
	return nil
}

func (r *ordinaryRun) rollBackOnce(ctx context.Context) error {
	_, err := r.rollBackAndResume(ctx)
	return err
}

// rollBackAndResume deletes an Ingress, and returns the time from the start of the rollback command until its host responds
// again. It then restores the Ingress and resumes.
func (r *ordinaryRun) rollBackAndResume(ctx context.Context) (seconds float64, err error) {
	// 1. Note the good checkpoint.
	good, err := r.awaitLastCheckpoint(ctx)
	if err != nil {
		return 0, err
	}

	// 2. Break one application on all proxies.
	app := r.apps.oldest
	want := expectation{host: app.host()}
	ingresses := r.core.NetworkingV1().Ingresses(app.namespace())
	if err := ingresses.Delete(ctx, app.name(), metav1.DeleteOptions{}); err != nil {
		return 0, fmt.Errorf("deleting an Ingress: %w", err)
	}
	if err := r.onEveryProxy(ctx, want, expectation.awaitFailure); err != nil {
		return 0, err
	}
	if _, err := awaitQuietEtcd(ctx); err != nil {
		return 0, err
	}

	// 3. Roll back.
	seconds, rollbackErr := r.timeRollback(ctx, checkpoint.ViewName(good), want)

	// 4. Repair the cause and resume, even after a failure, because later rows need a fleet that renders.
	_, err = ingresses.Create(ctx, app.ingress(r.apps.class), metav1.CreateOptions{})
	return seconds, errors.Join(rollbackErr, err, r.runPlugin(ctx, "resume"))
}

// awaitLastCheckpoint waits until the latest change is stored, and returns the stored name of its checkpoint.
func (r *ordinaryRun) awaitLastCheckpoint(ctx context.Context) (string, error) {
	if _, err := awaitQuietEtcd(ctx); err != nil {
		return "", err
	}
	return r.awaitCheckpoint(ctx, r.fleet)
}

func (r *ordinaryRun) timeRollback(ctx context.Context, name string, want expectation) (float64, error) {
	began := time.Now()
	group, ctx := errgroup.WithContext(ctx)
	group.Go(func() error { return r.runPlugin(ctx, "rollback", name, "--reopen") })
	seconds := make([]float64, len(r.proxyPods))
	for i := range r.proxyPods {
		group.Go(func() error {
			err := want.await(ctx, net.JoinHostPort(r.proxyPods[i].Status.PodIP, "8443"))
			seconds[i] = time.Since(began).Seconds()
			return err
		})
	}
	if err := group.Wait(); err != nil {
		return 0, err
	}
	logf("    rollback: first good response after %.1f s, from all proxies after %.1f s, confirmed after %.1f s",
		slices.Min(seconds), slices.Max(seconds), time.Since(began).Seconds())
	return slices.Min(seconds), nil
}

// awaitFailure waits until a request to the address does not meet the expectation.
func (e expectation) awaitFailure(ctx context.Context, address string) error {
	return owncluster.Poll(ctx, "waiting for the removal of "+e.host, peerTimeout, func(ctx context.Context) error {
		return e.checkFailure(ctx, address)
	})
}

func (e expectation) checkFailure(ctx context.Context, address string) error {
	if e.checkOnce(ctx, address) == nil {
		return errors.New("the host still responds")
	}
	return nil
}

func (r *ordinaryRun) runPlugin(ctx context.Context, args ...string) error {
	output, err := exec.CommandContext(ctx, r.ordinary.plugin, append(args, "--namespace", r.fleet, "--yes")...).CombinedOutput()
	if err != nil {
		return fmt.Errorf("running kubectl retained %s: %w: %s", args[0], err, output)
	}
	return nil
}
